import { defineConfig, type Plugin, type TestProjectConfiguration } from "vitest/config";

import { CLIENT, resolve } from "./scripts/resolve.mjs";

/** The node whose API the page shows while it is developed. */
const api = process.env["QUORATE_API"] ?? "http://127.0.0.1:8002";
const proxy = { "^/(api|app|node|metrics)([/?]|$)": { target: api } };

/** The limits only end a run that hangs. */
const LIMIT_MS = 300_000;

const project = (name: string): TestProjectConfiguration => ({
  resolve,
  test: {
    name,
    include: [`tests/${name}/**/*.test.ts`],
    setupFiles: ["tests/setup.ts"],
    testTimeout: LIMIT_MS,
    hookTimeout: LIMIT_MS,
  },
});

/** Browsers load no module and no `crossorigin` resource into a page that was opened from a file. */
const opensAsFile: Plugin = {
  name: "opens-as-file",
  apply: "build",
  transformIndexHtml: {
    order: "post",
    handler: (html) => html.replace('type="module"', "defer").replaceAll(" crossorigin", ""),
  },
};

/** The sources are modules, which assume strict mode. The libraries' licences require their notices. */
const OUTPUT = { strict: true, comments: { legal: true, annotation: false, jsdoc: false } };

export default defineConfig({
  plugins: [opensAsFile],
  resolve,
  // The page works under any path: a proxy may serve the node below one.
  base: "./",
  oxc: { jsx: { runtime: "automatic", importSource: "preact" } },
  server: { host: "127.0.0.1", proxy, fs: { allow: [".", CLIENT] } },
  preview: { host: "127.0.0.1", proxy },
  build: {
    outDir: process.env["PAGE_DIR"] ?? "../crates/server/src/page",
    emptyOutDir: true,
    target: "es2022",
    // Inlined files would need an exception in the Content-Security-Policy.
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    modulePreload: false,
    reportCompressedSize: false,
    rolldownOptions: {
      // A classic script has no `import.meta`, and `new URL` throws for an invalid base of the worker's URL.
      transform: { define: { "import.meta.url": "document.baseURI" } },
      output: {
        ...OUTPUT,
        // The same names after each build, because `crates/server/src/page.rs` lists them.
        entryFileNames: "dashboard.js",
        assetFileNames: "dashboard[extname]",
        codeSplitting: false,
        format: "iife",
      },
    },
  },
  worker: { format: "iife", rolldownOptions: { output: { ...OUTPUT, entryFileNames: "verifier.js" } } },
  test: {
    projects: [project("unit"), project("browser")],
    // The networks of browser tests have several processes each, and wait more than they work.
    maxWorkers: 2,
  },
});
