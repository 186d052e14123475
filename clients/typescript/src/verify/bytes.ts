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

/** Strict base64: exactly the text that the bytes encode to. */
export function fromBase64(text: string, what: string): Uint8Array {
  let letters: string;
  try {
    letters = atob(text);
  } catch {
    return refuse(`${what} is not base64`);
  }
  if (btoa(letters) !== text) refuse(`${what} is not base64`);
  const bytes = new Uint8Array(letters.length);
  for (let at = 0; at < bytes.length; at += 1) bytes[at] = letters.charCodeAt(at);
  return bytes;
}

export function toBase64(bytes: Uint8Array): string {
  const parts: string[] = [];
  // In pieces, because a call takes a limited number of arguments.
  for (let at = 0; at < bytes.length; at += 0x2000) {
    parts.push(String.fromCharCode(...bytes.subarray(at, at + 0x2000)));
  }
  return btoa(parts.join(""));
}

/** base64url without padding, as keys and seeds are written. */
export function fromBase64Url(text: string, what: string): Uint8Array {
  if (/[+/=]/.test(text)) return refuse(`${what} is not base64url without padding`);
  const padded = text.replace(/-/g, "+").replace(/_/g, "/") + "=".repeat((4 - (text.length % 4)) % 4);
  return fromBase64(padded, what);
}

export function toBase64Url(bytes: Uint8Array): string {
  return toBase64(bytes).replace(/\+/g, "-").replace(/\//g, "_").replace(/=+$/, "");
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
