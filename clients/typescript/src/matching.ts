/** The entries of a map that meet conditions, verified complete by an index. */
import { compare, same, toHex } from "#verify/bytes";
import { caveatsOf } from "#verify/caveats";
import type { Claim } from "#verify/claim";
import { isField, isText, strictText, termOf } from "#verify/fields";
import { meets, type Matches, type Query as Condition } from "#verify/query";

import { ensure } from "./answer.js";
import { valueIn, type BlockLedger } from "./blocks.js";
import type { Call } from "./call.js";
import { InvalidInput, NodeError, Unverifiable } from "./errors.js";
import type { Query } from "./http.js";
import { keyValueOf } from "./records.js";
import type { KeyValue, Value, Where } from "./types.js";

const PAGE = "10000";
const HINT = 'pass for example { state: "open", "customer.id": 17 }, with strings, integers and booleans';

export const holdsLists = (field: string): string =>
  `the node reports that the field ${field} contains a list in some entries, and a condition never matches an ` +
  "element of a list (this warning is not verified). To search in lists, add an ordered index with `[]` after the " +
  `name of the list, such as ${field}[]`;

function conditionsOf(map: string, where: Where): Condition[] {
  const pairs = Object.prototype.toString.call(where) === "[object Object]" ? Object.entries(where) : [];
  if (pairs.length === 0) throw new InvalidInput("`where` has no conditions", HINT);
  return pairs.map(([field, value]) => {
    if (!isField(field)) throw new InvalidInput(`${JSON.stringify(field)} is not a field name`, HINT);
    const isTerm = typeof value === "string" ? isText(value) : ["boolean", "bigint"].includes(typeof value);
    if (isTerm || Number.isSafeInteger(value)) return { map, field, value: String(value) };
    throw new InvalidInput(`an index cannot store the value of ${JSON.stringify(field)}`, HINT);
  });
}

export class Filter {
  readonly conditions: Condition[];
  /** The conditions that all its entries meet. */
  readonly implied: Condition[];
  readonly where: string[];
  /** The parameters that ask a node for the proof of one of them. */
  readonly query: Query;

  constructor(
    readonly map: string,
    where: Where | undefined,
    prefix: Uint8Array,
  ) {
    const term = termOf(null, prefix, prefix);
    const first = term && strictText(term);
    this.conditions = where === undefined ? [] : conditionsOf(map, where);
    this.implied = [...this.conditions, ...(first === undefined ? [] : [{ map, field: null, value: first }])];
    this.where = this.conditions.map(({ field, value }) => `${field}=${value}`);
    this.query = { map, where: this.where, ...(first !== undefined && { prefix: `${first}/` }) };
  }

  takes(entry: KeyValue): boolean {
    if (this.conditions.length > 0 && entry.unreadable)
      throw new Unverifiable(
        "the node does not reveal a value that may meet the conditions",
        "ask the node of a reader",
        false,
      );
    return this.conditions.every((condition) => meets(condition, entry));
  }

  explainEmptyList(): void {
    for (const caveat of caveatsOf(this.conditions))
      console.warn(`quorate: no entry of the map ${JSON.stringify(this.map)} matches, but ${caveat}`);
  }

  /** `reported` is the node's `list_fields`. Only the caller's own field names get into a message. */
  listWarnings(reported: unknown): string[] {
    const fields: unknown[] = Array.isArray(reported) ? reported : [];
    return this.conditions.flatMap(({ field }) => (field && fields.includes(field) ? holdsLists(field) : []));
  }

  warnOfLists(reported: unknown): void {
    for (const warning of this.listWarnings(reported)) console.warn(`quorate: ${warning}`);
  }

  /** Whether a claim is about one of its conditions. */
  has(claim: Claim): claim is Matches {
    return this.implied.some((one) => isAbout(claim, one));
  }
}

const isAbout = (claim: Claim, { map, field, value }: Condition): claim is Matches =>
  claim.kind === "query" && claim.query.map === map && claim.query.field === field && claim.query.value === value;

async function byIndex(ledger: BlockLedger, call: Call, wanted: Filter): Promise<Value[] | undefined> {
  const query = { ...wanted.query, page: PAGE };
  const first = await ledger.latest(call, query);
  if (!first) return undefined;
  const { claim, block } = first;
  wanted.warnOfLists(first.file["list_fields"]);
  ensure(wanted.has(claim), "the proof is for another query");
  const found = claim.entries.map((fact) => valueIn(keyValueOf(fact), first));
  while (found.length < claim.count) {
    const last = found.at(-1)?.key;
    ensure(last, "the node returned none of the entries that it counted");
    call.renew();
    const page = await ledger.prover.ask(call, { ...query, block_id: String(block.id), after_hex: toHex(last) });
    const more = page.claim;
    ensure(same(page.block.hash, block.hash) && isAbout(more, claim.query), "a page is for another block or query");
    const follows = more.entries[0] && compare(last, more.entries[0].key) < 0;
    ensure(follows, "the node omitted or repeated entries that it counted");
    for (const fact of more.entries) found.push(valueIn(keyValueOf(fact), page));
  }
  ensure(found.length === claim.count, "the node returned more entries than it counted");
  return found;
}

/** All entries that a filter takes, and perhaps others. `undefined` if the caller should prove the whole map instead. */
export async function matching(ledger: BlockLedger, call: Call, wanted: Filter): Promise<Value[] | undefined> {
  try {
    return wanted.implied.length > 0 ? await byIndex(ledger, call, wanted) : undefined;
  } catch (error) {
    if (!(error instanceof NodeError && ["no_index", "index_not_ready"].includes(error.code))) throw error;
    if (wanted.conditions.length === 0) return undefined;
    throw new Unverifiable(
      error.bare,
      "until the index is ready, complete: false accepts the node's unproved list",
      false,
    );
  }
}
