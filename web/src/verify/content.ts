/** What a transaction contains, as far as the group's cipher key opens it or a proof discloses it. */
import type { TrxResult } from "./block";
import { decodePayload, MAP_WRITES, PARALLEL_WRITES, type Message, type Trx } from "./proto";
import { Refused, refuse } from "./refused";
import { isEncrypted, isForMembers, openForMembers, openValue } from "./sealed";
import { openPayload } from "./trx";

export const POST = 0;
export const MAP_WRITE = 16;
const PARALLEL = 18;
const WRITE_ACTION = 0;
const FORMAT_WITH_WAITING = 4;
export const DELETE = 1;
export const COMPARE_AND_SET = 2;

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

/** What a transaction of a certified block writes to the group's maps in that block, if it takes effect. */
export function immediateWrites(
  { type, data }: Pick<Trx, "type" | "data">,
  cipher: Uint8Array,
  format: number,
): StoredWrite[] {
  const payload = type === MAP_WRITE || type === PARALLEL ? openPayload(cipher, data) : undefined;
  return payload ? writesIn(type, payload, format) : [];
}

/** As `immediateWrites`, from the transaction's plaintext. */
export function writesIn(type: number, payload: Uint8Array, format: number): StoredWrite[] {
  if (type !== PARALLEL) return type === MAP_WRITE ? storedWrites(decodePayload(MAP_WRITES, payload)) : [];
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

/**
 * What a transaction's plaintext says. `fileKeys` open its values for members, in their order. Senders choose the
 * plaintext, so no bytes of it are an error.
 */
export function disclosedContent(
  type: number,
  payload: Uint8Array,
  cipher: Uint8Array | undefined,
  fileKeys: readonly Uint8Array[] = [],
): Content {
  if (type === POST && fileKeys.length === 0) return { kind: "post", bytes: payload };
  let stored: StoredWrite[] | undefined;
  try {
    if (type === MAP_WRITE) stored = storedWrites(decodePayload(MAP_WRITES, payload));
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
  }
  let used = 0;
  const writes = stored?.map(({ map, key, value, expected }): Write => {
    const open = (bytes: Uint8Array | null): Value =>
      bytes && (openValue(cipher, map, key, bytes) ?? "unreadable");
    const fileKey = value && isEncrypted(map) && isForMembers(value) ? fileKeys[used++] : undefined;
    const written =
      value && fileKey?.length
        ? (openForMembers(fileKey, map, key, value) ?? refuse("a disclosed key does not open its value"))
        : open(value);
    return { map, key, value: written, ...(expected !== undefined && { expected: open(expected) }) };
  });
  if (used < fileKeys.length) refuse("a disclosed key opens no value of the transaction");
  return writes ? { kind: "writes", writes } : { kind: "other", size: payload.length };
}

/** Opens the data of a transaction of this type. */
export function contentOf(type: number, data: Uint8Array, cipher: Uint8Array | undefined): Content {
  const payload = cipher && openPayload(cipher, data);
  if (payload) return disclosedContent(type, payload, cipher);
  const recipients = type === POST ? recipientsOf(data) : undefined;
  return recipients === undefined
    ? { kind: "unreadable", size: data.length }
    : { kind: "private", recipients };
}

export function trxReport(trx: Trx, result: TrxResult | undefined, content: Content): TrxReport {
  const at = Number(trx.timeStamp / 1_000_000n);
  return { id: trx.trxId, type: trx.type, sender: trx.senderPubkey, at, result, content };
}
