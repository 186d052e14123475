/** What a transaction contains, as far as the group's cipher key opens it. */
import type { TrxResult } from "./block";
import { decodePayload, MAP_WRITES, PARALLEL_WRITES, type Message, type Trx } from "./proto";
import { Refused } from "./refused";
import { openValue } from "./sealed";
import { openPayload } from "./trx";

const POST = 0;
const MAP_WRITE = 16;
const PARALLEL = 18;
const WRITE_ACTION = 0;
const FORMAT_WITH_WAITING = 4;
const DELETE = 1;
const COMPARE_AND_SET = 2;

/** A value of a map. `null`: the key has none. `"unreadable"`: it is encrypted to other keys. */
export type Value = Uint8Array | null | "unreadable";

/** One write that a transaction asks for. */
export interface Write {
  map: string;
  key: Uint8Array;
  value: Value;
  /** Of a conditional write: what the key must have. */
  expected?: Value;
}

export type Content =
  | { kind: "post"; bytes: Uint8Array }
  /** A post of a private group. Its encryption shows the number of its recipients, but not their keys. */
  | { kind: "private"; recipients: number }
  | { kind: "writes"; writes: Write[] }
  | { kind: "other" | "unreadable"; size: number };

/** A transaction that a file proves. */
export interface TrxReport {
  id: string;
  type: number;
  sender: string;
  /** The sender's clock when it signed, in milliseconds since 1970. */
  at: number;
  /** Blocks of format 1 have no results. */
  result: TrxResult | undefined;
  content: Content;
}

/** Counts the recipients in the header of an age file; `undefined` for other bytes. */
function recipientsOf(data: Uint8Array): number | undefined {
  const [header = ""] = new TextDecoder("latin1").decode(data).split("\n---", 1);
  return header.startsWith("age-encryption.org/v1\n") ? header.split("\n-> X25519 ").length - 1 : undefined;
}

/** A write with its values as the ledger stores them. */
export interface StoredWrite extends Write {
  value: Uint8Array | null;
  expected?: Uint8Array | null;
}

function storedWrites(batch: Message<typeof MAP_WRITES> | undefined): StoredWrite[] {
  return (batch?.entries ?? []).map(({ map, key, op, value, expected }) => {
    const write = { map, key, value: op === DELETE ? null : value };
    return op === COMPARE_AND_SET ? { ...write, expected: expected ?? null } : write;
  });
}

function writesOf(payload: Uint8Array, cipher: Uint8Array): Write[] {
  return storedWrites(decodePayload(MAP_WRITES, payload)).map(({ map, key, value, expected }) => {
    const open = (stored: Uint8Array | null): Value =>
      stored && (openValue(cipher, map, key, stored) ?? "unreadable");
    return { map, key, value: open(value), ...(expected !== undefined && { expected: open(expected) }) };
  });
}

/** What a transaction of a certified block writes to the group's maps in that block, if it takes effect. */
export function immediateWrites(
  { type, data }: Pick<Trx, "type" | "data">,
  cipher: Uint8Array,
  format: number,
): StoredWrite[] {
  const payload = type === MAP_WRITE || type === PARALLEL ? openPayload(cipher, data) : undefined;
  if (!payload) return [];
  if (type === MAP_WRITE) return storedWrites(decodePayload(MAP_WRITES, payload));
  const { action, parts } = decodePayload(PARALLEL_WRITES, payload);
  // A condition in a parallel chain decides later whether the group's own part is written.
  const waits =
    format >= FORMAT_WITH_WAITING &&
    parts.some(
      ({ title, writes }) => title !== "" && writes?.entries.some(({ op }) => op === COMPARE_AND_SET),
    );
  return action === WRITE_ACTION && !waits
    ? storedWrites(parts.find(({ title }) => title === "")?.writes)
    : [];
}

/** Opens the data of a transaction of this type. Senders choose these bytes, so no bytes are an error. */
export function contentOf(type: number, data: Uint8Array, cipher: Uint8Array): Content {
  const payload = openPayload(cipher, data);
  if (!payload) {
    const recipients = type === POST ? recipientsOf(data) : undefined;
    return recipients === undefined
      ? { kind: "unreadable", size: data.length }
      : { kind: "private", recipients };
  }
  if (type === POST) return { kind: "post", bytes: payload };
  try {
    if (type === MAP_WRITE) return { kind: "writes", writes: writesOf(payload, cipher) };
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
  }
  return { kind: "other", size: payload.length };
}

export function trxReport(trx: Trx, result: TrxResult | undefined, cipher: Uint8Array): TrxReport {
  return {
    id: trx.trxId,
    type: trx.type,
    sender: trx.senderPubkey,
    at: Number(trx.timeStamp / 1_000_000n),
    result,
    content: contentOf(trx.type, trx.data, cipher),
  };
}
