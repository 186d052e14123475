/** Sends acts of the owners, and reads the proposals that they make. */
import { fromHex, same, toHex } from "#verify/bytes";
import type { Item } from "#verify/item";
import { Reader, UNBOUNDED, VERSION } from "#verify/codec";
import { hashIn } from "#verify/hash";
import { GOVERN } from "#verify/trx";

import { ensure, verifying, type Answer } from "./answer.js";
import { BlockLedger } from "./blocks.js";
import type { Call } from "./call.js";
import type { Ledger } from "./ledger.js";
import { systemValue } from "./members.js";
import type { NamedKey, Proposal, ProposalOptions, ProposalStatus } from "./types.js";
import { accepted, answeredId, naming, requireEffect } from "./writes.js";

export const PROPOSALS = "quorate.proposals";
/** By the first byte of a stored proposal. It has three ways to fail. */
const STORED = ["open", "done", "rejected", "withdrawn", "failed", "failed", "failed"] as const;
const VERDICTS = ["approve", "reject", "withdraw", "accept"] as const;

export function statusIn(stored: Uint8Array): (typeof STORED)[number] {
  const status = STORED[stored[0] ?? STORED.length];
  ensure(status, "a proposal has an unknown status");
  return status;
}

export const named = (one: Answer): NamedKey => ({
  key: one.text("key"),
  name: one.has("name") ? one.text("name") : null,
});

export function sentences(answer: Answer, name: string): string[] {
  const all = answer.json[name];
  ensure(Array.isArray(all) && all.every((one) => typeof one === "string"), `the answer has no valid "${name}"`);
  return all;
}

export function proposalIn(answer: Answer): Proposal {
  const words = sentences(answer, "words");
  return {
    id: answer.text("proposal_id"),
    status: answer.oneOf<ProposalStatus>([...STORED, "expired"], "status"),
    reason: answer.has("reason") ? answer.text("reason") : null,
    ...{ words, memo: answer.text("memo"), proposer: named(answer.object("proposer")) },
    expiresAt: new Date(answer.text("expires_at")),
    votes: answer.list("votes").map((vote) => ({ ...named(vote), verdict: vote.oneOf(VERDICTS, "verdict") })),
    ...{ threshold: answer.number("threshold"), missing: answer.list("missing").map(named), verified: false },
    awaited: answer.list("awaited").map(named),
    warnings: sentences(answer, "warnings"),
  };
}

export const fieldsOf = ({ memo, expiresIn }: ProposalOptions): object => ({ memo, expires_in: expiresIn });

/** Sends a request once, and waits until its transaction has taken effect. `check` gets that transaction. */
export async function act(
  ledger: Ledger,
  call: Call,
  path: string,
  body: object,
  check?: (item: Item, answer: Answer) => void,
): Promise<Answer> {
  const floor = ledger.newest.block;
  const answer = await call.post(`${ledger.path}/${path}`, body);
  // A node of a `cft` group answers after the commit.
  if (!(ledger instanceof BlockLedger)) return answer;
  const trxId = answeredId(ledger, answer, "trx_id");
  await naming({ trxId }, async () => {
    const { receipt, item } = await accepted(trxId, ledger.final(call, trxId));
    requireEffect(receipt);
    check?.(item, answer);
    // An earlier proposal of this act is done, too, although a later one may have undone it.
    ensure(!check || receipt.block > floor, "the receipt is of a proposal that was final before the request");
  });
  return answer;
}

/** Checks that a transaction makes the proposal which the node names, and that this has one act with these bytes. */
export function requireOnly(wanted: Uint8Array, { trx, plaintext }: Item, answer: Answer): void {
  const other = "the node's proposal does not match the client's request";
  ensure(trx.type === GOVERN && plaintext, other);
  verifying(() => {
    const reader = Reader.versioned(plaintext, "the proposal", VERSION.history);
    ensure(reader.u8() === 0, other);
    const start = reader.position;
    // Group, nonce, proposer, expiry and threshold.
    reader.raw(16 + 16 + 33 + 8 + 2);
    reader.list("owners", UNBOUNDED, () => reader.raw(33));
    const skip = (): Uint8Array => reader.string("a field", UNBOUNDED);
    reader.list("listed entries", UNBOUNDED, () => [skip(), skip(), reader.optional("a hash", () => reader.raw(32))]);
    ensure(
      reader.u32() === 1 && same(plaintext.subarray(reader.position, reader.position + wanted.length), wanted),
      other,
    );
    reader.raw(wanted.length);
    // The memo.
    skip();
    ensure(toHex(hashIn("proposal", reader.since(start))) === answer.text("proposal_id"), other);
  });
}

export async function proposalOf(ledger: Ledger, call: Call, id: string): Promise<Proposal> {
  ensure(/^[0-9a-f]{64}$/.test(id), "the answer has no valid proposal id");
  const said = proposalIn(await ledger.read(call, `proposals/${id}`));
  ensure(said.id === id, "the node returned a different proposal");
  if (!(ledger instanceof BlockLedger)) return said;
  const { value } = await systemValue(ledger.prover, call, PROPOSALS, fromHex(id, "the id"));
  const status = value && statusIn(value);
  // The node sees before the ledger says so that a proposal has expired or must fail. The proof is the later answer.
  if (status && (status !== "open" || said.status === "open")) return { ...said, status, verified: true };
  ensure(
    !status || said.status !== "done",
    "the node reports a proposal as approved, but it is still open on the ledger",
  );
  return said;
}
