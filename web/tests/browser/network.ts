/** Networks of real nodes on this machine, which a test starts and ends. */
import { execFile, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { promisify } from "node:util";

/** Of the keystores of nodes that a test starts. */
const PASSWORD = "correct-horse";
const PROGRAM = process.env["QUORATE_BIN"] ?? "quorate";
const run = promisify(execFile);

export interface Node {
  api: string;
  pid: number;
}

export interface Network {
  nodes: Map<string, Node>;
  /** The only group. */
  group: string;
  seed: string;
  node: (name: string) => Node;
  stop: () => Promise<void>;
}

/** Runs the program to its end. */
export async function quorate(...args: string[]): Promise<string> {
  const env = { ...process.env, QUORATE_KEYSTORE_PASSWORD: PASSWORD };
  return (await run(PROGRAM, args, { env })).stdout;
}

export async function ask<T>(api: string, path: string, body?: object): Promise<T> {
  const init = body ? { method: "POST", body: JSON.stringify(body) } : {};
  const response = await fetch(`${api}/${path}`, init);
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return (await response.json()) as T;
}

const children = new Set<ChildProcess>();
const dirs = new Set<string>();

/** Ends everything that was started here and still runs, as after a test that failed. */
export async function endAll(): Promise<void> {
  await Promise.all([...children].map(end));
  for (const dir of dirs) rmSync(dir, { recursive: true, force: true });
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, "exit");
  child.kill("SIGINT");
  await ended;
}

/** Reads the lines of a stream until one is the last that is wanted. It goes on to be read, so that nobody waits. */
async function readUntil(stream: Readable, last: (line: string) => boolean): Promise<string[]> {
  const lines: string[] = [];
  return new Promise((resolve, reject) => {
    const reader = createInterface(stream);
    reader.on("line", (line) => {
      lines.push(line);
      if (last(line)) resolve(lines);
    });
    reader.on("close", () => reject(new Error(`the program ended:\n${lines.join("\n")}`)));
  });
}

/** Starts `quorate dev`, which does its whole job and then stays up. */
export async function start(...args: string[]): Promise<Network> {
  const command = ["dev", "--no-consortium", "--output", "json", ...args];
  const child = spawn(PROGRAM, command, { stdio: ["ignore", "ignore", "pipe"] });
  children.add(child);
  const lines = await readUntil(child.stderr, (line) => line.startsWith("The network is up."));
  const nodes = new Map<string, Node>();
  for (const line of lines) {
    // Later tables replace earlier ones: a node that was started again has another pid.
    const [, name, api, pid] = /^│ (\S+) .* (http:\S+) +(\d+) +│$/.exec(line) ?? [];
    if (name && api && pid) nodes.set(name, { api, pid: Number(pid) });
  }
  const node = (name: string): Node => {
    const found = nodes.get(name);
    if (!found) throw new Error(`there is no node ${name}`);
    return found;
  };
  const { groups } = await ask<{ groups: { group_id: string }[] }>(node("p1").api, "api/v1/groups");
  const group = groups[0]?.group_id ?? "";
  const { seed } = await ask<{ seed: string }>(node("p1").api, `api/v1/group/${group}/seed`);
  return { nodes, group, seed, node, stop: () => end(child) };
}

export interface Alone extends Node {
  dir: string;
  stop: () => Promise<void>;
}

/** Starts one node that is in no group; `kind` is `node` or `bootstrap`, `settings` are environment variables. */
export async function startAlone(kind: string, settings: Record<string, string> = {}): Promise<Alone> {
  const dir = mkdtempSync(join(tmpdir(), "quorate-page-test-"));
  dirs.add(dir);
  const addresses = ["--api-listen", "127.0.0.1:0", "--listen", "/ip4/127.0.0.1/tcp/0"];
  const args = [kind, "run", "--output", "json", "--keystore-cost", "4", "--data-dir", dir, ...addresses];
  const env = { ...process.env, QUORATE_KEYSTORE_PASSWORD: PASSWORD, ...settings };
  const child = spawn(PROGRAM, args, { stdio: ["ignore", "pipe", "ignore"], env });
  children.add(child);
  const [line = ""] = await readUntil(child.stdout, () => true);
  const { api } = JSON.parse(line) as { api: string };
  const stop = async (): Promise<void> => {
    await end(child);
    rmSync(dir, { recursive: true });
  };
  if (child.pid === undefined) throw new Error("the node has no process");
  return { api, pid: child.pid, dir, stop };
}

/** Creates a group with these options of `quorate group create`. */
export async function create(owner: Alone, ...options: string[]): Promise<{ group: string; seed: string }> {
  const made = await quorate(
    "group",
    "create",
    "--name",
    "trade",
    "--output",
    "json",
    "--api",
    owner.api,
    ...options,
  );
  const { group_id: group, seed } = JSON.parse(made) as { group_id: string; seed: string };
  return { group, seed };
}

export interface Shared {
  group: string;
  seed: string;
  ownerKey: string;
  /** The key of the other node. */
  member: string;
}

/** Creates a group that `other` joins and announces itself in. The owner stays its only producer. */
export async function share(owner: Alone, other: Alone, ...options: string[]): Promise<Shared> {
  const { group, seed } = await create(owner, ...options);
  await quorate("group", "join", seed, "--api", other.api);
  await quorate("announce", group, "--as", "producer", "--wait", "--api", other.api);
  const keys = await ask<{ user_pubkey: string; owner_pubkey: string }>(other.api, `api/v1/group/${group}`);
  return { group, seed, ownerKey: keys.owner_pubkey, member: keys.user_pubkey };
}

export async function whilePaused<T>({ pid }: Node, act: () => Promise<T>): Promise<T> {
  process.kill(pid, "SIGSTOP");
  return act().finally(() => process.kill(pid, "SIGCONT"));
}
