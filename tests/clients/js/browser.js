/** rum-sdk-browser in surroundings that offer what it takes from a browser. */
import { registerHooks } from "node:module";

import { load, resolve } from "./hooks.js";

const items = new Map();
globalThis.localStorage = {
  getItem: (key) => items.get(key) ?? null,
  setItem: (key, value) => void items.set(key, String(value)),
  removeItem: (key) => void items.delete(key),
};

registerHooks({ resolve, load });
export const { cache, chain, utils } = await import("rum-sdk-browser");
