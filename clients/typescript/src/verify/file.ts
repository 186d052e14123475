/**
 * Checks a file that a node gave away: proofs of block format 5, blocks, receipts, view chains, proofs of values, changes
 * and final heights. Without an anchor or seed the report names the owner and the group for the reader to compare.
 */
import { toBase64 } from "./bytes";
import { readJson, type Json } from "./json";
import { checkWithViews, proveWithViews, type Progress } from "./legacy/files";
import { serviceOf } from "./lineage";
import { readPolicy } from "./note";
import { checkProof, PROOF_KIND, type Proven } from "./proof";
import { requireAge } from "./recent";
import { refuse } from "./refused";
import { findingOf, trustedOf, withBlock, withGroup, type Report } from "./report";
import { checkRequestFile } from "./request";
import { checkServiceReceipt, isServiceReceipt, type ServiceReceipt } from "./service";
import { readTrust, type Trust } from "./trust";
import { checkServiceWrite, isServiceWrite, NO_NODE, readStamp, type ServiceWrite, type Stamp } from "./write";

export type { Report, ViewReport } from "./report";

/** What a single node of a `cft` group can do. */
export const ONE_NODE =
  "This check rests on the signature of one node of the service, which could have forged it alone.";

/** A transaction of a `cft` group. */
export interface ServiceProven extends ServiceReceipt {
  transaction: string;
  stamp: Stamp | undefined;
  write: ServiceWrite | undefined;
}

/** Checks a receipt of a `cft` group, or the proof of a write. */
export function proveInService(file: Json, trust: Trust): ServiceProven {
  const certificate = serviceOf(file, trust);
  const write = isServiceWrite(file) ? checkServiceWrite(file, certificate) : undefined;
  const receipt = write ?? checkServiceReceipt(file, certificate);
  const transaction =
    receipt.transaction ??
    refuse("this is the receipt of a signature, which covers no transaction: use the receipt of the write before it");
  const stamp = write?.stamp ?? readStamp(receipt.claims);
  if (trust.nonce) refuse("a cft group signs no heads for a nonce");
  requireAge(`transaction ${transaction}`, BigInt(stamp?.time ?? 0) * 1_000_000n, trust.maxAge);
  return { ...receipt, transaction, stamp, write };
}

function checkService(file: Json, trust: Trust): Report {
  const { transaction, node, root, writeSet, claims, stamp, write } = proveInService(file, trust);
  const facts: Report["facts"] = [
    ["Signed by node", node],
    ["Merkle root", root],
  ];
  if (writeSet) facts.push(["Digest of the entry", writeSet]);
  if (stamp) {
    facts.push(["Time of the leader", new Date(stamp.time).toISOString()]);
    if (stamp.sender !== NO_NODE) facts.push(["Written through node", stamp.sender]);
    if (stamp.caller) facts.push(["Caller, as the node states it", stamp.caller]);
  } else if (claims && !/^0+$/.test(claims)) facts.push(["Digest of the claims", claims]);
  const base = { views: [], group: "", owner: "", trusted: trustedOf(trust), warnings: [ONE_NODE], facts };
  if (!write) {
    const says = `Transaction ${transaction} is in the ledger of this service.`;
    return { ...base, kind: "service receipt", covered: { transaction }, says };
  }
  const { map, key, value } = write;
  return {
    ...{ ...base, kind: "value", values: [{ map, key, value }] },
    covered: { transaction, map, key: toBase64(key) },
    says: `Transaction ${transaction} has ${value ? "written this value" : "deleted the key"}. The proof does not show that this is the latest write to the key.`,
  };
}

/** Checks a proof of format 5, or the file of a value or receipt with a view chain. */
export const prove = (file: Json, trust: Trust): Proven =>
  file["kind"] === PROOF_KIND ? checkProof(file, trust) : proveWithViews(file, trust);

/** What a reader knows and demands beside what it trusts. */
export interface Given {
  anchor?: string;
  cipher?: Uint8Array | undefined;
  allowTakeover?: boolean;
  /** The keys of witnesses that must all have cosigned. */
  witnesses?: string[];
}

/** Checks a file. `trusted` is an anchor, a seed, the certificate of a `cft` group's service, or empty. */
export function checkFile(bytes: Uint8Array, trusted: string, given: Given = {}, progress?: Progress): Report {
  const file = readJson(bytes);
  const { anchor, cipher, allowTakeover, witnesses } = given;
  const trust = { ...readTrust(trusted, anchor), cipher, allowTakeover, witnesses: readPolicy(witnesses) };
  if (isServiceReceipt(file) || isServiceWrite(file)) return checkService(file, trust);
  if ("req" in file) return checkRequestFile(file, trust);
  if (file["kind"] === PROOF_KIND) {
    const proven = checkProof(file, trust);
    const [{ group }, owner] = [proven.block, proven.owner ?? trust.seed?.genesis.owner ?? ""];
    const report = withBlock(findingOf(proven.claim, proven.block), proven);
    return withGroup(report, { group, owner, views: [] }, trust);
  }
  return checkWithViews(file, trust, progress);
}
