/**
 * Checks a file that a node gave away, down to the seed: blocks, receipts, view chains, proofs of values, changes and final
 * heights. What is trusted is the seed alone; without one the report names the owner and the group for the reader to
 * compare.
 */
import { certifies, describeResult, readBlock, readCertificate, withinView } from "./block";
import { fromBase64, same, toBase64, toHex, toText } from "./bytes";
import { checkBundle, RESULTS } from "./change";
import { Reader, VERSION } from "./codec";
import { trxReport, type TrxReport, type Value } from "./content";
import { ofBlock, ofTrx, type Covered } from "./covered";
import type { Bundle, Request, Response } from "./proto";
import { checkReceipt, readWholeReceipt } from "./receipt";
import { Refused, refuse } from "./refused";
import { openValue } from "./sealed";
import { isAnchor, readSeed, type Seed } from "./seed";
import { checkServiceReceipt, isCertificate, isServiceReceipt } from "./service";
import { checkTrx, TRX_TYPES } from "./trx";
import { checkValueProof, readValueProof } from "./value";
import { checkChain, readChain, type Chain, type Genesis, type Origin, type View } from "./view";
import { checkServiceWrite, isServiceWrite, readStamp } from "./write";
import { checkWritten, finalHeight, readWritten } from "./written";

/** One view of a checked chain, for people. */
export interface ViewReport {
  number: number;
  origin: Origin;
  protocol: string;
  format: number;
  producers: string[];
  intervalMs: number;
  startEpoch: number;
  /** The first block that it made. */
  firstBlock: number;
  /** When the block before it was made, in milliseconds since 1970. */
  at: number;
  reqId: string;
  proofTrxId: string;
}

/** What a file that holds says. */
export interface Report {
  kind: "block" | "receipt" | "chain" | "proof" | "final" | "value" | "service receipt";
  /** One sentence. */
  says: string;
  facts: [name: string, value: string][];
  covered: Covered;
  /** Of a block or a receipt: the transactions that it proves. */
  trxs?: TrxReport[];
  /** Of the proof of a value: what it proves. */
  value?: { map: string; key: Uint8Array; value: Value };
  views: ViewReport[];
  group: string;
  owner: string;
  /** Whether the check went back to a seed that the reader gave. */
  anchored: boolean;
}

type Json = Record<string, unknown>;
export type Progress = (done: number, of: number) => void;

const isObject = (value: unknown): value is Json =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function text(file: Json, key: string): string {
  const value = file[key];
  return typeof value === "string" ? value : refuse(`the file has no "${key}"`);
}

const part = (file: Json, key: string): Uint8Array => fromBase64(text(file, key), `"${key}"`);

function timeOf({ genesis, links }: Chain, place: number): bigint {
  const link = links[place - 1];
  if (!link) return genesis.timestamp;
  return (link.kind === "change" ? link.receipt.header : link.header).timestamp;
}

function viewReports(chain: Chain, views: readonly View[]): ViewReport[] {
  return views.map((view, place) => ({
    number: Number(view.number),
    origin: chain.links[place - 1]?.kind ?? "genesis",
    at: Number(timeOf(chain, place) / 1_000_000n),
    protocol: view.protocol,
    format: view.format,
    producers: view.producers.map(({ member }) => member),
    intervalMs: Number(view.intervalMs),
    startEpoch: Number(view.startEpoch),
    firstBlock: Number(view.parent.id) + 1,
    reqId: view.reqId,
    proofTrxId: view.proofTrxId,
  }));
}

interface Checked {
  chain: Chain;
  views: View[];
  base: Pick<Report, "group" | "owner" | "anchored" | "views">;
}

function anchor(genesis: Genesis, seed: Seed | undefined): void {
  if (seed && !isAnchor(seed, genesis)) {
    refuse(`the file is of group ${genesis.group}, the seed of group ${seed.genesis.group}`);
  }
}

function checkViews(file: Json, seed: Seed | undefined, progress: Progress): Checked {
  const chain = readChain(part(file, "views"));
  anchor(chain.genesis, seed);
  if (seed && !same(seed.cipher, chain.cipher)) refuse("the view chain has another cipher key than the seed");
  let views: View[];
  try {
    views = checkChain(chain, progress);
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    return refuse(`the view chain does not hold: ${error.message}`);
  }
  const { group, owner } = chain.genesis;
  return {
    chain,
    views,
    base: { group, owner, anchored: seed !== undefined, views: viewReports(chain, views) },
  };
}

/** The last view chain that has held, and the seed that it was checked with. */
let remembered: { views: string; trusted: string; checked: Checked } | undefined;

/** Checks a view chain once for consecutive files, because it costs far more than the rest of a file. */
function knownViews(file: Json, trusted: string, progress: Progress): Checked {
  const views = text(file, "views");
  if (remembered?.views !== views || remembered.trusted !== trusted) {
    remembered = { views, trusted, checked: checkViews(file, seedOf(trusted), progress) };
  }
  return remembered.checked;
}

const seedOf = (trusted: string): Seed | undefined => (trusted.trim() === "" ? undefined : readSeed(trusted));

function viewOf(views: readonly View[], number: bigint): { view: View; next: View | undefined } {
  const place = views.findIndex((view) => view.number === number);
  const view = views[place] ?? refuse(`the view chain has no view ${number}, which made the block`);
  return { view, next: views[place + 1] };
}

const time = (nanoseconds: bigint): string => new Date(Number(nanoseconds / 1_000_000n)).toISOString();

function checkBlock(file: Json, { views, base, chain: { cipher } }: Checked): Report {
  const { header, trxs, results } = readBlock(part(file, "block"));
  const reader = Reader.versioned(part(file, "certificate"), "the certificate", VERSION.first);
  const certificate = readCertificate(reader);
  reader.finish();
  const { view, next } = viewOf(views, header.view);
  certifies(certificate, header, view);
  withinView(header, view, next);
  for (const trx of trxs) checkTrx(trx, header.group);
  return {
    ...base,
    kind: "block",
    covered: ofBlock(header, certificate),
    trxs: trxs.map((trx, place) => trxReport(trx, results[place], cipher)),
    says: `Block ${header.id} holds: ${certificate.signatures.length} of ${view.producers.length} producers signed it.`,
    facts: [
      ["Block hash", toHex(header.hash)],
      ["Epoch", String(header.epoch)],
      ["View", String(header.view)],
      ["Time", time(header.timestamp)],
      ["Transactions", `${trxs.length}, each signed by its sender`],
    ],
  };
}

function checkReceiptFile(file: Json, { views, base, chain: { cipher } }: Checked): Report {
  const receipt = readWholeReceipt(part(file, "receipt"));
  const { header, trx, certificate, result } = receipt;
  const { view, next } = viewOf(views, header.view);
  checkReceipt(receipt, view);
  withinView(header, view, next);
  const named = file["trx_id"];
  if (named !== undefined && named !== trx.trxId)
    refuse(`the receipt is of trx ${trx.trxId}, not ${JSON.stringify(named)}`);
  if ((file["written"] ?? null) !== null) {
    const written = readWritten(part(file, "written"));
    checkWritten(written, view, next);
    if (!same(written.header.hash, header.hash)) refuse("the write set is of another block than the receipt");
  }
  return {
    ...base,
    kind: "receipt",
    covered: { ...ofBlock(header, certificate), ...ofTrx(trx, result) },
    trxs: [trxReport(trx, result, cipher)],
    says: `Transaction ${trx.trxId} is in block ${header.id}.`,
    facts: [
      ["Sender", trx.senderPubkey],
      ["Type", TRX_TYPES[trx.type] ?? String(trx.type)],
      ["Result", result ? describeResult(result) : "blocks of format 1 do not say what became of it"],
      ["Block hash", toHex(header.hash)],
      ["Time of the sender", time(trx.timeStamp)],
      ["Time of the block", time(header.timestamp)],
      [
        "Signatures",
        `${certificate.signatures.length} of ${view.producers.length} producers of view ${view.number}`,
      ],
    ],
  };
}

function checkFinal(file: Json, { views, base }: Checked): Report {
  const written = readWritten(part(file, "written"));
  const { view, next } = viewOf(views, written.header.view);
  checkWritten(written, view, next);
  const [title, height] = [text(file, "title"), file["height"]];
  if (typeof height !== "number" || !Number.isSafeInteger(height) || height < 0)
    refuse("the file names no height");
  const final = finalHeight(written, title, BigInt(height));
  return {
    ...base,
    kind: "final",
    covered: ofBlock(written.header, written.certificate),
    says: `Height ${String(height)} of the parallel chain ${title} is final.`,
    facts: [
      ["Hash of the height", toHex(final.hash)],
      ["Agreed", `${final.agreed.length} of ${final.members.length} members`],
      ["Recorded in block", String(written.header.id)],
      ["Block hash", toHex(written.header.hash)],
    ],
  };
}

/** Bytes as a text in quotes, or else in base64. */
function quoted(bytes: Uint8Array): string {
  try {
    return JSON.stringify(toText(bytes, "the text"));
  } catch {
    return `base64:${toBase64(bytes)}`;
  }
}

function checkValue(file: Json, { views, base, chain: { cipher } }: Checked): Report {
  const proof = readValueProof(part(file, "proof"));
  const { header, certificate, map, key, end } = proof;
  const { view, next } = viewOf(views, header.view);
  checkValueProof(proof, view, next);
  const value = end.kind === "value" ? (openValue(cipher, map, key, end.stored) ?? "unreadable") : null;
  const shown =
    value === "unreadable" ? "encrypted, and the group's key does not open it" : value && quoted(value);
  return {
    ...base,
    kind: "value",
    covered: { ...ofBlock(header, certificate), map, key: toBase64(key) },
    value: { map, key, value },
    says: `The key has ${value ? "this" : "no"} value after block ${header.id}. The proof says nothing about later blocks.`,
    facts: [
      ["Map", map],
      ["Key", quoted(key)],
      ["Value", shown ?? "none"],
      ["Block hash", toHex(header.hash)],
      ["Time of the block", time(header.timestamp)],
      [
        "Signatures",
        `${certificate.signatures.length} of ${view.producers.length} producers of view ${view.number}`,
      ],
    ],
  };
}

function checkViewChain(_: Json, { views, base }: Checked): Report {
  const last = views.at(-1);
  return {
    ...base,
    kind: "chain",
    covered: {},
    says: `${views.length === 1 ? "The one view holds" : `All ${views.length} views hold`}, each proved by the one before.`,
    facts: [["Producers now", String(last?.producers.length ?? 0)]],
  };
}

/** Messages in the JSON of the API: PascalCase, bytes in base64, defaults left out. */
function fromApi(value: unknown, what: string): { get: (name: string) => unknown; object: Json } {
  const object = isObject(value) ? value : refuse(`the file is no complete proof: ${what} is missing`);
  return { object, get: (name) => object[name] };
}

function requestOf(value: unknown): Request {
  const { get } = fromApi(value, "req");
  const contract = get("Contract");
  return {
    reqId: word(get("ReqId")),
    groupId: word(get("GroupId")),
    nonce: whole(get("Nonce")),
    producerPubkeyList: Array.isArray(get("ProducerPubkeyList"))
      ? (get("ProducerPubkeyList") as unknown[]).map(word)
      : [],
    agreementTickLenInMs: whole(get("AgreementTickLenInMs")),
    agreementTickCount: whole(get("AgreementTickCount")),
    startFromEpoch: whole(get("StartFromEpoch")),
    trxEpochTickLenInMs: whole(get("TrxEpochTickLenInMs")),
    contract: isObject(contract)
      ? {
          contractId: word(contract["ContractId"]),
          nonce: whole(contract["Nonce"]),
          groupId: word(contract["GroupId"]),
          contract: word(contract["Contract"]),
          version: word(contract["Version"]),
          timestamp: whole(contract["Timestamp"]),
          ownerPubkey: word(contract["OwnerPubkey"]),
          contractHash: data(contract["ContractHash"]),
          ownerSign: data(contract["OwnerSign"]),
        }
      : undefined,
    senderPubkey: word(get("SenderPubkey")),
    msgHash: data(get("MsgHash")),
    senderSign: data(get("SenderSign")),
  };
}

const word = (value: unknown): string =>
  typeof value === "string" ? value : value === undefined ? "" : refuse("a field of the proof is no text");
const data = (value: unknown): Uint8Array =>
  value === undefined ? new Uint8Array() : fromBase64(word(value), "a field of the proof");
const whole = (value: unknown): bigint =>
  value === undefined
    ? 0n
    : Number.isSafeInteger(value) && (value as number) >= 0
      ? BigInt(value as number)
      : refuse("a field of the proof is no number");

function responseOf(value: unknown): Response {
  const { get } = fromApi(value, "an answer");
  const material = get("KeyMaterial");
  return {
    respId: word(get("RespId")),
    groupId: word(get("GroupId")),
    senderPubkey: word(get("SenderPubkey")),
    req: get("Req") === undefined ? undefined : requestOf(get("Req")),
    msgHash: data(get("MsgHash")),
    senderSign: data(get("SenderSign")),
    keyMaterial: isObject(material)
      ? { viewKey: data(material["ViewKey"]), dealerLog: data(material["DealerLog"]) }
      : undefined,
  };
}

function checkProof(file: Json, seed: Seed | undefined): Report {
  const request = requestOf(file["req"]);
  const list = file["resps"];
  if (!Array.isArray(list) && list !== null) {
    refuse(
      "the file has no answers (resps): `quorate consensus proof GROUP REQ_ID --out FILE` writes a complete proof",
    );
  }
  const resps = Array.isArray(list) ? list.map(responseOf) : [];
  const result = RESULTS.indexOf(text(file, "result") as (typeof RESULTS)[number]);
  const bundle: Bundle = {
    result,
    req: request,
    resps,
    epoch: 0n,
    responsedProducers: resps.map((one) => one.senderPubkey),
  };
  const [owner, group] = seed
    ? [seed.genesis.owner, seed.genesis.group]
    : [request.senderPubkey, request.groupId];
  const change = checkBundle(
    bundle,
    owner,
    group,
    resps.some((one) => one.keyMaterial !== undefined),
  );
  return {
    kind: "proof",
    covered: { group, owner },
    says: `The owner has asked for this change of the consensus, and ${change.responders.length} of its participants have signed an answer. Only a view chain proves that a change has taken effect.`,
    facts: [
      ["Request", request.reqId],
      ["Number of the request", String(request.nonce)],
      ["Listed producers", String(request.producerPubkeyList.length)],
      ["Answered and signed", String(change.responders.length)],
      ["Result, which no signature covers", change.result],
    ],
    views: [],
    ...{ group, owner, anchored: seed !== undefined },
  };
}

/** Reads a file as text: UTF-8, or UTF-16 with its mark, as Windows writes it. */
export function decodeText(bytes: Uint8Array): string {
  const marked = (first: number, second: number): boolean => bytes[0] === first && bytes[1] === second;
  const encoding = marked(0xff, 0xfe) ? "utf-16le" : marked(0xfe, 0xff) ? "utf-16be" : "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}

function checkService(file: Json, certificate: string): Report {
  if (!isCertificate(certificate)) {
    refuse(
      "a receipt of a cft group is checked by the certificate of its service: `quorate tx receipt ID --out FILE --service-cert FILE` writes it",
    );
  }
  const write = isServiceWrite(file) ? checkServiceWrite(file, certificate) : undefined;
  const { transaction, node, root, writeSet, claims } = write ?? checkServiceReceipt(file, certificate);
  if (transaction === undefined) {
    refuse(
      "this is the receipt of a signature, which names no transaction: take the receipt of the write before it",
    );
  }
  const facts: Report["facts"] = [
    ["Signed by node", node],
    ["Merkle root", root],
  ];
  if (writeSet) facts.push(["Digest of the entry", writeSet]);
  const stamp = write?.stamp ?? readStamp(claims);
  if (stamp) {
    facts.push(
      ["Time of the leader", new Date(stamp.time).toISOString()],
      ["Written through node", stamp.sender],
    );
    if (stamp.caller) facts.push(["Caller, as the node states it", stamp.caller]);
  } else if (claims && !/^0+$/.test(claims)) facts.push(["Digest of the claims", claims]);
  const base = { views: [], group: "", owner: "", anchored: true };
  if (write) {
    const { map, key, value } = write;
    return {
      ...base,
      kind: "value",
      covered: { transaction, map, key: toBase64(key) },
      value: { map, key, value },
      says: `Transaction ${transaction} has ${value ? "written this value" : "deleted the key"}. The proof does not show that this is the latest write to the key.`,
      facts: [["Map", map], ["Key", quoted(key)], ["Value", value ? quoted(value) : "none"], ...facts],
    };
  }
  return {
    kind: "service receipt",
    covered: { transaction },
    says: `Transaction ${transaction} is in the ledger of this service.`,
    facts,
    ...base,
  };
}

/** The files with a view chain: their `kind`, the part that tells them apart without one, and their check. */
const KINDS = [
  ["quorate.value.v1", "proof", checkValue],
  ["quorate.block.v1", "block", checkBlock],
  ["quorate.receipt.v1", "receipt", checkReceiptFile],
  ["quorate.final.v1", "written", checkFinal],
  ["quorate.views.v1", "views", checkViewChain],
] as const;

/**
 * Checks a file. `trusted` is the seed of its group, or for a `cft` group the certificate of its service; empty
 * if the reader has neither.
 */
export function checkFile(bytes: Uint8Array, trusted: string, progress: Progress = () => {}): Report {
  let file: unknown;
  try {
    file = JSON.parse(decodeText(bytes));
  } catch {
    return refuse(
      "the file is not JSON: `quorate block get --bundle`, `quorate trx get --receipt` and `quorate consensus proof --out` write files for this check",
    );
  }
  if (!isObject(file)) return refuse("the file is not one JSON object");
  if (isServiceReceipt(file) || isServiceWrite(file)) return checkService(file, trusted);
  if (isCertificate(trusted)) refuse("this file is checked by the seed of its group, not by a certificate");
  if ("req" in file) return checkProof(file, seedOf(trusted));
  // The answer of GET .../views, as it is.
  if (!("views" in file) && typeof file["encoded"] === "string" && "count" in file)
    file["views"] = file["encoded"];
  if (!("views" in file)) {
    return refuse(
      'the file has no "views", the proof of who may sign: it is none of the files that this page checks',
    );
  }
  // The views alone must not let a file of another kind pass.
  const { kind, group_id: named } = file;
  const [, , check] =
    KINDS.find(([name, part]) => (kind === undefined ? part in file : kind === name)) ??
    refuse(`this page does not check files of the kind ${JSON.stringify(kind)}: try \`quorate verify\``);
  const checked = knownViews(file, trusted, progress);
  const { group, owner } = checked.base;
  if (named !== undefined && named !== group)
    refuse(`the file names group ${JSON.stringify(named)}, its views are of ${group}`);
  const report = check(file, checked);
  return { ...report, covered: { ...report.covered, group, owner } };
}
