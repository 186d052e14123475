"""A `cft` group with heirs, key checks and a named check, and a state committed by a clean stop (since e131b022).

The second node became an heir when it was added, and the third through `member heir`. In the check, the founder's
machine is lost. The node `stopped` has the default cache and a small state, which is in a file only because the node
has stopped.
"""

import glob
import os
from pathlib import Path
from typing import Any

import ledgers
import maps
import upgrades
from common import NO_RING, Node, difference, until
from harness.api import Failure
from partners import price, put, started, tried

NODES = ("founder", "second", "third")
RULE = '// check "rises": A price only rises.\n(\nold == null || new > old\n)'


def owners(node: Node, group: str) -> dict[str, Any]:
    members = node.run("member", "list", "--group", group)["nodes"]
    return {
        "rules": node.get(f"/api/v1/group/{group}/rules")["rules"],
        "owners": node.get(f"/api/v1/group/{group}/owners"),
        "nodes": {one["node_id"]: one.get("governs") for one in members},
    }


def make_heirs(nodes: list[Node]) -> dict[str, Any]:
    founder = nodes[0]
    group = ledgers.create(founder, "heirs", "cft")
    until(lambda: maps.put(founder, group, "prices/bolts?wait=committed", b"10"))
    seed, ids = founder.run("group", "seed", group, "--no-chain-url")["seed"], []
    for node, adder in zip(nodes[1:], nodes, strict=False):
        node.run("group", "join", seed)
        ids += until(
            lambda: [
                one["node_id"]
                for one in adder.run("member", "list", "--group", group)["nodes"]
                if one["status"] == "Pending"
            ]
        )
        adder.client.text("member", "add", ids[-1], "--yes", "--group", group)
    founder.run("member", "heir", ids[-1], "--group", group)
    founder.run("kv", "rules", "set", "prices", RULE, "--group", group, "--wait")
    if tried(founder, group, price("10"), put("offers", "1", "10")) != 200:
        raise Failure("a key check was refused")
    until(lambda: all(node.get(f"/api/v1/group/{group}/app/kv/offers/1", raw=True) for node in nodes))
    return {
        "group": group,
        "founder": founder.get(f"/api/v1/group/{group}/node/network/nodes/self")["node_id"],
        "answers": owners(nodes[1], group),
    }


def make_stopped(binary: str, folder: str) -> dict[str, Any]:
    """More than 1 MiB of blocks and changes, and a state of a few keys."""
    with Node(binary, folder, **NO_RING) as node:
        group = node.run("group", "create", "--name", "stopped", "--consortium", "--as", "Alice GmbH")["group_id"]
        node.run("kv", "index", "add", "public:stock", "n", "--wait")
        for n in range(12):
            node.post(
                f"/api/v1/group/{group}/app/batch?wait=committed",
                {"ops": [put("public:stock", f"k{n}", {"n": n % 3}), put("public:filler", "k", "x" * 60_000)]},
            )
        node.call("DELETE", f"/api/v1/group/{group}/app/kv/public:filler/k?wait=committed")
        want = {"group": group, "anchor": node.run("group", "anchor", group)["anchor"]}
        want["entries"] = stock(node, want)
    if not glob.glob(os.path.join(folder, "groups", group, "state", "*")):
        raise Failure("the stop has committed no state")
    return want


def stock(node: Node, want: dict[str, Any]) -> Any:
    until(lambda: node.get(f"/api/v1/group/{want['group']}/status")["ready"])
    return [
        node.run("kv", "list", "public:stock", *where, "--anchor", want["anchor"])["entries"]
        for where in ((), ("--where", "n=1"))
    ]


def make(binary: str, folder: str) -> dict[str, Any]:
    with started(binary, folder, *NODES) as nodes:
        want = make_heirs(nodes)
    for name in NODES:
        Path(folder, name, "peers.json").unlink(missing_ok=True)
    return {**want, "stopped": make_stopped(binary, os.path.join(folder, "stopped"))}


def check(binary: str, folder: str, want: dict[str, Any]) -> str | None:
    group, stopped = want["group"], want["stopped"]
    with Node(binary, os.path.join(folder, "stopped"), **NO_RING) as node:
        found = difference(stopped["entries"], stock(node, stopped), "the committed state")
        maps.put(node, stopped["group"], "public:stock/later?wait=committed", b'{"n": 1}')
        found = found or difference(
            len(stopped["entries"][1]) + 1, len(stock(node, stopped)[1]), "the index of the committed state"
        )
        upgrades.go_on(node)
    with started(binary, folder, *NODES[1:]) as (second, third):
        until(lambda: tried(second, group, put("offers", "2", "10")) == 200)
        found = found or difference(want["answers"], owners(second, group), "heirs")
        have = [
            tried(second, group, *ops)
            for ops in (
                (put("prices", "bolts", "9"),),
                (price("9"), put("offers", "3", "9")),
                (price("10"), put("offers", "3", "10")),
            )
        ]
        second.client.text("member", "remove", want["founder"], "--yes", "--group", group)
        until(
            lambda: (
                second.status(
                    "POST",
                    f"/api/v1/group/{group}/rules",
                    {"action": "set", "map": "offers", "expression": "new != null"},
                )
                == 200
            )
        )
        upgrades.go_on(second, third)
    return found or difference(["rises", 412, 200], have, "checks")
