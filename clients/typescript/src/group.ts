/** The operations on one group. */
import { compare, same, utf8ToBytes } from "#verify/bytes";

import { ensure } from "./answer.js";
import { BlockLedger, POST } from "./blocks.js";
import { Call } from "./call.js";
import { InvalidInput, StaleAnswer } from "./errors.js";
import { changesOf, requireWrites, steps } from "./follow.js";
import type { Query } from "./http.js";
import type { AskedWrite, Ledger, Step } from "./ledger.js";
import { placed } from "./position.js";
import type {
  Bytes,
  Change,
  Condition,
  FollowOptions,
  HistoryOptions,
  PendingPost,
  Post,
  Progress,
  ProgressOptions,
  Receipt,
  Value,
  Write,
  WriteOptions,
} from "./types.js";
import { naming, submit, write } from "./writes.js";

/** The shortest wait for a receipt, in milliseconds. Verifying one takes requests of its own. */
const MIN_WAIT_MS = 1000;
const SYSTEM_MAP = /^(quorate|public:quorate|public:ccf)\./;

/** A copy, so that the caller cannot change what the client compares an answer with. */
function bytesOf(data: unknown): Uint8Array {
  if (typeof data === "string") return utf8ToBytes(data);
  if (data instanceof Uint8Array) return new Uint8Array(data);
  throw new InvalidInput(`a key or value is of type ${typeof data}`, "pass a string or a Uint8Array");
}

const startsWith = (key: Uint8Array, prefix: Uint8Array): boolean => same(key.subarray(0, prefix.length), prefix);

/** Refuses a member that looks like a condition or an idempotency key and is none here: the write would go out without it. */
function understood<T extends object>(given: T, ...known: (keyof T)[]): T {
  for (const [name, value] of Object.entries(given)) {
    if (value !== undefined && /^(expect|absent|if|idempot)/i.test(name) && !known.includes(name as keyof T)) {
      throw new InvalidInput(`"${name}" means nothing here`, `use ${known.join(" or ")}`);
    }
  }
  return given;
}

function plain(write: Write): AskedWrite {
  const { map, key, value, expected } = understood(write, "expected");
  return {
    map,
    key: bytesOf(key),
    value: value === null ? null : bytesOf(value),
    expected: expected === null || expected === undefined ? expected : bytesOf(expected),
  };
}

const keyIn = (options: WriteOptions): string | undefined => understood(options, "idempotencyKey").idempotencyKey;

function jsonOf(content: object): string {
  let cause: unknown;
  try {
    const json = JSON.stringify(content);
    if (json.startsWith("{")) return json;
  } catch (error) {
    cause = error;
  }
  throw new InvalidInput("the post is not a JSON object", "pass an object of JSON values", { cause });
}

/**
 * One group on one node; `Client` makes it. Every method can throw `VerificationFailed`, `Unverifiable`, `NodeError`,
 * `Unreachable` and `ClientClosed`.
 */
export class Group {
  readonly id: string;
  readonly name: string;
  /** The seed URL. It contains the group's cipher key. */
  readonly seed: string;
  readonly #ledger: Ledger;

  /** @internal */
  constructor(ledger: Ledger, seed: string) {
    this.id = ledger.seed.genesis.group;
    this.name = ledger.seed.groupName;
    this.seed = seed;
    this.#ledger = ledger;
  }

  /** The position of the newest verified block. Pass it to `Client.group` after a restart. */
  get seen(): string {
    return placed(this.#ledger.seen).position;
  }

  /** The position of the node's last block, after which `follow` gives only what is new. */
  async head(): Promise<string> {
    const floor = this.#ledger.seen.block;
    const { block, position } = placed(await this.#ledger.head(new Call(this.#ledger.http)));
    if (block < floor)
      throw new StaleAnswer(`the ledger ends with block ${block}, but block ${floor} was verified before`);
    return position;
  }

  /** Posts a JSON object and waits until it is final. Throws `NotFinal` after the client's timeout. */
  async post(content: object, options: WriteOptions = {}): Promise<Receipt> {
    const call = this.#persistent();
    return (await submit(this.#forPosts(), call, jsonOf(content), keyIn(options))).confirm(call);
  }

  /** Posts a JSON object without waiting for its block. */
  async submit(content: object, options: WriteOptions = {}): Promise<PendingPost> {
    const { confirm, ...identity } = await submit(
      this.#forPosts(),
      this.#persistent(),
      jsonOf(content),
      keyIn(options),
    );
    return { ...identity, wait: async (timeoutMs) => confirm(this.#waiting(timeoutMs)) };
  }

  /** Reads a final post. Its position is the end of its block. Throws `NotFinal` if no block of the node has it yet. */
  async getPost(trxId: string): Promise<Post> {
    const [ledger, call] = [this.#forPosts(), this.#waiting(0)];
    const { receipt, trx } = await naming({ trxId: this.#givenId(trxId) }, () => ledger.final(call, trxId));
    if (trx.type === POST) return this.#revealed(call, ledger.post(trx, receipt));
    throw new InvalidInput(`transaction ${trxId} is not a post`, "wait() gives the receipt of any transaction");
  }

  /** Waits until the transaction with this id is final, or throws `NotFinal`. `status` says whether it has taken effect. */
  async wait(trxId: string, timeoutMs: number = this.#ledger.http.timeoutMs): Promise<Receipt> {
    const call = this.#waiting(timeoutMs);
    return (await naming({ trxId: this.#givenId(trxId) }, () => this.#ledger.final(call, trxId))).receipt;
  }

  /** Reads a key. */
  async get(map: string, key: Bytes): Promise<Value> {
    return this.#ledger.value(new Call(this.#ledger.http), map, bytesOf(key));
  }

  /** The keys of a map in order, each read as by `get`. The node could omit keys; `watch` cannot miss any. */
  async *entries(map: string, prefix: Bytes = ""): AsyncGenerator<Value, void> {
    const [ledger, call, start] = [this.#ledger, new Call(this.#ledger.http), bytesOf(prefix)];
    const query: Query = { map, prefix: start, value_bytes: "1" };
    let last: Uint8Array | undefined;
    for (;;) {
      const page = await call.get(`${ledger.path}/app/kv`, query, ledger.session());
      const keys = page.list("entries").map((entry) => entry.bytes("key"));
      for (const key of keys) {
        ensure(startsWith(key, start) && (!last || compare(last, key) < 0), "the list has a key out of place");
        last = key;
        const found = await ledger.value(call, map, bytesOf(key));
        if (!found.value && !found.unreadable) continue;
        yield found;
        call.renew();
      }
      if (!page.has("next") || keys.length === 0) return;
      query["from"] = page.text("next");
    }
  }

  /** The writes to a key, oldest first, each verified by its block. The node could omit blocks; `watch` cannot miss any. */
  async *history(map: string, key: Bytes, options: HistoryOptions = {}): AsyncGenerator<Change, void> {
    if (this.#ledger.isHidden(map)) this.#ledger.hiddenMap();
    for await (const change of changesOf(this.#ledger, map, bytesOf(key), options)) yield this.#ledger.admitted(change);
  }

  /** Writes one key, as `write` does. */
  async put(map: string, key: Bytes, value: Bytes, options: Condition & WriteOptions = {}): Promise<Receipt> {
    const { expected, idempotencyKey } = understood(options, "expected", "idempotencyKey");
    return this.write([{ map, key, value: bytesOf(value), expected }], { idempotencyKey });
  }

  /** Deletes one key, as `write` does. */
  async delete(map: string, key: Bytes, options: Condition & WriteOptions = {}): Promise<Receipt> {
    const { expected, idempotencyKey } = understood(options, "expected", "idempotencyKey");
    return this.write([{ map, key, value: null, expected }], { idempotencyKey });
  }

  /**
   * Does all writes or none, and waits until that is final. Throws `ConditionFailed` or `Rejected` if nothing was
   * written, and `NotFinal` after the client's timeout.
   */
  async write(writes: readonly Write[], options: WriteOptions = {}): Promise<Receipt> {
    if (writes.length === 0) throw new InvalidInput("the list of writes is empty", "pass at least one write");
    return write(this.#ledger, writes.map(plain), keyIn(options));
  }

  /**
   * Every post, and every change of an application's map. It reconnects by itself, and throws `MissingHistory` instead
   * of leaving a gap.
   */
  follow(options: FollowOptions & ProgressOptions): AsyncGenerator<Post | Change | Progress, void>;
  follow(options?: FollowOptions): AsyncGenerator<Post | Change, void>;
  async *follow(options: FollowOptions = {}): AsyncGenerator<Post | Change, void> {
    yield* this.#events(options, (step) => {
      requireWrites(step);
      if (step.hasHiddenWrites) this.#ledger.hiddenMap();
      return step.events.filter((event) => event.kind === "post" || !SYSTEM_MAP.test(event.map));
    });
  }

  /** As `follow`, but only the posts. */
  posts(options: FollowOptions & ProgressOptions): AsyncGenerator<Post | Progress, void>;
  posts(options?: FollowOptions): AsyncGenerator<Post, void>;
  async *posts(options: FollowOptions = {}): AsyncGenerator<Post, void> {
    this.#forPosts();
    yield* this.#events(options, ({ events }) => events.filter((event) => event.kind === "post"));
  }

  /** As `follow`, but only the changes of the keys with a prefix in one map. */
  watch(
    map: string,
    options: FollowOptions & ProgressOptions & { prefix?: Bytes },
  ): AsyncGenerator<Change | Progress, void>;
  watch(map: string, options?: FollowOptions & { prefix?: Bytes }): AsyncGenerator<Change, void>;
  async *watch(map: string, options: FollowOptions & { prefix?: Bytes } = {}): AsyncGenerator<Change, void> {
    if (this.#ledger.isHidden(map)) this.#ledger.hiddenMap();
    const prefix = bytesOf(options.prefix ?? "");
    yield* this.#events(options, (step) => {
      requireWrites(step);
      const changes = step.events.filter((event) => event.kind === "change");
      return changes.filter((change) => change.map === map && startsWith(change.key, prefix));
    });
  }

  /** The events that `choose` takes from each block. The callers' overloads add `Progress` to the type where it occurs. */
  async *#events<T extends Post | Change>(
    options: FollowOptions & Partial<ProgressOptions>,
    choose: (step: Step) => T[],
  ): AsyncGenerator<T, void> {
    const call = new Call(this.#ledger.http, { signal: options.signal, persistent: true });
    for await (const step of steps(this.#ledger, options)) {
      const events: (Post | Change | Progress)[] = choose(step);
      if (options.progress && events.length === 0 && !step.isSignature)
        events.push({ kind: "progress", ...placed(step.at) });
      for (const event of events) {
        call.requireOpen();
        call.renew();
        if (event.kind === "change") this.#ledger.admitted(event);
        yield (event.kind === "post" ? await this.#revealed(call, event) : event) as T;
      }
    }
  }

  #persistent(): Call {
    return new Call(this.#ledger.http, { persistent: true });
  }

  /** The call that waits for a receipt. Without any time it asks once, within the client's timeout. */
  #waiting(timeoutMs = this.#ledger.http.timeoutMs): Call {
    if (Number.isNaN(timeoutMs)) throw new InvalidInput("timeoutMs is not a number", "pass milliseconds");
    if (timeoutMs <= 0) return new Call(this.#ledger.http, { once: true });
    return this.#persistent().lasting(Math.max(timeoutMs, Math.min(MIN_WAIT_MS, this.#ledger.http.timeoutMs)));
  }

  #forPosts(): BlockLedger {
    const ledger = this.#ledger;
    if (!(ledger instanceof BlockLedger)) {
      throw new InvalidInput("a cft group has no posts", "write to a map, or use a poa or bft group");
    }
    if (ledger.seed.isPrivate) {
      ledger.unverifiable("only nodes can decrypt the posts of a private group, so their content has no proof");
    }
    return ledger;
  }

  /** Gives a post of a private group the content that the node has decrypted. */
  async #revealed(call: Call, post: Post): Promise<Post> {
    if (post.verified) return post;
    const query = { start_trx: post.trxId, include_start_trx: "true", num: "1" };
    const found = (await call.get(`/app/api/v1/group/${this.id}/content`, query)).object("0");
    ensure(found.text("TrxId") === post.trxId, "the node shows another post");
    return found.has("Unreadable") ? post : { ...post, data: found.bytesOrNull("Data") ?? new Uint8Array() };
  }

  #givenId(trxId: string): string {
    if (this.#ledger.idPattern.test(trxId)) return trxId;
    throw new InvalidInput(`"${trxId}" is not a transaction id of this group`, "pass the trxId of an earlier result");
  }
}
