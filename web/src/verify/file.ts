/**
 * Checks a file that a node gave away: proofs of block format 5, blocks, receipts, view chains, proofs of values, changes
 * and final heights. Without an anchor or seed the report names the owner and the group for the reader to compare.
 */
import type { Header } from "./block";
import { checkSenders, readBlock } from "./body";
import { toBase64, toHex } from "./bytes";
import { certifies, readWholeCertificate, withinView, type Votes } from "./certificate";
import {
  checkReceiptFile,
  checkValueFile,
  checkViews,
  passageOf,
  standingIn,
  viewOf,
  type Passage,
  type Progress,
  type Views,
} from "./chained";
import { itemOf } from "./claim";
import { trxReport } from "./content";
import { bytesIn, readJson, textIn, type Json } from "./json";
import { serviceOf } from "./lineage";
import { readPolicy } from "./note";
import { checkDemands, checkProof, PROOF_KIND, type Proven } from "./proof";
import { refuse, TooOld } from "./refused";
import {
  aboutFinal,
  findingOf,
  trustedOf,
  viewReports,
  withBlock,
  type Finding,
  type Report,
} from "./report";
import { checkRequestFile } from "./request";
import { checkServiceReceipt, isServiceReceipt, type ServiceReceipt } from "./service";
import { checkGroup, checkSeed, readTrust, standingAt, warningsOf, type Standing, type Trust } from "./trust";
import { checkServiceWrite, isServiceWrite, readStamp, type ServiceWrite, type Stamp } from "./write";
import { checkWritten, finalHeight, readWritten } from "./written";

export type { Report, ViewReport } from "./report";

/** A finding about a block, with what that block rests on. */
interface Found {
  finding: Finding;
  block: Header;
  votes?: Votes | undefined;
  standing: Standing;
}

const found = (proven: Proven): Found => ({ ...proven, finding: findingOf(proven.claim, proven.block) });

/** The last view chain that has held. */
let remembered: { text: string; views: Views } | undefined;

/** Checks a view chain once for consecutive files, because it costs far more than the rest of a file. */
function passageIn(file: Json, trust: Trust, progress?: Progress): Passage {
  const text = `${toHex(trust.seed?.cipher ?? new Uint8Array())} ${textIn(file, "views")}`;
  if (remembered?.text !== text)
    remembered = { text, views: checkViews(bytesIn(file, "views"), trust, progress) };
  const { genesis } = remembered.views.chain;
  checkSeed(trust, genesis);
  checkGroup(trust, genesis.group);
  if ((file["group_id"] ?? genesis.group) !== genesis.group) {
    refuse(`the file names group ${JSON.stringify(file["group_id"])}, its views are of ${genesis.group}`);
  }
  return passageOf(remembered.views, trust);
}

function checkBlock(file: Json, passage: Passage): Found {
  const whole = readBlock(bytesIn(file, "block"));
  const { header: block, trxs, results } = whole;
  const votes = readWholeCertificate(bytesIn(file, "certificate"));
  const { view, next } = viewOf(passage, block);
  certifies(votes, block, view);
  withinView(block, view, next);
  checkSenders(whole);
  const standing = standingIn(passage, block, votes);
  const signed = `: ${standing.signers.length} of ${standing.producers} producers signed it`;
  const items = trxs.filter(({ item }) => item).length;
  const batches = items > 0 ? `; ${items} of them as items of batches` : "";
  const finding: Finding = {
    kind: "block",
    covered: {},
    trxs: trxs.map((trx, place) =>
      trxReport(trx, results[place], itemOf(trx, place, results[place], passage.chain.cipher).content),
    ),
    says: `Block ${block.id} holds${standing.producers > 0 ? signed : ""}.`,
    facts: [
      ["Epoch", String(block.epoch)],
      ["Transactions", `${trxs.length}, each signed by its sender${batches}`],
    ],
  };
  return { finding, block, votes, standing };
}

function checkFinal(file: Json, passage: Passage): Found {
  const written = readWritten(bytesIn(file, "written"));
  const { header: block, certificate: votes } = written;
  const { view, next } = viewOf(passage, block);
  checkWritten(written, view, next);
  const [title, height] = [textIn(file, "title"), file["height"]];
  if (typeof height !== "number" || !Number.isSafeInteger(height) || height < 0)
    refuse("the file names no height");
  const about = aboutFinal(finalHeight(written, title, BigInt(height)));
  const finding: Finding = { ...about, facts: [...about.facts, ["Recorded in block", String(block.id)]] };
  return { finding, block, votes, standing: standingIn(passage, block, votes) };
}

function aboutChain({ views, standings, trust }: Passage, count: number): Finding & Pick<Report, "warnings"> {
  if (trust.witnesses || trust.notBefore !== undefined) refuse("a view chain has no age and no cosignatures");
  return {
    ...{ kind: "chain", covered: {}, warnings: warningsOf(standings.at(-1) ?? standingAt("owner")) },
    says: `${count === 1 ? "The one view holds" : `All ${count} views hold`}, each proved by the one before.`,
    facts: [["Producers now", String(views.at(-1)?.producers.length ?? 0)]],
  };
}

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
    refuse(
      "this is the receipt of a signature, which names no transaction: take the receipt of the write before it",
    );
  const stamp = write?.stamp ?? readStamp(receipt.claims);
  if (trust.notBefore !== undefined && BigInt(stamp?.time ?? 0) * 1_000_000n < trust.notBefore) {
    throw new TooOld(`transaction ${transaction} is older than the age that you allow`);
  }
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
    facts.push(
      ["Time of the leader", new Date(stamp.time).toISOString()],
      ["Written through node", stamp.sender],
    );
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

/** The files with a view chain: their `kind`, the part that tells them apart without one, and their check. */
const KINDS = [
  ["quorate.value.v1", "proof", (file: Json, passage: Passage) => found(checkValueFile(file, passage))],
  ["quorate.block.v1", "block", checkBlock],
  ["quorate.receipt.v1", "receipt", (file: Json, passage: Passage) => found(checkReceiptFile(file, passage))],
  ["quorate.final.v1", "written", checkFinal],
  ["quorate.views.v1", "views", undefined],
] as const;

function checkWithViews(file: Json, trust: Trust, progress?: Progress): Report {
  if (!("views" in file)) {
    return refuse(
      'the file has no "views", the proof of who may sign: it is none of the files that this page checks',
    );
  }
  // The views alone must not let a file of another kind pass.
  const { kind } = file;
  const [, , check] =
    KINDS.find(([name, part]) => (kind === undefined ? part in file : kind === name)) ??
    refuse(`this page does not check files of the kind ${JSON.stringify(kind)}: try \`quorate verify\``);
  const passage = passageIn(file, trust, progress);
  // An anchor vouches neither for the owner nor for the views before its own.
  const bare = trust.seed ? undefined : trust.anchor;
  const { group, owner } = { ...passage.chain.genesis, ...(bare && { owner: "" }) };
  const views = viewReports(passage, Number(bare?.view ?? 0));
  const checked = check?.(file, passage);
  if (checked) checkDemands(file, checked.block, checked.standing, trust);
  const report = checked ? withBlock(checked.finding, checked) : aboutChain(passage, views.length);
  return {
    ...report,
    covered: { ...report.covered, group, owner },
    group,
    owner,
    views,
    trusted: trustedOf(trust),
  };
}

/** Checks a proof of format 5, or the file of a value or receipt with a view chain. */
export function prove(file: Json, trust: Trust): Proven {
  const { kind } = file;
  if (kind === PROOF_KIND) return checkProof(file, trust);
  const check =
    kind === "quorate.value.v1"
      ? checkValueFile
      : kind === "quorate.receipt.v1"
        ? checkReceiptFile
        : refuse(`a file of the kind ${JSON.stringify(kind)} is checked by \`quorate verify\``);
  const proven = check(file, passageIn(file, trust));
  checkDemands(file, proven.block, proven.standing, trust);
  return proven;
}

/** What a reader knows and demands beside what it trusts. */
export interface Given {
  anchor?: string;
  cipher?: Uint8Array | undefined;
  allowTakeover?: boolean;
  /** The keys of witnesses that must all have cosigned. */
  witnesses?: string[];
}

/** Checks a file. `trusted` is an anchor, a seed, the certificate of a `cft` group's service, or empty. */
export function checkFile(
  bytes: Uint8Array,
  trusted: string,
  given: Given = {},
  progress?: Progress,
): Report {
  const file = readJson(bytes);
  const { anchor, cipher, allowTakeover, witnesses } = given;
  const trust = { ...readTrust(trusted, anchor), cipher, allowTakeover, witnesses: readPolicy(witnesses) };
  if (isServiceReceipt(file) || isServiceWrite(file)) return checkService(file, trust);
  if ("req" in file) return checkRequestFile(file, trust);
  if (file["kind"] === PROOF_KIND) {
    const proven = checkProof(file, trust);
    const [{ group }, owner] = [proven.block, proven.owner ?? trust.seed?.genesis.owner ?? ""];
    const report = withBlock(findingOf(proven.claim, proven.block), proven);
    return {
      ...report,
      covered: { ...report.covered, group, owner },
      group,
      owner,
      views: [],
      trusted: trustedOf(trust),
    };
  }
  // The answer of GET .../views, as it is.
  const isAnswer = !("views" in file) && typeof file["encoded"] === "string" && "count" in file;
  return checkWithViews(isAnswer ? { ...file, views: file["encoded"] } : file, trust, progress);
}
