/** What the client knows of one group, and what it needs of each kind of group. */
import { toHex } from "#verify/bytes";
import type { Seed } from "#verify/seed";

import { Answer, ensure } from "./answer.js";
import { MissingHistory, Unreachable, Unverifiable } from "./errors.js";
import { except, MAX_ANSWER, type Http } from "./http.js";
import { parsePosition, type Position } from "./position.js";
import type { Change, GroupOptions, Post, Receipt, Value } from "./types.js";

/** What a stream says of one block, not yet verified. */
export interface Frame {
  block: Answer;
  /** The events `write`, as the node has decrypted them. */
  claims: Row[];
}

/** A verified block of a stream. */
export interface Step {
  at: Position;
  events: (Post | Change)[];
  previous?: string;
  /** A stream of a `cft` group cannot begin with a signature. */
  isSignature?: boolean;
  hasHiddenWrites?: boolean;
  lacksWrites?: boolean;
}

export interface Row {
  map: string;
  key: Uint8Array;
  value: Uint8Array | null;
}

export interface AskedWrite extends Row {
  expected?: Uint8Array | null | undefined;
}

/** A text that stands for a key of a map. */
export const nameOf = ({ map, key }: Pick<Row, "map" | "key">): string => `${toHex(key)}/${map}`;

export abstract class Ledger {
  abstract readonly idPattern: RegExp;
  /** Whether a block names the hash of the one before. */
  abstract readonly linksBlocks: boolean;
  readonly path: string;
  readonly genesis: Position;
  seen: Position;
  #isAnchored = false;

  constructor(
    readonly http: Http,
    readonly seed: Seed,
    protected readonly options: GroupOptions,
  ) {
    this.path = `/api/v1/group/${seed.genesis.group}`;
    this.genesis = { view: 0, block: 0, hash: toHex(seed.genesis.hash) };
    this.seen = options.seen ? parsePosition(options.seen) : this.genesis;
  }

  /** Fetches and checks the chain from the seed to the keys that sign the ledger now. */
  abstract anchor(): Promise<void>;
  /** Whether nodes encrypt this map with a key that the seed lacks. */
  abstract isHidden(map: string): boolean;
  /** Whether a write whose condition fails gets a receipt that says so. */
  abstract provesConditions(): Promise<boolean>;
  abstract value(map: string, key: Uint8Array): Promise<Value>;
  /** Waits until a transaction is final. */
  abstract final(trxId: string, timeoutMs: number): Promise<{ receipt: Receipt }>;
  /** Waits until a transaction is final, and checks that it has these writes and this key. */
  abstract confirm(trxId: string, writes: AskedWrite[], idempotencyKey?: string): Promise<Receipt>;
  /** The verified end of the node's ledger. */
  abstract head(): Promise<Position>;
  /** A function that verifies the frames of one stream in order. */
  abstract verifier(): (frame: Frame) => Promise<Step>;

  /** Compares a verified block with the newest one so far, and keeps the newer. */
  protected note(found: Position, previous?: string): Position {
    const { block, view, hash } = this.seen;
    const forks =
      (found.block === block && found.hash !== hash) ||
      (found.block === block + 1 && (previous ?? hash) !== hash) ||
      (found.block > block ? found.view < view : found.view > view);
    ensure(!forks, `block ${found.block} is of another history than block ${block}, which was verified before`);
    if (found.block > block) this.seen = found;
    return found;
  }

  /** The newest verified block. A client that could not verify the write fails here, before it sends it. */
  async beforeWrite(): Promise<number> {
    if (!this.#isAnchored) await this.anchor();
    this.#isAnchored = true;
    return this.seen.block;
  }

  /** Returns only if the caller accepts answers without proof. */
  unverifiable(why: string, remedy?: string): void {
    if (!this.options.allowUnverified) throw new Unverifiable(why, remedy);
  }

  hiddenMap(): void {
    this.unverifiable("only nodes can decrypt this map, so its values have no proof", "use a map named public:...");
  }

  async claimedHead(): Promise<number> {
    return (await this.http.get(`${this.path}/status`)).number("head");
  }

  protected async claimedStatus(trxId: string): Promise<string> {
    return (await this.http.get(`${this.path}/app/tx`, { transaction_id: trxId })).text("status");
  }

  /** Throws NodeError if the node lacks the group. The key-value API has one code for that and for absent keys. */
  protected async requireGroup(): Promise<void> {
    await this.http.get(`${this.path}/app/commit`);
  }

  protected async claimedValue(map: string, key: Uint8Array): Promise<Value> {
    const read = this.http.raw(`${this.path}/app/kv`, { map, key }).catch(except("ResourceNotFound"));
    const found = await read.then((value) => ({ value }), except("Unreadable"));
    if (found && !found.value) await this.requireGroup();
    return { map, key, value: found?.value ?? null, unreadable: !found, verified: false };
  }

  /** The node's stream from block `first` on. `null` stands for a heartbeat. */
  async *frames(first: number, live: boolean, signal?: AbortSignal): AsyncGenerator<Frame | null> {
    const type = this.options.allowUnverified ? "write,block" : "block";
    const query = { from: String(first - 1), type, proof: "true", state: "false", follow: String(live) };
    let claims: Row[] = [];
    let size = 0;
    for await (const [name, text] of this.http.events(`${this.path}/stream`, query, signal)) {
      const data = Answer.parse(text);
      if (name === "block") {
        yield { block: data, claims };
        [claims, size] = [[], 0];
      } else if (name === "heartbeat") {
        yield null;
      } else if (name === "missing") {
        throw new MissingHistory(`the node lacks the blocks up to ${data.number("last")}`);
      } else if (name === "error") {
        throw new (data.has("retry") ? Unreachable : MissingHistory)(data.text("message"));
      } else if (name === "write" && !data.has("unreadable")) {
        size += text.length;
        ensure(size <= MAX_ANSWER, "the events of a block are too long");
        claims.push({
          map: data.text("map"),
          key: data.textOrBase64("key") ?? new Uint8Array(),
          value: data.textOrBase64("value"),
        });
      }
    }
  }
}
