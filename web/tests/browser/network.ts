/** The groups and networks that the tests of pages show. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { Node, Process, quorate } from "../../../tests/harness/node.mjs";

/** A node that `quorate dev` has started. */
type DevNode = Pick<Node, "api" | "pid">;

export interface Network {
  nodes: Map<string, DevNode>;
  /** The only group. */
  group: string;
  seed: string;
  node: (name: string) => DevNode;
  stop: () => Promise<unknown>;
}

export async function ask<T>(api: string, path: string, body?: object): Promise<T> {
  const init = body ? { method: "POST", body: JSON.stringify(body) } : {};
  const response = await fetch(`${api}/${path}`, init);
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return (await response.json()) as T;
}

/** Starts `quorate dev`, which does its whole job and then stays up. */
export async function start(...args: string[]): Promise<Network> {
  const dev = new Process(["dev", "--no-consortium", "--output", "json", ...args]);
  const lines = await dev.readUntil("stderr", (line) => line.startsWith("The network is up."));
  dev.child.stdout?.resume();
  const nodes = new Map<string, DevNode>();
  for (const line of lines) {
    // Later tables replace earlier ones: a node that was started again has another pid.
    const [, name, api, pid] = /^│ (\S+) .* (http:\S+) +(\d+) +│$/.exec(line) ?? [];
    if (name && api && pid) nodes.set(name, { api, pid: Number(pid) });
  }
  const node = (name: string): DevNode => {
    const found = nodes.get(name);
    if (!found) throw new Error(`there is no node ${name}`);
    return found;
  };
  const { groups } = await ask<{ groups: { group_id: string }[] }>(node("p1").api, "api/v1/groups");
  const group = groups[0]?.group_id ?? "";
  const { seed } = await ask<{ seed: string }>(node("p1").api, `api/v1/group/${group}/seed`);
  return { nodes, group, seed, node, stop: () => dev.end("SIGINT") };
}

/** Creates a group with these options of `quorate group create`. */
export async function create(owner: Node, ...options: string[]): Promise<{ group: string; seed: string }> {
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

type OldGroup = Record<"id" | "seed" | "trx_id", string>;

export interface OldGroups {
  node: Node;
  /** It has their proof files. */
  folder: string;
  first: OldGroup;
  fourth: OldGroup & Record<"failed" | "hostile", string>;
  hidden: OldGroup;
}

/** Starts a node with the groups of clients/testbed/old_groups.py, which nodes can no longer create. */
export async function startOld(): Promise<OldGroups> {
  const node = new Node();
  const folder = dirname(node.dir);
  const archive = fileURLToPath(new URL("../../../clients/testbed/old-groups.tar.xz", import.meta.url));
  execFileSync("tar", ["-C", folder, "-xJf", archive]);
  type Stored = Pick<OldGroups, "first" | "fourth" | "hidden"> & { password: string };
  const { password, ...groups } = JSON.parse(readFileSync(join(folder, "groups.json"), "utf8")) as Stored;
  node.options = { variables: { QUORATE_KEYSTORE_PASSWORD: password } };
  return { node: await node.start(), folder, ...groups };
}

export interface Shared {
  group: string;
  seed: string;
  ownerKey: string;
  /** The key of the other node. */
  member: string;
}

/** Creates a group that `other` joins and announces itself in. The owner stays its only producer. */
export async function share(owner: Node, other: Node, ...options: string[]): Promise<Shared> {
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
