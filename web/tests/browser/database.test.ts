/** A real PostgreSQL database on the dashboard, as `quorate source postgres` records it. */
import { execFileSync } from "node:child_process";
import { chmodSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { Browser, Locator } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";

import { endAll, quorate, startNode, type Node } from "../../../tests/harness/node.mjs";
import { checkSizes, HOSTILE, launch, look, type Look } from "./browser";
import { create } from "./network";

const RELEASES = "/usr/lib/postgresql";
const home = mkdtempSync(join(tmpdir(), "quorate-page-test-"));
const url = `postgresql:///postgres?user=test&host=${home}`;
let browser: Browser;
let node: Node;
let group: string;
let view: Look;

/** Runs a program of PostgreSQL, which refuses to run as root. */
function postgres(program: string, ...args: string[]): void {
  const user = process.getuid?.() === 0 ? ["--reuid=postgres", "--regid=postgres", "--clear-groups"] : [];
  const path = join(RELEASES, readdirSync(RELEASES).sort().at(-1) ?? "", "bin", program);
  execFileSync("setpriv", [...user, path, ...args], { cwd: home, stdio: ["ignore", "ignore", "inherit"] });
}

async function record(sql: string): Promise<void> {
  postgres("psql", "-X", "-c", sql, url);
  await quorate("source", "postgres", group, url, "--table", "orders", "--once", "--api", node.api);
}

const changes = (): Locator => view.page.getByRole("list", { name: "Changes" }).getByRole("listitem");

beforeAll(async () => {
  chmodSync(home, 0o777);
  postgres("initdb", "--no-sync", "--auth=trust", "--username=test", "-EUTF8", "--no-locale", "data");
  postgres("pg_ctl", "start", "-D", "data", "-l", "log", "-o", `-F -h '' -k ${home} --wal-level=logical`);
  [browser, node] = await Promise.all([launch(), startNode()]);
  ({ group } = await create(node, "--consensus", "bft"));
  await record(
    "create table orders (id int primary key, state text, note text);" +
      "insert into orders select n, 'ordered' from generate_series(1, 30) n",
  );
  view = await look(browser, node.api);
});

afterAll(async () => {
  postgres("pg_ctl", "stop", "-D", "data", "-m", "immediate");
  rmSync(home, { recursive: true });
  await browser.close();
  await endAll();
});

test("the page has each change once, in the database's order, and the gaps", async () => {
  await view.open(`group/${group}`);
  await view.page.getByRole("link", { name: "Database" }).click();
  await record(
    "update orders set state = 'paid' where id = 9; delete from orders where id = 1;" +
      `insert into orders values (0, 'ordered', '${HOSTILE.written}')`,
  );
  await changes().getByText(HOSTILE.shown).waitFor();
  const first = await changes().allInnerTexts();
  expect(first[1]).toMatch(/deleted.*public\.orders 1\b.*state ordered/s);
  expect(first[2]).toMatch(
    /updated.*public\.orders 9.*transaction \d+.*block \d+\s+state ordered → paid\s*$/s,
  );
  await view.page.getByRole("button", { name: "Older changes" }).click();
  await expect.poll(() => changes().count()).toBe(8);
  expect(new Set([...first, ...(await changes().allInnerTexts())]).size).toBe(33);

  await view.page.getByRole("button", { name: "Newer changes" }).click();
  await quorate("source", "remove", group, url, "--api", node.api);
  await view.page.getByText("The record has 1 gap").waitFor();
  await checkSizes(view);
  await changes().nth(2).getByRole("link").first().click();
  await view.page.getByText("proved complete").waitFor();
});
