/** Receipts: proof that a trx is in a certified block, and what became of it. */
import {
  certifies,
  readCertificate,
  readHeader,
  readResult,
  versionOf,
  withinView,
  type Certificate,
  type Header,
  type TrxResult,
} from "./block";
import { Reader, VERSION } from "./codec";
import { inTree } from "./hash";
import type { Trx } from "./proto";
import { refuse } from "./refused";
import { checkTrx, MAX_TRX, readTrx } from "./trx";
import type { View } from "./view";

const MAX_PATH = 32;

export interface Receipt {
  trx: Trx;
  /** The trx's bytes: the leaf of the tree. */
  leaf: Uint8Array;
  index: number;
  path: Uint8Array[];
  header: Header;
  certificate: Certificate;
  /** From block format 2 on. */
  result?: TrxResult & { leaf: Uint8Array; path: Uint8Array[] };
}

export function readReceipt(reader: Reader): Receipt {
  const leaf = reader.string("trx", MAX_TRX);
  const [index, path] = [reader.u32(), reader.list("path", MAX_PATH, () => reader.raw(32))];
  const [header, certificate] = [readHeader(reader), readCertificate(reader)];
  const receipt: Receipt = { trx: readTrx(leaf), leaf, index, path, header, certificate };
  if (header.resultRoot) {
    receipt.result = {
      ...readResult(reader),
      path: reader.list("result path", MAX_PATH, () => reader.raw(32)),
    };
  }
  return receipt;
}

export function readWholeReceipt(bytes: Uint8Array): Receipt {
  const reader = Reader.versioned(bytes, "the receipt", VERSION.formats);
  const receipt = readReceipt(reader);
  reader.finish(versionOf(receipt.header));
  return receipt;
}

/** Checks a receipt against the view that made the block. */
export function checkReceipt(receipt: Receipt, view: View): void {
  const { header, index, result } = receipt;
  checkTrx(receipt.trx, view.group);
  if (!inTree(header.trxRoot, receipt.leaf, index, header.trxCount, receipt.path)) {
    refuse(`the trx is not in block ${header.id}: the path does not lead to the block's root`);
  }
  if (
    header.resultRoot &&
    !(result && inTree(header.resultRoot, result.leaf, index, header.trxCount, result.path))
  ) {
    refuse("the result is not that of the block");
  }
  certifies(receipt.certificate, header, view);
  withinView(header, view, undefined);
}
