/** A group with a parallel chain: everything that the page shows of it, and what it does. */
import { readFileSync, writeFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";

import { endAll, quorate } from "../../../tests/harness/node.mjs";
import { checkPage, checkSizes, launch, look, type Look } from "./browser";
import { ask, start, type Network } from "./network";

let network: Network;
let browser: Browser;
let api: string;
/** One tab for all tests on a desktop: the page's own links lead from one to the next, too. */
let desktop: Look;
const files = mkdtempSync(join(tmpdir(), "quorate-page-test-"));

beforeAll(async () => {
  [network, browser] = await Promise.all([start("--protocol", "para"), launch()]);
  ({ api } = network.node("p1"));
  desktop = await look(browser, api);
});

afterAll(async () => {
  await browser.close();
  await endAll();
  rmSync(files, { recursive: true });
});

/** Shows a page, does something there, and looks at what came of it. */
async function visit(route: string, act: (view: Look) => Promise<void>): Promise<void> {
  await desktop.open(route);
  await act(desktop);
  await checkSizes(desktop);
}

const text = ({ page }: Look, wanted: string | RegExp): Promise<void> =>
  page.getByText(wanted).first().waitFor();

test("the home page lists the groups, and leads to their blocks", async () => {
  await visit("", async (view) => {
    await view.page.getByRole("link", { name: "quorate dev" }).click();
    await view.page.getByText("Technical details").click();
    await view.page.getByRole("link", { name: "1", exact: true }).click();
    await view.page.getByRole("heading", { name: "Block 1" }).waitFor();
    await text(view, "ANNOUNCE");
    await view.page.getByRole("button", { name: "Check its proof" }).click();
    await text(view, "Block 1 is in the group's ledger.");
  });
});

test("a genuine proof of another block does not vouch for the page", async () => {
  await visit(`group/${network.group}/block/2`, async (view) => {
    await view.page
      .getByRole("link", { name: /^transaction / })
      .first()
      .waitFor();
    await view.page.route(
      /proof\?parties=true&block_id=2&/,
      (route) => route.continue({ url: route.request().url().replace("block_id=2", "block_id=1") }),
      { times: 1 },
    );
    await view.page.getByRole("button", { name: "Check its proof" }).click();
    await text(view, "it does not cover the block on this page");
  });
});

test("a block that is made meanwhile appears by itself", async () => {
  await visit(`group/${network.group}`, async (view) => {
    await view.page.getByText("Technical details").click();
    await text(view, "Latest of");
    const { trx_id: trx } = await ask<{ trx_id: string }>(api, `api/v1/group/${network.group}/content`, {
      data: { a: 1 },
    });
    await text(view, "1 POST");
    await view.open(`group/${network.group}/trx/${trx}`);
    await text(view, "it has taken effect");
  });
});

test("members, changes, epochs and parallel chains have their pages", async () => {
  const group = `group/${network.group}`;
  await visit(`${group}/members`, (view) => text(view, "4 members"));
  await visit(`${group}/changes`, async (view) => {
    await text(view, "View 1");
    expect(await view.page.getByText("proved", { exact: true }).count()).toBe(2);
  });
  await visit(`${group}/ordering`, async (view) => {
    await text(view, "1 of 4 producers");
    await text(view, "Latest epochs");
  });
  await visit(`${group}/ordering`, async (view) => {
    const epochs = "**/epochs?*";
    // What a node answers that has ordered no epoch.
    await view.page.route(epochs, (route) => route.fulfill({ json: { epochs: [] } }));
    await view.page.reload();
    await text(view, "These are the blocks on the ledger");
    await text(view, /^Latest of \d+ blocks$/);
    await view.page
      .getByRole("cell", { name: /^\d+ producers?$/ })
      .first()
      .waitFor();
    await view.page.unroute(epochs);
  });
  await visit(`${group}/chains/store`, (view) => text(view, "3 of 4"));
  // The fourth member computes wrong results.
  const wrong = await look(browser, network.node("p4").api);
  await wrong.open(`${group}/chains`);
  await text(wrong, "differs");
  await wrong.close();
});

test("a group with a fork is not shown as working", async () => {
  await visit(`group/${network.group}`, async (view) => {
    const forks = [{ number: 2, height: 7, signed_both: ["a key"] }];
    const findings = [{ code: "forked", level: "fault", message: "a proof", remedy: null, member: null }];
    const health = { state: "forked", summary: "has forked", works: false, voters: null, findings };
    await view.page.route("**/status", async (route) => {
      const status = (await (await route.fetch()).json()) as object;
      await route.fulfill({ json: { ...status, forks, health } });
    });
    await view.page.reload();
    await text(view, "The group has forked at height 7");
    await text(view, "--number 2");
    await text(view, "forked");
    await view.page.unrouteAll({ behavior: "ignoreErrors" });
  });
});

test("all pages fit a phone, in the dark", async () => {
  const view = await look(browser, api, { width: 360, dark: true });
  const group = `group/${network.group}`;
  for (const route of [
    "",
    "network",
    "verify",
    group,
    `${group}/posts`,
    `${group}/maps`,
    `${group}/members`,
    `${group}/ordering`,
    `${group}/chains/store`,
  ]) {
    await view.open(route);
    await view.page.waitForFunction(() => !document.body.innerText.includes("Asking the node…"));
    await checkPage(view);
  }
  await view.close();
});

test("metrics are plotted", async () => {
  await visit("metrics", async (view) => {
    await text(view, "Network traffic");
    expect(await view.page.locator("canvas").count()).toBeGreaterThan(3);
  });
});

test("the search finds blocks, transactions and members, and says what can be searched", async () => {
  await visit("", async (view) => {
    const search = async (wanted: string): Promise<void> => {
      await view.page.getByRole("searchbox").fill(wanted);
      await view.page.keyboard.press("Enter");
    };
    await search("2");
    await view.page.getByRole("link", { name: "Block 2" }).waitFor();
    const { Trxs: trxs } = await ask<{ Trxs: { TrxId: string; SenderPubkey: string }[] }>(
      api,
      `api/v1/block/${network.group}/2`,
    );
    const [trx] = trxs;
    await search(trx?.TrxId ?? "");
    await view.page.getByRole("link", { name: `Transaction ${trx?.TrxId ?? ""}` }).waitFor();
    await search(trx?.SenderPubkey ?? "");
    await view.page.getByRole("link", { name: /^Member/ }).waitFor();
    await search("<b>nothing</b>");
    await text(view, "What can be searched");
    await text(view, "<b>nothing</b>");
  });
});

test("a post needs a token, and the text of others stays text", async () => {
  const note = "<img src=x onerror=alert(1)> \u202ereversed";
  await visit(`group/${network.group}/posts`, async (view) => {
    const { page } = view;
    const enter = async (token: string): Promise<void> => {
      await page.getByRole("button", { name: "Enter token" }).click();
      await page.getByRole("dialog").getByLabel("Token").fill(token);
      await page.keyboard.press("Enter");
    };
    const post = async (): Promise<void> => {
      await page.getByLabel("Note").fill(note);
      await page.getByRole("button", { name: "Post" }).click();
    };
    await text(view, "Writing needs a token");
    expect(await page.getByLabel("Note").count()).toBe(0);
    await enter("wrong");
    await post();
    await page.getByRole("alert").first().waitFor();
    await page.getByRole("button", { name: "Forget token" }).click();
    const { token } = await ask<{ token: string }>(api, "app/api/v1/token", {
      name: "page test",
      role: "chain",
      expires_at: new Date(Date.now() + 3_600_000).toISOString(),
    });
    await enter(token);
    const button = page.getByRole("button", { name: "Post" });
    const before = await button.boundingBox();
    await ask(api, `api/v1/group/${network.group}/content`, { data: { a: 2 } });
    await text(view, '"a": 2');
    expect(await button.boundingBox(), "new posts do not move the button").toEqual(before);
    await post();
    await page.getByRole("link", { name: /^transaction/ }).click();
    await text(view, "<img src=x onerror=alert(1)> \ufffdreversed");
    expect(await page.locator("main img").count()).toBe(0);
  });
});

test("files of the page and of the command line hold down to the seed, changed ones do not", async () => {
  const written = join(files, "block.json");
  const { head } = await ask<{ head: number }>(api, `api/v1/group/${network.group}/status`);
  await quorate("block", "get", network.group, String(head), "--bundle", written, "--api", api);
  await visit(`group/${network.group}/block/1`, async ({ page, open }) => {
    const download = page.waitForEvent("download");
    await page.getByRole("button", { name: "Save its proof" }).click();
    const saved = join(files, "saved.json");
    await (await download).saveAs(saved);
    await quorate("verify", "block", saved, "--seed", network.seed);

    const bundle = JSON.parse(readFileSync(written, "utf8")) as { proof: string };
    const changed = join(files, "changed.json");
    const proof = Buffer.from(bundle.proof, "base64");
    // The change is in the block's header, because nothing rests on the part before the seed's anchor.
    const { PrevHash: parent } = await ask<{ PrevHash: string }>(
      api,
      `api/v1/block/${network.group}/${head}`,
    );
    const at = proof.indexOf(Buffer.from(parent, "base64"));
    proof.writeUInt8(proof.readUInt8(at) ^ 1, at);
    writeFileSync(changed, JSON.stringify({ ...bundle, proof: proof.toString("base64") }));

    await open("verify");
    await page.getByLabel(/^Anchor or seed/).fill(network.seed);
    for (const [file, says] of [
      [saved, page.getByText("Block 1 is in the group's ledger.")],
      [written, page.getByText(`Block ${head} is in the group's ledger.`)],
      [changed, page.getByRole("alert")],
    ] as const) {
      await page.getByLabel(/^Drop a file/).setInputFiles(file);
      await says.waitFor();
      expect(await page.getByText(/down to .* that you gave/).count()).toBe(file === changed ? 0 : 1);
    }
  });
});

test("the page of a refused payment gives the reason, and its proof holds", async () => {
  const assets = `api/v1/group/${network.group}/assets`;
  const p2 = await ask<{ user_pubkey: string }>(network.node("p2").api, `api/v1/group/${network.group}`);
  const send = async (more: object): Promise<string> =>
    (await ask<{ trx_id: string }>(api, assets, { asset: "tin", amount: 1, ...more })).trx_id;
  await quorate("trx", "get", network.group, await send({ action: "issue" }), "--wait", "--api", api);
  // Two of four producers order nothing, so the node accepts both payments.
  const paused = ["p2", "p3"].map((name) => network.node(name).pid);
  const pay = { action: "pay", to: p2.user_pubkey };
  for (const pid of paused) process.kill(pid, "SIGSTOP");
  const trxs = await Promise.all([send(pay), send(pay)]).finally(() => {
    for (const pid of paused) process.kill(pid, "SIGCONT");
  });
  const ends = await Promise.allSettled(
    trxs.map((trx) => quorate("trx", "get", network.group, trx, "--wait", "--api", api)),
  );
  const refused = trxs.filter((_, place) => ends[place]?.status === "rejected");
  expect(refused).toHaveLength(1);
  await visit(`group/${network.group}/trx/${refused.join()}`, async (view) => {
    await text(view, /it was refused: the sender's balance is too low/);
    await view.page.getByRole("button", { name: "Check its proof" }).click();
    await text(view, /is in block \d+\. But it was refused/);
    await checkPage(view);
    await view.page.getByRole("link", { name: /^\d+$/ }).click();
    await text(view, /No effect: it was refused/);
  });
});

test("the page draws who reaches whom, and a link that is missing", async () => {
  const links = `group/${network.group}/links`;
  await visit(links, (view) => text(view, "direct: 6"));
  const { node_id: peer } = await ask<{ node_id: string }>(network.node("p4").api, "api/v1/node");
  // The next test ends p4, so the link need not return.
  await ask(network.node("p3").api, "api/v1/forbid", { peer });
  await visit(links, async (view) => {
    await text(view, "missing: 1");
    await text(view, "cannot reach each other");
    expect(await view.page.locator(".ring path.missing").getAttribute("d")).toMatch(/^M[^M]+$/);
    expect(await view.page.locator(".ring circle.needed").count()).toBe(2);
  });
});

test("an epoch shows whose proposal was left out", async () => {
  const p4 = network.node("p4");
  const { user_pubkey: key } = await ask<{ user_pubkey: string }>(p4.api, `api/v1/group/${network.group}`);
  process.kill(p4.pid, "SIGKILL");
  // An idle group runs no epochs.
  await ask(api, `api/v1/group/${network.group}/content`, { data: { a: 1 } });
  await visit(`group/${network.group}/ordering`, async ({ page }) => {
    await page
      .getByRole("cell")
      .and(page.locator("[data-column='Left out']"))
      .getByTitle(key)
      .first()
      .waitFor();
  });
});

test("a group that has lost its spare producer is shown as at risk", async () => {
  await visit("", (view) => text(view, "Can vote: 3 of 4, 0 spare"));
  await visit(`group/${network.group}`, async (view) => {
    await text(view, "works, but is at risk");
    await text(view, "start its node");
  });
});

test("a group that has lost its quorum names who is missing, and why", async () => {
  process.kill(network.node("p3").pid, "SIGKILL");
  await ask(api, `api/v1/group/${network.group}/content`, { data: { a: 2 } });
  await visit("", (view) => text(view, "2 members missing"));
  await visit(`group/${network.group}`, async (view) => {
    await text(view, "stands still");
    await text(view, "2 missing members");
    await text(view, "no node listens at its address");
  });
});
