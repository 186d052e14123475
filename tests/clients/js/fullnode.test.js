/** rum-fullnode-sdk, unmodified, against running nodes. */
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { after, before, describe, it } from "node:test";

import { endAll, startNode, waitFor } from "../../harness/node.mjs";

const { RumFullNodeClient } = createRequire(import.meta.url)("rum-fullnode-sdk");
const IN_A_YEAR = new Date(Date.now() + 365 * 24 * 3600 * 1000).toISOString();
const NEW = { consensus_type: "poa", encryption_type: "public", app_key: "testing" };

/** What the node answers to a request that it refuses. */
const refused = (request) =>
  request.then(
    (answer) => assert.fail(`not refused: ${JSON.stringify(answer)}`),
    (error) => error.response?.data ?? Promise.reject(error),
  );

describe("rum-fullnode-sdk", () => {
  let api, owner, other, group_id, ownerKey, otherKey;

  /** Waits until the trx of this answer is in a block, for both nodes. */
  const done = async (answer) => {
    for (const client of [owner, other])
      await waitFor(`trx ${answer.trx_id}`, () => client.Trx.get(group_id, answer.trx_id));
    return answer;
  };

  after(endAll);
  before(async () => {
    const first = await startNode();
    const second = await startNode({ flags: ["--peer", first.address] });
    api = first.api;
    [owner, other] = [first, second].map((node) => RumFullNodeClient({ baseURL: node.api }));
    const created = await owner.Group.create({ group_name: "js client", ...NEW });
    group_id = created.group_id;
    const joined = await other.Group.join(created.seed);
    [ownerKey, otherKey] = [joined.owner_pubkey, joined.user_pubkey];
    // If this post shared a block with later ones, a draw could put it among them.
    await done(await waitFor("a post of the joiner", () => other.Content.create(group_id, { n: 0 })));
  });

  it("knows the node and its network", async () => {
    const node = await owner.Node.get();
    assert.equal(node.node_status, "NODE_ONLINE");
    const network = await owner.Network.get();
    assert.equal(network.peer_id, node.node_id);
    assert.deepEqual(
      network.groups.map((group) => group.GroupId),
      [group_id],
    );
  });

  it("creates, joins, leaves and clears groups", async () => {
    const { seed, group_id: id } = await owner.Group.create({ group_name: "short", ...NEW });
    assert.equal(
      (await owner.Group.getSeed(id, { include_chain_url: "true" })).seed.split("&u=")[0],
      seed.split("&u=")[0],
    );
    assert.equal((await other.Group.join(seed)).group_id, id);
    assert.equal((await other.Group.get(id)).group_name, "short");
    assert.equal((await refused(other.Group.clear(id))).code, "still_joined");
    assert.deepEqual(await other.Group.leave(id), { group_id: id });
    assert.deepEqual(await other.Group.clear(id), { group_id: id });
    assert.deepEqual(
      (await other.Group.list()).groups.map((group) => group.group_id),
      [group_id],
    );
  });

  it("posts and reads", async () => {
    const posts = [1, 2, 3].map((n) => ({
      type: "Create",
      object: { type: "Note", id: `${n}`, content: `é ${n}` },
    }));
    const ids = [];
    for (const post of posts) ids.push((await done(await owner.Content.create(group_id, post))).trx_id);
    const read = await other.Content.list(group_id, { num: 3, reverse: true, senders: [ownerKey] });
    assert.deepEqual(
      read.map((trx) => trx.TrxId),
      [...ids].reverse(),
    );
    assert.deepEqual(
      read.map((trx) => trx.Data),
      [...posts].reverse(),
    );
    const page = await other.Content.list(group_id, { num: 9, start_trx: ids[0], include_start_trx: true });
    assert.deepEqual(
      page.map((trx) => trx.TrxId),
      ids,
    );
  });

  it("changes settings of the application", async () => {
    const setting = { group_id, name: "open", type: "bool", value: "true", memo: "why" };
    await done(await owner.AppConfig.change({ action: "add", ...setting }));
    assert.equal(
      (await refused(owner.AppConfig.change({ action: "add", ...setting, value: true }))).code,
      "invalid_body",
    );
    assert.deepEqual(await other.AppConfig.getKeyList(group_id), [{ Name: "open", Type: "BOOL" }]);
    const item = await other.AppConfig.getValueByKey(group_id, "open");
    assert.deepEqual([item.Value, item.Memo, item.OwnerPubkey], ["true", "why", ownerKey]);
    await done(await owner.AppConfig.change({ action: "del", ...setting }));
    assert.deepEqual(await other.AppConfig.getKeyList(group_id), []);
  });

  it("changes permissions", async () => {
    const change = async (type, config) =>
      done(await owner.Auth.updateChainConfig({ group_id, type, config }));
    const member = { pubkey: otherKey, trx_type: ["post"] };
    await change("upd_dny_list", { action: "add", ...member });
    assert.equal((await other.Auth.getDenyList(group_id))[0].Pubkey, otherKey);
    assert.equal((await refused(other.Content.create(group_id, { n: 1 }))).code, "forbidden");
    await change("upd_dny_list", { action: "remove", ...member });
    assert.equal(await other.Auth.getDenyList(group_id), null);
    await change("upd_alw_list", { action: "add", ...member });
    assert.deepEqual((await other.Auth.getAllowList(group_id))[0].TrxType, ["POST"]);
    await change("set_trx_auth_mode", { trx_type: "POST", trx_auth_mode: "follow_alw_list" });
    assert.deepEqual(await other.Auth.getAuthRule(group_id, "POST"), {
      TrxType: "POST",
      AuthType: "FOLLOW_ALW_LIST",
    });
    await done(await other.Content.create(group_id, { n: 2 }));
    assert.equal((await refused(owner.Content.create(group_id, { n: 3 }))).code, "forbidden");
    await change("set_trx_auth_mode", { trx_type: "POST", trx_auth_mode: "follow_dny_list" });
  });

  it("makes, refreshes and revokes tokens", async () => {
    const role = { role: "node", group_id };
    const { token, id } = await owner.Token.create({ ...role, name: "a token", expires_at: IN_A_YEAR });
    const remote = RumFullNodeClient({ baseURL: api, jwt: token });
    assert.notEqual((await remote.Token.refresh(token)).token, token);
    const listed = async (kind) =>
      ((await owner.Token.list()).node[group_id]?.[kind] ?? []).map((item) => item.token);
    assert.ok((await listed("normal")).includes(id));
    assert.ok((await owner.Token.revoke({ ...role, token })).success);
    assert.ok((await listed("revoke")).includes(id));
    assert.equal((await refused(owner.Token.refresh(token))).code, "unauthorized");
    assert.ok((await owner.Token.remove({ ...role, token })).success);
    assert.ok(!(await listed("revoke")).includes(id));
  });

  it("announces users and producers", async () => {
    const announcement = { group_id, action: "add", memo: "why" };
    const user = await done(await other.User.announce({ ...announcement, type: "user" }));
    assert.deepEqual([user.type, user.sign_pubkey], ["AS_USER", otherKey]);
    const { users } = await owner.User.listAnnouncedUsers(group_id);
    assert.deepEqual(
      users.map((item) => item.Content.SignPubkey),
      [otherKey],
    );
    assert.deepEqual((await owner.User.getAnnouncedUser(group_id, otherKey)).users, users);
    await done(await other.Producer.announce({ ...announcement, type: "producer" }));
    const { producers } = await owner.Producer.listAnnouncedProducers(group_id);
    assert.deepEqual(producers.map((item) => item.Content.SignPubkey).sort(), [ownerKey, otherKey].sort());
  });

  it("lists producers, and refuses to change them one by one", async () => {
    const [producer] = await other.Producer.listApprovedProducers(group_id);
    assert.deepEqual([producer.ProducerPubkey, producer.OwnerPubkey], [ownerKey, ownerKey]);
    const change = { group_id, producer_pubkey: ownerKey, action: "add" };
    assert.equal((await refused(owner.Producer.declare(change))).code, "not_supported");
  });

  it("approves users of private groups only", async () => {
    const change = { group_id, user_pubkey: otherKey, action: "add" };
    assert.equal((await refused(owner.User.declare(change))).message, "Group is not private");
    const { seed, group_id: id } = await owner.Group.create({
      ...NEW,
      group_name: "private",
      encryption_type: "private",
    });
    const { user_pubkey } = await other.Group.join(seed);
    const user = { group_id: id, action: "add", memo: "why" };
    const announced = await waitFor("the joiner", () => other.User.announce({ ...user, type: "user" }));
    await waitFor("the announcement", () => owner.Trx.get(id, announced.trx_id));
    const approved = await owner.User.declare({ ...user, user_pubkey });
    assert.deepEqual([approved.user_pubkey, approved.action], [user_pubkey, "add"]);
    await waitFor("the trx", () => other.Trx.get(id, approved.trx_id));
    const sent = await owner.Content.create(id, { n: 1 });
    await waitFor("the post", () => other.Trx.get(id, sent.trx_id));
    assert.deepEqual((await other.Content.list(id, { num: 1 }))[0].Data, { n: 1 });
  });

  it("lists what the node has sent until it is acknowledged", async () => {
    const { trx_id } = await done(await other.Content.create(group_id, { n: 4 }));
    const state = async () =>
      (await other.PubQueue.list(group_id)).Data.find((item) => item.Trx.TrxId === trx_id)?.State;
    assert.equal(await state(), "SUCCESS");
    assert.deepEqual(await other.PubQueue.acknowledge([trx_id]), [trx_id]);
    assert.equal(await state(), undefined);
  });
});
