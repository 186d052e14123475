/** Encrypts to the readers of a private group, in age files (https://age-encryption.org/v1). */
import { chacha20poly1305 } from "@noble/ciphers/chacha.js";
import { x25519 } from "@noble/curves/ed25519.js";

import { chunkNonce, derive, FILE_KEY, headerText, INTRO, macLine, NONCE, PLAIN_CHUNK } from "#verify/age";
import { concatBytes, randomBytes, utf8ToBytes } from "#verify/bytes";

import { ensure } from "./answer.js";
import type { Call } from "./call.js";
import { VerificationFailed } from "./errors.js";

const BECH32 = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
const AGE_KEY = new RegExp(`^age1[${BECH32}]{58}$`);
const NO_KEY = "a reader's key is not an age key";

/** The X25519 key in an `age1` text. Nodes have checked its checksum. */
function publicKey(text: unknown): Uint8Array {
  ensure(typeof text === "string" && AGE_KEY.test(text), NO_KEY);
  const bits = Array.from(text.slice(4, -6), (digit) => BECH32.indexOf(digit).toString(2).padStart(5, "0")).join("");
  return Uint8Array.from({ length: 32 }, (_, at) => parseInt(bits.slice(8 * at, 8 * at + 8), 2));
}

/** The readers' keys, as the node names them. */
export async function readersOf(call: Call, group: string): Promise<Uint8Array[]> {
  const keys = (await call.get(`/api/v1/node/${group}/encryptpubkeys`)).json["keys"];
  ensure(Array.isArray(keys) && keys.length > 0, "the group has no readers");
  return keys.map(publicKey);
}

function stanza(reader: Uint8Array, fileKey: Uint8Array): string {
  const own = randomBytes(32);
  const share = x25519.getPublicKey(own);
  try {
    const key = derive(x25519.getSharedSecret(own, reader), concatBytes(share, reader), "age-encryption.org/v1/X25519");
    const wrapped = chacha20poly1305(key, new Uint8Array(12)).encrypt(fileKey);
    return `-> X25519 ${headerText(share)}\n${headerText(wrapped)}\n`;
  } catch {
    throw new VerificationFailed(NO_KEY);
  }
}

export function sealFile(readers: readonly Uint8Array[], plain: Uint8Array): Uint8Array {
  const [fileKey, nonce] = [randomBytes(FILE_KEY), randomBytes(NONCE)];
  const stanzas = readers.map((reader) => stanza(reader, fileKey));
  const header = utf8ToBytes(`${INTRO}${stanzas.join("")}---`);
  const [key, count] = [derive(fileKey, nonce, "payload"), Math.max(1, Math.ceil(plain.length / PLAIN_CHUNK))];
  const chunks = Array.from({ length: count }, (_, at) => {
    const chunk = plain.subarray(at * PLAIN_CHUNK, (at + 1) * PLAIN_CHUNK);
    return chacha20poly1305(key, chunkNonce(at, at === count - 1)).encrypt(chunk);
  });
  return concatBytes(header, utf8ToBytes(macLine(fileKey, header)), nonce, ...chunks);
}
