/** A part of the state tree of block format 5. It proves values, that keys have none, and that it shows a whole map. */
import { compare, same, utf8ToBytes } from "./bytes";
import { Reader } from "./codec";
import type { Value } from "./content";
import type { Keyring } from "./keyring";
import type { WrittenBy } from "./parties";
import { openEntry, readStateEntry, type Entry } from "./records";
import { refuse } from "./refused";
import { EMPTY, hashOfKey, hashOfLeaf, hashOfNode, MAX_DEPTH, turnsRight } from "./tree";
import type { Version } from "./version";

/** The system map with the number of keys in each other map. */
export const COUNTS = "quorate.maps";

/** What a proof says of one key. */
export interface KeyFact {
  map: string;
  key: Uint8Array;
  value: Value;
  /** Of its entry, which may be a tombstone. Absent if it has none, and before format 5. */
  version?: Version;
  /** The value as that entry has it. */
  stored?: Uint8Array;
  /** The account in that entry. */
  payer?: Uint8Array;
  /** Who has written or deleted it, if the file proves its parties. */
  writer?: WrittenBy | undefined;
}

/** A subtree. One that the proof shows only by its hash has no other field. */
interface Subtree {
  hash: Uint8Array;
  isEmpty?: true;
  halves?: [Subtree, Subtree];
  /** Of a subtree with one leaf. */
  keyHash?: Uint8Array;
  fact?: KeyFact;
}

export const factOf = (entry: Entry, keys: Keyring): Required<KeyFact> => ({
  ...{ map: entry.map, key: entry.key, version: entry.version, stored: entry.rest },
  ...{ payer: entry.payer, writer: undefined },
  value: openEntry(entry, keys),
});

/** These maps store no tombstones, so a deletion cuts the chain of a key's versions. */
export const isSystemMap = (map: string): boolean => map.startsWith("quorate.");

/** Checks that a map has as many keys as a proof shows, by its entry in `COUNTS`. */
export function requireCount(map: string, { value }: KeyFact, shown: number): void {
  const name = JSON.stringify(map);
  if (isSystemMap(map) || value === "unreadable")
    refuse(`the map ${name} has no count, so nothing proves it complete`);
  const count = value ? Reader.plain(value, "the count of a map").u64() : 0n;
  if (BigInt(shown) !== count) refuse(`the proof shows ${shown} of the ${count} keys of ${name}`);
}

export class StatePart {
  /** All entries that it shows, also tombstones. */
  readonly shown: KeyFact[] = [];
  readonly #top: Subtree;

  /** Reads a part, checks that it has this root, and opens its values. */
  constructor(reader: Reader, root: Uint8Array, keys: Keyring) {
    const shown: [Subtree, Entry][] = [];
    const way: boolean[] = [];
    // Each leaf lies where its key leads. So no key is shown twice, not even under the root of a malformed tree.
    const leaf = (keyHash: Uint8Array, valueHash: Uint8Array): Subtree =>
      way.every((isRight, depth) => turnsRight(keyHash, depth) === isRight)
        ? { hash: hashOfLeaf(keyHash, valueHash), keyHash }
        : refuse("an entry is not where its key leads");
    const half = (isRight: boolean): Subtree => {
      if (way.push(isRight) > MAX_DEPTH) reader.wrong("its part of the state is too deep");
      const subtree = read();
      way.pop();
      return subtree;
    };
    const read = (): Subtree => {
      const tag = reader.u8();
      if (tag === 0) return { hash: EMPTY, isEmpty: true };
      if (tag === 1) return { hash: reader.raw(32) };
      if (tag === 2) {
        const [left, right] = [half(false), half(true)];
        return { hash: hashOfNode(left.hash, right.hash), halves: [left, right] };
      }
      if (tag === 4) return leaf(reader.raw(32), reader.raw(32));
      if (tag !== 3) reader.wrong("unknown node of the state");
      const entry = readStateEntry(reader);
      const subtree = leaf(entry.keyHash, entry.hash);
      shown.push([subtree, entry]);
      return subtree;
    };
    this.#top = read();
    if (!same(this.#top.hash, root)) refuse("the state after the block has something else for this key");
    for (const [subtree, entry] of shown) this.shown.push((subtree.fact = factOf(entry, keys)));
  }

  get(map: string, key: Uint8Array): KeyFact {
    const wanted = hashOfKey(map, key);
    let end = this.#top;
    for (let depth = 0; end.halves; depth += 1) end = end.halves[turnsRight(wanted, depth) ? 1 : 0];
    if (end.isEmpty || (end.keyHash && !same(end.keyHash, wanted))) return { map, key, value: null };
    return end.fact ?? refuse("the proof shows neither the value of the key nor that it has none");
  }

  /** All values of a map, in the order of their keys. */
  whole(map: string): KeyFact[] {
    const facts = this.shown.filter((fact) => fact.map === map && fact.value !== null);
    requireCount(map, this.get(COUNTS, utf8ToBytes(map)), facts.length);
    return facts.sort((one, other) => compare(one.key, other.key));
  }
}
