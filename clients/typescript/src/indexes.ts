/** The indexes with which a list by a field is proved complete. */
import { concatBytes, utf8ToBytes } from "#verify/bytes";
import { string } from "#verify/codec";
import { isField } from "#verify/fields";

import { Call } from "./call.js";
import { checkCalls } from "./checked.js";
import { InvalidInput } from "./errors.js";
import { bytesOf } from "./input.js";
import type { Ledger } from "./ledger.js";
import { act, fieldsOf, proposalOf, requireOnly } from "./proposals.js";
import { INDEXES } from "./signatures.js";
import type { Index, Proposal, ProposalOptions } from "./types.js";

const INDEX_ACT = 16;

/** `Group.indexes`. The field `null` stands for the part of each key before its first `/`. */
export class Indexes {
  static {
    checkCalls(this.prototype, INDEXES);
  }

  readonly #ledger: Ledger;

  /** @internal */
  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  /** The indexes by map and field, by the node's word. */
  async list(): Promise<Index[]> {
    return (await this.#ledger.read(new Call(this.#ledger.http), "indexes")).list("indexes").map((one) => ({
      map: one.text("map"),
      field: one.has("field") ? one.text("field") : null,
      ready: one.has("ready"),
    }));
  }

  /** Proposes an index. Once the proposal is `done`, `list` tells when the index is `ready`. */
  async add(map: string, field: string | null, options: ProposalOptions = {}): Promise<Proposal> {
    return this.#propose("add", map, field, options);
  }

  /** Proposes to remove an index. */
  async remove(map: string, field: string | null, options: ProposalOptions = {}): Promise<Proposal> {
    return this.#propose("remove", map, field, options);
  }

  async #propose(action: string, map: string, field: string | null, options: ProposalOptions): Promise<Proposal> {
    const [ledger, call, name] = [this.#ledger, new Call(this.#ledger.http), bytesOf(map)];
    if (name.length > 255 || !(field === null || (typeof field === "string" && isField(field))))
      throw new InvalidInput("the map or the field is not valid", 'pass a field such as "buyer.id", or null');
    const row = concatBytes(Uint8Array.of(name.length), name, utf8ToBytes(field ?? ""));
    const wanted = concatBytes(Uint8Array.of(INDEX_ACT, Number(action === "add")), string(row));
    const body = { action, map, ...(field === null ? { prefix: true } : { field }), ...fieldsOf(options) };
    const answer = await act(ledger, call, "indexes", body, (item, answer) => requireOnly(wanted, item, answer));
    return proposalOf(ledger, call, answer.text("proposal_id"));
  }
}
