/** What a proof of block format 5 says about its block. */
import { openAge } from "./age";
import { isAgePost, keyOfItem, openItem, type BatchItem, type LedgerTrx } from "./batch";
import type { Header, TrxResult } from "./block";
import { same } from "./bytes";
import { UNBOUNDED, type Reader } from "./codec";
import { contentOf, disclosedContent, POST, type Content } from "./content";
import { ZEROS } from "./hash";
import { contentHash, Keyring } from "./keyring";
import { StatePart, type KeyFact } from "./part";
import { checkHistory, checkPast, checkWrite, type History, type Past, type ProvedWrite } from "./past";
import type { Trx } from "./proto";
import { checkIncluded, readIncluded, readWholeReceipt } from "./receipt";
import { readName } from "./records";
import { refuse } from "./refused";
import { openCommitted, openValue } from "./sealed";
import { MAX_MAP_NAME } from "./tree";
import { openPayload } from "./trx";
import { checkValuePath, readValueProof, type ValueProof } from "./value";
import { readWritten } from "./written";

/** A single transaction of the block, or an item of one of its batches. */
export interface Item {
  kind: "item";
  trx: LedgerTrx;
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

/** An item with what its plaintext says. `fileKeys` open its values for members. */
export function openedItem(
  item: Omit<Item, "kind" | "content">,
  cipher: Cipher,
  fileKeys: Uint8Array[] = [],
): Item {
  const { trx, plaintext } = item;
  const content = plaintext
    ? disclosedContent(trx.type, plaintext, cipher, fileKeys)
    : contentOf(trx.type, trx.data, undefined);
  return { kind: "item", ...item, content };
}

/** A transaction as far as the group's cipher key opens it. */
export function itemOf(trx: LedgerTrx, place: number, result: TrxResult | undefined, cipher: Cipher): Item {
  const plaintext = trx.item
    ? openItem(new Keyring(cipher), trx, trx.item)
    : cipher && openPayload(cipher, trx.data);
  return openedItem({ trx, place, result, plaintext }, cipher);
}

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

/** The payload of an item, as the disclosed key or the reader's own open it. */
function payloadOf(
  trx: Trx,
  item: BatchItem,
  key: Uint8Array | undefined,
  keys: Keyring,
): Uint8Array | undefined {
  if (!key?.length) return openItem(keys, trx, item);
  // A sender can seal a post under a key of its choice. Members read nothing then, and so must this reader.
  const own = isAgePost(trx) ? undefined : keyOfItem(keys, item);
  if (own && !same(own, key)) refuse("the disclosed key is not that of the item");
  return (
    (isAgePost(trx) ? openAge(trx.data, key) : openCommitted(key, trx.data)) ??
    refuse("the disclosed key does not open the item")
  );
}

function checkItem(reader: Reader, header: Header, keys: Keyring): Item {
  const included = readIncluded(reader, header.group);
  checkIncluded(included, header);
  const { trx, place, result, content: hash = ZEROS } = included;
  const disclosed = reader.list("disclosed keys", UNBOUNDED, () => reader.string("a key", UNBOUNDED));
  if (trx.item) {
    const [key, ...fileKeys] = disclosed;
    const plaintext = payloadOf(trx, trx.item, key, keys);
    if (!plaintext && fileKeys.length > 0) refuse("a disclosed key opens no value of the transaction");
    return openedItem({ trx, place, result, plaintext }, keys.first, fileKeys);
  }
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
  return openedItem({ trx, place, result, plaintext }, keys.first, fileKeys);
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
    return itemOf(receipt.trx, receipt.place, receipt.result, cipher);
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
