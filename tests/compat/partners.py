"""A consortium of four at its release's newest revision, whose owners have taken over a dead view (since e131b022).

Rules with named checks come from a file. Alice and Bob have kept their data; Carol and Dave are restored from backups.
`papers.py` adds the detached values, the unfinished uploads and the export.
"""

import contextlib
import hashlib
import json
import os
import shutil
import subprocess
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import ledgers
import maps
import papers
import upgrades
from common import NO_RING, Node, difference, quorate, status, until
from consortium import level, proposal
from firms import both_order
from harness.api import Failure, Refused
from maps import Ids, Verdict

NAMES = {"alice": "Alice GmbH", "bob": "Bob Ltd", "carol": "Carol SA", "dave": "Dave Inc"}
RULES = """members = ["Alice GmbH", "Bob Ltd", "Carol SA", "Dave Inc", "Alice GmbH/shop"]

[map.orders]
rule = 'old == null || changesOnly(["state"])'
writers = ["Alice GmbH/*", "Bob Ltd"]
indexes = ["state", "buyer"]
prefix_index = true

[map.orders.check.seller]
message = "Der Verkäufer gehört zum Konsortium."
rule = 'isMember(new.seller)'

[map.orders.check.total]
message = "The total is the sum of the lines."
rule = 'new.total == new.lines.map(line, line * 2).sum()'

[map.lines.check.head]
message = "A line comes with its open order."
rule = '''cel.bind(id, "eu/" + key.split("/")[0],
  id in once(writes.map(w, w.map == "orders", w.key)) && after("orders", id).state == "open")'''

[map.bids.check.sealed]
message = "A bid opens its seal."
rule = 'old == null || sha256(text(new)) == old'

[map.papers]
detached = true

[map."erase:papers"]
rule = 'sender.member in old.readers'

[[example]]
name = "The shop orders"
sender = "Alice GmbH/shop"
put.orders."eu/1" = '{"state": "open", "seller": "Bob Ltd", "lines": [1, 2], "total": 6}'
put.lines."1/a" = "1"
detached.papers.1 = { size = 20, readers = ["Bob Ltd"] }

[[example]]
name = "A line comes alone"
sender = "Bob Ltd"
put.lines."1/b" = "1"
refused_by = "lines.head"

[[example]]
name = "A reader erases"
sender = "Bob Ltd"
erase.papers = ["1"]
"""
BID = "1200 and a long salt"
PAGES = {
    "newest": ("--sort", "total", "--descending", "--limit", "2"),
    "large": ("--where", "total>=10", "--where", "state=open", "--limit", "3"),
}
QUERIES = {"page": "page?map=orders&sort=total&descending=true&limit=2", "count": "count?map=orders&where=state%3Dopen"}


@contextlib.contextmanager
def started(binary: str, folder: str, *names: str) -> Iterator[list[Node]]:
    with contextlib.ExitStack() as running:
        nodes: list[Node] = []
        for name in names:
            peers = (word for peer in nodes for word in ("--peer", peer.address))
            nodes.append(running.enter_context(Node(binary, os.path.join(folder, name), *peers, **NO_RING)))
        yield nodes


def agreed(nodes: list[Node], group: str, *args: str) -> Any:
    """The first node proposes, and a majority approves."""
    made = nodes[0].run(*args)
    for node in nodes[1 : len(nodes) // 2 + 1]:
        proposal(node, group, made["proposal_id"])
        node.run("proposal", "approve", group, made["proposal_id"])
    return made


def put(map: str, key: str, value: Any) -> dict[str, Any]:
    return {"op": "put", "map": map, "key": key, "value": value if isinstance(value, str) else json.dumps(value)}


def order(number: int, **more: Any) -> dict[str, Any]:
    return put(
        "orders",
        f"eu/{number}",
        {"state": "open", "seller": "Bob Ltd", "buyer": 17, "lines": [number, 1], "total": 2 * number + 2, **more},
    )


def price(expected: str) -> dict[str, Any]:
    return {"op": "check", "map": "prices", "key": "bolts", "expected": expected}


def tried(node: Node, group: str, *ops: Any) -> int | str:
    """The name of the check that refuses the transaction, or else the status."""
    try:
        node.post(f"/api/v1/group/{group}/app/batch?wait=committed", {"ops": ops})
        return 200
    except Refused as refusal:
        return refusal.details.get("check", {}).get("name", refusal.status)


def make_values(alice: Node, bob: Node, group: str) -> dict[str, str]:
    """Returns the ids of transactions: with key checks, with a failed key check, and refused by a named check."""

    def send(*ops: Any, wait: str = "committed") -> str:
        return str(alice.post(f"/api/v1/group/{group}/app/batch?wait={wait}", {"ops": ops})["transaction_id"])

    send(
        put("prices", "bolts", "10"),
        put("bids", "bob", hashlib.sha256(BID.encode()).hexdigest()),
        *map(order, range(2, 8)),
    )
    version = alice.run("kv", "get", "orders", "eu/2")["version"]
    checks = (
        price("10"),
        {"op": "check", "map": "orders", "key": "eu/2", "version": version},
        {"op": "check", "map": "orders", "key": "eu/0", "absent": True},
    )
    trxs = {
        "checked": send(*checks, order(1), put("lines", "1/a", "1"), put("lines", "1/b", "1")),
        "stale": send(price("9"), order(8), wait="response"),
        "refused": send(put("bids", "bob", "1100"), wait="response"),
        "respelled": send(order(2, buyer=17.0), wait="response"),
    }
    if tried(bob, group, order(3, state="paid")) != 200:
        raise Failure("an order was refused")
    return trxs


def make_group(nodes: list[Node], folder: str) -> Ids:
    alice = nodes[0]
    group = alice.run("group", "create", "--name", "partners", "--consortium", "--as", NAMES["alice"])["group_id"]
    for count, name in enumerate(list(NAMES.values())[1:], 1):
        nodes[count].run(
            "group",
            "join",
            agreed(nodes[:count], group, "group", "invite", group, "--name", name, "--role", "partner")["invitation"],
        )
        both_order(group, *nodes[: count + 1])
    Path(folder, "shop.key").write_text("19" * 32 + "\n")
    Path(folder, "rules.toml").write_text(RULES, encoding="utf-8")
    alice.run("group", "application", "add", group, "shop", "--key-file", os.path.join(folder, "shop.key"))
    proposal(
        alice,
        group,
        agreed(nodes, group, "kv", "rules", "apply", os.path.join(folder, "rules.toml"))["proposal_id"],
        "ended",
    )
    level(group, *nodes)
    return {
        "group": group,
        "early": alice.run("group", "anchor", group)["anchor"],
        "trxs": make_values(alice, nodes[1], group),
    }


def begin(node: Node, *args: str) -> "subprocess.Popen[bytes]":
    """Starts a command that may wait for the other owners."""
    return node.client.popen(*args, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def take_over(nodes: list[Node], group: str) -> None:
    """Two of four have lost their voting keys and the others have restarted, so three owners accept lost writes."""
    until(lambda: "view_dead" in str(status(nodes[0], group)["health"]))
    view = status(nodes[0], group)["view"]
    commands = [begin(nodes[0], "consensus", "renew", group)]
    try:
        for node in nodes[1:3]:
            id = until(lambda: node.run("proposal", "list", group)["proposals"])[0]["proposal_id"]
            commands.append(begin(node, "proposal", "approve", group, id))
        for node in nodes[:3]:
            until(lambda: "takeover_waits" in str(status(node, group)["health"]) or status(node, group)["view"] > view)
            commands.append(begin(node, "consensus", "takeover", group, "--accept-lost-writes"))
        until(lambda: all(status(node, group)["view"] > view for node in nodes))
    finally:
        for command in commands:
            command.terminate()
            command.wait()
    until(lambda: tried(nodes[0], group, put("notes", "1", "after the takeover")) == 200)


def make_proofs(node: Node, ids: Ids, folder: str, era: str) -> list[Verdict]:
    """`era` names their anchor. The file of a count has no rows, and must never pass for an empty list."""
    group, trust, verdicts = ids["group"], ("--anchor", ids[era]), []
    for kind, query in QUERIES.items():
        Path(folder, f"{era}-{kind}.proof").write_bytes(
            node.get(f"/api/v1/group/{group}/proof/{query}&anchor={ids[era]}", raw=True)
        )
        verdicts.append(
            maps.verdict(node.binary, folder, "verify", f"{era}-{kind}.proof", *trust, code=int(kind == "count"))
        )
    for kind, trx in ids["trxs"].items():
        node.run("trx", "get", group, trx, *trust, "--receipt", os.path.join(folder, f"{era}-{kind}.receipt"))
        verdicts.append(maps.verdict(node.binary, folder, "verify", f"{era}-{kind}.receipt", *trust))
    return verdicts


def make_takeover_proofs(node: Node, ids: Ids, folder: str) -> list[Verdict]:
    """A verifier refuses the takeover, unless it allows takeovers or has a later anchor."""
    early, file = ("--anchor", ids["early"]), "across.proof"
    Path(folder, file).write_bytes(
        node.get(f"/api/v1/group/{ids['group']}/proof?map=notes&key=1&anchor={ids['early']}", raw=True)
    )
    node.run("consensus", "proof", ids["group"], "--out", os.path.join(folder, "takeover.proof"))
    return [
        maps.verdict(node.binary, folder, "verify", file, *early, code=1),
        maps.verdict(node.binary, folder, "verify", file, *early, "--allow-takeover"),
        maps.verdict(node.binary, folder, "verify", file, "--anchor", ids["anchor"]),
    ]


def pages(node: Node, ids: Ids) -> dict[str, Any]:
    """Verified pages and counts, as texts so that a further row is a difference. A stored cursor must still work."""

    def listed(*flags: str) -> Any:
        return node.run("kv", "list", "orders", *flags, "--anchor", ids["anchor"])

    def keys(*flags: str) -> str:
        return " ".join(entry["key"] for entry in listed(*flags)["entries"])

    ids.setdefault("cursor", listed(*PAGES["newest"])["next"])
    return {
        **{name: keys(*flags) for name, flags in PAGES.items()},
        "after": keys(*PAGES["newest"], "--after", ids["cursor"]),
        "counts": [
            listed(*flags, "--count")["count"]
            for flags in (("--where", "state=open"), ("--where", "state=lost"), ("--prefix", "eu/"))
        ],
    }


def answers(node: Node, ids: Ids) -> dict[str, Any]:
    group = ids["group"]
    paths = (
        "members",
        "owners",
        "rules",
        "writers",
        "indexes",
        "applications",
        "views",
        "consensus/proof/history",
        "app/kv/orders",
        "app/kv/papers",
    )
    return {
        **{path: node.get(f"/api/v1/group/{group}/{path}") for path in paths},
        "revision": status(node, group)["revision"],
        "pages": pages(node, ids),
        "outcomes": {
            kind: maps.outcome(node, group, trx) | {"message": "may be reworded"} for kind, trx in ids["trxs"].items()
        },
        "stream": ledgers.stream(node, group),
    }


def make(binary: str, folder: str) -> dict[str, Any]:
    with started(binary, folder, *NAMES) as nodes:
        ids = make_group(nodes, folder)
        group = ids["group"]
        papers.make(nodes[0], nodes[1], ids)
        verdicts = make_proofs(nodes[0], ids, folder, "early")
        level(group, *nodes)
        for name, node in list(zip(NAMES, nodes, strict=True))[2:]:
            node.run("backup", os.path.join(folder, f"{name}.backup"))
    for name in list(NAMES)[2:]:
        shutil.rmtree(os.path.join(folder, name))
        quorate(binary, "restore", f"{name}.backup", "--data-dir", name, folder=folder)
        os.remove(os.path.join(folder, f"{name}.backup"))
    forget_peers(folder)
    with started(binary, folder, *NAMES) as nodes:
        alice, bob = nodes[:2]
        take_over(nodes, group)
        ids["anchor"] = alice.run("group", "anchor", group)["anchor"]
        verdicts += (
            make_takeover_proofs(alice, ids, folder)
            + make_proofs(alice, ids, folder, "anchor")
            + papers.make_export(bob, ids, folder)
        )
        alice.run("kv", "rules", "export", os.path.join(folder, "exported.toml"))
        verdicts.append(
            maps.verdict(
                binary, folder, "kv", "rules", "test", "rules.toml", fields=("examples", "failed_examples", "members")
            )
        )
        level(group, *nodes)
        have = {"alice": answers(alice, ids), "dave": answers(nodes[3], ids)}
        papers.make_unfinished(alice, ids, folder)
    forget_peers(folder)
    return {"ids": ids, "verdicts": verdicts, "answers": have}


def forget_peers(folder: str) -> None:
    """Or a check would dial the ports that the nodes have had here."""
    for name in NAMES:
        Path(folder, name, "peers.json").unlink(missing_ok=True)


def go_on(nodes: list[Node], ids: Ids, folder: str) -> str | None:
    """The files of rules mean the same, each check binds under its name, and the owners of the new view still act."""
    (alice, bob, carol, _), group, files = (
        nodes,
        ids["group"],
        [Path(folder, f"{name}.toml") for name in ("rules", "exported", "again")],
    )
    if any(alice.run("kv", "rules", "apply", str(file), "--check")["differences"] for file in files[:2]):
        return "a file of rules means something else"
    alice.run("kv", "rules", "export", str(files[2]))
    until(lambda: tried(alice, group, put("notes", "2", "later")) == 200)
    refused = (
        (order(9, seller="Nobody"),),
        (order(9, total=1),),
        (put("lines", "1/c", "1"),),
        (put("bids", "bob", "1"),),
        (price("9"), order(9)),
        (order(2, buyer=17.0),),
        (put("papers", "clear", "990.00"),),
    )
    have = {
        "refused": [tried(alice, group, *ops) for ops in refused],
        "writers": tried(carol, group, order(9)),
        "taken": [
            tried(bob, group, price("10"), order(9), put("lines", "9/a", "1")),
            tried(bob, group, put("bids", "bob", BID)),
        ],
        "shop": alice.run("kv", "rules", "test", "orders", "eu/10", order(10)["value"], "--sender", "Alice GmbH/shop")[
            "accepted"
        ],
    }
    ended = proposal(
        alice, group, agreed(nodes, group, "kv", "index", "add", "orders", "seller")["proposal_id"], "ended"
    )["status"]
    exported, again = (tomllib.loads(file.read_text(encoding="utf-8")) for file in files[1:])
    want = {
        "refused": ["seller", "total", "head", "sealed", 412, 403, 403],
        "writers": 403,
        "taken": [200, 200],
        "shop": True,
    }
    return (
        difference(want, have)
        or difference("done", ended, "a proposal")
        or difference(exported, again, "exported rules")
    )


def check(binary: str, folder: str, want: dict[str, Any]) -> str | None:
    ids = want["ids"]
    if found := maps.check_verdicts(binary, want["verdicts"], folder):
        return found
    for name in ("alice", "bob"):
        with started(binary, folder, name) as (node,):
            if found := papers.check_alone(node, name, ids, folder):
                return found
    forget_peers(folder)
    with started(binary, folder, *NAMES) as nodes:
        alice, dave, group = nodes[0], nodes[3], ids["group"]
        level(group, *nodes)
        found = (
            difference(want["answers"], {"alice": answers(alice, ids), "dave": answers(dave, ids)})
            or go_on(nodes, ids, folder)
            or papers.go_on(alice, nodes[1], ids, folder)
        )
        dave.stop()
        # His node then executes the whole ledger again, with the takeover.
        shutil.rmtree(os.path.join(folder, "dave", "groups", group))
        with Node(binary, os.path.join(folder, "dave"), "--peer", alice.address, **NO_RING) as dave:
            level(group, alice, dave)
            found = found or difference(
                want["answers"]["dave"]["stream"], ledgers.stream(dave, group), "the ledger, executed again"
            )
            upgrades.go_on(*nodes[:3], dave)
    return found
