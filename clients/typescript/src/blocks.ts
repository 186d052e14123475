/** Verified answers of `poa` and `bft` groups. */
import { certifies, readBlock, readCertificate, withinView, type Block, type Header } from "#verify/block";
import { same, toHex, toUuid, utf8ToBytes } from "#verify/bytes";
import { Reader, VERSION } from "#verify/codec";
import { contentOf, type Value as Opened } from "#verify/content";
import { hashFields } from "#verify/hash";
import type { Trx } from "#verify/proto";
import { checkReceipt, readWholeReceipt } from "#verify/receipt";
import { isEncrypted, openValue } from "#verify/sealed";
import { isAnchor } from "#verify/seed";
import { checkTrx, openPayload } from "#verify/trx";
import { checkValueProof, readValueProof } from "#verify/value";
import { checkChain, endsView, readChain, type View } from "#verify/view";
import { readWriteSet } from "#verify/written";

import { ensure, equal, verifying, type Answer } from "./answer.js";
import { except, Shared, type Call } from "./call.js";
import { leadingTo, versionsIn } from "./changes.js";
import { NodeError, NotFinal, StaleAnswer } from "./errors.js";
import type { Headers } from "./http.js";
import {
  Ledger,
  nameOf,
  UPGRADE,
  type AskedWrite,
  type Claim,
  type Frame,
  type Step,
  type Verifier,
} from "./ledger.js";
import { placed, type Position } from "./position.js";
import type { KeyValue, Post, Receipt, Value } from "./types.js";

export const POST = 0;
export const FORMAT_WITH_ROOT = 4;

const timeOf = (header: Header): Date => new Date(Number(header.timestamp / 1_000_000n));

const isSameValue = (one: Opened | undefined, other: Opened | undefined): boolean =>
  one instanceof Uint8Array && other instanceof Uint8Array ? same(one, other) : one === other;

const isSameView = (one: View, other: View): boolean =>
  same(one.parent.hash, other.parent.hash) && same(one.keyMaterial, other.keyMaterial);

export class BlockLedger extends Ledger {
  readonly idPattern = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
  readonly linksBlocks = true;
  readonly keepsKeysMs = Infinity;
  #views: View[] = [];
  #chain: string | undefined;
  readonly #fetching = new Shared();
  readonly #lastBlocks = new Map<number, number>();

  async anchor(call: Call): Promise<void> {
    const answer = await call.get(`${this.path}/views`).catch(except(403));
    const hint = "verification needs a member's token: `quorate token create ... --member KEY`";
    if (!answer) throw new NodeError("the token may not read the group's view chain", hint, 403, "forbidden");
    if (answer.text("encoded") === this.#chain) return;
    const chain = verifying(() => readChain(answer.bytes("encoded")));
    ensure(isAnchor(this.seed, chain.genesis), "the view chain belongs to another group");
    ensure(same(chain.cipher, this.seed.cipher), "the view chain has another cipher key than the seed");
    const views = verifying(() => checkChain(chain));
    ensure(
      views.every((view, at) => isSameView(view, this.#views[at] ?? view)),
      "the view chain contradicts an earlier one",
    );
    if (views.length >= this.#views.length) [this.#views, this.#chain] = [views, answer.text("encoded")];
  }

  /** Runs `check`, which checks the header's certificate, with the view that made the block. */
  async #certify(call: Call, header: Header, trxs: Trx[], check: (view: View) => void): Promise<Position> {
    const at = { view: Number(header.view), block: Number(header.id), hash: toHex(header.hash) };
    // A chain that ends before a view that the client has seen would let a former committee certify any height.
    const newest = this.seen.view;
    const lacksViews = (): boolean => Math.max(at.view, newest) >= this.#views.length;
    await this.#fetching.fetch(call, lacksViews, () => this.anchor(call));
    if (newest >= this.#views.length)
      throw new StaleAnswer(`the view chain lacks view ${newest}, which was verified before`);
    const [view, next] = this.#views.slice(at.view, at.view + 2);
    ensure(view, `the view chain has no view ${at.view}, which made the block`);
    verifying(() => {
      check(view);
      withinView(header, view, next);
    });
    ensure(
      at.block <= (this.#lastBlocks.get(at.view) ?? at.block),
      `view ${at.view} has ended before block ${at.block}`,
    );
    if (verifying(() => endsView(header, trxs, this.seed.cipher))) this.#lastBlocks.set(at.view, at.block);
    return this.note(call, at, toHex(header.previous));
  }

  #file(kind: string, parts: Record<string, string>): Record<string, unknown> {
    return { kind, group_id: this.seed.genesis.group, ...parts, views: this.#chain };
  }

  isHidden(map: string): boolean {
    return this.seed.isPrivate && isEncrypted(map);
  }

  /** Decrypts a proved value. If only nodes can, it takes what the node has `said`. */
  #open(map: string, key: Uint8Array, stored: Uint8Array | undefined, said: Uint8Array | null): KeyValue {
    const opened = stored ? openValue(this.seed.cipher, map, key, stored) : null;
    const verified = opened !== undefined || !this.isHidden(map);
    const value = verified ? (opened ?? null) : said;
    return { map, key, value, unreadable: stored !== undefined && !value, verified };
  }

  /** A digest as a UUID of version 4. */
  idOf(idempotencyKey: string): string {
    const digest = hashFields("quorate.idempotency.v1", [this.seed.cipher, utf8ToBytes(idempotencyKey)]).subarray(
      0,
      16,
    );
    return toUuid(digest.map((byte, at) => (at === 6 ? (byte & 0x0f) | 0x40 : at === 8 ? (byte & 0x3f) | 0x80 : byte)));
  }

  session(): Headers {
    return this.seen.block > 0 ? { "x-quorate-session": String(this.seen.block) } : {};
  }

  async value(call: Call, map: string, key: Uint8Array): Promise<Value> {
    const floor = this.seen.block;
    const ask = (more = {}): Promise<Answer> =>
      call.get(`${this.path}/app/kv`, { map, key, prove: "true", ...more }, this.session());
    let answer = await ask().catch(except(409));
    if (!answer) {
      // The node says that its last block has no root of the state.
      await this.anchor(call);
      const rooted = this.#views.find((view) => view.format >= FORMAT_WITH_ROOT);
      ensure(!rooted || floor <= rooted.parent.id, "the node withholds a proof that the group's blocks allow");
      // A linearizable read orders an empty block, which then has a root.
      answer = rooted && (await ask({ consistency: "linearizable" }).catch(except(403, 409)));
      if (!answer) {
        if (rooted) this.unverifiable("the node has no block that proves values", "write something first");
        else this.unverifiable("blocks before format 4 prove no values", UPGRADE);
        return this.claimedValue(call, map, key);
      }
    }
    const [file, said] = [answer.object("proof"), answer.bytesOrNull("value")];
    const proof = verifying(() => readValueProof(file.bytes("proof")));
    ensure(proof.map === map && same(proof.key, key), "the proof is of another key");
    const at = await this.#certify(call, proof.header, [], (view) => checkValueProof(proof, view, undefined));
    if (at.block < floor)
      throw new StaleAnswer(`the value is of block ${at.block}, but block ${floor} was verified before`);
    const found = this.#open(map, key, proof.end.kind === "value" ? proof.end.stored : undefined, said);
    ensure(equal(found.value, said), "the value differs from its proof");
    if (!found.verified) this.hiddenMap();
    return { ...found, ...placed(at), proof: this.#file("quorate.value.v1", { proof: file.text("proof") }) };
  }

  async final(call: Call, trxId: string): Promise<{ receipt: Receipt & { time: Date }; trx: Trx }> {
    let misses = 0;
    const answer = await call.poll(async () => {
      const found = await call.get(`${this.path}/receipt/${trxId}`).catch(except("not_found"));
      if (!found && (misses += 1) === 1) await this.requireNotPruned(call, trxId);
      return found;
    });
    if (!answer) throw new NotFinal(trxId);
    const found = verifying(() => readWholeReceipt(answer.bytes("encoded")));
    const { trx, header, result } = found;
    ensure(trx.trxId === trxId, "the receipt is of another transaction");
    const at = await this.#certify(call, header, [trx], (view) => checkReceipt(found, view));
    const proof = this.#file("quorate.receipt.v1", { trx_id: trxId, receipt: answer.text("encoded") });
    const [time, sender, status] = [timeOf(header), trx.senderPubkey, result?.status ?? null];
    return { receipt: { trxId, ...placed(at), time, sender, status, proof, verified: true }, trx };
  }

  async confirm(call: Call, trxId: string, writes: AskedWrite[]): Promise<Receipt> {
    const { receipt, trx } = await this.final(call, trxId);
    // The ledger has no conditional delete: it compares and empties the key, and then deletes it.
    const asked = writes.flatMap((write) =>
      write.expected === undefined || write.value
        ? [write]
        : [
            { ...write, value: new Uint8Array() },
            { ...write, expected: undefined },
          ],
    );
    const content = contentOf(trx.type, trx.data, this.seed.cipher);
    const found = content.kind === "writes" ? content.writes : [];
    const fits = (write: AskedWrite, at: number): boolean => {
      const other = found[at];
      const has = (part: "value" | "expected"): boolean =>
        write[part] && this.isHidden(write.map) ? Boolean(other?.[part]) : isSameValue(write[part], other?.[part]);
      return other !== undefined && nameOf(write) === nameOf(other) && has("value") && has("expected");
    };
    ensure(
      asked.length === found.length && asked.every(fits),
      "the transaction has other writes than the client has sent",
    );
    if (receipt.status || writes.every((write) => write.expected === undefined)) return receipt;
    this.noResults();
    const status = (await this.claimedStatus(call, trxId)) === "Committed" ? "done" : "condition_failed";
    return { ...receipt, status, verified: false };
  }

  async provesConditions(call: Call): Promise<boolean> {
    const hasResults = (): boolean => this.#views.at(-1)?.format !== 1;
    if (!hasResults()) await this.anchor(call);
    if (!hasResults()) this.noResults();
    return hasResults();
  }

  /** A verified transaction as a post. That of a private group has no content. */
  post(trx: Trx, { block, position, time }: Pick<Post, "block" | "position" | "time">): Post {
    const verified = !this.seed.isPrivate;
    const data = verified ? (openPayload(this.seed.cipher, trx.data) ?? null) : null;
    return { kind: "post", trxId: trx.trxId, sender: trx.senderPubkey, data, block, position, time, verified };
  }

  async #block(call: Call, answer: Answer): Promise<Block & { at: Position }> {
    const block = verifying(() => readBlock(answer.bytes("block")));
    const at = await this.#certify(call, block.header, block.trxs, (view) => {
      const reader = Reader.versioned(answer.bytes("certificate"), "the certificate", VERSION.first);
      certifies(readCertificate(reader), block.header, view);
      reader.finish();
    });
    return { ...block, at };
  }

  protected hashOf(block: Answer): Uint8Array {
    return verifying(() => readBlock(block.bytes("block"))).header.hash;
  }

  async head(call: Call): Promise<Position> {
    const head = await this.claimedHead(call);
    return head > 0 ? (await this.#block(call, await call.get(`${this.path}/certified/${head}`))).at : this.genesis;
  }

  verifier(overwritten: boolean): Verifier {
    return (call, frame) => this.#step(call, frame, overwritten);
  }

  async #step(call: Call, frame: Frame, overwritten: boolean): Promise<Step> {
    const block = await this.#block(call, frame.block);
    const { header, trxs, at } = block;
    const time = timeOf(header);
    for (const trx of trxs) verifying(() => checkTrx(trx, header.group));
    const posts = trxs.filter(({ type }) => type === POST);
    const events: Step["events"] = posts.map((trx, index) => this.post(trx, { ...placed(at, index + 1), time }));
    const writes = frame.block.bytesOrNull("writes");
    const rows = writes ? verifying(() => readWriteSet(writes, header)) : [];
    const versions = verifying(() => versionsIn(block, this.seed.cipher));
    const said = new Map<string, Claim[]>();
    for (const claim of frame.claims) {
      const claims = said.get(nameOf(claim)) ?? [];
      claims.push(claim);
      said.set(nameOf(claim), claims);
    }
    for (const [index, row] of rows.entries()) {
      const all = leadingTo(row.value ?? null, versions.get(nameOf(row))).slice(overwritten ? 0 : -1);
      const claims = said.get(nameOf(row)) ?? [];
      const lastClaim = claims.pop();
      const claimOf = new Map(claims.map((claim) => [claim.trxId, claim]));
      for (const [place, { value, trx, mayHaveFailed }] of all.entries()) {
        const before = all.length - 1 - place;
        const claim = before > 0 && trx ? claimOf.get(trx.trxId) : lastClaim;
        if (mayHaveFailed && this.options.allowUnverified && !claim) continue;
        const found = this.#open(row.map, row.key, value ?? undefined, claim?.value ?? null);
        events.push({
          kind: "change",
          ...found,
          verified: found.verified && !mayHaveFailed,
          trxId: trx?.trxId ?? null,
          sender: trx?.senderPubkey ?? null,
          ...placed(at, posts.length + index + 1, before),
          time,
        });
      }
    }
    return { at, events, previous: toHex(header.previous), lacksWrites: !writes };
  }
}
