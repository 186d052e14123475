/** Values and maps after an earlier block. */
import { randomBytes, same } from "#verify/bytes";
import type { Claim } from "#verify/claim";
import type { Past } from "#verify/past";

import { ensure } from "./answer.js";
import { nanosecondsOf } from "./basis.js";
import { BlockLedger, UPGRADE_TO_HISTORY, valueIn } from "./blocks.js";
import { except, type Call } from "./call.js";
import { InvalidInput, StaleAnswer } from "./errors.js";
import type { Ledger } from "./ledger.js";
import { earlierThan, firstBlock, keyValueOf } from "./records.js";
import type { PastOption, Value } from "./types.js";

const NS_IN_MS = 1_000_000n;

/** A block or a time. `text` is the parameter `at`. */
export type Moment = { text: string; block: number } | { text: string; nanoseconds: bigint };

export const atBlock = (block: number): Moment => ({ text: String(block), block });

export function momentIn({ at }: PastOption): Moment | undefined {
  const hint = "pass { at } with a block from 1 on, or a Date";
  if (at === undefined) return undefined;
  if (typeof at === "number" && Number.isSafeInteger(at) && at > 0) return atBlock(at);
  if (!(at instanceof Date) || Number.isNaN(at.getTime()))
    throw new InvalidInput("`at` is neither a block nor a time", hint);
  const nanoseconds = nanosecondsOf(at);
  const rest = String(nanoseconds - BigInt(at.getTime()) * NS_IN_MS).padStart(6, "0");
  return { text: at.toISOString().replace("Z", `${rest}Z`), nanoseconds };
}

/** What is asked of the past: one key, or the whole map. */
interface Question {
  map: string;
  key?: Uint8Array | undefined;
  moment: Moment;
}

/** Checks that a claim answers the question. Of a time it may leave open that no later block is early enough. */
export function requireAsked(claim: Claim, { map, key, moment }: Question): asserts claim is Past {
  ensure(claim.kind === "past" && claim.map === map, "the proof is not for an earlier state of this map");
  const [only, other] = claim.entries;
  ensure(
    key ? only && !other && same(only.key, key) : claim.whole,
    `the proof is ${key ? "for another key" : "not for the whole map"}`,
  );
  const { at, until } = claim;
  const isAsked =
    "block" in moment
      ? Number(at.id) === moment.block
      : at.timestamp <= moment.nanoseconds && (until === undefined || until > moment.nanoseconds);
  ensure(isAsked, "the proof is for another block");
}

async function proved(ledger: BlockLedger, call: Call, question: Question): Promise<Value[]> {
  const { map, key, moment } = question;
  const query = { map, ...(key && { key }), at: moment.text };
  // The millisecond of `new Date()` must be over, or the node refuses it as one of the future.
  if ("nanoseconds" in moment && moment.nanoseconds / NS_IN_MS >= Date.now()) await call.pause(2);
  for (let nonce: Uint8Array | undefined; ; nonce = randomBytes(32)) {
    const found = await ledger.prover.ask(call, query, nonce);
    const {
      claim,
      standing: { freshAt },
    } = found;
    requireAsked(claim, question);
    // Without the next block, the producers must say that none was certified up to the time.
    if ("nanoseconds" in moment && claim.until === undefined) {
      ensure(claim.at.id === found.block.id, "the proof is missing the block that follows the time");
      if (freshAt === undefined) continue;
      if (freshAt < moment.nanoseconds) throw new StaleAnswer("a producer's clock has not reached that time yet");
    }
    const block = { ...earlierThan(found, claim.at), file: found.file };
    return claim.entries.map((fact) => valueIn(keyValueOf(fact), block));
  }
}

/** The answer with its proof. `undefined`: none exists, and the caller accepts the node's word. */
export async function provedAt(ledger: Ledger, call: Call, question: Question): Promise<Value[] | undefined> {
  if (ledger instanceof BlockLedger) await ledger.learnFormat(call);
  if (!(ledger instanceof BlockLedger)) ledger.unverifiable("a cft group cannot prove earlier states");
  else if (!ledger.hasHistory)
    ledger.unverifiable("blocks before format 5 cannot prove earlier states", UPGRADE_TO_HISTORY);
  else {
    const found = await proved(ledger, call, question).catch(except("before_upgrade"));
    if (found) return found;
    ensure((await firstBlock(ledger.prover, call)) > 1, "the node withholds a proof that the group's blocks allow");
    ledger.unverifiable(
      "the answer rests on blocks from before the upgrade to format 5, which cannot prove earlier states",
    );
  }
  return undefined;
}

export async function valueAt(
  ledger: Ledger,
  call: Call,
  map: string,
  key: Uint8Array,
  moment: Moment,
): Promise<Value> {
  return (await provedAt(ledger, call, { map, key, moment }))?.[0] ?? ledger.claimedValue(call, map, key, moment.text);
}
