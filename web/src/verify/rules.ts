/** Rules for values: the keys that one covers, and what a block says when one has refused a write. */
import type { Reader } from "./codec";

/** Keys are created once, and never changed or deleted. */
export const APPEND_ONLY = "old == null && new != null";
/** As `APPEND_ONLY`, but a writer may send the same value again. */
export const WRITE_ONCE = "new != null && (old == null || new == old)";

/** The map's name in the rule for all maps. */
export const ALL_MAPS = "*";
export const CAUSES = ["false", "error", "budget"] as const;

/** The keys that a rule judges. */
export interface Coverage {
  map: string;
  prefix: string;
}

/** Which rule has refused which write of a trx, as a block records it. */
export interface Breach {
  /** The write's place among those to the group's own maps, from 0. */
  write: number;
  cause: (typeof CAUSES)[number];
  /** The length of the rule's prefix; 65535 for the rule of all maps, and for a budget that ends outside a rule. */
  scope: number;
}

/** A breach with the names that the trx gives it. */
export interface Refusal {
  map: string;
  key: Uint8Array;
  /** `null`: the budget has ended, and the block does not tell in which rule. */
  rule: Coverage | null;
  cause: Breach["cause"];
}

const lossy = (bytes: Uint8Array): string => new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);

export const readBreach = (reader: Reader): Breach => ({
  write: reader.u16(),
  cause: CAUSES[reader.u8()] ?? reader.wrong("unknown result of a trx"),
  scope: reader.u16(),
});

export function refusalOf({ cause, scope }: Breach, { map, key }: Pick<Refusal, "map" | "key">): Refusal {
  const ofAll = cause === "budget" ? null : { map: ALL_MAPS, prefix: "" };
  return {
    map,
    key,
    cause,
    rule: scope > key.length ? ofAll : { map, prefix: lossy(key.subarray(0, scope)) },
  };
}

/** A sentence that names rule and key. */
export function describeRefusal({ map, key, rule, cause }: Refusal): string {
  const at = `key ${JSON.stringify(lossy(key))} of map ${JSON.stringify(map)}`;
  if (!rule || cause === "budget") return `the rules exhaust the transaction's budget at ${at}`;
  const prefix = rule.prefix && ` and prefix ${JSON.stringify(rule.prefix)}`;
  const covered = rule.map === ALL_MAPS ? "all maps" : `map ${JSON.stringify(rule.map)}${prefix}`;
  return `the rule for ${covered} refuses ${at}`;
}
