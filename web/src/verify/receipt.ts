/** Receipts: proof that a trx is in a certified block, and what became of it. */
import { readHeader, readResult, runLeaf, trxLeaf, versionOf, type Header, type TrxResult } from "./block";
import { certifies, readCertificate, withinView, type Certificate } from "./certificate";
import { Reader, VERSION } from "./codec";
import { inTree, readPath } from "./hash";
import type { Trx } from "./proto";
import { refuse } from "./refused";
import { checkTrx, MAX_TRX, readTrx } from "./trx";
import type { View } from "./view";

/** A trx and its result, with their ways to the roots of a header. */
export interface Included {
  trx: Trx;
  leaf: Uint8Array;
  index: number;
  path: Uint8Array[];
  /** From block format 2 on. In format 5 the leaf is the run that has the trx's place. */
  result?: TrxResult & { leaf: Uint8Array; index: number; path: Uint8Array[] };
}

export interface Receipt extends Included {
  header: Header;
  certificate: Certificate;
}

/** Reads the salt and the bounds of a run, which must contain a place. The function gives its leaf for a result. */
export function readRun(reader: Reader, place: number): (result: Uint8Array) => Uint8Array {
  const [salt, first, last] = [reader.raw(16), reader.u32(), reader.u32()];
  if (place < first || place > last) refuse("the result is that of another transaction");
  return (result) => runLeaf(salt, first, last, result);
}

export function readReceipt(reader: Reader): Receipt {
  const leaf = reader.string("trx", MAX_TRX);
  const [index, path] = [reader.u32(), readPath(reader)];
  const [header, certificate] = [readHeader(reader), readCertificate(reader)];
  const receipt: Receipt = { trx: readTrx(leaf), leaf, index, path, header, certificate };
  if (header.resultRoot) receipt.result = { ...readResult(reader), index, path: readPath(reader) };
  if (header.commitments && receipt.result) {
    receipt.leaf = trxLeaf(index, leaf, reader.raw(32));
    receipt.result.index = reader.u32();
    receipt.result.leaf = readRun(reader, index)(receipt.result.leaf);
  }
  return receipt;
}

export function readWholeReceipt(bytes: Uint8Array): Receipt {
  const reader = Reader.versioned(bytes, "the receipt", VERSION.history);
  const receipt = readReceipt(reader);
  reader.finish(versionOf(receipt.header));
  return receipt;
}

/** Checks that the sender has signed the trx, and that a header has it with this result. */
export function checkIncluded({ trx, leaf, index, path, result }: Included, header: Header): void {
  checkTrx(trx, header.group);
  if (!inTree(header.trxRoot, leaf, index, header.trxCount, path)) {
    refuse(`the trx is not in block ${header.id}: the path does not lead to the block's root`);
  }
  const count = header.commitments?.runs ?? header.trxCount;
  if (
    header.resultRoot &&
    !(result && inTree(header.resultRoot, result.leaf, result.index, count, result.path))
  ) {
    refuse("the result is not that of the block");
  }
}

/** Checks a receipt against the view that made the block. */
export function checkReceipt(receipt: Receipt, view: View, inLink = false): void {
  checkIncluded(receipt, receipt.header);
  certifies(receipt.certificate, receipt.header, view, inLink);
  withinView(receipt.header, view, undefined);
}
