/** Every final write can be seen, positions move, and no answer goes back behind `seen`. */
import { deepEqual, equal, rejects } from "node:assert/strict";
import { test } from "node:test";

import { Client, MissingHistory, StaleAnswer, text, type Change, type Group } from "quorate";

import { all, ask as askNode, forEach, M, node, ONCE, values } from "./servers.js";
import { json, proxy, refusal, withOwnNode } from "./stand-ins.js";

const EVERY = { live: false, overwritten: true };
const EIGHT = "1 2 3 4 5 6 7 8".split(" ");

const ask = <T>({ id }: Group, path: string, body?: object): Promise<T> => askNode<T>(`group/${id}/${path}`, body);

/** Compares changes of the key `k` with the history that the node has noted while it has executed the blocks. */
async function compareWithNode(group: Group, map: string, found: Change[]): Promise<void> {
  type Page = { changes: { offset: string; value?: string; trx_id: string }[] };
  const { changes } = await ask<Page>(group, `app/history?map=${map}&key=k&order=oldest`);
  deepEqual(
    found.map(({ position, value, trxId }) => [position.replace(/^\d+\.|@.*/g, ""), text(value), trxId]),
    changes.map(({ offset, value, trx_id }) => [offset, value ?? null, trx_id]),
  );
}

forEach(["cft"], "every write to a key is in its history and in a watch", async (group) => {
  const twice = (value: string) => ["never final", value].map((value) => ({ map: M, key: "k", value }));
  const writes = [...EIGHT.map((value) => group.write(twice(value))), group.delete(M, "k"), group.put(M, "l", "")];
  await Promise.all([...writes, rejects(group.put(M, "k", "failed", { expected: "none" }))]);
  const history = await all(group.history(M, "k"));
  deepEqual(values(history).sort(), [...EIGHT, null]);
  await compareWithNode(group, M, history);
  deepEqual(await all(group.history(M, "k", { newestFirst: true })), [...history].reverse());
  const [every, last] = [await all(group.watch(M, EVERY)), await all(group.watch(M, ONCE))];
  deepEqual(
    every.filter(({ key }) => text(key) === "k"),
    history,
  );
  deepEqual(last, every);
  for (const [at, { position: after }] of every.entries()) {
    const rest = every.slice(at + 1);
    deepEqual(await all(group.follow({ ...EVERY, after })), rest);
    deepEqual(
      await all(group.watch(M, { ...ONCE, after })),
      rest.filter(({ position }) => !/-.*@/.test(position)),
    );
  }
});

forEach(["cft"], "lies about a history", async (group) => {
  const blocks: number[] = [];
  for (const key of "kkl") blocks.push((await group.put(M, key, "v")).block);
  const [first, second, other] = blocks.map((block) => ({ block, value: "forged" }));
  const told = async (page: object) => {
    const url = await proxy(({ path }, pass) =>
      path.includes("/history") ? json({ head: other?.block, changes: [first, second], ...page }) : pass(),
    );
    return all(new Client(url).group(group.seed, { seen: group.seen }).history(M, "k"));
  };
  deepEqual(values(await told({})), ["v", "v"]);
  await rejects(told({ changes: [first, other] }), /has not written the key/);
  await rejects(told({ changes: [second, first] }), /out of order/);
  await rejects(told({ head: first?.block }), StaleAnswer);
  await rejects(told({ missing: { first: 1, last: 1 } }), MissingHistory);
});

forEach(["cft"], "the position of a quiet watch moves", async (group) => {
  const { position: after } = await group.put(M, "k", "v");
  const watch = group.watch(M, { after, progress: true });
  for (const value of "ab") {
    const { block, position } = await group.put("public:other", "k", value);
    deepEqual((await watch.next()).value, { kind: "progress", block, position });
  }
  await group.put(M, "k", "w");
  equal((await watch.next()).value?.kind, "change");
  await watch.return();
});

test("a watch with unread events goes on across a recovery", () =>
  withOwnNode(async ({ url, restart }) => {
    const group = await new Client(url).createGroup("a test", { protocol: "cft" });
    const [receipt] = [await group.put(M, "k", "1"), await group.put(M, "k", "2")];
    // The proxy hands over the first stream in one piece, so the client has all its events before the recovery.
    let isFirst = true;
    const whole = await proxy(async ({ path }, pass) => {
      if (!path.includes("follow=true") || !isFirst) return pass();
      isFirst = false;
      return new Response(await (await pass({ path: path.replace("follow=true", "follow=false") })).text());
    }, url);
    const reader = new Client(whole).group(group.seed);
    const watch = reader.watch(M);
    const next = async () => text((await watch.next()).value?.value ?? null);
    equal(await next(), "1");
    await restart("recover --yes");
    equal((await reader.wait(receipt.trxId)).block, receipt.block);
    await reader.put(M, "k", "3");
    deepEqual([await next(), await next()], ["2", "3"]);
    await watch.return();
  }));

forEach(["bft"], "a pruned transaction is missing, not pending", async (group) => {
  const { trxId } = await group.post({});
  const lacks = () => refusal(400, "not_found", { cause: "pruned" });
  const url = await proxy(({ path }, pass) => (path.includes("trx_id=") ? lacks() : pass()));
  const pruned = new Client(url).group(group.seed);
  for (const call of [() => pruned.wait(trxId), () => pruned.getPost(trxId)])
    await rejects(call, { name: "MissingHistory", trxId });
});

forEach(["bft", "cft"], "`seen` of another history stops reads and writes", async (group) => {
  const { position } = await group.put(M, "k", "v");
  const seen = position.replace(/@.*/, `@${"0".repeat(64)}`);
  for (const value of "ab") await group.put(M, "k", value);
  await rejects(node.group(group.seed, { seen }).get(M, "k"), /another history/);
  await rejects(node.group(group.seed, { seen }).put(M, "k", "refused"), /another history/);
  deepEqual(values([await group.get(M, "k")]), ["b"]);
});

forEach(["cft"], "`seen` refuses a write that the earlier run has left behind", async (group) => {
  await group.put(M, "k", "old");
  const old = await ask(group, `app/kv?map=${M}&key=k&prove=true`);
  for (const key of "kl") await group.put(M, key, "new");
  const victim = async (lie: (events: string[]) => string[]) => {
    const url = await proxy(async ({ path }, pass) => {
      if (!path.includes("/stream")) return path.includes("prove=") ? json(old) : pass();
      const events = await (await pass({ path: path.replace("follow=true", "follow=false") })).text();
      return new Response(lie(events.split(/(?<=\n\n)/).filter((event) => event.includes("event: block"))).join(""));
    });
    return new Client(url).group(group.seed, { seen: group.seen }).get(M, "k");
  };
  const hidden = (event: string) =>
    event.replace(/(?<="entry":")[^"]+/, (entry) => btoa(atob(entry).replace(M, "public:x")));
  await rejects(
    victim((events) => events),
    /StaleAnswer.*written the key later/,
  );
  await rejects(
    victim((events) => events.slice(0, 1)),
    StaleAnswer,
  );
  await rejects(
    victim((events) => events.map((event, at) => (at > 0 ? hidden(event) : event))),
    /does not follow/,
  );
  await rejects(
    victim((events) => events.filter((_, at) => at !== 2)),
    /belongs/,
  );
  await group.put(M, "m", "last");
  deepEqual(values([await node.group(group.seed, { seen: group.seen }).get(M, "k")]), ["new"]);
});
