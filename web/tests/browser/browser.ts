/** Debian's Chromium, and what every page must be: without errors, calls to others, barriers or sideways scrolling. */
import { accessSync, constants } from "node:fs";
import { createRequire } from "node:module";
import { basename, delimiter, join } from "node:path";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import type { AxeResults } from "axe-core";
import { chromium, type Browser, type Page } from "playwright-core";
import { expect } from "vitest";

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/** A folder with a build of the page, which then replaces the one in the program. */
const PAGE_DIR = process.env["PAGE_DIR"];

/** The folder with the built page. */
export const PAGE = PAGE_DIR ?? fileURLToPath(new URL("../../../crates/server/src/page", import.meta.url));

/** Markup, a change of direction and a long word, and how the page must show the beginning. */
export const HOSTILE = {
  written: `<img src=x onerror=alert(1)> \u202ereversed ${"W".repeat(200)}`,
  shown: "<img src=x onerror=alert(1)> \ufffdreversed",
};

function onPath(name: string): string {
  for (const folder of (process.env["PATH"] ?? "").split(delimiter)) {
    try {
      accessSync(join(folder, name), constants.X_OK);
      return join(folder, name);
    } catch {
      // Not in this folder.
    }
  }
  throw new Error(`there is no ${name} on the PATH: .ci/setup web installs it`);
}

export const launch = (...args: string[]): Promise<Browser> =>
  chromium.launch({ executablePath: onPath("chromium"), args });

export interface Look {
  page: Page;
  /** What went wrong so far: errors of scripts, violations of the policy, calls to other hosts. */
  faults: string[];
  open: (route: string) => Promise<void>;
  close: () => Promise<void>;
}

/** Opens the page that a server has, a folder, or one HTML file. */
export async function look(
  browser: Browser,
  api: string,
  options: { width?: number; dark?: boolean } = {},
): Promise<Look> {
  const context = await browser.newContext({
    viewport: { width: options.width ?? 1200, height: 850 },
    colorScheme: options.dark ? "dark" : "light",
    acceptDownloads: true,
  });
  if (PAGE_DIR && api.startsWith("http")) {
    await context.route(/\/(dashboard|verifier)\.(js|css)$/, (route) =>
      route.fulfill({ path: join(PAGE_DIR, basename(route.request().url())) }),
    );
  }
  const page = await context.newPage();
  // A page that is never quiet is no reason to wait for ever.
  page.setDefaultTimeout(120_000);
  const faults: string[] = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("console", (message) => {
    // The browser reports refused calls of the API, too; the tests look at what the page makes of them.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
      faults.push(message.text());
  });
  page.on("request", (request) => {
    if (!request.url().startsWith(api) && !request.url().startsWith("blob:"))
      faults.push(`calls ${request.url()}`);
  });
  const open = async (route: string): Promise<void> => {
    const start = api.endsWith(".html") ? api : `${api}/${api.startsWith("file:") ? "index.html" : ""}`;
    await page.goto(`${start}#/${route}`);
    await page.locator("h1").first().waitFor();
  };
  await open("");
  return { page, faults, open, close: () => context.close() };
}

/** Runs in the page. Returns the words in tables that are broken over two lines. */
function brokenWords(): string[] {
  const broken: string[] = [];
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let node = texts.nextNode(); node; node = texts.nextNode()) {
    if (!node.parentElement?.closest("table") || node.parentElement.closest(".long, .whole, pre")) continue;
    for (const { 0: word, index } of (node.nodeValue ?? "").matchAll(/\w+/g)) {
      const range = new Range();
      range.setStart(node, index);
      range.setEnd(node, index + word.length);
      if (range.getClientRects().length > 1) broken.push(word);
    }
  }
  return broken;
}

async function checkLayout(page: Page): Promise<void> {
  const place = `${page.url()} at ${page.viewportSize()?.width ?? 0} pixels`;
  expect(await page.evaluate(brokenWords), `${place} breaks words`).toEqual([]);
  const sideways = await page.evaluate(
    () => document.documentElement.scrollWidth - document.documentElement.clientWidth,
  );
  expect(sideways, `${place} scrolls sideways`).toBe(0);
}

/** Checks what holds for every page, whatever it shows. */
export async function checkPage({ page, faults }: Look): Promise<void> {
  const place = page.url();
  expect(faults, place).toEqual([]);
  expect(await page.locator("main img").count(), `${place} shows text as markup`).toBe(0);
  await checkLayout(page);
  await page.evaluate(AXE);
  const { violations } = await page.evaluate(() =>
    (globalThis as unknown as { axe: { run: () => Promise<AxeResults> } }).axe.run(),
  );
  const found = violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(" ")}`);
  expect(found, place).toEqual([]);
}

/** As `checkPage`, and the layout also on a phone and on screens of 1440, 1600 and 1920 pixels at 200 % zoom. */
export async function checkSizes(view: Look): Promise<void> {
  for (const width of [360, 720, 800, 960, 1200]) {
    await view.page.setViewportSize({ width, height: 850 });
    await checkLayout(view.page);
  }
  await checkPage(view);
}

/** Gives the verify page a file with its seed or certificate, and returns what the page says of it. */
export async function checkFile({ page, open }: Look, file: string, trusted: string): Promise<string> {
  await open("verify");
  await page.getByLabel(/^Anchor or seed/).fill(trusted);
  await page.getByLabel(/^Drop a file/).setInputFiles(file);
  return page.getByRole("region", { name: `Result for ${basename(file)}` }).innerText();
}
