/** Places in a ledger. */
import { InvalidInput } from "./errors.js";

/** The place after a block, or after one of its events. Its text is VIEW.BLOCK[:EVENT]@HASH. */
export interface Position {
  view: number;
  block: number;
  /** In hexadecimal. */
  hash: string;
  event?: number | undefined;
}

export function parsePosition(text: string): Position {
  const [, view, block, event, hash] = /^(\d{1,15})\.(\d{1,15})(?::(\d{1,9}))?@([0-9a-f]{64})$/.exec(text) ?? [];
  if (!hash)
    throw new InvalidInput(`"${text}" is not a position`, "pass the `position` of an earlier result, unchanged");
  return { view: Number(view), block: Number(block), hash, event: event ? Number(event) : undefined };
}

/** The members `block` and `position` of a result. */
export function placed({ view, block, hash }: Position, event?: number): { block: number; position: string } {
  return { block, position: `${view}.${block}${event === undefined ? "" : `:${event}`}@${hash}` };
}
