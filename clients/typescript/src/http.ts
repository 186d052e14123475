/** Requests to a node, with limits on the size of answers and the time for them. */
import { toHex, utf8ToBytes } from "#verify/bytes";

import { Answer, ensure } from "./answer.js";
import { InvalidInput, NodeError, QuorateError, Unreachable } from "./errors.js";
import type { Bytes, ClientOptions } from "./types.js";

/** Bytes of an answer or event. The largest are view chains, which grow with each change of the producers. */
export const MAX_ANSWER = 128 * 2 ** 20;
/** A stream counts as lost after three missed heartbeats. */
const SILENCE_MS = 30_000;

export type Query = Record<string, Bytes>;
type Headers = Record<string, string>;

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Repeats an attempt with growing pauses, until it has a result or the time is over. */
export async function poll<T>(timeoutMs: number, attempt: () => Promise<T | undefined>): Promise<T | undefined> {
  const deadline = performance.now() + timeoutMs;
  for (let pause = 10; ; pause = Math.min(pause * 1.5, 250)) {
    const [result, left] = [await attempt(), deadline - performance.now()];
    if (result !== undefined || left <= 0) return result;
    await sleep(Math.min(pause, left));
  }
}

/** For `catch`: turns the node's refusal with this code or status into `undefined`. */
export const except =
  (expected: string | number) =>
  (error: unknown): undefined => {
    if (!(error instanceof NodeError && (error.code === expected || error.status === expected))) throw error;
  };

const escaped = (value: Bytes): string =>
  typeof value === "string" && /^[\w.-]*$/.test(value)
    ? value
    : toHex(typeof value === "string" ? utf8ToBytes(value) : value).replace(/../g, "%$&");

async function* chunksOf(response: Response): AsyncGenerator<Uint8Array> {
  const reader = response.body?.getReader();
  for (let read = await reader?.read(); read?.value; read = await reader?.read()) yield read.value;
}

async function bodyOf(response: Response): Promise<Uint8Array> {
  const chunks: [at: number, chunk: Uint8Array][] = [];
  let size = 0;
  for await (const chunk of chunksOf(response)) {
    chunks.push([size, chunk]);
    size += chunk.length;
    ensure(size <= MAX_ANSWER, "the answer is too long");
  }
  const body = new Uint8Array(size);
  for (const [at, chunk] of chunks) body.set(chunk, at);
  return body;
}

const TOKEN_HINT =
  "pass a valid token as new Client(url, { token }); `quorate token create` makes one on the node's machine";

function refusal({ status, headers }: Response, body: Uint8Array): NodeError {
  const location = headers.get("location");
  if (location) return new NodeError(`the node redirects to ${location}`, "connect to that node", status);
  try {
    const answer = Answer.parse(body);
    const error = answer.has("error") ? answer.object("error") : answer;
    const hint = status === 401 ? TOKEN_HINT : error.text("hint");
    return new NodeError(error.text("message"), hint, status, error.text("code"));
  } catch {
    return new NodeError(
      `the server answers with status ${status}`,
      "check the URL, and any proxy before the node",
      status,
    );
  }
}

export class Http {
  readonly timeoutMs: number;
  readonly #url: string;
  readonly #headers: Headers;

  constructor(url: string, { token, timeoutMs = 30_000 }: ClientOptions) {
    if (!/^https?:\/\//.test(url) || !URL.canParse(url)) {
      throw new InvalidInput("the node's URL is not valid", "write it like http://127.0.0.1:8002");
    }
    this.#url = url.replace(/\/$/, "");
    this.#headers = token ? { Authorization: `Bearer ${token.trim()}` } : {};
    this.timeoutMs = timeoutMs;
  }

  async #open(path: string, query: Query, headers: Headers, init: RequestInit): Promise<Response> {
    const pairs = Object.entries(query).map(([name, value]) => `${name}=${escaped(value)}`);
    const url = this.#url + path + (pairs.length > 0 ? `?${pairs.join("&")}` : "");
    const response = await fetch(url, { ...init, headers: { ...this.#headers, ...headers }, redirect: "manual" });
    if (!response.ok) throw refusal(response, await bodyOf(response));
    return response;
  }

  #failure(cause: unknown): QuorateError {
    return cause instanceof QuorateError
      ? cause
      : new Unreachable(`no answer from ${new URL(this.#url).host}`, { cause });
  }

  async #send(path: string, query: Query, headers: Headers, init: RequestInit = {}): Promise<Uint8Array> {
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), this.timeoutMs);
    try {
      return await bodyOf(await this.#open(path, query, headers, { ...init, signal: abort.signal }));
    } catch (error) {
      abort.abort();
      throw this.#failure(error);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Sends a GET, and repeats it while the node is not ready (503). */
  async raw(path: string, query: Query = {}, headers: Headers = {}): Promise<Uint8Array> {
    const send = (): Promise<Uint8Array> => this.#send(path, query, headers);
    return (await poll(this.timeoutMs, () => send().catch(except(503)))) ?? send();
  }

  async get(path: string, query: Query = {}, headers: Headers = {}): Promise<Answer> {
    return Answer.parse(await this.raw(path, query, headers));
  }

  /** Sends JSON once. A text is JSON already. */
  async post(path: string, json: object | string, query: Query = {}, headers: Headers = {}): Promise<Answer> {
    const body = typeof json === "string" ? json : JSON.stringify(json);
    return Answer.parse(
      await this.#send(path, query, { "Content-Type": "application/json", ...headers }, { method: "POST", body }),
    );
  }

  /** Name and data of each server-sent event. A node writes the data in one line, after the name. */
  async *events(path: string, query: Query, signal?: AbortSignal): AsyncGenerator<[string, string]> {
    signal?.throwIfAborted();
    const [abort, decoder] = [new AbortController(), new TextDecoder()];
    const end = (): void => abort.abort();
    signal?.addEventListener("abort", end);
    let [timer, begun, name] = [setTimeout(end, this.timeoutMs), "", ""];
    try {
      for await (const chunk of chunksOf(await this.#open(path, query, {}, { signal: abort.signal }))) {
        // The time that the caller takes for an event is not the node's silence.
        clearTimeout(timer);
        const [first = "", ...others] = decoder.decode(chunk, { stream: true }).split("\n");
        const lines = [begun + first, ...others];
        begun = lines.pop() ?? "";
        ensure(begun.length <= MAX_ANSWER, "an event is too long");
        for (const line of lines) {
          signal?.throwIfAborted();
          if (line.startsWith("event: ")) name = line.slice("event: ".length);
          else if (line.startsWith("data: ")) yield [name, line.slice("data: ".length)];
        }
        timer = setTimeout(end, SILENCE_MS);
      }
    } catch (error) {
      signal?.throwIfAborted();
      throw this.#failure(error);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      end();
    }
  }
}
