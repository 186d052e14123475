/** Places in a ledger. */
import { InvalidInput } from "./errors.js";

/** The place after a block, or after one of its events. Its text is VIEW.BLOCK[:EVENT[-BEFORE]]@HASH. */
export interface Position {
  view: number;
  block: number;
  /** In hexadecimal. */
  hash: string;
  event?: number | undefined;
  /** Of an overwritten write: how many writes to its key follow it in the block. `event` is the last of them. */
  before?: number | undefined;
}

const TEXT = /^(\d{1,15})\.(\d{1,15})(?::(\d{1,9})(?:-([1-9]\d{0,8}))?)?@([0-9a-f]{64})$/;

export function parsePosition(text: string): Position {
  const [, view, block, event, before, hash] = TEXT.exec(text) ?? [];
  if (!hash)
    throw new InvalidInput(`"${text}" is not a position`, "pass the `position` of an earlier result, unchanged");
  const within = event ? { event: Number(event), before: Number(before ?? 0) } : {};
  return { view: Number(view), block: Number(block), hash, ...within };
}

/** Whether one place in a block comes after another in the same block. */
export function isAfter({ event = Infinity, before = 0 }: Position, other: Position): boolean {
  return event === other.event ? before < (other.before ?? 0) : event > (other.event ?? Infinity);
}

/** The members `block` and `position` of a result. */
export function placed(
  { view, block, hash }: Position,
  event?: number,
  before = 0,
): { block: number; position: string } {
  const within = event === undefined ? "" : before > 0 ? `:${event}-${before}` : `:${event}`;
  return { block, position: `${view}.${block}${within}@${hash}` };
}
