/** Debian's Chromium, and what every page must be: without errors, calls to others, barriers or sideways scrolling. */
import { accessSync, constants } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";
import { readFileSync } from "node:fs";

import type { AxeResults } from "axe-core";
import { chromium, type Browser, type Page } from "playwright-core";
import { expect } from "vitest";

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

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

/** Opens the page that a node serves. */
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
    await page.goto(`${api}/#/${route}`);
    await page.locator("h1").first().waitFor();
  };
  await open("");
  return { page, faults, open, close: () => context.close() };
}

/** Checks what holds for every page, whatever it shows. */
export async function checkPage({ page, faults }: Look): Promise<void> {
  const place = page.url();
  expect(faults, place).toEqual([]);
  const sideways = await page.evaluate(
    () => document.documentElement.scrollWidth - document.documentElement.clientWidth,
  );
  expect(sideways, `${place} scrolls sideways`).toBe(0);
  await page.evaluate(AXE);
  const { violations } = await page.evaluate(() =>
    (globalThis as unknown as { axe: { run: () => Promise<AxeResults> } }).axe.run(),
  );
  const found = violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(" ")}`);
  expect(found, place).toEqual([]);
}
