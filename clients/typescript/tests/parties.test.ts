/** Writers, signers and owners in files, and in reads that ask for them. */
import { deepEqual, equal, ok } from "node:assert/strict";
import { test } from "node:test";

import { checkProof, Signer } from "quorate";

import { all, node } from "./servers.js";

test("files have names, and reads only on request", async () => {
  const [group, signer] = [await node.createConsortium("trade", "Alice GmbH"), await Signer.generate()];
  const [anchor, shop] = [group.seen, { key: signer.key, name: "Alice GmbH/shop", signed: true }];
  await group.governance.register(signer, "shop");
  await group.put("orders", "1", "ordered");
  await node.group(anchor, { signer }).put("orders", "1", "shipped");
  const { trxId } = await group.post({ n: 1 });

  const plain = await group.get("orders", "1");
  deepEqual([plain.writer, plain.basis?.parties, plain.proof?.["parties"]], [undefined, undefined, undefined]);
  const { values, basis } = checkProof(await group.exportProof({ map: "orders" }, { anchor }), anchor);
  deepEqual(values[0]?.writer, shop);
  ok(basis.warnings.some((warning) => warning.includes("One owner rules alone")));
  equal(checkProof(await group.exportProof({ trxId }), anchor).post?.senderName, "Alice GmbH");

  const named = node.group(anchor, { parties: true });
  const found = await named.get("orders", "1");
  deepEqual([found.writer, found.basis?.parties?.owners[0]?.name], [shop, "Alice GmbH"]);
  const writers = (await all(named.history("orders", "1"))).map(({ writer }) => writer?.name);
  deepEqual(writers, ["Alice GmbH", shop.name]);
});
