/** Entries of the state in block format 5, and the records by which a block says that it has written them. */
import type { Header } from "./block";
import { same, toUuid } from "./bytes";
import { Reader, UNBOUNDED, VERSION } from "./codec";
import type { Value } from "./content";
import { leafHash, mac, merkleRoot, sha256 } from "./hash";
import type { Keyring } from "./keyring";
import { refuse } from "./refused";
import { isForMembers, openCommitted, openForMembers } from "./sealed";
import { hashOfKey, MAX_KEY, MAX_MAP_NAME } from "./tree";

const [TOMBSTONE, PLAIN, SEALED, FOR_MEMBERS] = [0, 1, 2, 3];
/** Bytes of the generation before a sealed value, and of commitment and tag. */
const [GENERATION, SEALING] = [4, 48];

/** Where in the ledger a key was written. Block 0: nowhere, or with place 1 before the first block of format 5. */
export interface Version {
  block: number;
  place: number;
}

/** An entry with its map and key. */
export interface Entry {
  map: string;
  key: Uint8Array;
  keyHash: Uint8Array;
  /** SHA-256 of the entry. */
  hash: Uint8Array;
  salt: Uint8Array;
  version: Version;
  kind: number;
  isDeleted: boolean;
  /** The value as the state has it. */
  rest: Uint8Array;
  /** The key that opens it; empty if it needs none, or stays closed. */
  disclosed: Uint8Array;
}

const readVersion = (reader: Reader): Version => ({ block: Number(reader.u64()), place: reader.u32() });

export const readName = (reader: Reader): Pick<Entry, "map" | "key"> => ({
  map: reader.text("the name of a map", MAX_MAP_NAME),
  key: reader.string("key", MAX_KEY),
});

export function readStateEntry(outer: Reader): Entry {
  const { map, key } = readName(outer);
  const [bytes, disclosed] = [outer.string("entry", UNBOUNDED), outer.string("disclosed key", 32)];
  const reader = Reader.plain(bytes, "an entry");
  const [salt, version] = [reader.raw(16), readVersion(reader)];
  // The payer.
  reader.raw(20);
  const [kind, rest] = [reader.u8(), bytes.subarray(reader.position)];
  const fits = [rest.length === 0, true, rest.length >= GENERATION + SEALING, isForMembers(rest)][kind];
  if (!fits) reader.wrong("unknown kind");
  const [keyHash, hash] = [hashOfKey(map, key), sha256(bytes)];
  return { map, key, keyHash, hash, salt, version, kind, isDeleted: kind === TOMBSTONE, rest, disclosed };
}

/** Opens an entry with its disclosed key. Without one, the group's key of its generation opens a sealed value. */
export function openEntry(entry: Entry, keys: Keyring): Value {
  const { map, key, kind, rest, disclosed } = entry;
  const sealed = rest.subarray(GENERATION);
  if (disclosed.length === 0) {
    if (kind === TOMBSTONE) return null;
    if (kind === PLAIN) return rest;
    if (kind !== SEALED) return "unreadable";
    const generation = Reader.plain(rest, "an entry").u32();
    const group = keys.get(generation);
    if (!group) keys.missing(`the node withholds the group's key of generation ${generation}`);
    return (group && openCommitted(mac(group, "value", entry.keyHash, entry.salt), sealed)) ?? "unreadable";
  }
  const value =
    kind === SEALED
      ? openCommitted(disclosed, sealed)
      : kind === FOR_MEMBERS
        ? openForMembers(disclosed, map, key, rest)
        : undefined;
  return value ?? refuse(`a disclosed key does not open its value in the map ${JSON.stringify(map)}`);
}

/** One write of a block, with the entry that it has stored. */
export interface Recorded extends Entry {
  /** The version of the key's entry before. */
  replaced: Version;
  /** The transaction that has written it; `null` in system maps. */
  trxId: string | null;
  /** The record's bytes. */
  leaf: Uint8Array;
}

/** Reads a write record. The function joins it with its entry, which must be the one that it names. */
export function readRecord(reader: Reader): (entry: Entry) => Recorded {
  const start = reader.position;
  const [keyHash, replaced, item, hash] = [
    reader.raw(32),
    readVersion(reader),
    reader.raw(16),
    reader.raw(32),
  ];
  const [leaf, trxId] = [reader.since(start), item.some((byte) => byte > 0) ? toUuid(item) : null];
  return (entry) =>
    same(entry.keyHash, keyHash) && same(entry.hash, hash)
      ? { ...entry, replaced, trxId, leaf }
      : refuse("the block has written something else: an entry is not that of its write record");
}

/** Reads all write records of a block, and checks that they are those of its header. */
export function readRecords(reader: Reader, header: Header): Recorded[] {
  const records = reader.list("write records", UNBOUNDED, () => readRecord(reader)(readStateEntry(reader)));
  const root = merkleRoot(records.map(({ leaf }) => leafHash(leaf)));
  return same(root, header.writeSet) ? records : refuse(`block ${header.id} has written something else`);
}

/** As `readRecords`, for the bytes that streams have. */
export function readWholeRecords(bytes: Uint8Array, header: Header): Recorded[] {
  const reader = Reader.versioned(bytes, "the write records", VERSION.history);
  const records = readRecords(reader, header);
  reader.finish(VERSION.history);
  return records;
}
