/** Proof of what a block has written, and of final heights of parallel chains, which are among it. */
import { readHeader, versionOf, type Header } from "./block";
import { compare, concatBytes, same, toText, utf8ToBytes } from "./bytes";
import { certifies, readCertificate, withinView, type Certificate } from "./certificate";
import { Reader, u64, VERSION } from "./codec";
import { hashFields } from "./hash";
import { readMember } from "./keys";
import type { KeyFact } from "./part";
import { readRecords } from "./records";
import { refuse } from "./refused";
import { MAX_KEY, MAX_MAP_NAME, MAX_VALUE } from "./tree";
import type { View } from "./view";

const MAX_WRITES = 65_536;
const MAX_MEMBERS = 128;
const FINAL_MAP = "quorate.parallel.final";

interface Write {
  map: string;
  key: Uint8Array;
  /** `undefined`: the key was deleted. */
  value: Uint8Array | undefined;
}

export interface Written {
  header: Header;
  certificate: Certificate;
  writes: Write[];
}

function readWrites(reader: Reader, header: Header): Write[] {
  const maps = reader.list("maps", MAX_WRITES, () => {
    const map = toText(reader.string("map", MAX_MAP_NAME), "the name of a map");
    const rows = reader.list("writes", MAX_WRITES, (): Write => {
      const key = reader.string("key", MAX_KEY);
      const kind = reader.u8();
      if (kind > 1) reader.wrong("unknown kind of write");
      return { map, key, value: kind === 1 ? reader.string("value", MAX_VALUE) : undefined };
    });
    const ordered = rows.every((row, at) => at === 0 || compare(rows[at - 1]?.key ?? row.key, row.key) < 0);
    return ordered && rows.length > 0 ? rows : reader.wrong("its writes are not in order");
  });
  const names = maps.map((rows) => utf8ToBytes(rows[0]?.map ?? ""));
  if (names.some((name, at) => at > 0 && compare(names[at - 1] ?? name, name) >= 0)) {
    reader.wrong("its maps are not in order");
  }
  checkWrites(maps.flat(), header);
  return maps.flat();
}

/** Reads what a block has written, and checks that it is what the header names. */
export function readWritten(bytes: Uint8Array): Written {
  const reader = Reader.versioned(bytes, "the proof", VERSION.history);
  const [header, certificate] = [readHeader(reader), readCertificate(reader)];
  const writes = header.commitments
    ? readRecords(reader, header).map(({ map, key, rest, isDeleted }) => ({
        map,
        key,
        value: isDeleted ? undefined : rest,
      }))
    : readWrites(reader, header);
  reader.finish(versionOf(header));
  return { header, certificate, writes };
}

/** Reads a write set alone, as streams have it, and checks that it is that of a header. */
export function readWriteSet(bytes: Uint8Array, header: Header): Write[] {
  const reader = Reader.versioned(bytes, "the write set", VERSION.first);
  const writes = readWrites(reader, header);
  reader.finish();
  return writes;
}

function checkWrites(writes: readonly Write[], header: Header): void {
  const fields = writes.flatMap(({ map, key, value }) => [
    utf8ToBytes(map),
    key,
    ...(value ? [1, value] : [0]),
  ]);
  if (!same(hashFields("quorate.write-set.v1", [writes.length, ...fields]), header.writeSet)) {
    refuse(`block ${header.id} has written something else`);
  }
}

export function checkWritten({ header, certificate }: Written, view: View, next: View | undefined): void {
  certifies(certificate, header, view);
  withinView(header, view, next);
}

export interface Final {
  title: string;
  height: bigint;
  hash: Uint8Array;
  trxs: number;
  agreed: string[];
  members: string[];
}

/** What a block says of a height of a parallel chain that it has made final. */
export function finalHeight({ writes }: Written, title: string, height: bigint): Final {
  const key = concatBytes(utf8ToBytes(title), Uint8Array.of(0), u64(height));
  const found = writes.find((write) => write.map === FINAL_MAP && same(write.key, key))?.value;
  return readFinal(
    found ?? refuse(`the block has not made height ${height} of ${title} final`),
    title,
    height,
  );
}

/** The final height in a value of the state; `undefined` if it is another value, or none. */
export function finalIn({ map, key, value }: KeyFact): Final | undefined {
  if (map !== FINAL_MAP || !(value instanceof Uint8Array) || key.at(-9) !== 0) return undefined;
  const height = Reader.plain(key.subarray(-8), "the height").u64();
  return readFinal(value, toText(key.subarray(0, -9), "the title"), height);
}

function readFinal(bytes: Uint8Array, title: string, height: bigint): Final {
  const reader = Reader.versioned(bytes, "the final height", VERSION.first);
  if (reader.u64() !== height) reader.wrong("it is of another height");
  reader.raw(8 + 32);
  const [hash, trxs] = [reader.raw(32), reader.u32()];
  if (reader.string("results", MAX_WRITES).length !== Math.ceil(trxs / 8)) reader.wrong("wrong results");
  reader.raw(8);
  const members = (): string[] => reader.list("members", MAX_MEMBERS, () => readMember(reader));
  const final = { title, height, hash, trxs, agreed: members(), members: members() };
  reader.finish();
  return final;
}
