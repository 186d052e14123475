/**
 * The changes of a `poa` or `bft` block. Its write set has each key's last value. The authors, and the writes that later
 * transactions of the block have overwritten, follow from its transactions and their results.
 */
import type { Block } from "#verify/block";
import { immediateWrites } from "#verify/content";
import type { Trx } from "#verify/proto";

import { equal } from "./answer.js";
import { nameOf } from "./ledger.js";

/** The last write of one transaction to a key, as the ledger stores it. */
export interface Version {
  value: Uint8Array | null;
  /** Absent if the block does not show it. */
  trx?: Trx;
  /** Format 1 does not record whether a condition has held. */
  mayHaveFailed?: boolean;
}

/** The versions of each key, by `nameOf`, oldest first. */
export function versionsIn({ header, trxs, results }: Block, cipher: Uint8Array): Map<string, Version[]> {
  const found = new Map<string, Version[]>();
  for (const [place, trx] of trxs.entries()) {
    const result = results[place];
    if (result && result.status !== "done") continue;
    const writes = immediateWrites(trx, cipher, header.format);
    const mayHaveFailed = !result && writes.some(({ expected }) => expected !== undefined);
    for (const [name, value] of new Map(writes.map((write) => [nameOf(write), write.value]))) {
      const versions = found.get(name) ?? [];
      versions.push({ value, trx, mayHaveFailed });
      found.set(name, versions);
    }
  }
  return found;
}

/** The writes to a key that has this value after the block. The last one has the value. */
export function leadingTo(value: Uint8Array | null, versions: readonly Version[] = []): Version[] {
  const earlier = [...versions];
  let last = earlier.pop();
  while (last?.mayHaveFailed && !equal(last.value, value)) last = earlier.pop();
  if (!last) return [{ value }];
  // The group itself has written last, or a transaction of an earlier block that has waited for a parallel chain.
  if (!equal(last.value, value)) return [...earlier, last, { value }];
  if (last.mayHaveFailed && earlier.some((version) => equal(version.value, value))) {
    return [...earlier.map((version) => ({ ...version, mayHaveFailed: true })), { value }];
  }
  return [...earlier, { ...last, mayHaveFailed: false }];
}
