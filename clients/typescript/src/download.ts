/** Downloads and verifies a detached value, and resumes after a failure or a pause of the application. */
import { same } from "#verify/bytes";
import { Hashes, hashOf, PIECE, type Reference } from "#verify/detached";

import { ensure } from "./answer.js";
import type { Call } from "./call.js";
import { Unreachable } from "./errors.js";
import type { Http, OpenAnswer, Request } from "./http.js";
import { Queue } from "./queue.js";
import { step } from "./transfer.js";

/** Bytes that must arrive within one timeout, so that a node cannot hold a call with single bytes. */
const STEP = 64 * 1024;
const PARTIAL_CONTENT = 206;

/** The body of an answer that never changes, in parts of the reader's choice. The reader verifies and closes it. */
class Download {
  readonly #rest = new Queue();
  #answer: OpenAnswer | undefined;
  #received = 0;
  /** Bytes that the open answer will repeat. A proxy that ignores `Range` begins with the first. */
  #known = 0;
  /** Further bytes for which a step may wait. At first the node may have to fetch the whole value. */
  #overhead: number;

  constructor(
    private readonly http: Http,
    private readonly request: Request,
    size: number,
    private readonly finalCodes: readonly string[],
  ) {
    this.#overhead = size;
  }

  close(): void {
    this.#answer?.close();
    this.#answer = undefined;
  }

  async take(length: number): Promise<Uint8Array> {
    while (this.#rest.size < length) {
      const goal = Math.min(length, this.#rest.size + STEP);
      await step(this.http, this.#overhead + STEP, (call) => this.#fill(call, goal), this.finalCodes);
    }
    return this.#rest.take(length);
  }

  async #open(call: Call): Promise<OpenAnswer> {
    const answer = await this.http.stream(call, { ...this.request, headers: { Range: `bytes=${this.#received}-` } });
    this.#known = answer.status === PARTIAL_CONTENT ? 0 : this.#received;
    return answer;
  }

  async #fill(call: Call, length: number): Promise<void> {
    try {
      const answer = (this.#answer ??= await this.#open(call));
      while (this.#rest.size < length) {
        const chunk = await answer.next(call);
        if (!chunk) throw new Unreachable(`the answer of ${this.http.host} is truncated`);
        const fresh = chunk.subarray(this.#known);
        this.#known -= chunk.length - fresh.length;
        this.#received += fresh.length;
        this.#rest.add(fresh);
      }
      this.#overhead = answer.status === PARTIAL_CONTENT ? 0 : this.#received;
    } catch (error) {
      this.close();
      throw error;
    }
  }
}

interface Wanted {
  /** The group's path in the API. */
  path: string;
  map: string;
  key: Uint8Array;
  reference: Reference;
  /** The codes of refusals that the caller wants at once, although a retry may succeed. */
  finalCodes?: readonly string[];
}

/** The salt of a detached value, and then its pieces. Each is verified against the reference before it is yielded. */
export async function* verifiedParts(http: Http, wanted: Wanted): AsyncGenerator<Uint8Array, void> {
  const { path, map, key, reference, finalCodes = [] } = wanted;
  const { writer, commitment, size } = reference;
  const request = { path: `${path}/app/detached`, query: { map, key, writer, commitment, manifest: "true" } };
  const body = new Download(http, request, size, finalCodes);
  try {
    const salt = await body.take(32);
    const hashes = new Hashes(size, await body.take(32 * Math.ceil(size / PIECE)));
    ensure(hashes.areOf(reference, salt), "the node's hashes do not match the reference");
    yield salt;
    for (let number = 0; number * PIECE < size; number += 1) {
      const piece = await body.take(Math.min(PIECE, size - number * PIECE));
      const expected = hashes.pieces.subarray(32 * number, 32 * number + 32);
      ensure(same(hashOf(piece), expected), "the node's bytes do not match the reference");
      yield piece;
    }
  } finally {
    body.close();
  }
}
