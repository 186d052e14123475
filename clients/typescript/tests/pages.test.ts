/** Pages and counts, from an honest node and from one that lies. */
import { deepEqual, equal, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Client, Decimal, InvalidInput, text, Unverifiable } from "quorate";
import type { Comparison, Group, Page, PageOptions } from "quorate";

import { all, node, setting } from "./servers.js";
import { proxy } from "./stand-ins.js";

const vectors = JSON.parse(readFileSync(new URL(`${setting("TEST_REPOSITORY")}/vectors/pages.json`), "utf8")) as {
  ascending: string[][];
  unranked: string[];
  comparisons: [string, Comparison[1], string, boolean][];
};
const OPEN = { where: { state: "open" } };
const WHERE = /where=[^&]*/;
const LARGEST: PageOptions = {
  ...OPEN,
  compare: [["total", "<", new Decimal("100")]],
  sort: "total",
  descending: true,
  limit: 2,
};

const group = await node.createConsortium("trade", "Alice GmbH");
await group.write([
  ...[9, 10, "10.00", 30.4, 100].map((total, n) => ({
    map: "orders",
    key: String(n),
    value: { state: "open", total },
  })),
  { map: "orders", key: "5", value: { state: "paid", total: 1 } },
  { map: "drafts", key: "0", value: { state: "open", total: 1 } },
]);
await group.indexes.add("orders", "state");

const keys = ({ rows }: Page): string[] => rows.map(({ key }) => text(key));

const lying = async (asked: string | RegExp, answered: string): Promise<Group> =>
  new Client(await proxy(({ path }, pass) => pass({ path: path.replace(asked, answered) }))).group(group.seed);

test("pages have the order of the vectors, and go on within ties", async () => {
  // The keys of later classes are less, so that no tie can pass for their order.
  const classes = [...vectors.ascending, vectors.unranked].map((values, rank) =>
    values.map((json, n) => ({ map: "ranks", key: `${999 - rank}/${n}`, value: `{"f":${json}}` })),
  );
  await group.write(classes.flat());
  const ranked = classes.flat().map(({ key }) => key);
  const unranked = ranked.splice(-vectors.unranked.length);
  for (const descending of [false, true]) {
    const found: string[] = [];
    let after: string | undefined;
    do {
      const page = await group.page("ranks", { sort: "f", descending, limit: 3, after });
      found.push(...keys(page));
      after = page.next;
    } while (after);
    deepEqual(found, descending ? [...unranked, ...ranked].reverse() : [...ranked, ...unranked]);
  }
});

test("the client checks the comparisons of the vectors if the node ignores them", async () => {
  await group.write(vectors.comparisons.map(([json], n) => ({ map: "bounds", key: `${n}/`, value: `{"f":${json}}` })));
  const victim = await lying(/&compare=[^&]*/, "");
  for (const [n, [, operator, bound, holds]] of vectors.comparisons.entries()) {
    const options: PageOptions = { prefix: `${n}/`, compare: [["f", operator, bound]] };
    equal((await group.page("bounds", options)).rows.length, Number(holds));
    if (!holds) await rejects(victim.page("bounds", options), /does not meet/);
  }
});

test("a node cannot answer another question", async () => {
  const first = await group.page("orders", LARGEST);
  deepEqual([keys(first), first.chosenBy], [["3", "2"], "node"]);
  for (const [asked, answered, why] of [
    [WHERE, "where=state=paid", /does not meet/],
    ["map=orders", "map=drafts", /does not meet/],
    ["descending=true", "descending=false", /out of order/],
    ["limit=2", "limit=3", /not match the page/],
  ] as const)
    await rejects((await lying(asked, answered)).page("orders", LARGEST), why);
  await rejects((await lying(/&after=[^&]*/, "")).page("orders", { ...LARGEST, after: first.next }), /out of order/);
  await rejects(group.page("orders", { sort: "total", after: first.next }), InvalidInput);
});

test("a count is proved, and no page passes for a complete list", async () => {
  equal((await group.count("orders", OPEN)).count, 5);
  await rejects(group.count("orders", { where: { total: 9 } }), Unverifiable);
  await rejects((await lying(WHERE, "where=state=paid")).count("orders", OPEN), /another query/);
  const victim = await lying(/\/proof(\?.*)&page=\d+/, "/proof/page$1");
  await rejects(all(victim.entries("orders", "", OPEN)), /another query/);
});

test("bad arguments are refused", async () => {
  for (const options of [{ limit: 0 }, { sort: "" }, { descending: "no" }, { compare: [["a", "=", 1]] }])
    await rejects(group.page("orders", options as PageOptions), InvalidInput);
  for (const options of [{}, { prefix: "eu/1" }, { ...OPEN, prefix: "e" }])
    await rejects(group.count("orders", options), InvalidInput);
});
