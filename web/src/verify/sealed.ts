/** Values of encrypted maps in `poa` and `bft` groups, as the ledger stores them. */
import { gcm } from "@noble/ciphers/aes.js";

import { same, utf8ToBytes } from "./bytes";
import { hashFields } from "./hash";

/** The first bytes of a value that is encrypted with the group's key, and of one that is encrypted to members. */
const FOR_GROUP = Uint8Array.of(0, 0x71, 0x76, 1);
const FOR_MEMBERS = Uint8Array.of(0, 0x71, 0x76, 2);

/** Whether nodes encrypt the values that they write to this map. */
export const isEncrypted = (map: string): boolean =>
  !map.startsWith("public:") && !map.startsWith("quorate.");

/** Decrypts a stored value with the group's cipher key. `undefined`: this key does not open it. */
export function openValue(
  cipher: Uint8Array,
  map: string,
  key: Uint8Array,
  stored: Uint8Array,
): Uint8Array | undefined {
  const mark = stored.subarray(0, 4);
  if (!isEncrypted(map)) return stored;
  if (same(mark, FOR_MEMBERS)) return undefined;
  if (!same(mark, FOR_GROUP)) return stored;
  const place = hashFields("quorate.map-value.v1", [utf8ToBytes(map), key]);
  try {
    return gcm(cipher, stored.subarray(4, 16), place).decrypt(stored.subarray(16));
  } catch {
    return undefined;
  }
}
