/** Servers that a test controls: a proxy before the first node, and a node of its own. */
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

import { Node } from "#harness";

import { command, setting } from "./servers.js";

/** Starts a server that does not keep the test's process alive, and returns its URL. */
export async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).on("connection", (socket) => socket.unref());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.unref().address() as AddressInfo).port}`;
}

export interface Request {
  method: string;
  path: string;
  body: string;
  /** The idempotency key. */
  key: string | undefined;
}

/** `pass` asks the node, with changes to the request. Without a response the proxy cuts the connection. */
type Handler = (
  request: Request,
  pass: (changes?: Partial<Request>) => Promise<Response>,
) => Promise<Response | undefined> | Response | undefined;

const OF_TRANSFERS = /^(content-type|range|tus-|upload-)/;

export const proxy = (handler: Handler, node = setting("TEST_NODE")): Promise<string> =>
  serve((incoming, outgoing) => {
    const abort = new AbortController();
    outgoing.on("close", () => abort.abort());
    const answer = async (): Promise<void> => {
      const key = incoming.headers["idempotency-key"] as string | undefined;
      const { method = "GET", url: path = "" } = incoming;
      const ofTransfers = Object.entries(incoming.headers).filter(([name]) => OF_TRANSFERS.test(name));
      const request = { method, path, body: (await buffer(incoming)).toString(), key };
      const response = await handler(request, (changes) => {
        const { method, path, body, key } = { ...request, ...changes };
        const headers = {
          ...(Object.fromEntries(ofTransfers) as Record<string, string>),
          "Accept-Encoding": "identity",
          ...(key && { "Idempotency-Key": key }),
        };
        return fetch(node + path, { method, headers, signal: abort.signal, ...(body && { body }) });
      });
      if (!response) throw new Error("cut");
      const kept = [...response.headers].filter(([name]) => ["retry-after", "etag", "x-quorate-at"].includes(name));
      outgoing.writeHead(response.status, Object.fromEntries(kept)).flushHeaders();
      const reader = response.body?.getReader();
      for (let read = await reader?.read(); read?.value; read = await reader?.read()) outgoing.write(read.value);
      outgoing.end();
    };
    answer().catch(() => outgoing.destroy());
  });

/** A proxy that notes the paths of requests. `proofs` counts those for proofs since its last call. */
export async function counting(): Promise<{ url: string; asked: string[]; proofs: () => number }> {
  const asked: string[] = [];
  const url = await proxy(({ path }, pass) => (asked.push(path), pass()));
  return { url, asked, proofs: () => asked.splice(0).filter((path) => path.includes("/proof")).length };
}

export const json = (body: unknown, status = 200, headers = {}): Response =>
  new Response(JSON.stringify(body), { status, headers });

export const refusal = (status: number, code: string, more = {}, headers = {}): Response =>
  json({ error: { code, message: "refused", hint: "none", ...more } }, status, headers);

export interface OwnNode {
  url: string;
  /** Runs the program against this node. */
  run: (...words: string[]) => Record<string, unknown>;
  /** Kills the node, runs these commands on its data, and starts it at the same address. */
  restart: (...commands: string[]) => Promise<void>;
}

/** Runs a test with a node that belongs to no network. One that starts from a backup also reaches no former peer. */
export async function withOwnNode(
  run: (node: OwnNode) => Promise<void>,
  backup?: string,
  variables = {},
): Promise<void> {
  const node = new Node({ variables: { ...(backup && { QUORATE_NETWORK_NAME: "apart" }), ...variables } });
  const restart = async (...commands: string[]): Promise<void> => {
    await node.kill();
    for (const words of commands) await node.runOnData(...words.split(" "));
    await node.start();
  };
  try {
    if (backup) await node.runOnData("restore", backup);
    const { api: url } = await node.start();
    await run({ url, restart, run: (...words) => command(...words, "--api", url) });
  } finally {
    await node.remove();
  }
}
