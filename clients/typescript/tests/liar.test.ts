/** The installed package against a node that lies. clients/testbed/liar.py has the lies. */
import { deepEqual, equal, rejects } from "node:assert/strict";

import { StaleAnswer, text, type Change } from "quorate";

import { all, forEach, LENIENT, lying, M, node, ONCE, values } from "./servers.js";

const failed = (message: RegExp) => ({ name: "VerificationFailed", message });

forEach(["cft"], "lies about a value", async (group, protocol) => {
  const twin = await node.createGroup("twin", { protocol });
  await twin.put(M, "k", "forged");
  await group.put(M, "decoy", "forged");
  await group.put("public:decoy", "k", "forged");
  await group.put(M, "k", "honest");
  equal(text((await lying("none", group).get(M, "k")).value), "honest");
  for (const [lie, why] of Object.entries({
    value: /differs from its proof/,
    absent: /differs from its proof/,
    forge: /for another entry/,
    "key=decoy": /for another key/,
    "map=public:decoy": /for another key/,
    [`group=${twin.id}`]: /no chain of signatures/,
    bare: /no valid "proof"/,
    garbage: /not JSON/,
  })) {
    await rejects(lying(lie, group, LENIENT).get(M, "k"), failed(why));
  }
  await rejects(all(lying("prefix", group).entries(M, "k")), failed(/out of order/));
});

forEach(["cft"], "the lie that there is no proof", async (group) => {
  const victim = lying("refuse=404", group, LENIENT);
  await victim.put(M, "k", "v");
  await rejects(victim.get(M, "k"), /no record of a write/);
});

forEach(["cft"], "an old value", async (group) => {
  const victim = lying("replay", group);
  await group.put(M, "k", "old");
  await victim.get(M, "k");
  await victim.put(M, "k", "new");
  await rejects(victim.get(M, "k"), StaleAnswer);
  await rejects(lying("replay", group, { seen: victim.seen }).get(M, "k"), StaleAnswer);
});

forEach(["bft", "cft"], "lies about a write", async (group) => {
  await rejects(lying("alter", group).put(M, "k", "honest"), failed(/not match the writes/));
  const victim = lying("replay", group);
  await victim.put(M, "k", "v");
  await rejects(victim.put(M, "k", "v"), failed(/different idempotency key/));
  await rejects(victim.put(M, "k", "v", { idempotencyKey: "new" }), failed(/different idempotency key/));
});

forEach(["bft"], "lies about a post", async (group) => {
  await rejects(lying("alter", group).post({ text: "honest" }), failed(/not match the content/));
  const victim = lying("replay", group);
  const [first, second] = [await victim.post({ n: 1 }), await group.post({ n: 2 })];
  await rejects(victim.post({ n: 1 }), failed(/different idempotency key/));
  await rejects(lying(`receipt=${second.trxId}`, group).getPost(first.trxId), failed(/for another transaction/));
});

forEach(["cft"], "lies in a stream", async (group) => {
  const written = ["first", "honest", "last"];
  for (const value of written) await group.put(M, "k", value);
  deepEqual(values(await all(lying("invent", group, LENIENT).watch(M, ONCE))), written);
  const lies: [lie: string, error: object, delivered: number][] = [
    ["skip", failed(/belongs|does not follow/), 1],
    ["repeat", failed(/belongs|does not follow/), 2],
    ["forge", failed(/for another entry/), 1],
    ["signature", failed(/has not signed/), 1],
    ["truncate", StaleAnswer, 1],
    ["missing", { name: "MissingHistory" }, 1],
    ["disguise", failed(/does not follow/), 1],
  ];
  for (const [lie, error, delivered] of lies) {
    const got: Change[] = [];
    await rejects(all(lying(lie, group).watch(M, ONCE), got), error);
    deepEqual(values(got), written.slice(0, delivered), lie);
  }
  const elsewhere = (await group.head()).replace(/@.*/, `@${"0".repeat(64)}`);
  await group.put(M, "k", "later");
  await rejects(all(group.follow({ after: elsewhere, live: false })), failed(/another history/));
  await rejects(all(node.group(group.seed, { seen: elsewhere }).follow(ONCE)), failed(/another history/));
});
