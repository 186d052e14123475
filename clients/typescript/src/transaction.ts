/** Optimistic transactions: each read becomes a check, and the writes wait for the end of the caller's function. */
import { Call } from "./call.js";
import { checkCalls } from "./checked.js";
import { ConditionFailed, InvalidInput, Unverifiable } from "./errors.js";
import type { Group } from "./group.js";
import { bytesOf, valueOf } from "./input.js";
import { nameOf, type Ledger } from "./ledger.js";
import { NEVER_WRITTEN, ServiceLedger } from "./service.js";
import { TRANSACTION } from "./signatures.js";
import type { Bytes, Check, Json, Receipt, Transacted, Value } from "./types.js";
import { keyOf } from "./writes.js";

/** The pauses between so many conflicts take at most five seconds. */
const MAX_ATTEMPTS = 10;
/** The bound of the random pause after a first conflict. It doubles with each further one. */
const FIRST_PAUSE_MS = 10;

type Place = Pick<Value, "map" | "key">;
type Row = Pick<Value, "map" | "key" | "value">;

/** What one run of the function has read and written, by the names of the keys. */
interface Attempt {
  reads: Map<string, Value>;
  writes: Map<string, Row>;
  isOpen: boolean;
}

const unproved = (row: Row): Value => ({ ...row, unreadable: false, verified: false, basis: null });

/** One attempt of `Group.transact`. */
export class Transaction {
  static {
    checkCalls(this.prototype, TRANSACTION);
  }

  readonly #group: Group;
  readonly #attempt: Attempt;

  /** @internal */
  constructor(group: Group, attempt: Attempt) {
    this.#group = group;
    this.#attempt = attempt;
  }

  /** Reads a key, with this transaction's own writes. The commit fails if another transaction changes the key. */
  async get(map: string, key: Bytes): Promise<Value> {
    const { reads, writes } = this.#attempt;
    const place = this.#place(map, key);
    const name = nameOf(place);
    const written = writes.get(name);
    if (written) return unproved({ ...place, value: written.value && bytesOf(written.value) });
    const found = reads.get(name) ?? (await this.#read(place));
    // Concurrent reads of one key all get the first answer, because the commit checks only that.
    const first = reads.get(name) ?? found;
    reads.set(name, first);
    return first;
  }

  /** Gives a key a value at the commit. */
  put(map: string, key: Bytes, value: Bytes | Json): void {
    const place = this.#place(map, key);
    this.#attempt.writes.set(nameOf(place), { ...place, value: valueOf(value) });
  }

  /** Deletes a key at the commit. */
  delete(map: string, key: Bytes): void {
    const place = this.#place(map, key);
    this.#attempt.writes.set(nameOf(place), { ...place, value: null });
  }

  #place(map: string, key: Bytes): Place {
    if (this.#attempt.isOpen) return { map, key: bytesOf(key) };
    throw new InvalidInput("the transaction has ended", "await all that uses it before the function returns");
  }

  async #read(place: Place): Promise<Value> {
    const found = await this.#group.get(place.map, place.key).catch((error: unknown) => {
      if (!(error instanceof Unverifiable && error.message.startsWith(NEVER_WRITTEN))) throw error;
      // The commit checks the node's word.
      return unproved({ ...place, value: null });
    });
    if (!found.version && (found.value !== null || found.unreadable))
      throw new InvalidInput("a transaction needs versions, and this value has none", "run `quorate group upgrade`");
    return found;
  }
}

/** Reads the keys again that are not proved for the block of the newest read. */
async function confirmReads(group: Group, reads: Value[]): Promise<void> {
  const newest = reads.reduce((most, { block = 0 }) => Math.max(most, block), 0);
  for (const { map, key, version = null } of reads.filter(({ block }) => block !== newest)) {
    const present = await group.get(map, key);
    if ((present.version ?? null) !== version) throw new ConditionFailed(false);
  }
}

async function commit(group: Group, attempt: Attempt, idempotencyKey: string | undefined): Promise<Receipt | null> {
  const reads = [...attempt.reads.values()];
  if (attempt.writes.size === 0) {
    await confirmReads(group, reads);
    return null;
  }
  const checks = reads.map(({ map, key, version = null }): Check => ({
    map,
    key,
    check: true,
    expectedVersion: version,
  }));
  return group.write([...checks, ...attempt.writes.values()], { idempotencyKey });
}

/** @internal */
export async function transact<T>(
  group: Group,
  ledger: Ledger,
  work: (transaction: Transaction) => T | Promise<T>,
): Promise<Transacted<T>> {
  if (typeof work !== "function")
    throw new InvalidInput(`the work is of type ${typeof work}`, "pass a function of a Transaction");
  // A `cft` group proves no conflict. With one key for all attempts it commits at most one of them.
  const idempotencyKey = ledger instanceof ServiceLedger ? await keyOf(undefined) : undefined;
  for (let attempts = 1; ; attempts += 1) {
    const attempt: Attempt = { reads: new Map(), writes: new Map(), isOpen: true };
    let value: T;
    try {
      value = await work(new Transaction(group, attempt));
    } finally {
      attempt.isOpen = false;
    }
    try {
      return { value, receipt: await commit(group, attempt, idempotencyKey) };
    } catch (error) {
      if (!(error instanceof ConditionFailed) || attempts === MAX_ATTEMPTS) throw error;
    }
    await new Call(ledger.http).pause(Math.random() * FIRST_PAUSE_MS * 2 ** (attempts - 1));
  }
}
