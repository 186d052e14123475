/** Reads of more than one value: maps, histories, and proofs for others. */
import { readAnchor } from "#verify/anchor";
import { compare, same } from "#verify/bytes";
import { checkProof } from "#verify/proof";

import { ensure, understanding } from "./answer.js";
import { BlockLedger, UPGRADE_TO_HISTORY, valueIn } from "./blocks.js";
import { Call } from "./call.js";
import { InvalidInput, MissingHistory, NodeError, Unverifiable } from "./errors.js";
import { changesOf } from "./follow.js";
import type { Query } from "./http.js";
import type { Ledger } from "./ledger.js";
import { factIn, firstBlock, keyValueOf, writesBefore } from "./records.js";
import type { Change, EntriesOptions, HistoryOptions, Value } from "./types.js";

export const startsWith = (key: Uint8Array, prefix: Uint8Array): boolean =>
  same(key.subarray(0, prefix.length), prefix);

/** All values of a map by one proof; `undefined` if the group or the map has no such proof. */
async function wholeMap(ledger: Ledger, call: Call, map: string): Promise<Value[] | undefined> {
  if (!(ledger instanceof BlockLedger) || map.startsWith("quorate.")) return undefined;
  const proved = await ledger.latest(call, { map }).catch((error: unknown) => {
    if (!(error instanceof NodeError && error.code === "proof_too_large")) throw error;
    throw new Unverifiable("the map is too large for one proof", "pass complete: false to read it key by key");
  });
  if (!proved) {
    if (ledger.hasHistory) ledger.unverifiable("the node has no block that proves values", "write something first");
    return undefined;
  }
  const { claim } = proved;
  ensure(claim.kind === "map" && claim.map === map, "the proof is of another map");
  return claim.entries.map((fact) => valueIn(keyValueOf(fact), proved));
}

export async function* entriesOf(
  ledger: Ledger,
  map: string,
  prefix: Uint8Array,
  { complete }: EntriesOptions,
): AsyncGenerator<Value, void> {
  const call = new Call(ledger.http);
  const whole = complete === false ? undefined : await wholeMap(ledger, call, map);
  if (whole) {
    yield* whole.filter(({ key }) => startsWith(key, prefix));
    return;
  }
  if (complete) throw new Unverifiable("nothing proves that this list has all keys of the map", UPGRADE_TO_HISTORY);
  const query: Query = { map, prefix, value_bytes: "1" };
  let last: Uint8Array | undefined;
  for (;;) {
    const page = await call.get(`${ledger.path}/app/kv`, query, ledger.session());
    const keys = page.list("entries").map((entry) => entry.bytes("key"));
    for (const key of keys) {
      ensure(startsWith(key, prefix) && (!last || compare(last, key) < 0), "the list has a key out of place");
      last = key;
      const found = await ledger.value(call, map, new Uint8Array(key));
      if (!found.value && !found.unreadable) continue;
      yield found;
      call.renew();
    }
    if (!page.has("next") || keys.length === 0) return;
    query["from"] = page.text("next");
  }
}

export async function* historyOf(
  ledger: Ledger,
  map: string,
  key: Uint8Array,
  options: HistoryOptions,
): AsyncGenerator<Change, void> {
  const call = new Call(ledger.http, { signal: options.signal });
  // System maps keep no tombstones, so a deletion cuts their chain of versions.
  const isChained = ledger instanceof BlockLedger && !map.startsWith("quorate.");
  const proved = isChained ? await ledger.latest(call, { map, key }) : undefined;
  if (!proved || !isChained) {
    // The node's own list could lack writes.
    if (isChained && ledger.hasHistory)
      ledger.unverifiable("the node has no block that proves values", "write something first");
    if (ledger.options.maxAge !== undefined) await ledger.head(call);
    yield* changesOf(ledger, map, key, options);
    return;
  }
  ensure(proved.claim.kind === "values", "the proof is of another key");
  const writes = writesBefore(ledger.prover, call, factIn(proved, map, key), ledger.keys.ring.first);
  const kept: Change[] = [];
  let next = await writes.next();
  for (; !next.done; next = await writes.next()) {
    if (options.newestFirst) yield next.value;
    else kept.push(next.value);
  }
  // Blocks before the upgrade have no records, and only a member can read them.
  const first = ledger.keys.ring.first ? await firstBlock(ledger.prover, call) : 1;
  if (first > 1) yield* changesOf(ledger, map, key, options, first);
  else if (next.value?.place === 1) {
    throw new MissingHistory("the key was written before block format 5, and only the seed proves those writes");
  }
  yield* kept.reverse();
}

export async function exportedProof(ledger: Ledger, claim: Query, given?: string): Promise<Record<string, unknown>> {
  const hint = "pass the text that `quorate group anchor GROUP` has printed";
  const anchor = given === undefined ? undefined : understanding(() => readAnchor(given), hint);
  if (anchor && anchor.group !== ledger.id) throw new InvalidInput("the anchor is of another group", hint);
  if (!(ledger instanceof BlockLedger))
    throw new InvalidInput("a cft group has no such proofs", "take `proof` of a result");
  const { prover, trust, keys } = ledger;
  const call = new Call(ledger.http);
  const { json } = await prover.fetch(call, anchor, { ...claim, ...(trust.witnesses && { checkpoint: "true" }) });
  const { block, claim: found } = await keys.opening(call, () =>
    checkProof(json, { ...trust, anchor: anchor ?? trust.anchor, keys: keys.ring }),
  );
  const { map, key, trx_id: trxId } = claim;
  const [only, other] = found.kind === "values" ? found.entries : [];
  const isAsked =
    trxId !== undefined
      ? found.kind === "item" && found.trx.trxId === trxId
      : key instanceof Uint8Array
        ? only !== undefined && !other && only.map === map && same(only.key, key)
        : found.kind === "map" && found.map === map;
  ensure(isAsked, "the proof is of something else");
  const own = await prover.ask(call, { block_id: String(block.id) });
  ensure(same(own.block.hash, block.hash), "the proof is of another history than the client's anchor");
  return json;
}
