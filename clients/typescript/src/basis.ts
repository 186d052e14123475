/** What an application trusts, and what its results then rest on. */
import type { Anchor } from "#verify/anchor";
import type { Header } from "#verify/block";
import { readPolicy } from "#verify/note";
import { warningsAbout } from "#verify/parties";
import type { Proven } from "#verify/proof";
import { nowNs, type MaxAge } from "#verify/recent";
import { readTrust, warningsOf, type Standing, type Trust } from "#verify/trust";

import { understanding } from "./answer.js";
import { InvalidInput } from "./errors.js";
import { textOf, type Position } from "./position.js";
import type { Basis, TrustOptions } from "./types.js";

/** A verified block. */
export interface Verified {
  at: Position;
  time: Date;
  basis: Basis;
}

/** The times of results in nanoseconds. A `Date` has only milliseconds, which two blocks can share. */
const exactTimes = new WeakMap<Date, bigint>();

export function dateOf(nanoseconds: bigint): Date {
  const date = new Date(Number(nanoseconds / 1_000_000n));
  exactTimes.set(date, nanoseconds);
  return date;
}

/** The exact time of a result. Any other `Date` stands for the end of its millisecond, so a copy includes the block. */
export function nanosecondsOf(date: Date): bigint {
  const [exact, ms] = [exactTimes.get(date), BigInt(date.getTime())];
  return exact !== undefined && exact / 1_000_000n === ms ? exact : (ms + 1n) * 1_000_000n - 1n;
}

/** `anchor` is the one from which the check has begun. */
export const basisOf = (standing: Standing, anchor: Anchor | undefined): Basis => ({
  level: standing.level,
  signers: standing.signers,
  producers: standing.producers || null,
  warnings: warningsOf(standing),
  takeoverBy: [...new Set(standing.takeovers.flatMap(({ owners }) => owners))],
  cosigners: standing.cosigners,
  freshAt: standing.freshAt === undefined ? null : dateOf(standing.freshAt),
  anchor: anchor ? textOf(anchor) : null,
});

/** Adds what a proof shows of the group's owners. Later answers of a client do not inherit that. */
export const withParties = (basis: Basis, { parties }: Pick<Proven, "parties">): Basis =>
  parties ? { ...basis, parties, warnings: [...basis.warnings, ...warningsAbout(parties)] } : basis;

export const verified = (header: Header, at: Position, basis: Basis): Verified => ({
  at,
  basis,
  time: dateOf(header.timestamp),
});

/** The demand for an answer that is asked for now. */
export const ageFromNow = (seconds: number | undefined): MaxAge | undefined =>
  seconds === undefined ? undefined : { seconds, now: nowNs() };

/** Reads a seed or an anchor, and the options that say what else a check demands. */
export function givenTrust(text: string | undefined, options: TrustOptions): Trust {
  const { anchor, maxAge, allowTakeover, witnesses, minCosignatures } = options;
  const hint =
    "pass the whole text that `quorate group seed GROUP` or `quorate group anchor GROUP` prints; openGroup takes a name";
  const trust = understanding(() => readTrust(text ?? "", anchor), hint);
  if (!trust.seed && !trust.anchor) throw new InvalidInput("this is neither a seed nor an anchor", hint);
  if (anchor?.trim() === "") throw new InvalidInput("the anchor is empty", hint);
  if (maxAge !== undefined && !(maxAge >= 0)) throw new InvalidInput("maxAge is not valid", "pass seconds");
  const policy = understanding(() => readPolicy(witnesses, minCosignatures), "pass the verifier keys of witnesses");
  return { ...trust, allowTakeover, witnesses: policy };
}
