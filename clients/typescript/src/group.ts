/** The operations on one group. */
import { compare, same, toBase64, utf8ToBytes } from "#verify/bytes";

import { ensure, equal, type Answer } from "./answer.js";
import { BlockLedger, POST } from "./blocks.js";
import { ConditionFailed, InvalidInput, MissingHistory, Rejected, StaleAnswer } from "./errors.js";
import { steps } from "./follow.js";
import { except, type Query } from "./http.js";
import type { AskedWrite, Ledger, Step } from "./ledger.js";
import { placed } from "./position.js";
import type {
  Bytes,
  Change,
  Condition,
  FollowOptions,
  PendingPost,
  Post,
  Receipt,
  Value,
  Write,
  WriteOptions,
} from "./types.js";

const SYSTEM_MAP = /^(quorate|public:quorate|public:ccf)\./;

/** A copy, so that the caller cannot change what the client compares an answer with. */
function bytesOf(data: unknown): Uint8Array {
  if (typeof data === "string") return utf8ToBytes(data);
  if (data instanceof Uint8Array) return new Uint8Array(data);
  throw new InvalidInput(`a key or value is of type ${typeof data}`, "pass a string or a Uint8Array");
}

const startsWith = (key: Uint8Array, prefix: Uint8Array): boolean => same(key.subarray(0, prefix.length), prefix);

const plain = ({ map, key, value, expected }: Write): AskedWrite => ({
  map,
  key: bytesOf(key),
  value: value === null ? null : bytesOf(value),
  expected: expected === null || expected === undefined ? expected : bytesOf(expected),
});

const operation = ({ map, key, value, expected }: AskedWrite): object => ({
  op: expected !== undefined ? "cas" : value ? "put" : "delete",
  map,
  key: toBase64(key),
  value: value && toBase64(value),
  expected: expected && toBase64(expected),
});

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

function requireNew({ block }: Receipt, floor: number): void {
  if (block <= floor) throw new StaleAnswer(`the receipt is of block ${block}, which was final before the request`);
}

function requireWrites({ lacksWrites, at }: Step): void {
  if (lacksWrites) throw new MissingHistory(`the node does not know what block ${at.block} has written`);
}

/**
 * One group on one node; `Client` makes it. Every method can throw `VerificationFailed`, `Unverifiable`, `NodeError`
 * and `Unreachable`.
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
    const { block, position } = placed(await this.#ledger.head());
    if (block < floor)
      throw new StaleAnswer(`the ledger ends with block ${block}, but block ${floor} was verified before`);
    return position;
  }

  /** Posts a JSON object and waits until it is final. Throws `NotFinal` after the client's timeout. */
  async post(content: object): Promise<Receipt> {
    return (await this.submit(content)).wait();
  }

  /** Posts a JSON object without waiting for its block. */
  async submit(content: object): Promise<PendingPost> {
    const [ledger, json] = [this.#forPosts(), jsonOf(content)];
    const floor = await ledger.beforeWrite();
    const trxId = this.#answeredId(await ledger.http.post(`${ledger.path}/content`, `{"data":${json}}`), "trx_id");
    const wait = async (timeoutMs = ledger.http.timeoutMs): Promise<Receipt> => {
      const { receipt, trx } = await ledger.final(trxId, timeoutMs);
      const { data, verified } = ledger.post(trx, receipt);
      const isSame = trx.type === POST && (!verified || equal(data, utf8ToBytes(json)));
      ensure(isSame, "the transaction has other content than the client has sent");
      requireNew(receipt, floor);
      return { ...receipt, verified };
    };
    return { trxId, wait };
  }

  /** Reads a final post. Its position is the end of its block. Throws `NotFinal` if the node does not have it. */
  async getPost(trxId: string): Promise<Post> {
    const ledger = this.#forPosts();
    const { receipt, trx } = await ledger.final(this.#givenId(trxId), 0);
    if (trx.type === POST) return this.#revealed(ledger.post(trx, receipt));
    throw new InvalidInput(`transaction ${trxId} is not a post`, "wait() gives the receipt of any transaction");
  }

  /** Waits until the transaction with this id is final, or throws `NotFinal`. `status` says whether it has taken effect. */
  async wait(trxId: string, timeoutMs: number = this.#ledger.http.timeoutMs): Promise<Receipt> {
    return (await this.#ledger.final(this.#givenId(trxId), timeoutMs)).receipt;
  }

  /** Reads a key. */
  async get(map: string, key: Bytes): Promise<Value> {
    return this.#ledger.value(map, bytesOf(key));
  }

  /** The keys of a map in order, each read by `get`. The node could omit keys; `watch` cannot miss any. */
  async *entries(map: string, prefix: Bytes = ""): AsyncGenerator<Value, void> {
    const start = bytesOf(prefix);
    const query: Query = { map, prefix: start, value_bytes: "1" };
    let last: Uint8Array | undefined;
    for (;;) {
      const page = await this.#ledger.http.get(`${this.#ledger.path}/app/kv`, query);
      const keys = page.list("entries").map((entry) => entry.bytes("key"));
      for (const key of keys) {
        ensure(startsWith(key, start) && (!last || compare(last, key) < 0), "the list has a key out of place");
        last = key;
        const found = await this.get(map, key);
        if (found.value || found.unreadable) yield found;
      }
      if (!page.has("next") || keys.length === 0) return;
      query["from"] = page.text("next");
    }
  }

  /** Writes one key, as `write` does. */
  async put(map: string, key: Bytes, value: Bytes, options: Condition & WriteOptions = {}): Promise<Receipt> {
    return this.write([{ map, key, value: bytesOf(value), expected: options.expected }], options);
  }

  /** Deletes one key, as `write` does. */
  async delete(map: string, key: Bytes, options: Condition & WriteOptions = {}): Promise<Receipt> {
    return this.write([{ map, key, value: null, expected: options.expected }], options);
  }

  /**
   * Does all writes or none, and waits until that is final. Throws `ConditionFailed` or `Rejected` if nothing was
   * written, and `NotFinal` after the client's timeout.
   */
  async write(writes: readonly Write[], { idempotencyKey }: WriteOptions = {}): Promise<Receipt> {
    const [ledger, asked] = [this.#ledger, writes.map(plain)];
    if (idempotencyKey !== undefined && !/^[!-~]{1,64}$/.test(idempotencyKey)) {
      throw new InvalidInput("the idempotency key is not valid", "use 1 to 64 visible ASCII characters");
    }
    const hides = asked.some(({ map }) => ledger.isHidden(map));
    if (hides) ledger.hiddenMap();
    const floor = await ledger.beforeWrite();
    // The client takes the outcome of a condition from the receipt if it can, and not from the node's answer.
    const byReceipt =
      !hides && asked.some(({ expected }) => expected !== undefined) && (await ledger.provesConditions());
    const wait = byReceipt
      ? { wait: "response" }
      : { wait: "committed", timeout_ms: Math.min(ledger.http.timeoutMs / 2, 10_000).toFixed() };
    const body = { ops: asked.map(operation), encoding: "base64" };
    const headers = idempotencyKey ? { "Idempotency-Key": idempotencyKey } : {};
    const answer = await ledger.http.post(`${ledger.path}/app/batch`, body, wait, headers).catch(except(412));
    if (!answer) throw new ConditionFailed(false);
    const receipt = await ledger.confirm(this.#answeredId(answer, "transaction_id"), asked, idempotencyKey);
    if (!idempotencyKey) requireNew(receipt, floor);
    const verified = receipt.verified && !hides;
    if (receipt.status === "condition_failed") throw new ConditionFailed(verified);
    if (receipt.status === "refused") {
      const hint = "the group's rules do not allow this write: ask the group's owner";
      throw new Rejected(`block ${receipt.block} refuses transaction ${receipt.trxId}`, hint, true);
    }
    return { ...receipt, verified };
  }

  /**
   * Every post, and every change of an application's map. It reconnects by itself, and throws `MissingHistory` instead
   * of leaving a gap.
   */
  async *follow(options: FollowOptions = {}): AsyncGenerator<Post | Change, void> {
    for await (const step of steps(this.#ledger, options)) {
      requireWrites(step);
      if (step.hasHiddenWrites) this.#ledger.hiddenMap();
      for (const event of step.events) {
        if (event.kind === "post") yield await this.#revealed(event);
        else if (!SYSTEM_MAP.test(event.map)) {
          if (!event.verified) this.#ledger.hiddenMap();
          yield event;
        }
      }
    }
  }

  /** As `follow`, but only the posts. */
  async *posts(options: FollowOptions = {}): AsyncGenerator<Post, void> {
    for await (const step of steps(this.#forPosts(), options)) {
      for (const event of step.events) if (event.kind === "post") yield await this.#revealed(event);
    }
  }

  /** As `follow`, but only the changes of the keys with a prefix in one map. */
  async *watch(map: string, options: FollowOptions & { prefix?: Bytes } = {}): AsyncGenerator<Change, void> {
    if (this.#ledger.isHidden(map)) this.#ledger.hiddenMap();
    const prefix = bytesOf(options.prefix ?? "");
    for await (const step of steps(this.#ledger, options)) {
      requireWrites(step);
      for (const event of step.events) {
        if (event.kind === "change" && event.map === map && startsWith(event.key, prefix)) yield event;
      }
    }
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
  async #revealed(post: Post): Promise<Post> {
    if (post.verified) return post;
    const query = { start_trx: post.trxId, include_start_trx: "true", num: "1" };
    const found = (await this.#forPosts().http.get(`/app/api/v1/group/${this.id}/content`, query)).object("0");
    ensure(found.text("TrxId") === post.trxId, "the node shows another post");
    return found.has("Unreadable") ? post : { ...post, data: found.bytesOrNull("Data") ?? new Uint8Array() };
  }

  #givenId(trxId: string): string {
    if (this.#ledger.idPattern.test(trxId)) return trxId;
    throw new InvalidInput(`"${trxId}" is not a transaction id of this group`, "pass the trxId of an earlier result");
  }

  #answeredId(answer: Answer, name: string): string {
    ensure(this.#ledger.idPattern.test(answer.text(name)), "the answer has no valid transaction id");
    return answer.text(name);
  }
}
