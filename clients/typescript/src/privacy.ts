/**
 * Keeps a signer from sending a clear value or condition for a detached map. Its node may belong to a member that must not
 * read the value.
 */
import { concatBytes, utf8ToBytes } from "#verify/bytes";
import { ERASED, referenceIn } from "#verify/detached";
import { describeRefusal, partsOf, RULES, type Refusal } from "#verify/rules";

import { equal } from "./answer.js";
import { Shared, type Call } from "./call.js";
import { RefusedByRule } from "./errors.js";
import type { SystemReader } from "./keys.js";
import type { AskedWrite } from "./ledger.js";

/** Milliseconds for which the client relies on a proof that a map is not detached, so that few writes need one. */
const LIFETIME_MS = 10_000;
/** Most such maps that the client remembers. One transaction can write so many. */
const MAX_CLEAR_MAPS = 1024;

const isClear = (value: Uint8Array | null | undefined): boolean =>
  !!value && !equal(value, utf8ToBytes(ERASED)) && !referenceIn(value);

const discloses = ({ value, expected, amount, isCheck }: AskedWrite): boolean =>
  amount !== undefined || (!isCheck && isClear(value)) || isClear(expected);

/** Finds out by proofs which maps take only detached values. */
export class DetachedMaps {
  /** The maps that are not detached, each with the time of its proof. */
  readonly #clear = new Map<string, number>();
  readonly #asking = new Shared();

  constructor(private readonly read: SystemReader) {}

  /** The error for the first write that has a clear value, an amount or a clear condition for a detached map. */
  async refusal(call: Call, asked: readonly AskedWrite[]): Promise<RefusedByRule | undefined> {
    for (const write of asked) {
      const { map, key } = write;
      if (this.#isKnownClear(map) || !discloses(write) || !(await this.#isDetached(call, map))) continue;
      const refusal: Refusal = { map, key, rule: { map, prefix: "" }, cause: "false" };
      const why = "because the map takes only detached values (putDetached, expectedVersion); nothing was sent";
      return new RefusedByRule(`${describeRefusal(refusal)} ${why}`, refusal, false);
    }
    return undefined;
  }

  #isKnownClear(map: string): boolean {
    return performance.now() - (this.#clear.get(map) ?? -Infinity) < LIFETIME_MS;
  }

  async #isDetached(call: Call, map: string): Promise<boolean> {
    let isDetached = false;
    const prove = async (): Promise<void> => {
      const name = utf8ToBytes(map);
      const stored = await this.read(call, RULES, concatBytes(Uint8Array.of(name.length), name));
      // A stored rule begins with a byte of flags.
      const expression = new TextDecoder().decode(stored?.subarray(1));
      isDetached = partsOf({ map, prefix: "", expression }).isDetached;
      if (this.#clear.size >= MAX_CLEAR_MAPS) this.#clear.clear();
      if (!isDetached) this.#clear.set(map, performance.now());
    };
    await this.#asking.fetch(call, () => !this.#isKnownClear(map), prove);
    return isDetached;
  }
}
