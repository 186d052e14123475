/** The installed package against honest nodes. */
import { deepEqual, equal, ok, rejects, throws } from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { test } from "node:test";

import { Client, InvalidInput, text, Unverifiable } from "quorate";

import { all, command, facts, forEach, LENIENT, lying, M, node, ONCE, otherNode, setting, values } from "./servers.js";

function verifyOffline(kind: string, proof: unknown, seed: string): Record<string, unknown> {
  const folder = mkdtempSync(`${tmpdir()}/quorate-proof-`);
  try {
    writeFileSync(`${folder}/proof.json`, JSON.stringify(proof));
    return command("verify", kind, `${folder}/proof.json`, "--seed", seed);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

forEach(["poa", "bft", "cft"], "writes are read, listed and watched", async (group) => {
  const binary = Uint8Array.of(0x61, 0xff, 0x20, 0x2b, 0x26);
  const receipt = await group.write([
    { map: M, key: "", value: "empty key" },
    { map: M, key: "..", value: "" },
    { map: M, key: binary, value: "\0é" },
  ]);
  deepEqual(facts(await group.wait(receipt.trxId)), facts(receipt));
  deepEqual(values(await all(lying("pages", group).entries(M))), ["empty key", "", "\0é"]);
  deepEqual(
    (await all(group.entries(M, "a"))).map(({ key, verified }) => [key, verified]),
    [[binary, true]],
  );
  await group.delete(M, "..", { expected: "" });
  equal((await group.get(M, "..")).value, null);
  const changes = await all(group.watch(M, ONCE));
  deepEqual(values(changes), ["empty key", "", "\0é", null]);
  deepEqual([changes[0]?.trxId, changes[0]?.sender], [receipt.trxId, receipt.sender]);
  ok(Number(changes[0]?.time) > 1e12);
  for (const [at, { position }] of changes.entries()) {
    const rest = await all(node.group(group.seed).follow({ after: position, live: false }));
    deepEqual(facts(...rest), facts(...changes.slice(at + 1)));
  }
  deepEqual(facts(...(await all(group.watch(M, { prefix: "a", live: false })))), facts(changes[2]));
});

forEach(["bft", "cft"], "conditions and idempotency keys", async (group, protocol) => {
  const create = () => group.put(M, "k", "1", { expected: null, idempotencyKey: "once" });
  const first = await create();
  await group.put(M, "k", "2", { expected: "1" });
  deepEqual(facts(await create()), facts(first));
  await rejects(group.put(M, "k", "3", { expected: "1" }), { name: "ConditionFailed", verified: protocol === "bft" });
  deepEqual(values(await all(group.watch(M, ONCE))), ["1", "2"]);
});

forEach(["bft", "cft"], "a live stream goes on after lost connections, until it is aborted", async (group) => {
  await group.put(M, "old", "v");
  const abort = new AbortController();
  const stream = lying("disconnect", group).watch(M, { after: await group.head(), signal: abort.signal });
  for (const key of "abcde") {
    const [event, receipt] = await Promise.all([stream.next(), group.put(M, key, "v")]);
    equal(event.value?.trxId, receipt.trxId);
  }
  setTimeout(() => abort.abort(), 10);
  await rejects(stream.next(), { name: "AbortError" });
});

forEach(["poa", "bft"], "a second node joins and posts", async (group) => {
  await otherNode.joinGroup(group.seed);
  const content = { text: 'grüße "\u2028\n' };
  const receipt = await (await otherNode.joinGroup(group.seed)).post(content);
  const posts = [await group.getPost(receipt.trxId), ...(await all(group.posts(ONCE)))];
  const expected = [JSON.stringify(content), receipt.sender, true];
  deepEqual(
    posts.map(({ data, sender, verified }) => [text(data), sender, verified]),
    [expected, expected],
  );
  equal(verifyOffline("receipt", receipt.proof, group.seed)["ok"], true);
});

forEach(["bft"], "encrypted values and absence have proofs", async (group) => {
  equal(verifyOffline("value", (await group.get("secret", "k")).proof, group.seed)["present"], false);
  await group.put("secret", "k", "1");
  await group.put("secret", "k", "2", { expected: "1" });
  deepEqual(values(await all(group.watch("secret", ONCE))), ["1", "2"]);
  const found = await Promise.all(["k", "absent"].map((key) => node.group(group.seed).get("secret", key)));
  deepEqual(values(found), ["2", null]);
  deepEqual(
    found.map(({ proof }) => verifyOffline("value", proof, group.seed)["present"]),
    [true, false],
  );
});

forEach(["cft"], "what only nodes can decrypt is refused or marked", async (strict) => {
  const lenient = node.group(strict.seed, LENIENT);
  await rejects(strict.put("secret", "k", "refused"), Unverifiable);
  equal((await lenient.put("secret", "k", "v")).verified, false);
  equal((await strict.put(M, "k", "w")).verified, true);
  await rejects(strict.get("secret", "k"), Unverifiable);
  await rejects(all(strict.follow(ONCE)), Unverifiable);
  await rejects(all(strict.watch("secret", ONCE)), Unverifiable);
  const found = [await lenient.get("secret", "k"), ...(await all(lenient.watch("secret", ONCE)))];
  deepEqual(values(found.filter(({ verified }) => !verified)), ["v", "v"]);
  deepEqual(values(await all(strict.watch(M, ONCE))), ["w"]);
});

forEach(["cft"], "no proof of absence, and no posts", async (group) => {
  await rejects(group.get(M, "k"), /Unverifiable.*absence/);
  const { value, verified } = await node.group(group.seed, LENIENT).get(M, "k");
  deepEqual([value, verified], [null, false]);
  await rejects(group.post({}), InvalidInput);
});

forEach(["cft"], "a given service certificate replaces the seed", async (group, protocol) => {
  const trusting = async ({ id }: { id: string }) => {
    const answer = await fetch(`${setting("TEST_NODE")}/api/v1/group/${id}/node/network`);
    const { service_certificate: pem } = (await answer.json()) as { service_certificate: string };
    return node.group(group.seed, { serviceCertificate: pem.trim() });
  };
  ok((await (await trusting(group)).put(M, "k", "v")).verified);
  await rejects((await trusting(await node.createGroup("twin", { protocol }))).get(M, "k"), /no chain of signatures/);
});

test("the seed leads through recoveries", async () => {
  const group = otherNode.group(setting("TEST_RECOVERED_SEED"));
  equal(text((await group.get(M, "k")).value), "second");
  await group.put(M, "k", "third");
  deepEqual(values(await all(group.watch(M, ONCE))), ["first", "second", "third"]);
});

forEach(["bft"], "a remote application needs a token", async (group) => {
  const { sender } = await group.post({});
  const remote = (name: string, ...more: string[]) => {
    const { token } = command("token", "create", "--name", name, "--role", "post", "--for-group", group.id, ...more);
    return new Client(`${setting("TEST_LIAR")}/remote`, { token: String(token) }).group(group.seed);
  };
  await rejects(new Client(`${setting("TEST_LIAR")}/remote`).group(group.seed).head(), { hint: /\{ token \}/ });
  const application = remote("member", "--member", String(sender));
  await application.put(M, "k", "v");
  deepEqual(values([await application.get(M, "k"), ...(await all(application.watch(M, ONCE)))]), ["v", "v"]);
});

forEach(["bft", "cft"], "a node without the group does not call keys absent", async ({ seed }) => {
  await rejects(otherNode.group(seed).get(M, "k"), /NodeError.*(not in group|Group not found)/);
  for (const map of [M, "hidden"])
    await rejects(otherNode.group(seed, LENIENT).get(map, "k"), /NodeError.*(not in group|Group not found)/);
});

forEach(["bft"], "errors say what to do", async (group) => {
  const silent = createServer((socket) => socket.unref()).listen(0, "127.0.0.1");
  await once(silent, "listening");
  const { port } = silent.unref().address() as AddressInfo;
  const away = new Client(`http://127.0.0.1:${port}`, { timeoutMs: 100 }).group(group.seed);
  throws(() => new Client("localhost"), InvalidInput);
  throws(() => node.group(group.seed.slice(0, 90)), InvalidInput);
  for (const [name, call] of [
    ["Unreachable", () => away.get(M, "k")],
    ["Unreachable", () => away.follow().next()],
    ["InvalidInput", () => group.post({ n: 1n })],
    ["InvalidInput", () => group.put(M, "k", null as never)],
    ["InvalidInput", () => group.wait("../status")],
    ["InvalidInput", () => group.follow({ after: "12:3" }).next()],
    ["NotFinal", () => group.wait(randomUUID(), 0)],
    ["NodeError", () => group.put(M, "k".repeat(2000), "v")],
    ["NodeError", () => otherNode.group(group.seed).get(M, "k")],
  ] as const) {
    await rejects(call, { name, hint: /./ });
  }
});
