/** @confio/ics23, unmodified, checks a node's proofs of values after the conversion in docs/spec/proofs.md. */
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { after, before, it } from "node:test";

import { endAll, startNode, waitFor } from "../../harness/node.mjs";

const { ics23, verifyMembership } = createRequire(import.meta.url)("@confio/ics23");
const { SHA256 } = ics23.HashOp;
const [LEAF, NODE, EMPTY] = ["JMT::LeafNode", "JMT::IntrnalNode", "SPARSE_MERKLE_PLACEHOLDER_HASH__"].map(
  (text) => Buffer.from(text),
);
const SPEC = {
  leafSpec: { hash: SHA256, prehashKey: SHA256, prehashValue: SHA256, length: 0, prefix: LEAF },
  innerSpec: {
    hash: SHA256,
    childOrder: [0, 1],
    childSize: 32,
    minPrefixLength: NODE.length,
    maxPrefixLength: NODE.length,
    emptyChild: EMPTY,
  },
};
const MAP = "public:stock";
const KEYS = Array.from({ length: 12 }, (_, number) => `part ${number}`);

/** The key in the tree: the length of the map's name, the name, the key. */
const treeKey = (key) => Buffer.concat([Buffer.of(0, 0, 0, MAP.length), Buffer.from(MAP + key)]);

const step = (sibling, isLeft) =>
  isLeft
    ? { hash: SHA256, prefix: Buffer.concat([NODE, sibling]), suffix: Buffer.alloc(0) }
    : { hash: SHA256, prefix: NODE, suffix: sibling };

function reader(base64) {
  const bytes = Buffer.from(base64, "base64");
  let at = 0;
  const raw = (length) => bytes.subarray(at, (at += length));
  const count = () => raw(4).readUInt32BE();
  return { raw, count, string: () => raw(count()) };
}

/** The root, the stored value and the steps of a proof for an anchor of the node's head. The value is the whole entry. */
function convert(proof) {
  const { raw, count, string } = reader(proof);
  assert.deepEqual([...raw(2)], [5, 1]);
  raw(8 + 32);
  const root = string().subarray(1 + 256, 1 + 288);
  raw(32 * count());
  assert.deepEqual([raw(1)[0], count(), String(string())], [0, 1, MAP]);
  string();
  const node = () => {
    const [tag] = raw(1);
    if (tag === 0 || tag === 1) return { hash: tag === 0 ? EMPTY : raw(32) };
    if (tag === 3) return { value: [string(), string(), string(), string()][2], path: [] };
    assert.equal(tag, 2);
    const [left, right] = [node(), node()];
    const [own, other] = left.path ? [left, right] : [right, left];
    return { ...own, path: [...own.path, step(other.hash, other === left)] };
  };
  return { root, ...node() };
}

let api;
before(async () => ({ api } = await startNode()));
after(endAll);

async function ask(path, body) {
  const answer = await fetch(
    `${api}/api/v1/group${path}`,
    body && { method: "POST", body: JSON.stringify(body) },
  );
  assert.ok(answer.ok, await answer.clone().text());
  return answer.json();
}

it("verifies stored values, and no others", async () => {
  const kind = { consensus_type: "bft", encryption_type: "public" };
  const { group_id: id } = await ask("", { group_name: "stock", app_key: "testing", ...kind });
  const ops = KEYS.map((key) => ({ op: "put", map: MAP, key, value: `stock of ${key}` }));
  await waitFor("the write", () => ask(`/${id}/app/batch?wait=committed`, { ops }));
  const { anchor } = await ask(`/${id}/anchor`);
  for (const key of KEYS) {
    const { proof } = await ask(
      `/${id}/app/kv?${new URLSearchParams({ map: MAP, key, prove: true, anchor })}`,
    );
    const { root, value, path } = convert(proof.proof);
    assert.equal(String(value.subarray(49)), `stock of ${key}`);
    const holds = (key, value) =>
      verifyMembership({ exist: { key, value, leaf: SPEC.leafSpec, path } }, SPEC, root, key, value);
    assert.ok(holds(treeKey(key), value));
    assert.ok(!holds(treeKey(key), Buffer.concat([value, Buffer.from("0")])));
    assert.ok(!holds(treeKey("another"), value));
  }
});
