/** What a proof of block format 5 says about its block. */
import { openAge } from "./age";
import { readResult, readSingleTag, type Header, type TrxResult } from "./block";
import { same } from "./bytes";
import { Reader, UNBOUNDED } from "./codec";
import { contentOf, disclosedContent, POST, type Content } from "./content";
import { readPath, ZEROS } from "./hash";
import { contentHash, type Keyring } from "./keyring";
import { StatePart, type KeyFact } from "./part";
import { checkHistory, checkPast, checkWrite, type History, type Past, type ProvedWrite } from "./past";
import type { Trx } from "./proto";
import { checkIncluded, readRun, readWholeReceipt } from "./receipt";
import { readName } from "./records";
import { refuse } from "./refused";
import { openValue } from "./sealed";
import { MAX_MAP_NAME } from "./tree";
import { MAX_TRX, openPayload, readTrx } from "./trx";
import { checkValuePath, readValueProof, type ValueProof } from "./value";
import { readWritten } from "./written";

/** A transaction of the block. */
export interface Item {
  kind: "item";
  trx: Trx;
  place: number;
  /** Blocks of format 1 have no results. */
  result: TrxResult | undefined;
  /** `undefined`: the reader has no key for it. */
  plaintext: Uint8Array | undefined;
  content: Content;
}

export type Claim =
  | { kind: "values" | "written"; entries: KeyFact[] }
  | { kind: "map"; map: string; entries: KeyFact[] }
  | ({ kind: "write" } & ProvedWrite)
  | Past
  | History
  | Item
  | { kind: "block" };

type Cipher = Uint8Array | undefined;

/** A transaction as far as the group's cipher key opens it. */
export const itemOf = (trx: Trx, place: number, result: TrxResult | undefined, cipher: Cipher): Item => ({
  ...{ kind: "item", trx, place, result },
  plaintext: cipher && openPayload(cipher, trx.data),
  content: contentOf(trx.type, trx.data, cipher),
});

const opened = (map: string, key: Uint8Array, stored: Uint8Array | undefined, cipher: Cipher): KeyFact => ({
  ...{ map, key },
  value: stored ? (openValue(cipher, map, key, stored) ?? "unreadable") : null,
});

/** What a proof of a value of format 4 says. */
export const factIn = ({ map, key, end }: ValueProof, cipher: Cipher): KeyFact =>
  opened(map, key, end.kind === "value" ? end.stored : undefined, cipher);

/** The sender has signed the ciphertext, and only the producers the hash of the plaintext. */
function requireSigned(trx: Trx, plaintext: Uint8Array, keys: Keyring): void {
  const [opened, why] = [
    keys.plaintexts(trx.data),
    "the disclosed content is not what the sender has signed",
  ];
  if (opened.some((one) => same(one, plaintext))) return;
  keys.missing(why);
  if (opened.length > 0) refuse(why);
}

function checkItem(reader: Reader, header: Header, keys: Keyring): Item {
  const [index, leaf, path] = [reader.u32(), reader.string("a transaction", UNBOUNDED), readPath(reader)];
  const inner = Reader.plain(leaf, "a transaction");
  readSingleTag(inner);
  const [place, trx, hash] = [inner.u32(), readTrx(inner.string("trx", MAX_TRX)), inner.raw(32)];
  inner.finish();
  // Only a batch has an index, bytes and a path of an item.
  if (reader.raw(2 + 4 + 4).some((byte) => byte > 0)) reader.wrong("a single transaction has no items");
  const [run, leafWith, result] = [reader.u32(), readRun(reader, place), readResult(reader)];
  const proven = { ...result, leaf: leafWith(result.leaf), index: run, path: readPath(reader) };
  checkIncluded({ trx, leaf, index, path, result: proven }, header);
  const disclosed = reader.list("disclosed keys", UNBOUNDED, () => reader.string("a key", UNBOUNDED));
  const [first, second, ...fileKeys] = disclosed;
  const isAgeFile = trx.type === POST && same(hash, ZEROS);
  if (!first || (isAgeFile && !second && first.length === 0)) {
    // Only the salt tells which key was in force, if the data open under several. A node knows it.
    if (keys.isStrict && !same(hash, ZEROS)) refuse("the node withholds the content of the transaction");
    return itemOf(trx, place, result, same(hash, ZEROS) ? undefined : keys.first);
  }
  const plaintext =
    (isAgeFile
      ? !second && openAge(trx.data, first)
      : second && first.length === 16 && same(contentHash(first, second), hash) && second) ||
    refuse("the disclosed content is not that of the transaction");
  if (!isAgeFile) requireSigned(trx, plaintext, keys);
  const content = disclosedContent(trx.type, plaintext, keys.first, fileKeys);
  return { kind: "item", trx, place, result, plaintext, content };
}

/** The claims about a block of formats 1 to 4. They have its header again, and a certificate that does not count. */
function checkOld(tag: number, bytes: Uint8Array, block: Header, cipher: Cipher): Claim {
  const requireBlock = ({ header }: { header: Header }): void => {
    if (!same(header.hash, block.hash)) refuse("the claim is about another block than the proof");
  };
  if (tag === 4) {
    const receipt = readWholeReceipt(bytes);
    requireBlock(receipt);
    checkIncluded(receipt, block);
    return itemOf(receipt.trx, receipt.index, receipt.result, cipher);
  }
  if (tag === 5) {
    const proof = readValueProof(bytes);
    requireBlock(proof);
    checkValuePath(proof);
    return { kind: "values", entries: [factIn(proof, cipher)] };
  }
  const written = readWritten(bytes);
  requireBlock(written);
  return {
    kind: "written",
    entries: written.writes.map(({ map, key, value }) => opened(map, key, value, cipher)),
  };
}

/** Reads a claim, and checks it against a verified header. The keys open what the proof does not disclose. */
export function checkClaim(reader: Reader, header: Header, keys: Keyring): Claim {
  const tag = reader.u8();
  if (tag === 7) return { kind: "block" };
  if (tag > 9) reader.wrong("unknown kind of claim");
  const isOld = tag >= 4 && tag <= 6;
  if (isOld === (header.commitments !== undefined))
    refuse(`the claim is not one about a block of format ${header.format}`);
  if (isOld) return checkOld(tag, reader.string("the claim", UNBOUNDED), header, keys.first);
  if (tag === 2) return checkItem(reader, header, keys);
  if (tag === 3) return { kind: "write", ...checkWrite(reader, () => header, keys) };
  if (tag === 8) return checkPast(reader, header, keys);
  if (tag === 9) return checkHistory(reader, header, keys);
  const readPart = (): StatePart => new StatePart(reader, header.stateRoot ?? ZEROS, keys);
  if (tag === 1) {
    const map = reader.text("the name of the map", MAX_MAP_NAME);
    return { kind: "map", map, entries: readPart().whole(map) };
  }
  const [names, part] = [reader.list("keys", UNBOUNDED, () => readName(reader)), readPart()];
  if (names.length === 0) reader.wrong("it names no key");
  return { kind: "values", entries: names.map(({ map, key }) => part.get(map, key)) };
}
