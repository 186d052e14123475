/** A block with thousands of items: its page, the page of one item, and their proofs. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";

import { endAll, startNode } from "../../../tests/harness/node.mjs";
import { checkFile, checkSizes, HOSTILE, launch, look } from "./browser";
import { ask, create } from "./network";

let browser: Browser;

beforeAll(async () => {
  browser = await launch();
});

afterAll(async () => {
  await Promise.all([browser.close(), endAll()]);
});

test("the page lists the items of a batch, finds one, and proves it", async () => {
  const node = await startNode();
  const { group, seed } = await create(node, "--consensus", "bft");
  const base = `api/v1/group/${group}`;
  const send = async <T>(path: string, lines: object[]): Promise<T> => {
    const body = lines.map((line) => JSON.stringify(line)).join("\n");
    return (await (await fetch(`${node.api}/${base}/${path}`, { method: "POST", body })).json()) as T;
  };
  const posts = Array.from({ length: 3000 }, (_, n) => (n === 2000 ? { text: HOSTILE.written } : { n }));
  const id = (await send<{ trx_ids: string[] }>("posts", posts)).trx_ids[2000] ?? "";
  const { block } = await ask<{ block: number }>(
    node.api,
    `${base}/app/tx?wait=committed&transaction_id=${id}`,
  );
  const claim = (n: number): object => ({
    ops: [{ op: "cas", map: "seats", key: `${n % 59}`, value: "taken" }],
  });
  await send(
    "app/writes",
    Array.from({ length: 60 }, (_, n) => claim(n)),
  );

  const view = await look(browser, node.api);
  const { page } = view;
  const text = (wanted: string): Promise<void> => page.getByText(wanted).first().waitFor();
  const listed = page.getByRole("link", { name: /^transaction / });
  await view.open(`group/${group}`);
  await page.getByText("Technical details").click();
  await text("3,000 POST");
  await view.open(`group/${group}/block/${block}`);
  await text("1, with 3,000 items");
  expect(await listed.count()).toBe(50);
  await page.getByRole("button", { name: "Check its proof" }).click();
  await text(`Block ${block} is in the group's ledger.`);
  await page.getByLabel("Filter transactions by id").fill(id);
  await text(HOSTILE.shown);
  await checkSizes(view);
  await listed.click();
  await text("item 2001 of 3000");
  await page.getByRole("button", { name: "Check its proof" }).click();
  await text(`Transaction ${id} is in block ${block}.`);

  await view.open(`group/${group}/block/${block + 1}`);
  await page.getByLabel("Only the 1 without effect").check();
  await text("the condition of its write 0 did not hold");
  expect(await listed.count()).toBe(1);

  const bundle = join(node.dir, "block.json");
  const parts = await ask<object>(node.api, `${base}/certified/${block}`);
  const { encoded: views } = await ask<{ encoded: string }>(node.api, `${base}/views`);
  writeFileSync(bundle, JSON.stringify({ ...parts, views, kind: "quorate.block.v1" }));
  expect(await checkFile(view, bundle, seed)).toMatch(/"n": 49.*3000 of them as items of batches/s);
  expect(view.faults).toEqual([]);
});
