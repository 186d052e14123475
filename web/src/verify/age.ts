/** Opens an age file (https://age-encryption.org/v1) with its file key, which a proof discloses. */
import { chacha20poly1305 } from "@noble/ciphers/chacha.js";
import { hkdf } from "@noble/hashes/hkdf.js";
import { hmac } from "@noble/hashes/hmac.js";

import { concatBytes, toBase64, utf8ToBytes } from "./bytes";
import { u64 } from "./codec";
import { sha256 } from "./hash";

const FILE_KEY = 16;
const NONCE = 16;
/** Bytes of an encrypted chunk, with its tag. */
const CHUNK = 64 * 1024 + 16;
/** Characters of the header's MAC, in base64 without padding. */
const MAC = 43;

/** The plaintext; `undefined` unless the header's MAC binds this key and every chunk opens. */
export function openAge(file: Uint8Array, fileKey: Uint8Array): Uint8Array | undefined {
  const text = new TextDecoder("latin1").decode(file);
  const end = text.indexOf("\n---") + "\n---".length;
  if (fileKey.length !== FILE_KEY || !text.startsWith("age-encryption.org/v1\n")) return undefined;
  const derive = (salt: Uint8Array, label: string): Uint8Array =>
    hkdf(sha256, fileKey, salt, utf8ToBytes(label), 32);
  const mac = hmac(sha256, derive(new Uint8Array(), "header"), file.subarray(0, end));
  if (!text.startsWith(` ${toBase64(mac).slice(0, MAC)}\n`, end)) return undefined;
  const body = file.subarray(end + MAC + 2);
  const key = derive(body.subarray(0, NONCE), "payload");
  const chunks: Uint8Array[] = [];
  try {
    for (let at = NONCE, isLast = false; !isLast; at += CHUNK) {
      isLast = at + CHUNK >= body.length;
      const nonce = concatBytes(new Uint8Array(3), u64(chunks.length), Uint8Array.of(Number(isLast)));
      chunks.push(chacha20poly1305(key, nonce).decrypt(body.subarray(at, at + CHUNK)));
    }
  } catch {
    return undefined;
  }
  return chunks.length > 1 && chunks.at(-1)?.length === 0 ? undefined : concatBytes(...chunks);
}
