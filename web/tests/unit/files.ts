/** Files that nodes of `quorate dev` made, and changed copies of them. */
import { readFileSync } from "node:fs";

import { fromBase64, toBase64 } from "#verify/bytes";
import { checkFile, type Report } from "#verify/file";

export type Json = Record<string, unknown>;

const read = (name: string): Uint8Array => readFileSync(new URL(`../files/${name}`, import.meta.url));

export const textOf = (name: string): string => new TextDecoder().decode(read(name));

export const seedOf = (network: string): string => textOf(`${network}/seed.txt`);

export const fileOf = (name: string): Json => JSON.parse(textOf(`${name}.json`)) as Json;

/** Checks a file, or a changed copy of it, by the seed of its network. */
export function check(name: string, file = fileOf(name), seed = seedOf(name.split("/")[0] ?? "")): Report {
  return checkFile(new TextEncoder().encode(JSON.stringify(file)), seed);
}

/** A copy of a file in which the bytes of one part are others. */
export function changed(name: string, part: string, change: (bytes: Uint8Array) => Uint8Array): Json {
  const file = fileOf(name);
  return { ...file, [part]: toBase64(change(fromBase64(file[part] as string, part).slice())) };
}

/** Changes one bit; a negative place counts from the end. */
export const flip =
  (place: number) =>
  (bytes: Uint8Array): Uint8Array => {
    const at = place < 0 ? bytes.length + place : place;
    bytes[at] = (bytes[at] ?? 0) ^ 1;
    return bytes;
  };
