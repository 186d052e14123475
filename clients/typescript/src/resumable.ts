/** Uploads a large value in short requests by tus 1.0, and resumes after each failure (docs/reference/transfers.md). */
import { toHex } from "#verify/bytes";
import { PIECE } from "#verify/detached";
import { sha256 } from "#verify/hash";

import { Answer, ensure } from "./answer.js";
import { Call } from "./call.js";
import { NodeError, Unreachable } from "./errors.js";
import type { Http, Request } from "./http.js";
import type { Reader } from "./source.js";
import { fromSource, step } from "./transfer.js";

const TUS = { "Tus-Resumable": "1.0.0" };
/** Bytes of a request's body. The first passes nginx's default limit, and the largest bounds the client's memory. */
const [MIN_REQUEST, FIRST_REQUEST, MAX_REQUEST] = [PIECE / 16, PIECE, 4 * PIECE];
/** Milliseconds within which a request must end for the next to be longer. */
const QUICK_MS = 2000;
/** Most milliseconds for which the node holds back its answer to a completion. */
const POLL_MS = 5000;
/** Milliseconds between two such requests, in case the node answers at once. */
const POLL_PAUSE_MS = 50;
/** Most milliseconds by which the request that ends a failed upload delays the error. */
const ABANDON_MS = 1000;
/** How often an upload begins with its first byte. Behind a proxy that alternates between nodes it would never end. */
const MAX_STARTS = 4;
const SAME_NODE = "configure any proxy to send all requests of an upload to the same node";

/** What the client states about the bytes of an upload. It has not read those of a shared value. */
interface Stated {
  size: number;
  pieces_sha256?: string;
}

/** One upload that the node has created. */
class Upload {
  readonly #request: Request;
  /** Bytes that the node has confirmed. */
  #offset = 0;
  /** Whether the node may have further bytes from a request that has failed. */
  #isInDoubt = false;
  #length = FIRST_REQUEST;
  #longest = MAX_REQUEST;
  /** Bytes that the node has passed on to another reader. */
  #copied = 0;

  constructor(
    private readonly http: Http,
    path: string,
  ) {
    this.#request = { path, query: {}, headers: TUS };
  }

  async send(reader: Reader): Promise<void> {
    for (;;) {
      const part = await fromSource(this.http, () => reader.take(this.#length));
      if (part.length === 0) return;
      const start = this.#offset;
      while (this.#offset < start + part.length) {
        const rest = part.subarray(this.#offset - start);
        await step(this.http, rest.length, (call) => this.#advance(call, rest));
      }
    }
  }

  /** Returns when the node has some of the bytes that follow the offset, or when requests must be shorter. */
  async #advance(call: Call, rest: Uint8Array<ArrayBuffer>): Promise<void> {
    if (this.#isInDoubt) {
      const arrived = Answer.parse(await this.http.send(call, this.#request)).number("offset") - this.#offset;
      ensure(arrived >= 0 && arrived <= rest.length, "the node reported an impossible offset for the upload");
      this.#offset += arrived;
      this.#isInDoubt = false;
      if (arrived > 0) return;
    }
    const bytes = rest.subarray(0, this.#length);
    try {
      await this.#patch(call, bytes);
    } catch (error) {
      if (!(error instanceof NodeError)) throw error;
      // The node was still reading the request before, so this is a late effect of a broken connection.
      if (error.code === "WrongOffset") throw new Unreachable(error.bare);
      const isLimitOfProxy = error.status === 413 && !error.code;
      if (!isLimitOfProxy || bytes.length <= MIN_REQUEST) throw error;
      this.#longest = this.#length;
    }
  }

  async #patch(call: Call, bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    const headers = { ...TUS, "Content-Type": "application/offset+octet-stream", "Upload-Offset": `${this.#offset}` };
    const began = performance.now();
    try {
      await this.http.send(call, { ...this.#request, method: "PATCH", headers, bytes });
    } catch (error) {
      this.#isInDoubt = true;
      // Some proxies cut a body that is too long or too slow, and give no status.
      this.#length = Math.max(MIN_REQUEST, Math.floor(bytes.length / 2));
      throw error;
    }
    this.#offset += bytes.length;
    if (performance.now() - began < QUICK_MS) this.#length = Math.min(2 * this.#length, this.#longest);
  }

  /** States what the client has read, and waits as long as the node gets on with passing the value on. */
  async complete(stated: Stated): Promise<Answer> {
    for (;;) {
      const upload = await step(this.http, Math.max(stated.size, PIECE), (call) => this.#poll(call, stated));
      if (upload) return upload;
    }
  }

  /** Returns the result, or `undefined` as soon as the node has passed further bytes on. */
  async #poll(call: Call, stated: Stated): Promise<Answer | undefined> {
    const path = `${this.#request.path}/completion`;
    const { size } = stated;
    do {
      const answer = await call.lasting(this.http.timeoutMs + POLL_MS).post(path, stated, {}, TUS);
      if (answer.has("upload")) return answer.object("upload");
      const copied = Math.min(answer.number("copied"), size);
      if (copied > this.#copied) {
        this.#copied = copied;
        return undefined;
      }
    } while (await call.pause(POLL_PAUSE_MS));
    const message = `the node has passed only ${this.#copied} of ${size} bytes on to another reader`;
    throw new Unreachable(
      message,
      {},
      "check `quorate group status`; if other files saturate the network link, raise timeoutMs",
    );
  }

  /** Frees the upload's space now. Otherwise the node does that when the upload expires. */
  async abandon(): Promise<void> {
    const call = new Call(this.http, { timeoutMs: ABANDON_MS });
    await this.http.send(call, { ...this.#request, method: "DELETE" }).catch(() => {});
  }
}

async function create(http: Http, to: Request, size: number | undefined): Promise<Upload> {
  const length = size === undefined ? { "Upload-Defer-Length": "1" } : { "Upload-Length": `${size}` };
  const path = `${to.path}/app/resumable`;
  const request: Request = { ...to, method: "POST", path, headers: { ...to.headers, ...TUS, ...length } };
  const call = new Call(http);
  const body = await call.read(() => http.send(call, request));
  const id = Answer.parse(body).text("id");
  ensure(/^[0-9a-f]{32}$/.test(id), 'the answer has no valid "id"');
  return new Upload(http, `${path}/${id}`);
}

const withHint = ({ bare, status, code }: NodeError, hint: string): NodeError =>
  new NodeError(bare, hint, status, code);

/** Returns the node's answer with the reference and the salt. `to` has the path of the group. */
export async function uploadLarge(http: Http, to: Request, reader: Reader): Promise<Answer> {
  for (let starts = 1; ; starts += 1) {
    const upload = await create(http, to, reader.blob?.size);
    try {
      await upload.send(reader);
      const { size, pieces } = reader.hashes;
      return await upload.complete({ size, pieces_sha256: toHex(sha256(pieces)) });
    } catch (error) {
      if (!(error instanceof NodeError) || error.status !== 404) {
        await upload.abandon();
        throw error;
      }
      if (starts === MAX_STARTS) throw withHint(error, SAME_NODE);
      if (!reader.rewind())
        throw withHint(error, "open the stream again and retry the call, or pass a Blob, which can be read again");
    }
  }
}

/** As `uploadLarge`, but the node reads the bytes from the value that the query of `to` identifies. */
export async function uploadCopy(http: Http, to: Request, size: number): Promise<Answer> {
  for (let starts = 1; ; starts += 1) {
    const upload = await create(http, to, size);
    try {
      return await upload.complete({ size });
    } catch (error) {
      if (!(error instanceof NodeError) || error.code !== "NoSuchUpload") {
        await upload.abandon();
        throw error;
      }
      if (starts === MAX_STARTS) throw withHint(error, SAME_NODE);
    }
  }
}
