/** docs/origins/quorum.md has a row for each method of the JavaScript packages. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { it } from "node:test";

import { cache, chain, utils } from "./browser.js";

const { RumFullNodeClient } = createRequire(import.meta.url)("rum-fullnode-sdk");
const TEXT = readFileSync(new URL("../../../docs/origins/quorum.md", import.meta.url), "utf8");
const { devDependencies } = JSON.parse(readFileSync(new URL("package.json", import.meta.url), "utf8"));
/** The functions in an object of functions and such objects, by their full names. */
const methods = (object, path = "") =>
  Object.entries(object).flatMap(([name, value]) =>
    typeof value === "function" ? [path + name] : methods(value, `${path}${name}.`),
  );

/** The names in the first column of the section of this package and version. */
const table = (name) => {
  const [, section = ""] = TEXT.split(`\n### ${name} ${devDependencies[name]}\n`);
  const rows = [...section.split("\n#")[0].matchAll(/^\| (`.*?) \|/gm)];
  return rows.flatMap(([, first]) => [...first.matchAll(/`([\w.]+)`/g)].map(([, method]) => method));
};

it("has a row for each method of rum-fullnode-sdk", () => {
  const client = RumFullNodeClient({ baseURL: "http://127.0.0.1" });
  assert.deepEqual(table("rum-fullnode-sdk").sort(), methods(client).sort());
});

it("has a row for each method of rum-sdk-browser", () => {
  // Without the helpers that know nothing of groups and nodes.
  const { AEScrypto, Base64, protobuf, typeTransform, ...own } = utils;
  assert.deepEqual(table("rum-sdk-browser").sort(), methods({ cache, chain, utils: own }).sort());
});
