// Builds dist/: the client with the dashboard's verifier in one module, and the declarations of its public files.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, renameSync, rmSync } from "node:fs";

import { build } from "esbuild";

const [own, dashboard] = [".", "../../web"].map(
  (folder) => JSON.parse(readFileSync(`${folder}/package.json`)).dependencies,
);
for (const name in own) assert.equal(own[name], dashboard[name], `${name} must have the version of web/package.json`);

rmSync("dist", { recursive: true, force: true });
await build({
  entryPoints: ["src/index.ts"],
  outfile: "dist/index.js",
  bundle: true,
  external: Object.keys(own),
  format: "esm",
  target: "es2022",
  keepNames: true,
});
// This also checks the types of all sources, tests and examples.
const options = "--noEmit false --declaration --emitDeclarationOnly --rootDir ../.. --outDir dist/all";
execFileSync("tsc", options.split(" "), { stdio: "inherit" });
for (const name of ["index", "client", "governance", "group", "errors", "offline", "rules", "signer", "types"]) {
  renameSync(`dist/all/clients/typescript/src/${name}.d.ts`, `dist/${name}.d.ts`);
}
rmSync("dist/all", { recursive: true });
