"""A consortium on the nodes of Alice and Bob, with all that its owners have done and left open (since 118f7181).

Carol was removed, so the group has a new key. A third owner is offline. Bob's node cosigns the checkpoints of Alice's.
Proposals and invitations live 30 days at most: after that the check demands that they have ended.
"""

import datetime
import fcntl
import os
import time
from typing import Any

import copies
import cosigned
import ledgers
import maps
import upgrades
from common import NO_RING, Node, difference, quorate, status, until
from maps import Ids

PORTS = {"alice": (0, 26997), "bob": (26999, 26998)}
"""Of the API and for peers. The invitation and the witness's URL name them, so a check needs them, too."""
MARGIN = 3600
"""Seconds around the expiry in which a proposal may end during the check, so that the check demands neither state."""
LONG = ("--expires-in", "30d")
OFFLINE = ("--key-file", "owner.key", "--password-file", "owner.password")


def start(binary: str, folder: str, name: str, *flags: str) -> Node:
    return Node(binary, os.path.join(folder, name), *flags, ports=PORTS.get(name, (0, 0)), **NO_RING)


def proposal(node: Node, group: str, id: str, until_it: str = "stored") -> Any:
    return until(lambda: node.get(f"/api/v1/group/{group}/proposals/{id}?until={until_it}&timeout_ms=15000"))


def vote(node: Node, group: str, verdict: str, id: str) -> str:
    """Returns the status with which the proposal ends."""
    proposal(node, group, id)
    node.run("proposal", verdict, group, id)
    return str(proposal(node, group, id, "ended")["status"])


def level(group: str, *nodes: Node) -> None:
    until(lambda: len({now["head"] if now["ready"] else node for node in nodes for now in [status(node, group)]}) == 1)


def make_group(alice: Node, bob: Node, carol: Node, folder: str) -> Ids:
    group = alice.run("group", "create", "--name", "trade", "--consortium", "--as", "Alice GmbH")["group_id"]

    def run(*args: str) -> str:
        return alice.client.text(*args, cwd=folder)

    def agreed(*args: str) -> Any:
        made = alice.run(*args, *LONG)
        vote(bob, group, "approve", made["proposal_id"])
        level(group, alice, bob)
        return made

    bob.run(
        "group",
        "join",
        alice.run("group", "invite", group, "--name", "Bob Ltd", "--role", "partner", *LONG)["invitation"],
    )
    until(lambda: all(len(node.get(f"/api/v1/group/{group}/consensus")["producers"]) == 2 for node in (alice, bob)))
    carol.run("group", "join", agreed("group", "invite", group, "--name", "Carol SA", "--role", "writer")["invitation"])
    anchor = alice.run("group", "anchor", group)["anchor"]
    for node, key, value in (
        (alice, "1001", b"ordered"),
        (carol, "1001", b"shipped"),
        (carol, "1002", b"of the old key"),
    ):
        maps.put(node, group, f"orders/{key}", value)
    agreed("group", "remove", group, "Carol SA")
    until(lambda: alice.get(f"/api/v1/group/{group}/keys")["generation"] == 2)
    maps.put(bob, group, "orders/1001", b"paid")
    agreed("group", "quota", group, "4KB", "--member", "Bob Ltd")
    agreed("kv", "rules", "set", "invoices", 'sender.member == "Alice GmbH"', "--group", group)
    for name, text in (("shop.key", "17" * 32), ("owner.password", "fixture-owner")):
        with open(os.path.join(folder, name), "w") as file:
            file.write(text + "\n")
    run("group", "application", "add", group, "shop", "--key-file", "shop.key")
    owner = run("keys", "create", "owner.key", "--password-file", "owner.password").split()[-1]
    added = alice.run("group", "owners", "set", group, "--add", owner, *LONG)["proposal_id"]
    vote(bob, group, "approve", added)  # Two of the three new owners have agreed by that.
    vote(alice, group, "withdraw", alice.run("group", "quota", group, "1GB", *LONG)["proposal_id"])
    invited = agreed("group", "invite", group, "--name", "Dora KG", "--role", "reader")
    waiting = {
        who: alice.run("kv", "rules", "set", who, "false", "--group", group, "--memo", "Grüße", *LONG)["proposal_id"]
        for who in ("bob", "offline")
    }
    for id in waiting.values():
        proposal(bob, group, id)
    level(group, alice, bob)
    run("proposal", "show", group, waiting["offline"], "--out", "signed.proposal")
    run("proposal", "sign", "signed.proposal", *OFFLINE)
    return {"group": group, "anchor": anchor, "invitation": invited["invitation"], "open": waiting}


def answers(node: Node, group: str) -> dict[str, Any]:
    """What holds for ever, and under `until expiry` the rest."""
    g = f"/api/v1/group/{group}"
    members = node.get(f"{g}/members")
    return {
        **{path: node.get(f"{g}/{path}") for path in ("owners", "names", "rules", "keys", "views", "app/kv/orders")},
        "changes": node.get(f"{g}/app/history/orders/1001?order=oldest")["changes"],
        "stream": ledgers.stream(node, group, "proposal,write,block"),
        "until expiry": {"proposals": node.get(f"{g}/proposals"), "invitations": members.pop("invitations")},
        "members": members,
    }


def make(binary: str, folder: str) -> dict[str, Any]:
    began = time.time()
    with (
        start(binary, folder, "alice") as alice,
        start(binary, folder, "bob") as bob,
        start(binary, folder, "carol") as carol,
    ):
        ids = make_group(alice, bob, carol, folder)
        want = {
            "ids": ids,
            "cosigned": cosigned.make(alice, bob, ids, folder),
            "expiry": began + datetime.timedelta(days=30).total_seconds(),
        }
        level(ids["group"], alice, bob)
        want |= {"alice": answers(alice, ids["group"]), "bob": answers(bob, ids["group"])}
    for name in ("alice", "bob", "carol"):
        os.remove(os.path.join(folder, name, "peers.json"))
    copies.backup(binary, os.path.join(folder, "bob"), os.path.join(folder, "backup"))
    return want


def go_on(alice: Node, bob: Node, folder: str, ids: Ids, left: float) -> str | None:
    """Quota, rule and removal bind, and what is open for `left` more seconds can be finished."""
    group, kv = ids["group"], f"/api/v1/group/{ids['group']}/app/kv"
    for what, path, value in (("quota", "orders/large", b"x" * 5000), ("rule", "invoices/1", b"1")):
        if bob.status("PUT", f"{kv}/{path}", value) != 403:
            return f"the {what} does not bind"
    maps.put(alice, group, "invoices/1", b"later")
    with start(alice.binary, folder, "carol", "--peer", alice.address) as carol:
        until(lambda: carol.status("PUT", f"{kv}/orders/1001", b"never") == 403)
        if carol.status("GET", f"{kv}/invoices/1") == 200:
            return "the removed member reads on"
    if abs(left) <= MARGIN:
        return None
    if left < 0:
        listed = alice.get(f"/api/v1/group/{group}/proposals")["proposals"]
        return "an expired proposal is open" if any(one["status"] == "open" for one in listed) else None
    alice.run("proposal", "approve", group, os.path.join(folder, "signed.proposal"))
    if {
        vote(bob, group, "approve", ids["open"]["bob"]),
        proposal(bob, group, ids["open"]["offline"], "ended")["status"],
    } != {"done"}:
        return "an open proposal does not take effect"
    with start(alice.binary, folder, "dora") as dora:
        dora.run("group", "join", ids["invitation"], "--timeout", "30")
        if until(lambda: dora.get(f"{kv}/orders/1002", raw=True)) != b"of the old key":
            return "the invited member reads another value"
    return None


def check(binary: str, folder: str, want: dict[str, Any]) -> str | None:
    # The checks of several releases run side by side, and one could take a port while another restarts its nodes.
    with open(__file__) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return check_alone(binary, folder, want)


def check_alone(binary: str, folder: str, want: dict[str, Any]) -> str | None:
    ids, left = want["ids"], want["expiry"] - time.time()
    group = ids["group"]
    if found := maps.check_verdicts(binary, want["cosigned"]["verdicts"], folder):
        return found
    if left <= MARGIN:
        del want["alice"]["until expiry"], want["bob"]["until expiry"]
    with start(binary, folder, "bob") as bob, start(binary, folder, "alice", "--peer", bob.address) as alice:
        level(group, alice, bob)
        found = difference(
            {name: want[name] for name in ("alice", "bob")},
            {"alice": answers(alice, group), "bob": answers(bob, group)},
        )
        found = (
            found or cosigned.check(alice, bob, ids, folder, want["cosigned"]) or go_on(alice, bob, folder, ids, left)
        )
        draft = ("group", "quota", group, "2GB", "--out", os.path.join(folder, "new.proposal"))
        alice.run(*draft)
        quorate(binary, "proposal", "sign", "new.proposal", *OFFLINE, folder=folder)  # The offline key still opens.
        upgrades.go_on(alice, bob)
    quorate(binary, "restore", "backup", "--data-dir", "restored", folder=folder)
    with start(binary, folder, "alice") as alice, start(binary, folder, "restored", "--peer", alice.address) as bob:
        level(group, alice, bob)
        have = {
            path: until(lambda: bob.get(f"/api/v1/group/{group}/{path}"))
            for path in ("app/kv/orders", "keys", "owners")
        }
    return found or difference({path: want["bob"][path] for path in have}, have, "backup")
