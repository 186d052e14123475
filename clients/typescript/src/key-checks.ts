/** The conditions of a transaction that write nothing, in `poa` and `bft` groups. */
import { utf8ToBytes } from "#verify/bytes";
import { disclosedContent, MAP_WRITE, type Write } from "#verify/content";
import { decodePayload, encode, MAP_WRITES } from "#verify/proto";

import { ensure, verifying } from "./answer.js";
import { Shared, type Call } from "./call.js";
import type { SystemReader } from "./keys.js";

/** The checks in a payload. Each has the form of a conditional write without a value. */
export const KEY_CHECKS = { entries: [2, MAP_WRITES.entries[1]] } as const;

/** Reads the checks of the client's own transaction. In others, a block below revision 2 can have any bytes there. */
export function checksIn(payload: Uint8Array, cipher: Uint8Array | undefined): Write[] {
  const asWrites = verifying(() => encode(MAP_WRITES, decodePayload(KEY_CHECKS, payload)));
  const content = disclosedContent(MAP_WRITE, asWrites, cipher);
  ensure(content.kind === "writes", "the transaction has a malformed check");
  return content.writes;
}

/** Proves that a group obeys checks. Below revision 2 a receipt shows the checks and a success, whatever the keys had. */
export class KeyChecks {
  readonly #asking = new Shared();
  #areObeyed = false;

  constructor(private readonly read: SystemReader) {}

  async areObeyed(call: Call): Promise<boolean> {
    const prove = async (): Promise<void> => {
      const revision = await this.read(call, "quorate.group", utf8ToBytes("revision"));
      this.#areObeyed = (revision?.[0] ?? 0) >= 2;
    };
    await this.#asking.fetch(call, () => !this.#areObeyed, prove);
    return this.#areObeyed;
  }
}
