/**
 * Lets Node.js load rum-sdk-browser as it is. The package is an ECMAScript module, but says so only to bundlers, and
 * imports files of CommonJS packages by names that only bundlers and `require` resolve.
 */
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";

const require = createRequire(import.meta.url);
const SDK = new URL("node_modules/rum-sdk-browser/dist/rum-sdk-browser.esm.js", import.meta.url).href;

export function resolve(specifier, context, next) {
  if (specifier === "rum-sdk-browser") return { url: SDK, format: "module", shortCircuit: true };
  if (context.parentURL !== SDK) return next(specifier, context);
  const file = require.resolve(specifier, { paths: [new URL(".", SDK).pathname] });
  return next(pathToFileURL(file).href, context);
}

export function load(url, context, next) {
  return next(url, url === SDK ? { ...context, format: "module" } : context);
}
