/** Detached values: their bytes go only to the nodes of their readers, and can be erased. */
import { concatBytes, same, toHex, utf8ToBytes } from "#verify/bytes";
import * as verifier from "#verify/detached";
import { Hashes, hashOf, LARGEST, PIECE, piecesOfBlob, saltOf } from "#verify/detached";

import { Answer, ensure } from "./answer.js";
import { Call } from "./call.js";
import { checkCalls } from "./checked.js";
import { Erased, InvalidInput, NotDetached, Unreachable } from "./errors.js";
import type { Headers, Query, Request } from "./http.js";
import { bytesOf, valueOf } from "./input.js";
import { json } from "./json.js";
import type { Ledger } from "./ledger.js";
import { exportedProof } from "./reads.js";
import { DETACHED } from "./signatures.js";
import type { Copies, Reference, Source, UploadOptions, Value, VersionCopies } from "./types.js";

/** The value whose write erases the detached values of its key. */
export const ERASED: string = verifier.ERASED;

/** `undefined` unless the value of a key is the reference to a detached value. */
export const referenceIn: (value: Uint8Array | null | undefined) => Reference | undefined = verifier.referenceIn;

/** Bytes a second of the slowest link over which a node may have to pass a value on, or fetch it. */
const SLOWEST = 64 * 1024;

const patient = ({ http }: Ledger, size: number): Call =>
  new Call(http, { timeoutMs: http.timeoutMs + (1000 * size) / SLOWEST });

/** Takes parts of any length from chunks. A part is shorter only at their end. */
function taker(chunks: AsyncIterator<unknown>): (length: number) => Promise<Uint8Array> {
  let rest: Uint8Array = new Uint8Array();
  return async (length) => {
    const part = new Uint8Array(length);
    for (let at = 0; at < length;) {
      if (rest.length === 0) {
        const next = await chunks.next();
        if (next.done) return part.subarray(0, at);
        rest = next.value instanceof Uint8Array ? next.value : bytesOf(next.value);
      }
      const taken = rest.subarray(0, length - at);
      part.set(taken, at);
      [at, rest] = [at + taken.length, rest.subarray(taken.length)];
    }
    return part;
  };
}

function requireWithinLimit(size: number): void {
  if (size > LARGEST) throw new InvalidInput("a detached value has at most 1 GiB", "split it among several keys");
}

/** @internal */
export function sourceOf(given: Source): Blob | AsyncIterable<unknown> {
  if (given instanceof Blob || (given instanceof Object && Symbol.asyncIterator in given)) return given;
  return new Blob([valueOf(given) as Uint8Array<ArrayBuffer>]);
}

/** Adds each piece to `hashes` before it gives it. */
async function* piecesOf(source: Blob | AsyncIterable<unknown>, hashes: Hashes): AsyncGenerator<Uint8Array, void> {
  const chunks = (source instanceof Blob ? piecesOfBlob(source) : source)[Symbol.asyncIterator]();
  try {
    for (const take = taker(chunks); hashes.size % PIECE === 0;) {
      const piece = await take(PIECE);
      if (piece.length === 0) return;
      requireWithinLimit(hashes.size + piece.length);
      hashes.add(piece);
      yield piece;
    }
  } finally {
    await chunks.return?.();
  }
}

/** @internal */
export async function hashesOf(source: Blob | AsyncIterable<unknown>): Promise<Hashes> {
  const hashes = new Hashes();
  for (const pieces = piecesOf(source, hashes); !(await pieces.next()).done;);
  return hashes;
}

const usedStreams = new WeakSet();

/** Refuses a stream that an upload has read, because its rest is not the value. Other iterables begin anew. */
function claim(source: object): void {
  if (usedStreams.has(source))
    throw new InvalidInput("an earlier upload has read from this stream", "open it again, or pass a Blob");
  if (["next", "getReader", "pipe"].some((method) => method in source)) usedStreams.add(source);
}

/** @internal */
export async function upload(
  ledger: Ledger,
  place: { map: string; key: Uint8Array },
  given: Source,
  { readers, idempotencyKey }: UploadOptions,
): Promise<string> {
  if (idempotencyKey !== undefined && !/^[!-~]+$/.test(idempotencyKey))
    throw new InvalidInput("the idempotency key is not valid", "use printable ASCII without spaces");
  const [source, path, names] = [sourceOf(given), `${ledger.path}/app/uploads`, readers && [...readers]];
  const size = source instanceof Blob ? source.size : undefined;
  requireWithinLimit(size ?? 0);
  // Without any reader the node would choose all members.
  const query: Query = { ...place, ...(names?.length === 0 ? { only_writer: "true" } : { reader: names ?? [] }) };
  // With a key the node stores a repeated upload only once.
  const headers: Headers = { "Idempotency-Key": idempotencyKey ?? toHex(crypto.getRandomValues(new Uint8Array(16))) };
  // A refusal in the middle of a long body would reach this client only as a broken connection.
  if (size === undefined || size > SLOWEST)
    await new Call(ledger.http).raw(path, { ...query, size: String(size ?? 0) }, headers);
  claim(source);
  // A browser sends a stream only over HTTP/2, but a Blob everywhere.
  const hashes = source instanceof Blob ? await hashesOf(source) : new Hashes();
  const pieces = piecesOf(source, hashes);
  let failure: unknown;
  const pull = async (stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const next = await pieces.next().catch((error: unknown) => {
      failure = error;
      throw error;
    });
    if (next.done) stream.close();
    else stream.enqueue(next.value);
  };
  const bytes = source instanceof Blob ? source : new ReadableStream({ pull });
  const call = patient(ledger, size ?? LARGEST);
  const send = (): Promise<Uint8Array> => ledger.http.send(call, { path, query, headers, bytes });
  // A stream cannot go back to its first byte. The request above has waited for the node.
  const sent = source instanceof Blob ? call.transfer(send) : send();
  const answer = Answer.parse(
    await sent.catch((error: unknown) => {
      pieces.return().catch(() => {});
      throw failure ?? error;
    }),
  );
  const [text, salt] = [answer.text("reference"), saltOf(answer.text("salt"))];
  const reference = referenceIn(utf8ToBytes(text));
  ensure(!!reference && !!salt && hashes.areOf(reference, salt), "the node's reference is not that of these bytes");
  const listed = (all: string[] | null | undefined): string => JSON.stringify(all ? [...new Set(all)].sort() : null);
  const wanted = listed(names && [...names, reference.writer]);
  ensure(listed(reference.readers) === wanted, "the node's reference names other readers");
  return text;
}

/** The chunks of an answer. After a failure it asks again, and passes over the bytes that it has given. */
async function* download(first: Call, request: Request, later: Call): AsyncGenerator<Uint8Array, void> {
  let chunks: AsyncGenerator<Uint8Array, void> | undefined;
  let call = first;
  let given = 0;
  let position = 0;
  const next = async (): Promise<Uint8Array> => {
    try {
      chunks ??= call.http.download(call, request, later);
      for (;;) {
        const { value } = await chunks.next();
        // The reader knows the length, and asks for nothing beyond it.
        if (!value) throw new Unreachable(`the answer of ${call.http.host} ends early`);
        position += value.length;
        if (position > given) return value.subarray(given - position);
      }
    } catch (error) {
      chunks = undefined;
      position = 0;
      throw error;
    }
  };
  try {
    for (; ; call = later) {
      const chunk = await call.transfer(next);
      given += chunk.length;
      yield chunk;
    }
  } finally {
    await chunks?.return();
  }
}

/** A detached value whose reference is verified. Each method asks the node, which must be that of a reader. */
export class Detached {
  static {
    checkCalls(this.prototype, DETACHED);
  }

  /** Its size, writer and readers. */
  readonly reference: Reference;
  /** The verified read of the key, with its `version`. */
  readonly value: Value;
  readonly #ledger: Ledger;

  /** @internal */
  constructor(ledger: Ledger, value: Value) {
    const reference = referenceIn(value.value);
    if (value.value && same(value.value, utf8ToBytes(ERASED))) throw new Erased();
    if (!reference) throw new NotDetached(`the key has ${value.value ? "an ordinary" : "no"} value`);
    [this.reference, this.value, this.#ledger] = [reference, value, ledger];
  }

  /** The salt, and then the pieces. */
  async *#parts(): AsyncGenerator<Uint8Array, void> {
    const [ledger, { map, key }, { writer, commitment, size }] = [this.#ledger, this.value, this.reference];
    const request = { path: `${ledger.path}/app/detached`, query: { map, key, writer, commitment, manifest: "true" } };
    const later = patient(ledger, PIECE);
    const chunks = download(patient(ledger, size), request, later);
    const take = taker(chunks);
    const exactly = (length: number): Promise<Uint8Array> => {
      later.renew();
      return take(length);
    };
    try {
      const [salt, hashes] = [await exactly(32), new Hashes(size, await exactly(32 * Math.ceil(size / PIECE)))];
      ensure(hashes.areOf(this.reference, salt), "the node's hashes are not those of the reference");
      yield salt;
      for (let number = 0; number * PIECE < size; number += 1) {
        const piece = await exactly(Math.min(PIECE, size - number * PIECE));
        const wanted = hashes.pieces.subarray(32 * number, 32 * number + 32);
        ensure(same(hashOf(piece), wanted), "the node's bytes are not those of the reference");
        yield piece;
      }
    } finally {
      await chunks.return();
    }
  }

  /** The bytes in pieces of up to 1 MiB, each verified before the application gets it. */
  async *pieces(): AsyncGenerator<Uint8Array, void> {
    const parts = this.#parts();
    await parts.next();
    yield* parts;
  }

  /** All bytes, in memory. */
  async read(): Promise<Uint8Array> {
    const pieces = [];
    for await (const piece of this.pieces()) pieces.push(piece);
    return concatBytes(...pieces);
  }

  /** Parses all bytes, as `json` does. */
  async json(): Promise<unknown> {
    return json(await this.read());
  }

  /** As `Group.exportProof`, with the salt: a stranger can check the bytes with it, or test a guess of them. */
  async exportProof(options: { anchor?: string | undefined } = {}): Promise<Record<string, unknown>> {
    const [parts, { map, key, block }] = [this.#parts(), this.value];
    const { value: salt } = await parts.next();
    await parts.return();
    const proof = await exportedProof(this.#ledger, { map, key, at: block }, options.anchor);
    return { ...proof, salt: toHex(salt ?? new Uint8Array()) };
  }
}

function versionIn(shown: Answer): VersionCopies {
  const erased = shown.has("erased") ? shown.object("erased") : null;
  return {
    ...{ version: shown.text("version"), writer: shown.text("writer"), size: shown.number("size") },
    erased: erased && { by: erased.text("by"), block: erased.number("block"), time: new Date(erased.text("time")) },
    holders: shown.list("holders").map((holder) => ({
      member: holder.text("member"),
      state: holder.oneOf(["held", "missing", "unknown", "confirmed", "unconfirmed"] as const, "state"),
      former: holder.has("former"),
    })),
  };
}

/** @internal */
export async function copiesOf(ledger: Ledger, map: string, key: Uint8Array): Promise<Copies> {
  const answer = await new Call(ledger.http).get(`${ledger.path}/app/copies`, { map, key });
  return {
    versions: answer.list("versions").map(versionIn),
    ...{ kept: answer.number("kept"), erased: answer.number("erased") },
    ...("left" in answer.json && { left: answer.number("left") }),
    ...{ pending: answer.number("pending"), former: answer.number("former") },
  };
}
