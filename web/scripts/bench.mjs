// Measures how long Chromium takes to check a file with the dashboard's verifier.
//
//   npm run bench -- FILE [--seed URL]
/* global performance, TextEncoder */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

import { chromium } from "playwright-core";
import { build } from "vite";

import { resolve } from "./resolve.mjs";

/** Number of checks after the first; odd, so that the median is a sample. */
const CHECKS = 101;

const { values, positionals } = parseArgs({
  options: { seed: { type: "string", default: "" } },
  allowPositionals: true,
});
if (positionals.length !== 1) {
  console.error("Name one proof file.");
  process.exit(2);
}
const file = readFileSync(positionals[0], "utf8");
const entry = fileURLToPath(new URL("../../clients/typescript/src/verify/file.ts", import.meta.url));
const [{ output }] = await build({
  configFile: false,
  root: fileURLToPath(new URL("..", import.meta.url)),
  resolve,
  logLevel: "error",
  build: { write: false, target: "es2022", lib: { entry, name: "verifier", formats: ["iife"] } },
});

/** Runs in the page. Returns the milliseconds of each check. */
function measure([text, seed, length]) {
  const bytes = new TextEncoder().encode(text);
  return Array.from({ length }, () => {
    const began = performance.now();
    globalThis.verifier.checkFile(bytes, seed);
    return performance.now() - began;
  });
}

const executablePath = execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
const browser = await chromium.launch({ executablePath });
try {
  const page = await browser.newPage();
  await page.addScriptTag({ content: output[0].code });
  const [first, ...later] = await page.evaluate(measure, [file, values.seed, 1 + CHECKS]);
  const second = later[0];
  const median = later.sort((a, b) => a - b)[CHECKS >> 1];
  const table = [
    `| check in Chromium ${browser.version()} | ms |`,
    "|---|---|",
    `| the first proof, with the group's view chain | ${first.toFixed(0)} |`,
    `| the second proof: path and certificate | ${second.toFixed(1)} |`,
    `| later proofs, when the producers' keys have tables: median of ${CHECKS} | ${median.toFixed(1)} |`,
  ].join("\n");
  console.log(table);
} finally {
  await browser.close();
}
