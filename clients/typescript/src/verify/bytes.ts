/** Bytes as text, and text as bytes. */
import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";

import { refuse } from "./refused";

export { concatBytes, randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
export const toHex = bytesToHex;

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function fromHex(text: string, what: string): Uint8Array {
  try {
    return hexToBytes(text);
  } catch {
    return refuse(`${what} is not hexadecimal`);
  }
}

export const toBase64 = (bytes: Uint8Array): string => bytes.toBase64();

/** base64url without padding, as keys and seeds are written. */
export const toBase64Url = (bytes: Uint8Array): string => bytes.toBase64({ alphabet: "base64url", omitPadding: true });

/** The platform's decoder also accepts white space, missing padding and spare bits, which the callers refuse. */
function decoded(text: string, alphabet: "base64" | "base64url"): Uint8Array | undefined {
  try {
    return Uint8Array.fromBase64(text, { alphabet });
  } catch {
    return undefined;
  }
}

/** Strict base64: exactly the text that the bytes encode to. */
export function fromBase64(text: string, what: string): Uint8Array {
  const bytes = decoded(text, "base64");
  return bytes && toBase64(bytes) === text ? bytes : refuse(`${what} is not base64`);
}

/** As `fromBase64`, for the text of `toBase64Url`. */
export function fromBase64Url(text: string, what: string): Uint8Array {
  const bytes = decoded(text, "base64url");
  return bytes && toBase64Url(bytes) === text ? bytes : refuse(`${what} is not base64url without padding`);
}

export function toText(bytes: Uint8Array, what: string): string {
  try {
    return UTF8.decode(bytes);
  } catch {
    return refuse(`${what} is not UTF-8`);
  }
}

export function same(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && one.every((byte, at) => byte === other[at]);
}

/** Order of byte strings: as numbers of the same length. */
export function compare(one: Uint8Array, other: Uint8Array): number {
  for (let at = 0; at < Math.min(one.length, other.length); at += 1) {
    const difference = (one[at] ?? 0) - (other[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return one.length - other.length;
}

/** A UUID as 16 bytes; only its lower-case hyphenated spelling is accepted. */
export function fromUuid(text: string, what: string): Uint8Array {
  const form = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/;
  return form.test(text) ? fromHex(text.replace(/-/g, ""), what) : refuse(`${what} is not a UUID`);
}

export function toUuid(bytes: Uint8Array): string {
  return toHex(bytes).replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, "$1-$2-$3-$4-$5");
}
