/** The JSON around the bytes of a proof. */
import { fromBase64 } from "./bytes";
import { refuse } from "./refused";

export type Json = Record<string, unknown>;

export const isObject = (value: unknown): value is Json =>
  typeof value === "object" && value !== null && !Array.isArray(value);

export function textIn(file: Json, key: string): string {
  const value = file[key];
  return typeof value === "string" ? value : refuse(`the file has no "${key}"`);
}

export const bytesIn = (file: Json, key: string): Uint8Array => fromBase64(textIn(file, key), `"${key}"`);

/** Reads a file's text: UTF-8, or UTF-16 with its mark, as Windows writes it. */
function decodeText(bytes: Uint8Array): string {
  const marked = (first: number, second: number): boolean => bytes[0] === first && bytes[1] === second;
  const encoding = marked(0xff, 0xfe) ? "utf-16le" : marked(0xfe, 0xff) ? "utf-16be" : "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}

export function readJson(content: Uint8Array | string): Json {
  let file: unknown;
  try {
    file = JSON.parse(typeof content === "string" ? content : decodeText(content));
  } catch {
    return refuse(
      "the file is not JSON: `quorate kv get --prove`, `quorate trx get --receipt` and `quorate block get --bundle` write files for this check",
    );
  }
  return isObject(file) ? file : refuse("the file is not one JSON object");
}
