/** Verified answers of `poa` and `bft` groups. */
import { certifies, readBlock, readCertificate, withinView, type Block, type Header } from "#verify/block";
import { same, toHex, toUuid, utf8ToBytes } from "#verify/bytes";
import { Reader, VERSION } from "#verify/codec";
import { contentOf, type Value as Opened, type Write } from "#verify/content";
import { hashFields } from "#verify/hash";
import type { Trx } from "#verify/proto";
import { checkReceipt, readWholeReceipt } from "#verify/receipt";
import { isEncrypted, openValue } from "#verify/sealed";
import { isAnchor } from "#verify/seed";
import { checkTrx, openPayload } from "#verify/trx";
import { checkValueProof, readValueProof } from "#verify/value";
import { checkChain, readChain, type View } from "#verify/view";
import { readWriteSet } from "#verify/written";

import { ensure, equal, verifying, type Answer } from "./answer.js";
import { NodeError, NotFinal, StaleAnswer } from "./errors.js";
import { except, poll } from "./http.js";
import { Ledger, nameOf, type AskedWrite, type Frame, type Step } from "./ledger.js";
import { placed, type Position } from "./position.js";
import type { KeyValue, Post, Receipt, Value } from "./types.js";

export const POST = 0;
export const FORMAT_WITH_ROOT = 4;
const UPGRADE = "let the owner run `quorate group upgrade GROUP`";

const timeOf = (header: Header): Date => new Date(Number(header.timestamp / 1_000_000n));

const isSameValue = (one: Opened | undefined, other: Opened | undefined): boolean =>
  one instanceof Uint8Array && other instanceof Uint8Array ? same(one, other) : one === other;

const isSameView = (one: View, other: View): boolean =>
  same(one.parent.hash, other.parent.hash) && same(one.keyMaterial, other.keyMaterial);

/** The id of a transaction with an idempotency key: a digest as a UUID of version 4. */
function idOf(cipher: Uint8Array, key: string): string {
  const digest = hashFields("quorate.idempotency.v1", [cipher, utf8ToBytes(key)]).subarray(0, 16);
  return toUuid(digest.map((byte, at) => (at === 6 ? (byte & 0x0f) | 0x40 : at === 8 ? (byte & 0x3f) | 0x80 : byte)));
}

export class BlockLedger extends Ledger {
  readonly idPattern = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
  readonly linksBlocks = true;
  #views: View[] = [];
  #chain: string | undefined;
  readonly #lastBlocks = new Map<number, number>();

  async anchor(): Promise<void> {
    const answer = await this.http.get(`${this.path}/views`).catch(except(403));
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
  async #certify(header: Header, check: (view: View) => void): Promise<Position> {
    const at = { view: Number(header.view), block: Number(header.id), hash: toHex(header.hash) };
    if (at.view >= this.#views.length) await this.anchor();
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
    if (header.nextView?.some(Boolean)) this.#lastBlocks.set(at.view, at.block);
    return this.note(at, toHex(header.previous));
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

  async value(map: string, key: Uint8Array): Promise<Value> {
    const floor = this.seen.block;
    // With this header an honest node that is behind waits until it has the block.
    const session = floor > 0 ? { "x-quorate-session": String(floor) } : {};
    const answer = await this.http.get(`${this.path}/app/kv`, { map, key, prove: "true" }, session).catch(except(409));
    if (!answer) return this.#withoutRoot(map, key, floor);
    const [file, said] = [answer.object("proof"), answer.bytesOrNull("value")];
    const proof = verifying(() => readValueProof(file.bytes("proof")));
    ensure(proof.map === map && same(proof.key, key), "the proof is of another key");
    const at = await this.#certify(proof.header, (view) => checkValueProof(proof, view, undefined));
    if (at.block < floor)
      throw new StaleAnswer(`the value is of block ${at.block}, but block ${floor} was verified before`);
    const found = this.#open(map, key, proof.end.kind === "value" ? proof.end.stored : undefined, said);
    ensure(equal(found.value, said), "the value differs from its proof");
    if (!found.verified) this.hiddenMap();
    return { ...found, ...placed(at), proof: this.#file("quorate.value.v1", { proof: file.text("proof") }) };
  }

  /** The node says that its last block has no state root. */
  async #withoutRoot(map: string, key: Uint8Array, floor: number): Promise<Value> {
    await this.anchor();
    const rooted = this.#views.find((view) => view.format >= FORMAT_WITH_ROOT);
    ensure(!rooted || floor <= rooted.parent.id, "the node withholds a proof that the group's blocks allow");
    if (rooted?.number === 0n && !map.startsWith("quorate.")) {
      // The maps of applications are empty before block 1.
      return { map, key, value: null, unreadable: false, verified: true, ...placed(this.genesis) };
    }
    this.unverifiable("blocks before format 4 prove no values", rooted ? "write something first" : UPGRADE);
    return this.claimedValue(map, key);
  }

  async final(trxId: string, timeoutMs: number): Promise<{ receipt: Receipt & { time: Date }; trx: Trx }> {
    const answer = await poll(timeoutMs, () =>
      this.http.get(`${this.path}/receipt/${trxId}`).catch(except("not_found")),
    );
    if (!answer) throw new NotFinal(trxId);
    const found = verifying(() => readWholeReceipt(answer.bytes("encoded")));
    const { trx, header, result } = found;
    ensure(trx.trxId === trxId, "the receipt is of another transaction");
    const at = await this.#certify(header, (view) => checkReceipt(found, view));
    const proof = this.#file("quorate.receipt.v1", { trx_id: trxId, receipt: answer.text("encoded") });
    const [time, sender, status] = [timeOf(header), trx.senderPubkey, result?.status ?? null];
    return { receipt: { trxId, ...placed(at), time, sender, status, proof, verified: true }, trx };
  }

  #writesOf(trx: Trx): Write[] {
    const content = contentOf(trx.type, trx.data, this.seed.cipher);
    return content.kind === "writes" ? content.writes : [];
  }

  async confirm(trxId: string, writes: AskedWrite[], idempotencyKey?: string): Promise<Receipt> {
    ensure(
      !idempotencyKey || trxId === idOf(this.seed.cipher, idempotencyKey),
      "the transaction has another idempotency key",
    );
    const { receipt, trx } = await this.final(trxId, this.http.timeoutMs);
    // The ledger has no conditional delete: it compares and empties the key, and then deletes it.
    const asked = writes.flatMap((write) =>
      write.expected === undefined || write.value
        ? [write]
        : [
            { ...write, value: new Uint8Array() },
            { ...write, expected: undefined },
          ],
    );
    const found = this.#writesOf(trx);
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
    this.#noResults();
    const status = (await this.claimedStatus(trxId)) === "Committed" ? "done" : "condition_failed";
    return { ...receipt, status, verified: false };
  }

  async provesConditions(): Promise<boolean> {
    const hasResults = (): boolean => this.#views.at(-1)?.format !== 1;
    if (!hasResults()) await this.anchor();
    if (!hasResults()) this.#noResults();
    return hasResults();
  }

  #noResults(): void {
    this.unverifiable("blocks of format 1 do not prove whether a condition has held", UPGRADE);
  }

  /** A verified transaction as a post. That of a private group has no content. */
  post(trx: Trx, { block, position, time }: Pick<Post, "block" | "position" | "time">): Post {
    const verified = !this.seed.isPrivate;
    const data = verified ? (openPayload(this.seed.cipher, trx.data) ?? null) : null;
    return { kind: "post", trxId: trx.trxId, sender: trx.senderPubkey, data, block, position, time, verified };
  }

  async #block(answer: Answer): Promise<Block & { at: Position }> {
    const block = verifying(() => readBlock(answer.bytes("block")));
    const at = await this.#certify(block.header, (view) => {
      const reader = Reader.versioned(answer.bytes("certificate"), "the certificate", VERSION.first);
      certifies(readCertificate(reader), block.header, view);
      reader.finish();
    });
    return { ...block, at };
  }

  async head(): Promise<Position> {
    const head = await this.claimedHead();
    return head > 0 ? (await this.#block(await this.http.get(`${this.path}/certified/${head}`))).at : this.genesis;
  }

  verifier(): (frame: Frame) => Promise<Step> {
    return (frame) => this.#step(frame);
  }

  async #step({ block, claims }: Frame): Promise<Step> {
    const { header, trxs, results, at } = await this.#block(block);
    const events: Step["events"] = [];
    const nextPlace = () => ({ ...placed(at, events.length + 1), time: timeOf(header) });
    const lastWrites = new Map<string, { trx: Trx; value: Opened }>();
    for (const [index, trx] of trxs.entries()) {
      verifying(() => checkTrx(trx, header.group));
      if (trx.type === POST) events.push(this.post(trx, nextPlace()));
      else if (results[index]?.status === "done") {
        for (const write of this.#writesOf(trx)) lastWrites.set(nameOf(write), { trx, value: write.value });
      }
    }
    const writes = block.bytesOrNull("writes");
    const said = new Map(claims.map((claim) => [nameOf(claim), claim.value]));
    for (const row of writes ? verifying(() => readWriteSet(writes, header)) : []) {
      const found = this.#open(row.map, row.key, row.value, said.get(nameOf(row)) ?? null);
      const last = lastWrites.get(nameOf(row));
      const opened = found.verified && !found.unreadable ? found.value : "unreadable";
      const author = isSameValue(last?.value, opened) ? last?.trx : undefined;
      events.push({
        kind: "change",
        ...found,
        trxId: author?.trxId ?? null,
        sender: author?.senderPubkey ?? null,
        ...nextPlace(),
      });
    }
    return { at, events, previous: toHex(header.previous), lacksWrites: !writes };
  }
}
