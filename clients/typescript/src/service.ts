/** Verified answers of `cft` groups. */
import { same, toHex, utf8ToBytes } from "#verify/bytes";
import { Frontier, readEntry, type Entry } from "#verify/entry";
import { checkServiceReceipt, handsOver, isFounded, type ServiceReceipt } from "#verify/service";
import { readStamp } from "#verify/write";

import { Answer, ensure, equal, verifying } from "./answer.js";
import { NotFinal, Rejected, StaleAnswer, Unreachable, VerificationFailed } from "./errors.js";
import { except, poll, type Query } from "./http.js";
import { Ledger, nameOf, type AskedWrite, type Frame, type Step } from "./ledger.js";
import { placed, type Position } from "./position.js";
import type { Change, Receipt, Value } from "./types.js";

/** Keys whose latest write the client remembers. */
const MAX_KEYS = 10_000;
const MAX_RECOVERIES = 100;
/** Signatures in a row at the end of a ledger. Each election adds one. */
const MAX_SIGNATURES = 1000;
const IDEMPOTENCY = "public:quorate.idempotency";
const RESERVED = /^public:(ccf|quorate)\./;

function origin({ transaction, claims }: ServiceReceipt): Pick<Receipt, "trxId" | "sender" | "time"> {
  const stamp = readStamp(claims);
  return { trxId: transaction, sender: null, time: stamp ? new Date(stamp.time) : null };
}

export class ServiceLedger extends Ledger {
  readonly idPattern = /^\d{1,15}\.\d{1,15}$/;
  readonly linksBlocks = false;
  #certificate = this.options.serviceCertificate;
  readonly #latest = new Map<string, number>();

  async anchor(): Promise<void> {
    const present = (await this.http.get(`${this.path}/node/network`)).text("service_certificate");
    const isTrusted = (): boolean => present.replace(/\s/g, "") === this.#certificate?.replace(/\s/g, "");
    if (isTrusted()) return;
    const statement = await this.http.raw(`${this.path}/app/kv/public:quorate.genesis/owner_signature`);
    const isFirst = (pem: string): boolean => verifying(() => isFounded(this.seed.genesis.owner, pem, statement));
    // Another call may have checked it meanwhile.
    if (isTrusted()) return;
    if ((this.#certificate || !isFirst(present)) && (await this.#afterRecoveries(isFirst)) !== present) {
      throw new VerificationFailed(
        "no chain of signatures leads from the seed to the service's certificate",
        "ask a node with the whole ledger; after a recovery without the old key, get the certificate from the operator and pass it as serviceCertificate",
      );
    }
    this.#certificate = present;
  }

  /** The last certificate to which handovers lead from the trusted one. */
  async #afterRecoveries(isFirst: (pem: string) => boolean): Promise<string | undefined> {
    const rows = await this.http.get(`${this.path}/app/kv/public:quorate.service_handovers`);
    const handovers = rows.list("entries").slice(0, MAX_RECOVERIES);
    const leadsTo = (earlier: string, later: string): boolean =>
      handovers.some((row) => verifying(() => handsOver(earlier, later, row.bytes("value"))));
    const query: Query = { map: "public:ccf.gov.service.info", key: new Uint8Array(8), order: "oldest", limit: "1" };
    let trusted = this.#certificate;
    // A recovery writes the row twice: with the new certificate, and when the service opens.
    for (let left = 2 * MAX_RECOVERIES; left > 0; left -= 1) {
      const page = await this.http.get(`${this.path}/app/history`, query);
      const [change] = page.list("changes");
      const later = change && Answer.parse(change.text("value")).text("cert");
      if (later && (trusted ? leadsTo(trusted, later) : isFirst(later))) trusted = later;
      if (!page.has("next")) break;
      query["from"] = page.text("next");
    }
    return trusted;
  }

  /** Checks `entry` and `receipt` of an answer. Of a signature it checks only the receipt. */
  async #check(proof: Answer): Promise<{ entry: Entry; receipt: ServiceReceipt; at: Position }> {
    const entry = verifying(() => readEntry(proof.bytes("entry")));
    const check = (): ServiceReceipt => checkServiceReceipt(proof.object("receipt").json, this.#certificate ?? "");
    let receipt: ServiceReceipt;
    try {
      receipt = check();
    } catch {
      // The client has no certificate yet, or a recovery has replaced it.
      await this.anchor();
      receipt = verifying(check);
    }
    const at = { view: entry.view, block: entry.seqno, hash: toHex(entry.leaf) };
    if (receipt.leaf) {
      ensure(same(receipt.leaf, entry.leaf), "the receipt is of another entry");
      this.note(at);
      this.#remember(entry);
    }
    return { entry, receipt, at };
  }

  #remember({ rows, seqno }: Entry): void {
    for (const name of rows.map(nameOf)) {
      const latest = Math.max(seqno, this.#latest.get(name) ?? 0);
      this.#latest.delete(name);
      this.#latest.set(name, latest);
    }
    for (const oldest of this.#latest.keys()) {
      if (this.#latest.size <= MAX_KEYS) break;
      this.#latest.delete(oldest);
    }
  }

  /** What the node gives for this sequence number. */
  async #claimedEntry(seqno: number): Promise<Answer> {
    for await (const frame of this.frames(seqno, true)) {
      if (!frame) break;
      return frame.block;
    }
    throw new Unreachable(`the node does not send entry ${seqno}`);
  }

  isHidden(map: string): boolean {
    return !map.startsWith("public:");
  }

  provesConditions(): Promise<boolean> {
    return Promise.resolve(false);
  }

  async value(map: string, key: Uint8Array): Promise<Value> {
    if (this.isHidden(map)) {
      this.hiddenMap();
      return this.claimedValue(map, key);
    }
    const name = nameOf({ map, key });
    const floor = this.#latest.get(name) ?? 0;
    const answer = await this.http
      .get(`${this.path}/app/kv`, { map, key, prove: "true" })
      .catch(except("ResourceNotFound"));
    if (!answer) {
      await this.requireGroup();
      if (floor > 0) throw new StaleAnswer(`the node knows no write of the key, but entry ${floor} has one`);
      this.unverifiable("the node knows no write of the key, and a cft group cannot prove absence");
      return this.claimedValue(map, key);
    }
    const file = answer.object("proof");
    const { entry, receipt, at } = await this.#check(file);
    const row = entry.rows.find((row) => nameOf(row) === name);
    const isNamed =
      file.text("group_id") === this.seed.genesis.group && file.text("map") === map && same(file.bytes("key"), key);
    ensure(receipt.leaf && row && isNamed, "the proof is of another key");
    if (at.block < floor)
      throw new StaleAnswer(`the value is of entry ${at.block}, but entry ${floor} has written the key later`);
    ensure(equal(row.value, answer.bytesOrNull("value")), "the value differs from its proof");
    return { ...row, ...placed(at), proof: file.json, unreadable: false, verified: true };
  }

  async final(trxId: string, timeoutMs: number): Promise<{ receipt: Receipt; entry: Entry }> {
    const proof = await poll(timeoutMs, async () => {
      const status = await this.claimedStatus(trxId);
      if (status === "Invalid")
        throw new Rejected(`an election has undone transaction ${trxId}`, "send the write again", false);
      return status === "Committed" ? this.#claimedEntry(Number(trxId.split(".")[1])) : undefined;
    });
    if (!proof) throw new NotFinal(trxId);
    const { entry, receipt, at } = await this.#check(proof);
    ensure(receipt.leaf && receipt.transaction === trxId, "the receipt is of another transaction, or of a signature");
    const { json } = proof.object("receipt");
    return { receipt: { ...origin(receipt), ...placed(at), status: "done", proof: json, verified: true }, entry };
  }

  async confirm(trxId: string, writes: AskedWrite[], idempotencyKey?: string): Promise<Receipt> {
    const { receipt, entry } = await this.final(trxId, this.http.timeoutMs);
    const visible = writes.filter(({ map }) => !this.isHidden(map));
    const asked = new Map(visible.map((write) => [nameOf(write), write.value]));
    const found = entry.rows.filter(({ map }) => !RESERVED.test(map));
    const isSame =
      found.length === asked.size &&
      found.every((row) => asked.has(nameOf(row)) && equal(asked.get(nameOf(row)) ?? null, row.value));
    const hides = visible.length < writes.length;
    ensure(isSame && hides === entry.hasPrivatePart, "the transaction has other writes than the client has sent");
    const keys = entry.rows.filter(({ map, value }) => map === IDEMPOTENCY && value);
    ensure(
      !idempotencyKey || keys.some(({ key }) => same(key, utf8ToBytes(idempotencyKey))),
      "the transaction has another idempotency key",
    );
    return receipt;
  }

  async head(): Promise<Position> {
    const head = await this.claimedHead();
    for (let seqno = head; seqno > Math.max(0, head - MAX_SIGNATURES); seqno -= 1) {
      const { receipt, at } = await this.#check(await this.#claimedEntry(seqno));
      if (receipt.leaf) return at;
    }
    return this.seen;
  }

  verifier(): (frame: Frame) => Promise<Step> {
    const frontier = new Frontier();
    return async ({ block, claims }) => {
      const { entry, receipt, at } = await this.#check(block);
      verifying(() => frontier.append(entry, receipt));
      if (!receipt.leaf) return { at, events: [], isSignature: true };
      const hidden = claims.filter(({ map }) => entry.hasPrivatePart && this.isHidden(map));
      const events = [...entry.rows, ...hidden].map((row, index): Change => ({
        kind: "change",
        ...row,
        ...origin(receipt),
        ...placed(at, index + 1),
        unreadable: false,
        verified: !this.isHidden(row.map),
      }));
      return { at, events, hasHiddenWrites: entry.hasPrivatePart };
    };
  }
}
