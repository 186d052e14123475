/** Reads the arguments of reads and writes. What is not understood is refused, and never dropped. */
import { utf8ToBytes } from "#verify/bytes";

import { InvalidInput } from "./errors.js";
import type { AskedWrite } from "./ledger.js";
import type { Add, Condition, PrefixOption, Write, WriteOptions } from "./types.js";

/** A copy, so that the caller cannot change what the client compares an answer with. */
export function bytesOf(data: unknown): Uint8Array {
  if (typeof data === "string") return utf8ToBytes(data);
  if (data instanceof Uint8Array) return new Uint8Array(data);
  throw new InvalidInput(`a key or value is of type ${typeof data}`, "pass a string or a Uint8Array");
}

/** For the paths that take only texts. */
export function utf8Of(data: unknown): string {
  const bytes = bytesOf(data);
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch (cause) {
    throw new InvalidInput("a key or value is not UTF-8", "try rules with texts", { cause });
  }
}

/** Refuses a member that looks like a condition or an idempotency key and is none here: the write would go out without it. */
export function understood<T extends object>(given: T, ...known: (keyof T)[]): T {
  for (const [name, value] of Object.entries(given)) {
    if (value !== undefined && /^(expect|absent|if|idempot)/i.test(name) && !known.includes(name as keyof T)) {
      throw new InvalidInput(
        `"${name}" means nothing here`,
        known.length > 0 ? `use ${known.join(" or ")}` : "leave it out",
      );
    }
  }
  return given;
}

export const keyIn = (options: WriteOptions): string | undefined =>
  understood(options, "idempotencyKey").idempotencyKey;

export function shareIn({ share = false }: WriteOptions): boolean {
  if (typeof share === "boolean") return share;
  throw new InvalidInput("share is not valid", "pass true or false");
}

export function prefixIn(options: PrefixOption): string {
  // A prefix in place of the options would make a rule for the whole map.
  if (typeof options !== "object") throw new InvalidInput("the options are no object", "pass { prefix }");
  return options.prefix ?? "";
}

export function namesOf(names: readonly string[], what: string): readonly string[] {
  if (Array.isArray(names) && names.every((name) => typeof name === "string")) return names;
  throw new InvalidInput(`${what} are no list of texts`, "pass an array of names or keys");
}

/** The options of a write to one key, apart. */
export function conditionIn(options: Condition & WriteOptions): [Condition, WriteOptions] {
  const { expected, expectedVersion, idempotencyKey, share } = understood(
    options,
    "expected",
    "expectedVersion",
    "idempotencyKey",
  );
  if ("version" in options) throw new InvalidInput('"version" means nothing here', "use expectedVersion");
  return [
    { expected, ...("expectedVersion" in options && { expectedVersion }) },
    { idempotencyKey, share },
  ];
}

export function amountOf(given: unknown): bigint {
  const amount = typeof given === "number" && Number.isSafeInteger(given) ? BigInt(given) : given;
  if (typeof amount === "bigint" && BigInt.asIntN(64, amount) === amount) return amount;
  throw new InvalidInput("the number to add is not valid", "pass a safe integer, or a bigint of 64 bits");
}

export function askedWrite(write: Write | Add): AskedWrite {
  const name = { map: write.map, key: bytesOf(write.key) };
  if ("add" in write) {
    if ("value" in understood(write)) throw new InvalidInput("a write has both value and add", "make two writes of it");
    return { ...name, value: new Uint8Array(), amount: amountOf(write.add) };
  }
  const { value, expected, expectedVersion } = understood(write, "expected", "expectedVersion");
  const plain = { ...name, value: value === null ? null : bytesOf(value) };
  if (!("expectedVersion" in write))
    return { ...plain, expected: expected === null || expected === undefined ? expected : bytesOf(expected) };
  if (expected !== undefined) throw new InvalidInput("a write has two conditions", "pass expected or expectedVersion");
  if (expectedVersion === null) return { ...plain, expected: null };
  // A read has no version where the group has none, and its `undefined` must not make the write unconditional.
  if (typeof expectedVersion === "string" && /^[\w.-]{1,64}$/.test(expectedVersion))
    return { ...plain, expectedVersion };
  throw new InvalidInput(
    "expectedVersion is not a version",
    "pass the `version` of a read; poa and bft groups have versions from block format 5 on",
  );
}
