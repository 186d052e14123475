/** The client of `quorate-lab bench consortium --client`: 256 callers put orders, and verify each receipt. */
import { ok } from "node:assert/strict";
import { randomBytes, randomInt } from "node:crypto";

import { Client } from "quorate";

const [url = "", anchor = "", keys, seconds] = process.argv.slice(2);
const group = new Client(url).group(anchor);

async function put(): Promise<void> {
  const order = JSON.stringify({ qty: 500, status: "ordered", note: randomBytes(30).toString("hex") });
  ok((await group.put("orders", `key-${String(randomInt(Number(keys))).padStart(12, "0")}`, order)).verified);
}

await put();
const began = performance.now();
let count = 0;
async function caller(): Promise<void> {
  for (; performance.now() < began + 1000 * Number(seconds); count += 1) await put();
}
await Promise.all(Array.from({ length: 256 }, caller));
console.log((1000 * count) / (performance.now() - began));
