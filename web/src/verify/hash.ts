/** SHA-256 over several fields in a named domain, and Merkle trees of RFC 6962. */
import { sha256 } from "@noble/hashes/sha2.js";

import { concatBytes, same, utf8ToBytes } from "./bytes";
import { u64 } from "./codec";

export { sha256 };

/** The domain and every field are written behind their length; numbers are fields of 8 bytes. */
export function hashFields(domain: string, fields: readonly (Uint8Array | bigint | number)[]): Uint8Array {
  const hash = sha256.create();
  for (const field of [utf8ToBytes(domain), ...fields]) {
    const bytes = field instanceof Uint8Array ? field : u64(field);
    hash.update(u64(bytes.length)).update(bytes);
  }
  return hash.digest();
}

export const leafHash = (leaf: Uint8Array): Uint8Array => sha256(concatBytes(Uint8Array.of(0), leaf));
const nodeHash = (left: Uint8Array, right: Uint8Array): Uint8Array =>
  sha256(concatBytes(Uint8Array.of(1), left, right));

/** Root over leaf hashes; the last node of an odd level goes up unchanged. */
export function merkleRoot(leaves: readonly Uint8Array[]): Uint8Array {
  let level = [...leaves];
  while (level.length > 1) {
    const above: Uint8Array[] = [];
    for (let at = 0; at < level.length; at += 2) {
      const [left, right] = [level[at], level[at + 1]];
      if (left) above.push(right ? nodeHash(left, right) : left);
    }
    level = above;
  }
  return level[0] ?? sha256(new Uint8Array());
}

/** Whether `leaf` is leaf number `index` of `count`. The path must have the length that this place has. */
export function inTree(
  root: Uint8Array,
  leaf: Uint8Array,
  index: number,
  count: number,
  path: readonly Uint8Array[],
): boolean {
  const reached = rootFrom(leaf, index, count, path);
  return reached !== undefined && same(reached, root);
}

/** The root to which a path leads from a leaf; undefined if the path does not fit that place. */
export function rootFrom(
  leaf: Uint8Array,
  index: number,
  count: number,
  path: readonly Uint8Array[],
): Uint8Array | undefined {
  if (index >= count) return undefined;
  let [position, last, hash, used] = [index, count - 1, leafHash(leaf), 0];
  while (last > 0) {
    const odd = position % 2 === 1;
    if (position !== last || odd) {
      const sibling = path[used];
      if (!sibling) return undefined;
      hash = odd ? nodeHash(sibling, hash) : nodeHash(hash, sibling);
      used += 1;
    }
    position = Math.floor(position / 2);
    last = Math.floor(last / 2);
  }
  return used === path.length ? hash : undefined;
}
