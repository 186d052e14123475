/** The member of the node at a client's URL. The id of a batch depends on it, so a repetition must reach the same. */
import { memberKey } from "#verify/keys";

import { ensure } from "./answer.js";
import { Shared, type Call } from "./call.js";

export class NodeMember {
  #key: string | undefined;
  readonly #asking = new Shared();

  constructor(private readonly path: string) {}

  /** The node's word. With `isOutdated` another node has answered since. */
  async key(call: Call, isOutdated = false): Promise<string> {
    if (isOutdated) this.#key = undefined;
    const ask = async (): Promise<void> => {
      const key = (await call.get(this.path)).text("user_pubkey");
      ensure(memberKey(key), "the node's member has no valid key");
      this.#key = key;
    };
    while (this.#key === undefined) await this.#asking.fetch(call, () => this.#key === undefined, ask);
    return this.#key;
  }
}
