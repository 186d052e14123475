/** Blocks, and the certificates by which a committee agrees to them. */
import { same, toUuid } from "./bytes";
import { Reader, VERSION } from "./codec";
import { quorum } from "./faults";
import { hashFields, leafHash, merkleRoot } from "./hash";
import { memberKey, signedBy, viewSigned } from "./keys";
import type { Trx } from "./proto";
import REASONS from "./reasons.json";
import { refuse } from "./refused";
import { MAX_TRX, readTrx } from "./trx";
import type { View } from "./view";

const MAX_TRXS = 8192;
const MAX_CONTENT = 900 * 1024;
export const MAX_COMMITTEE = 100;

export interface Header {
  group: string;
  id: bigint;
  epoch: bigint;
  view: bigint;
  previous: Uint8Array;
  trxRoot: Uint8Array;
  trxCount: number;
  writeSet: Uint8Array;
  timestamp: bigint;
  format: number;
  /** From format 2 on. */
  resultRoot?: Uint8Array;
  /** From format 3 on: digest of the view that the block makes; zeros: none. */
  nextView?: Uint8Array;
  /** From format 4 on: root of the state after the block. */
  stateRoot?: Uint8Array;
  hash: Uint8Array;
}

export function readHeader(reader: Reader): Header {
  const group = reader.raw(16);
  const [id, epoch, view] = [reader.u64(), reader.u64(), reader.u64()];
  const [previous, trxRoot, trxCount, writeSet] = [
    reader.raw(32),
    reader.raw(32),
    reader.u32(),
    reader.raw(32),
  ];
  const [lastCheckpoint, lastViewChange, timestamp] = [reader.u64(), reader.u64(), reader.i64()];
  const fields = [
    group,
    id,
    epoch,
    view,
    previous,
    trxRoot,
    trxCount,
    writeSet,
    lastCheckpoint,
    lastViewChange,
  ];
  const format = reader.version >= VERSION.formats ? reader.u8() : 1;
  if (format < 1 || format > 4) reader.wrong(`block format ${format} is not known to this page`);
  const roots: Uint8Array[] = [];
  // Result root, checkpoint root, and from format 3 on the next view.
  for (let left = format === 1 ? 0 : Math.min(format, 3); left > 0; left -= 1) roots.push(reader.raw(32));
  const header: Header = {
    ...{ group: toUuid(group), id, epoch, view, previous, trxRoot, trxCount, writeSet, timestamp, format },
    hash: hashFields(`quorate.block.v${format}`, [...fields, timestamp, ...roots]),
  };
  const [resultRoot, stateRoot, nextView] = roots;
  if (resultRoot) header.resultRoot = resultRoot;
  if (stateRoot && format >= 4) header.stateRoot = stateRoot;
  if (nextView) header.nextView = nextView;
  return header;
}

/** The version that an encoding with this header needs. */
export const versionOf = (header: Header): number => (header.format === 1 ? VERSION.first : VERSION.formats);

/** What became of a trx in a block, as the API writes it. */
export type TrxResult =
  { status: "done" } | { status: "condition_failed"; write: number } | { status: "refused"; reason: string };

function readStatus(reader: Reader): TrxResult {
  const kind = reader.u8();
  if (kind === 0) return { status: "done" };
  if (kind === 1) return { status: "condition_failed", write: reader.u16() };
  const reason = kind === 2 ? REASONS[reader.u8()]?.[0] : undefined;
  return reason ? { status: "refused", reason } : reader.wrong("unknown result of a trx");
}

/** Reads a result, and its bytes, which are the leaf under the result root. */
export function readResult(reader: Reader): TrxResult & { leaf: Uint8Array } {
  const start = reader.position;
  return { ...readStatus(reader), leaf: reader.since(start) };
}

/** A result as a sentence whose subject is the trx. */
export function describeResult(result: TrxResult): string {
  switch (result.status) {
    case "done":
      return "it has taken effect";
    case "condition_failed":
      return `it has changed nothing: the condition of its write ${result.write} did not hold`;
    case "refused":
      return `it was refused: ${REASONS.find((known) => known?.[0] === result.reason)?.[1] ?? result.reason}`;
  }
}

export interface Block {
  header: Header;
  trxs: Trx[];
  /** One for each trx; none in format 1. */
  results: TrxResult[];
}

export function readBlock(bytes: Uint8Array): Block {
  const reader = Reader.versioned(bytes, "the block", VERSION.formats);
  const header = readHeader(reader);
  const encoded = reader.list("trxs", MAX_TRXS, () => reader.string("trx", MAX_TRX));
  if (encoded.reduce((sum, trx) => sum + trx.length, 0) > MAX_CONTENT) reader.wrong("too long");
  if (encoded.length !== header.trxCount || !same(merkleRoot(encoded.map(leafHash)), header.trxRoot)) {
    refuse("the block's trxs are not those of its header: a trx was changed, added or removed");
  }
  const results = header.resultRoot ? reader.list("results", MAX_TRXS, () => readResult(reader)) : [];
  if (header.resultRoot) {
    const root = merkleRoot(results.map(({ leaf }) => leafHash(leaf)));
    if (results.length !== encoded.length || !same(root, header.resultRoot)) {
      refuse("the block's results are not those of its header");
    }
  }
  reader.finish(versionOf(header));
  return { header, trxs: encoded.map(readTrx), results };
}

export interface Certificate {
  view: bigint;
  id: bigint;
  hash: Uint8Array;
  signatures: { place: number; signature: Uint8Array }[];
  producerSign: Uint8Array;
}

export function readCertificate(reader: Reader): Certificate {
  const [view, id, hash] = [reader.u64(), reader.u64(), reader.raw(32)];
  const signatures = reader.list("signatures", MAX_COMMITTEE, () => ({
    place: reader.u16(),
    signature: reader.raw(64),
  }));
  if (signatures.some(({ place }, at) => at > 0 && place <= (signatures[at - 1]?.place ?? 0))) {
    reader.wrong("its signers are not in order");
  }
  return { view, id, hash, signatures, producerSign: reader.raw(65) };
}

/** Checks that `2f + 1` producers of a view signed the block with this header. */
export function certifies(certificate: Certificate, header: Header, view: View): void {
  const block = `block ${header.id}`;
  if (certificate.view !== view.number) {
    refuse(`${block}: the certificate is of view ${certificate.view}, not ${view.number}`);
  }
  if (header.group !== view.group || header.view !== view.number || header.id !== certificate.id) {
    refuse(`${block}: the certificate is of another block`);
  }
  if (!same(header.hash, certificate.hash)) {
    refuse(
      `${block}: the certificate is of another block: the hash differs, so a field of the header was changed`,
    );
  }
  if (header.format !== view.format) refuse(`${block} has format ${header.format}, its view ${view.format}`);
  const needed = quorum(view.producers.length);
  if (certificate.signatures.length < needed) {
    refuse(`${block}: ${certificate.signatures.length} signatures of ${needed} needed`);
  }
  for (const { place, signature } of certificate.signatures) {
    const producer = view.producers[place];
    if (!producer) refuse(`${block}: a signer is not in the committee`);
    else if (!viewSigned(producer.viewKey, "quorate.block-vote.v1", certificate.hash, signature)) {
      refuse(`${block}: the signature of producer ${producer.member} is wrong`);
    }
  }
  const first = view.producers[certificate.signatures[0]?.place ?? -1];
  const key = memberKey(first?.member ?? "");
  if (!key || !signedBy(key, certificate.hash, certificate.producerSign)) {
    refuse(`${block}: the member signature of its first signer is wrong`);
  }
}

/** A view certifies only its own heights. Its first block follows its parent, and its last is the next view's parent. */
export function withinView(header: Header, view: View, next: View | undefined): void {
  const after =
    next &&
    (header.id > next.parent.id || (header.id === next.parent.id && !same(header.hash, next.parent.hash)));
  if (header.id <= view.parent.id || after) {
    refuse(`block ${header.id} lies outside view ${view.number}, whose committee has signed it`);
  }
  if (header.id === view.parent.id + 1n && !same(header.previous, view.parent.hash)) {
    refuse(`block ${header.id} does not follow the block after which view ${view.number} begins`);
  }
}
