"""Changes of keys in the ledgers of earlier releases, and in a `cft` group with nodes of two releases."""

import ledgers
from node import until


def check_old(node, ids):
    """The node finds the values before old writes, and claims nothing that the ledger does not have."""
    page = node.get(f"/api/v1/group/{ids['cft']}/app/history/secrets/k3?order=oldest")
    values = [change["value"] for change in page["changes"]]
    if len(values) < 2 or [change.get("before", "unknown") for change in page["changes"]] != [None, *values[:-1]]:
        return f"history: {page}"
    for name in sorted({"cft", "views"} & ids.keys()):
        state: dict[tuple[str, str], str | None] = {}
        for event in ledgers.stream(node, ids[name], "write"):
            data = event["data"]
            if event["event"] != "write" or "key" not in data or data["map"].startswith("quorate."):
                continue
            key = data["map"], data["key"]
            if not data["trx_id"] or data.get("before", data.get("before_base64", "unknown")) != state.get(key):
                return f"{name}: {event}"
            state[key] = data.get("value", data.get("value_base64"))


def check_mixed(old, new):
    """Each release leads a group, and each node takes a write. The leader records the write's origin."""
    for leader, follower in ((old, new), (new, old)):
        made = leader.run("group", "create", "--name", "mixed", "--consensus", "cft")
        group = made["group_id"]
        root = f"/api/v1/group/{group}"
        follower.post("/api/v2/group/join", {"seed": made["seed"]})
        until(lambda: len(leader.get(f"{root}/node/members")["nodes"]) == 2)
        leader.run("member", "add", "--yes", "--group", group)
        name = f"a-long-name-of-a-token-{group}"
        token = {"Authorization": "Bearer " + new.run("token", "create", "--name", name)["token"]}
        for node, value, headers in ((old, b"1", None), (new, b"2", token), (new, b"3", None)):
            node.call("PUT", f"{root}/app/kv/m/k?wait=committed", value, headers=headers)

        def offsets(node):
            return [event["id"] for event in ledgers.stream(node, group, "write") if event["data"]["map"] == "m"]

        until(lambda: len(offsets(new)) == 3 and offsets(old) == offsets(new))
        changes = new.get(f"{root}/app/history/m/k?order=oldest")["changes"]
        assert [change["before"] for change in changes] == [None, "1", "2"], changes
        nodes = [node.get(f"{root}/node/state")["node_id"][:12] for node in (old, new, new)]
        origins = list(zip(nodes, ["local", f"token:{name}", "local"], strict=True))
        told = [(change["sender"], change.get("caller")) for change in changes]
        assert told == origins, told
    print("cft: both releases lead and forward, with the same offsets")
