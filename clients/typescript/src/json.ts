/** Writes and reads values as JSON, without rounding a number. */
import { definite } from "./checked.js";
import { InvalidInput, NotJson } from "./errors.js";
import type { Json, KeyValue } from "./types.js";

/** Levels of objects and arrays. Rules read fewer, and the stack takes more. */
const DEPTH = 100;
/** Characters of a number. The time to convert one grows faster than its length. */
const DIGITS = 1000;
/** No rule reads a number with a longer exponent. */
const NUMBER = /^-?(0|[1-9]\d*)(?:\.(\d+))?(?:e([+-]?0*\d{1,9}))?$/i;
const HINT = "pass plain objects, arrays, strings, booleans, null, and numbers: number, bigint or Decimal";

/** A JSON number with all its digits. Pass `text` to a library for arithmetic. */
export class Decimal {
  constructor(readonly text: string) {
    if (typeof text !== "string" || text.length > DIGITS || !NUMBER.test(text))
      throw new InvalidInput("a number is too long, or not a JSON number", 'pass a string such as "250.10"');
    Object.freeze(this);
  }

  toString(): string {
    return this.text;
  }

  /** `JSON.stringify` can keep the digits only in a string. */
  toJSON(): string {
    return this.text;
  }
}

/** One text for all spellings of a number's magnitude. */
function magnitudeOf(text: string): string {
  const [, whole = "", fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  const digits = (whole + fraction).replace(/^0+/, "");
  return digits && `${digits.replace(/0+$/, "")}e${Number(exponent) + digits.length - fraction.length}`;
}

const isSafe = (value: number): boolean => Math.abs(value) <= Number.MAX_SAFE_INTEGER;

function numberIn(text: string): number | bigint | Decimal {
  const [exact, near] = [new Decimal(text), Number(text)];
  if (isSafe(near) && magnitudeOf(String(near)) === magnitudeOf(text)) return near;
  return /^-?\d+$/.test(text) ? BigInt(text) : exact;
}

function textOf(value: unknown, place: string, depth: number): string {
  definite(value instanceof Date ? value.getTime() : value, place);
  if (typeof value === "bigint" || value instanceof Decimal) return new Decimal(String(value)).text;
  if (typeof value === "number" && !isSafe(value))
    throw new InvalidInput(`${place} is so large that it may have been rounded`, "pass a bigint or a Decimal");
  if (value === null || value instanceof Date || ["string", "number", "boolean"].includes(typeof value))
    return JSON.stringify(value);
  if (depth === DEPTH) throw new InvalidInput(`the value has more than ${DEPTH} levels, or contains itself`, HINT);
  if (Array.isArray(value)) return `[${Array.from(value, (item) => textOf(item, place, depth + 1)).join()}]`;
  // `JSON.stringify` would write `{}` for a Map, a Promise, or a class with private fields.
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype && Object.getPrototypeOf(prototype)) throw new InvalidInput(`${place} is not a JSON value`, HINT);
  const fields = Object.entries(value as object).map(
    ([name, field]) =>
      `${textOf(name, place, 0)}:${textOf(field, `the field ${JSON.stringify(name.slice(0, 64))}`, depth + 1)}`,
  );
  return `{${fields.join()}}`;
}

/** The text that a write stores for a JSON value. It also spells a lone string and `null`. */
export function toJson(value: Json | string | null): string {
  return textOf(value, "the value", 0);
}

/**
 * Parses the value of a read or a change, or bytes; `null` without a value. A number that `number` would round is a
 * `bigint` or a `Decimal`. Throws `NotJson`.
 */
export function json(found: KeyValue | Uint8Array | null): unknown {
  if (found === null) return null;
  if (!(found instanceof Uint8Array)) {
    if (typeof found !== "object" || !("unreadable" in found))
      throw new InvalidInput("this is neither a value nor bytes", "pass the awaited result of a read");
    if (found.unreadable) throw new NotJson("the value is encrypted to other keys", "ask the node of a reader");
    return json(found.value);
  }
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(found);
    const value: unknown = JSON.parse(text, (_, one: unknown, context?: { source?: string }) =>
      typeof one === "number" ? numberIn(context?.source ?? "") : one,
    );
    // What an application has read, it must be able to write.
    textOf(value, "it", 0);
    return value;
  } catch (error) {
    // The message of a SyntaxError quotes the other writer's bytes.
    throw new NotJson(`the value is not valid JSON${error instanceof InvalidInput ? `: ${error.bare}` : ""}`);
  }
}
