/** The connection to one node. */
import { Refused } from "#verify/refused";
import { readSeed, type Seed } from "#verify/seed";

import { ensure, verifying } from "./answer.js";
import { BlockLedger, FORMAT_WITH_ROOT } from "./blocks.js";
import { Call, except } from "./call.js";
import { InvalidInput } from "./errors.js";
import { Group } from "./group.js";
import { Http } from "./http.js";
import type { Ledger } from "./ledger.js";
import { ServiceLedger } from "./service.js";
import type { ClientOptions, CreateOptions, GroupOptions } from "./types.js";

function givenSeed(url: string | undefined): Seed {
  try {
    return readSeed(url ?? "");
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    throw new InvalidInput(error.message, "pass the whole URL that `quorate group seed GROUP` prints");
  }
}

/** Talks to the API of one node. */
export class Client {
  readonly #http: Http;

  constructor(url = "http://127.0.0.1:8002", options: ClientOptions = {}) {
    this.#http = new Http(url, options);
  }

  /** Opens a group that the node has, without a request. Take the seed from a source that you trust. */
  group(seed: string, options: GroupOptions = {}): Group {
    return new Group(this.#ledger(givenSeed(seed), options), seed);
  }

  /** Creates a group that the node owns, with a block format that proves values. Store its `seed`. */
  async createGroup(name: string, options: CreateOptions = {}): Promise<Group> {
    const { protocol = "bft", private: isPrivate = false, appKey = "quorate" } = options;
    const call = new Call(this.#http);
    const answer = await call.post("/api/v1/group", {
      group_name: name,
      consensus_type: protocol,
      encryption_type: isPrivate ? "private" : "public",
      app_key: appKey,
      block_format: protocol === "cft" ? undefined : FORMAT_WITH_ROOT,
    });
    const seed = verifying(() => readSeed(answer.text("seed")));
    ensure(
      seed.groupName === name && seed.protocol === protocol && seed.isPrivate === isPrivate,
      "the seed is of another group",
    );
    const ledger = this.#ledger(seed, options);
    await ledger.anchor(call);
    return new Group(ledger, answer.text("seed"));
  }

  /** Lets the node join a group, unless it has. A `cft` group answers only after `quorate member add`. */
  async joinGroup(seed: string, options: GroupOptions = {}): Promise<Group> {
    const ledger = this.#ledger(givenSeed(seed), options);
    const call = new Call(this.#http);
    await call.post("/api/v2/group/join", { seed: seed.replace(/\s/g, "") }).catch(except("already_joined"));
    if (ledger instanceof BlockLedger) await ledger.anchor(call);
    return new Group(ledger, seed);
  }

  /** Ends the running calls and streams of all its groups, and all later ones, with `ClientClosed`. */
  close(): void {
    this.#http.close();
  }

  #ledger(seed: Seed, options: GroupOptions): Ledger {
    return new (seed.protocol === "cft" ? ServiceLedger : BlockLedger)(this.#http, seed, options);
  }
}
