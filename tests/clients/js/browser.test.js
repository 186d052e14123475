/** rum-sdk-browser, unmodified: a light client that signs by itself and knows a group from its seed. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, beforeEach, describe, it } from "node:test";

import { cache, chain, utils } from "./browser.js";
import { endAll, startNode, waitFor } from "../../harness/node.mjs";

const privateKey = `0x${randomBytes(32).toString("hex")}`;
const post = (n) => ({ type: "Create", object: { type: "Note", id: `${n}`, content: `é ${n}` } });
const GROUP = {
  group_name: "a <b> & c",
  consensus_type: "poa",
  encryption_type: "public",
  app_key: "testing",
};

describe("rum-sdk-browser", () => {
  let api, groupId, seed;

  const text = async (path, body) => {
    const answer = await fetch(`${api}${path}`, body && { method: "POST", body: JSON.stringify(body) });
    return answer.text();
  };
  const ask = async (path, body) => JSON.parse(await text(path, body));
  const done = (id) => waitFor(`trx ${id}`, async () => (await chain.Trx.get(groupId, id)).TrxId === id);

  after(endAll);
  before(async () => {
    ({ api } = await startNode());
    ({ group_id: groupId, seed } = await ask("/api/v1/group", GROUP));
  });

  beforeEach(() => {
    cache.Group.clear();
    cache.Group.add(seed);
  });

  it("keeps what a seed says of the group", async () => {
    const group = cache.Group.get(groupId);
    const info = await ask(`/api/v1/group/${groupId}`);
    assert.deepEqual(
      [
        group.groupName,
        group.consensusType,
        group.encryptionType,
        group.appKey,
        group.cipherKey,
        group.ownerPubKey,
      ],
      [info.group_name, "poa", "public", info.app_key, info.cipher_key, info.owner_pubkey],
    );
    assert.equal(new URL(group.chainAPIs[0]).origin, api);
    assert.deepEqual(utils.seedUrlToGroup(seed), group);
    assert.equal(utils.restoreSeedFromUrl(seed).group_id, groupId);
    assert.equal(utils.pubkeyToAddress(info.user_pubkey).toLowerCase(), info.user_eth_addr.toLowerCase());
    cache.Group.update(groupId, { ...group, groupName: "another" });
    assert.deepEqual(
      cache.Group.list().map((one) => one.groupName),
      ["another"],
    );
    cache.Group.remove(groupId);
    assert.equal(cache.Group.get(groupId), undefined);
  });

  it("posts and reads", async () => {
    const first = await chain.Trx.create({ groupId, data: post(1), privateKey });
    const signed = { groupId, data: post(2), aesKey: cache.Group.get(groupId).cipherKey, privateKey };
    const second = await chain.Trx.send(groupId, await utils.signTrx(signed));
    // A draw orders the senders of one block, so the node's post needs a later block.
    await done(second.trx_id);
    const third = await ask(`/api/v1/group/${groupId}/content`, { data: post(3) });
    const ids = [first, second, third].map((answer) => answer.trx_id);
    for (const id of ids) await done(id);
    const read = await chain.Content.list({ groupId });
    assert.deepEqual(
      read.map((trx) => trx.TrxId),
      ids,
    );
    assert.deepEqual(
      read.map((trx) => trx.Data),
      [1, 2, 3].map(post),
    );
    const page = await chain.Content.list({ groupId, startTrx: ids[2], count: 1, reverse: true });
    assert.deepEqual(
      page.map((trx) => trx.TrxId),
      [ids[1]],
    );
    for (const id of ids) {
      const trx = await chain.Trx.get(groupId, id);
      assert.ok(utils.verifyTrx(trx));
      assert.ok(!utils.verifyTrx({ ...trx, Version: "1" }));
    }
  });

  it("reads settings of the application, and who can decrypt", async () => {
    const setting = { group_id: groupId, action: "add", name: "title", type: "string", value: "a <b> & c" };
    await done((await ask("/api/v1/group/appconfig", setting)).trx_id);
    assert.deepEqual(await chain.AppConfig.list({ groupId }), [{ Name: "title", Type: "STRING" }]);
    assert.equal((await chain.AppConfig.get({ groupId, key: "title" })).Value, setting.value);
    const user = { group_id: groupId, action: "add", type: "user" };
    const announced = await ask("/api/v1/group/announce", user);
    await done(announced.trx_id);
    assert.deepEqual(await chain.Auth.getEncryptPubKeys(groupId), { keys: [announced.encrypt_pubkey] });
  });

  it("cannot announce a member in a form that the member has not signed", async () => {
    const announcement = chain.Auth.announce({ groupId, privateKey, encryptPubKey: "age1" });
    await assert.rejects(announcement, ({ response }) => response.data.code === "not_supported");
  });

  it("neither posts to private groups nor reads their posts", async () => {
    const made = await ask("/api/v1/group", { ...GROUP, group_name: "private", encryption_type: "private" });
    cache.Group.add(made.seed);
    const refused = chain.Trx.create({ groupId: made.group_id, data: post(1), privateKey });
    await assert.rejects(refused, ({ response }) => response.data.code === "invalid_request");
    const { trx_id } = await ask(`/api/v1/group/${made.group_id}/content`, { data: post(2) });
    const trx = await waitFor("the post", () => chain.Trx.get(made.group_id, trx_id));
    assert.deepEqual(await chain.Content.list({ groupId: made.group_id }), [trx]);
    assert.match(atob(trx.Data), /^age-encryption.org/);
  });
});
