"""A node of a release before 0.4 never skips an `add` or a rule of a `cft` group, and takes shared entries."""

import json
import os

from node import Node, quorate, until


def refusal(node: Node, *args: str) -> str:
    """What a command prints that must fail."""
    return quorate(node.binary, "--output", "json", "--api", f"http://127.0.0.1:{node.port}", *args, codes=(4,))


def join(member: Node, joiner: Node, made: dict[str, str]) -> None:
    joiner.post("/api/v1/network/peers", member.get("/api/v1/network")["addrs"][:1])
    joiner.post("/api/v2/group/join", {"seed": made["seed"]})
    until(lambda: len(member.get(f"/api/v1/group/{made['group_id']}/node/members")["nodes"]) == 2)


def pair(leader: Node, follower: Node) -> tuple[str, str]:
    """A group of both; the flag that names it."""
    made = leader.run("group", "create", "--name", "pair", "--consensus", "cft")
    join(leader, follower, made)
    leader.run("member", "add", "--yes", "--group", made["group_id"])
    return "--group", made["group_id"]


def entries_of_shared_writes(node: Node, group: str) -> int:
    """Sends five writes that may share an entry, twice with one key; the number of their entries."""
    put = {"op": "put", "map": "m", "value": "v"}
    body = "\n".join(json.dumps({"ops": [put | {"key": key}]}) for key in "abcde").encode()
    path, key = f"/api/v1/group/{group}/app/writes?share=true&wait=committed", {"idempotency-key": "shared"}
    first, again = (node.call("POST", path, body, headers=key)["writes"] for _ in range(2))
    assert all(write["status"] == "Committed" for write in first) and all(write["replayed"] for write in again)
    return len({write["transaction_id"] for write in first})


def check_mixed(old: Node, new: Node, scratch: str) -> None:
    group = pair(old, new)
    for _ in range(8):
        assert "the leader runs release 0.3" in refusal(new, "kv", "add", "m", "n", "1", *group)
    new.run("kv", "put", "m", "n", "5", *group)
    assert entries_of_shared_writes(new, group[1]) == 5

    group = pair(new, old)
    assert new.run("kv", "add", "m", "n", "1", *group)["sum"] == "1"
    assert "runs release 0.3" in refusal(new, "kv", "rules", "set", "m", "false", *group)
    # The commit needs OLD, so it has stored and executed the shared entry.
    assert entries_of_shared_writes(new, group[1]) == 1
    assert old.get(f"/api/v1/group/{group[1]}/app/kv/m/e", raw=True) == b"v"
    old.run("kv", "put", "m", "n", "5", *group)

    made = new.run("group", "create", "--name", "ruled", "--consensus", "cft")
    group, root = ("--group", made["group_id"]), f"/api/v1/group/{made['group_id']}/node"
    new.run("kv", "rules", "set", "m", "false", *group)
    folder = os.path.join(scratch, "shut-out")
    with Node(old.binary, folder) as late:
        join(new, late, made)
        node = late.get(f"{root}/state")["node_id"]
        new.post(f"{root}/members", {"add": [node]})
        until(lambda: late.get(f"{root}/state")["state"] == "Stopped")
        assert new.get(f"{root}/network/nodes/{node}")["status"] == "Pending"
    with Node(new.binary, folder) as late:
        late.post("/api/v1/network/peers", new.get("/api/v1/network")["addrs"][:1])
        until(lambda: new.get(f"{root}/network/nodes/{node}")["status"] == "Trusted")
        assert "the rule for map" in refusal(late, "kv", "put", "m", "k", "1", *group)
    print("cft: OLD refuses add, keeps rules from being set, and is shut out by one until it is updated")
