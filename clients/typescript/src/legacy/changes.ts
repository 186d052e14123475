/**
 * The changes of a block of formats 1 to 4. Its write set has each key's last value. The authors, and the writes that later
 * transactions of the block have overwritten, follow from its transactions and their results.
 */
import type { Block } from "#verify/body";
import { immediateWrites } from "#verify/legacy/written";
import type { Trx } from "#verify/proto";

import { equal, verifying } from "../answer.js";
import type { Verified } from "../basis.js";
import { nameOf, type Claim } from "../ledger.js";
import { placed } from "../position.js";
import type { Change, KeyValue } from "../types.js";

/** The last write of one transaction to a key, as the ledger stores it. */
interface Version {
  value: Uint8Array | null;
  /** Absent if the block does not show it. */
  trx?: Trx;
  /** Format 1 does not record whether a condition has held. */
  mayHaveFailed?: boolean;
}

/** The versions of each key, by `nameOf`, oldest first. */
function versionsIn({ header, trxs, results }: Block, cipher: Uint8Array): Map<string, Version[]> {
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
function leadingTo(value: Uint8Array | null, versions: readonly Version[] = []): Version[] {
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

interface Reading {
  cipher: Uint8Array;
  overwritten: boolean;
  /** The number of the block's posts, which are its first events. */
  posts: number;
  claims: Claim[];
  /** Whether the caller accepts the node's word. */
  isLenient: boolean;
  open: (map: string, key: Uint8Array, stored: Uint8Array | undefined, said: Uint8Array | null) => KeyValue;
}

/** The changes of a verified block with this write set. */
export function changesOfSet(
  block: Block & Verified,
  rows: { map: string; key: Uint8Array; value: Uint8Array | undefined }[],
  reading: Reading,
): Change[] {
  const { at, time, basis } = block;
  const { cipher, overwritten, posts, isLenient, open } = reading;
  const events: Change[] = [];
  const versions = verifying(() => versionsIn(block, cipher));
  const said = new Map<string, Claim[]>();
  for (const claim of reading.claims) {
    const claims = said.get(nameOf(claim)) ?? [];
    claims.push(claim);
    said.set(nameOf(claim), claims);
  }
  for (const [index, row] of rows.entries()) {
    const all = leadingTo(row.value ?? null, versions.get(nameOf(row))).slice(overwritten ? 0 : -1);
    const claims = said.get(nameOf(row)) ?? [];
    const lastClaim = claims.pop();
    const claimOf = new Map(claims.map((claim) => [claim.trxId, claim]));
    for (const [place, { value, trx, mayHaveFailed }] of all.entries()) {
      const before = all.length - 1 - place;
      const claim = before > 0 && trx ? claimOf.get(trx.trxId) : lastClaim;
      if (mayHaveFailed && isLenient && !claim) continue;
      const found = open(row.map, row.key, value ?? undefined, claim?.value ?? null);
      const verified = found.verified && !mayHaveFailed;
      events.push({
        kind: "change",
        ...found,
        verified,
        basis: verified ? basis : null,
        trxId: trx?.trxId ?? null,
        sender: trx?.senderPubkey ?? null,
        ...placed(at, posts + index + 1, before),
        time,
      });
    }
  }
  return events;
}
