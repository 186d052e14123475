/** Pages and ranges of ordered indexes, from an honest node and from one that lies. */
import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";

import { checkProof, Client, Decimal, InvalidInput, text, Unverifiable, VerificationFailed } from "quorate";
import type { Comparison, EntriesOptions, Group, OrderedIndexOptions, PageOptions, Value } from "quorate";

import { all, lying, M, node, setting } from "./servers.js";
import { proxy } from "./stand-ins.js";

const file = new URL(`${setting("TEST_REPOSITORY")}/clients/testbed/ranges.json`);
const shared = JSON.parse(readFileSync(file, "utf8")) as {
  orders: Record<string, { buyer: string; n: number | string }>;
  queries: Record<string, Pick<PageOptions, "compare" | "descending" | "limit">>;
  keys: Record<string, string>;
  lies: [query: string, lie: string, argument: string, why: string][];
};
const ALICE = { index: "totals", where: { buyer: "Alice" } };
const FOURTH_OF_APRIL: Comparison[] = [
  ["at", ">=", new Date("2005-04-04T00:00:00Z")],
  ["at", "<", "2005-04-05T02:00:00+02:00"],
];

const group = await node.createConsortium("trade", "Alice GmbH");

async function untilReady(list: () => Promise<{ ready: boolean }[]>): Promise<void> {
  while (!(await list()).every(({ ready }) => ready)) await setTimeout(20);
}

async function addIndex(map: string, name: string, options: OrderedIndexOptions): Promise<void> {
  await group.indexes.addOrdered(map, name, options);
  await untilReady(() => group.indexes.listOrdered());
}

await group.write([
  ...Object.entries(shared.orders).map(([key, value]) => ({ map: "orders", key, value })),
  { map: "events", key: "late", value: { at: "2005-04-04T20:00:00-06:00", epcList: ["p1"] } },
  { map: "events", key: "noon", value: { at: "2005-04-04T12:00:00Z", epcList: ["p2"] } },
  { map: "events", key: "early", value: { at: "2005-04-03T20:00:00-06:00", epcList: ["p1", "p2"] } },
]);
await addIndex("orders", "totals", { where: ["buyer"], sort: "n", type: "number" });

const keys = (rows: Value[]): string => rows.map(({ key }) => text(key)).join(" ");
const lyingWith = (lie: string, argument: string): Group =>
  lying(`${lie}=${encodeURIComponent(argument).replace("%3A", ":")}`, group);
const because =
  (why: string) =>
  (error: unknown): boolean =>
    error instanceof VerificationFailed && new RegExp(why).test(error.message);

test("pages are proved complete, and continue within a tie", async () => {
  const reader = node.group(group.seen);
  for (const [name, query] of Object.entries(shared.queries))
    equal(keys((await reader.page("orders", { ...ALICE, ...query, complete: true })).rows), shared.keys[name], name);
  const first = await reader.page("orders", { ...ALICE, sort: "n", limit: 3 });
  deepEqual([first.complete, first.chosenBy, first.unplaced, first.caveats], [true, "index", 0, []]);
  const rest = await reader.page("orders", { ...ALICE, after: first.next });
  deepEqual([keys(rest.rows), rest.next], ["d e f g h", undefined]);
  const compare: Comparison[] = [
    ["n", ">", new Decimal("30.00")],
    ["n", "<=", 50n],
  ];
  equal(keys(await all(reader.entries("orders", "", { ...ALICE, compare, descending: true }))), "f e");
  equal(keys(await all(reader.entries("orders", "", { index: "totals", where: { buyer: "Nobody" } }))), "");
});

test("queries without an ordered index warn of zones and lists", async (context) => {
  const page = await group.page("events", { compare: FOURTH_OF_APRIL });
  deepEqual([keys(page.rows), page.complete], ["late noon", false]);
  match(page.caveats.join(), /different zones/);

  await group.indexes.add("events", "epcList");
  await untilReady(() => group.indexes.list());
  const where = { epcList: "p1" };
  const warn = context.mock.method(console, "warn", () => {});
  for (const complete of [true, false]) equal(keys(await all(group.entries("events", "", { where, complete }))), "");
  equal(warn.mock.calls.filter((call) => /contains a list.*not verified/.test(String(call.arguments))).length, 2);
  for (const { caveats, basis } of [await group.page("events", { where }), await group.count("events", { where })]) {
    match(caveats.join(), /epcList contains a list/);
    ok(!basis.warnings.join().includes("contains a list"));
  }
});

test("a text index warns of zones", async (context) => {
  await group.put("spelled", "late", { at: "2005-04-04T20:00:00-06:00" });
  await addIndex("spelled", "texts", { sort: "at", type: "text" });
  match((await group.page("spelled", { index: "texts" })).caveats.join(), /different zones/);
  const warn = context.mock.method(console, "warn", () => {});
  equal(keys(await all(group.entries("spelled", "", { index: "texts" }))), "late");
  match(String(warn.mock.calls[0]?.arguments), /different zones/);
});

test("times compare as instants, and lists by their elements", async (context) => {
  await addIndex("events", "times", { sort: "at", type: "time" });
  await addIndex("events", "products", { where: ["epcList[]"], sort: "at", type: "time" });
  const day = await group.page("events", { index: "times", compare: FOURTH_OF_APRIL });
  deepEqual([keys(day.rows), day.caveats], ["early noon", []]);
  for (const field of ["epcList", "epcList[]"])
    equal(keys(await all(group.entries("events", "", { index: "products", where: { [field]: "p1" } }))), "early late");

  await group.put("events", "undated", { at: "yesterday" });
  const page = await group.page("events", { index: "times" });
  deepEqual([keys(page.rows), page.unplaced], ["early noon late", 1]);
  match(page.caveats.join(), /omits 1 of the map's entries/);
  const warn = context.mock.method(console, "warn", () => {});
  await all(group.entries("events", "", { index: "times" }));
  match(String(warn.mock.calls[0]?.arguments), /omits 1 of the map's entries/);
});

test("a file says whether it proves the whole range", async () => {
  const anchor = group.seen;
  const subject = { map: "orders", ...ALICE, ...shared.queries["middle, descending"] };
  const whole = checkProof(await group.exportProof(subject, { anchor }), anchor);
  deepEqual([keys(whole.values), whole.range?.isWhole], ["g f e d c b", true]);
  deepEqual(whole.range?.query.where, [["buyer", "Alice"]]);
  equal(whole.values[0]?.writer?.name, "Alice GmbH");
  const first = checkProof(await group.exportProof({ ...subject, limit: 4 }), anchor);
  deepEqual([keys(first.values), first.range?.isWhole], ["g f e d", false]);
  const after = first.range?.next ?? undefined;
  const last = checkProof(await group.exportProof({ ...subject, limit: 4, after }), anchor);
  deepEqual([keys(last.values), last.range?.next, last.range?.isWhole], ["c b", null, false]);
});

test("a node cannot omit, add, reorder or truncate rows", async () => {
  for (const [query, lie, argument, why] of shared.lies) {
    const asking = lyingWith(lie, argument).page("orders", { ...ALICE, ...shared.queries[query] });
    await rejects(asking, because(why), `${query}: ${lie} ${argument}`);
  }
  await rejects(
    lyingWith("restate", "compare=n<60").exportProof({ map: "orders", ...ALICE }),
    because("hides the key"),
  );
  await rejects(lyingWith("answer", "sort=").page("orders", { ...ALICE, sort: "date" }), because("another field"));
});

test("a whole range is of one block, and has no gap between pages", async () => {
  const index = "numbers";
  await addIndex("log", index, { sort: "n", type: "number" });
  const numbers = [...Array(1005).keys()];
  for (const part of [numbers.slice(0, 500), numbers.slice(500)])
    await group.write(part.map((n) => ({ map: "log", key: String(n), value: { n } })));
  const rowsOf = (from: Group): Promise<Value[]> => all(from.entries("log", "", { index }));
  for (const [before, why] of [
    [1001, "shows neither"],
    [996, "outside the range"],
  ] as const) {
    const { next } = await group.page("log", { index, compare: [["n", ">", before]], limit: 1 });
    await rejects(rowsOf(lyingWith("later", `after=${next}`)), because(why));
  }
  const meanwhile = async (change: (path: string) => string): Promise<Group> => {
    const url = await proxy(async ({ path }, pass) => {
      if (path.includes("after=")) await group.delete("log", "1003");
      return pass({ path: change(path) });
    });
    return new Client(url).group(group.seed);
  };
  equal(keys(await rowsOf(await meanwhile((path) => path))), numbers.join(" "));
  await rejects(rowsOf(await meanwhile((path) => path.replace(/&block_id=\d+/, ""))), because("another block"));
});

test("ordered indexes are listed and removed, and a node cannot propose another", async () => {
  const options = { where: ["buyer"], sort: "n", type: "number" } as const;
  const ofDrafts = async () => (await group.indexes.listOrdered()).filter(({ map }) => map === "drafts");
  await addIndex("drafts", "totals", options);
  deepEqual(await ofDrafts(), [{ map: "drafts", name: "totals", ...options, ready: true, unplaced: 0 }]);
  equal((await group.indexes.removeOrdered("drafts", "totals")).status, "done");
  deepEqual(await ofDrafts(), []);
  await rejects(group.page("drafts", ALICE), Unverifiable);
  const url = await proxy(({ body }, pass) => pass({ body: body.replace('"number"', '"text"') }));
  await rejects(new Client(url).group(group.seed).indexes.addOrdered("drafts", "totals", options), /does not match/);
});

test("another kind of proof does not pass for a range", async () => {
  const victim = lyingWith("answer", "index=&where=&descending=");
  await rejects(victim.page("orders", ALICE), /VerificationFailed.*another query/);
  await rejects(victim.exportProof({ map: "orders", ...ALICE }), /VerificationFailed.*another query/);
});

test("bad arguments and a cft group are refused", async () => {
  const noTime = [["at", ">", new Date(NaN)]];
  for (const options of [
    { index: "a b" },
    { prefix: "a" },
    { limit: 0 },
    { after: "00000000.61." },
    { compare: noTime },
  ])
    await rejects(group.page("orders", { ...ALICE, ...options } as PageOptions), InvalidInput);
  for (const options of [{ index: "i", at: 1 }, { index: "i", start: "a" }, { descending: true }, { index: undefined }])
    await rejects(all(group.entries("orders", "", options as EntriesOptions)), InvalidInput);
  for (const subject of [{ index: "i", key: "k" }, { index: "i", after: "a" }, { limit: 5 }])
    await rejects(group.exportProof({ map: "orders", ...subject }), InvalidInput);
  for (const wrong of [{ type: "date" }, { sort: "" }, { where: "buyer" }, { where: ["a", "b", "c", "d", "e"] }]) {
    const options = { sort: "n", type: "text", ...wrong } as OrderedIndexOptions;
    await rejects(group.indexes.addOrdered("orders", "i", options), InvalidInput);
  }
  await rejects(group.page("orders", { index: "totals" }), /buyer/);
  await rejects(group.page("orders", { complete: true }), /only an ordered index/);
  await rejects((await node.createGroup("a test", { protocol: "cft" })).page(M, { index: "i" }), /revision 3/);
});
