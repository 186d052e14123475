/** Follows a ledger block by block. The client filters, because a node's filter could drop events unnoticed. */
import { ensure } from "./answer.js";
import { NodeError, StaleAnswer, Unreachable } from "./errors.js";
import { sleep } from "./http.js";
import type { Ledger, Step } from "./ledger.js";
import { parsePosition } from "./position.js";
import type { FollowOptions } from "./types.js";

/** The pause before the client opens a lost stream again. */
const PAUSE_MS = 250;

/** `not_found`: the node has not reached the position yet. */
const mayPass = (error: unknown): boolean =>
  error instanceof Unreachable || (error instanceof NodeError && (error.status >= 502 || error.code === "not_found"));

/** Every block after a position, once and in order. The first may be the rest of the position's own block. */
export async function* steps(ledger: Ledger, options: FollowOptions): AsyncGenerator<Step> {
  const { live = true, signal } = options;
  let after = options.after === undefined ? ledger.genesis : parsePosition(options.after);
  ensure(after.block > 0 || after.hash === ledger.genesis.hash, "the position is of another group");
  const goal = live ? 0 : Math.max(await ledger.claimedHead(), ledger.seen.block, after.block);
  let reached = 0;
  let lostAt: number | undefined;
  for (;;) {
    // The position's block comes again if it has more events, or if the next block does not name its hash.
    const repeats = after.block > 0 && (after.event !== undefined || !ledger.linksBlocks);
    let number = repeats ? after.block : after.block + 1;
    const [before, verify] = [reached, ledger.verifier()];
    try {
      for await (const frame of ledger.frames(number, live, signal)) {
        if (!frame) {
          lostAt = undefined;
          continue;
        }
        const step = await verify(frame);
        const { at, previous = after.hash } = step;
        ensure(at.block === number, `the stream has block ${at.block} where block ${number} belongs`);
        const fits = (at.block === after.block ? at.hash : previous) === after.hash;
        ensure(fits && at.view >= after.view, `block ${at.block} is of another history than the position`);
        if (at.block > reached) [reached, lostAt] = [at.block, undefined];
        if (at.block > after.block) yield step;
        else if (after.event !== undefined) yield { ...step, events: step.events.slice(after.event) };
        if (!step.isSignature) after = at;
        number += 1;
      }
      if (!live && number > goal) return;
      if (!live && reached === before) throw new StaleAnswer(`the stream ends before block ${goal}`);
      throw new Unreachable("the node has ended the stream");
    } catch (error) {
      lostAt ??= performance.now();
      if (!mayPass(error) || performance.now() - lostAt >= ledger.http.timeoutMs) throw error;
    }
    await sleep(PAUSE_MS);
  }
}
