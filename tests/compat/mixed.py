#!/usr/bin/env python3
"""Do nodes of an earlier release and of this one work in one group while the nodes are being updated?

  mixed.py OLD NEW     OLD and NEW are two releases of the program; exit 1 and say what does not work

1. A group of each node, which the other joins: both post, both become producers by a change of the consensus,
   both post again. The blocks must be the same on both nodes, keep a format that OLD knows, and hold for the
   `quorate verify` of both releases.
2. If NEW knows a newer format than OLD: a group whose producers run NEW, with a reader that runs OLD: a change of the
   consensus raises the format of blocks. The reader stops there, goes on as soon as it is updated, and has
   lost nothing.
3. A `cft` group that each release leads, with writes at both nodes. OLD skips neither an `add` nor a rule.
4. If OLD stores states: each release joins a group of the other with a state.
5. `quorate group upgrade` leaves a group as it is while OLD is one of its producers. It succeeds when OLD only reads.
   That node stops there, and once it is updated it proves a block of before and a value of after the upgrade.

All nodes listen on 127.0.0.1 alone. Standard library only.
"""

import json
import os
import subprocess
import sys
import tempfile
import time

import cft_releases
import changes
from node import Node, quorate, until

EPOCHS = {"trx_epoch_tick": 500, "agreement_tick_length": 2000, "agreement_tick_count": 10}


def connect(*nodes):
    for node in nodes:
        others = [n.get("/api/v1/network")["addrs"][0] for n in nodes if n is not node]
        node.post("/api/v1/network/peers", others)


def ready(node, group):
    return until(lambda: node.get(f"/api/v1/group/{group}/status")["ready"])


def post(node, group, text):
    note = {"type": "Create", "object": {"type": "Note", "content": text}}
    return node.post(f"/api/v1/group/{group}/content", {"data": note})["trx_id"]


def everywhere(nodes, group, trxs):
    for node in nodes:
        for trx in trxs:
            until(lambda: node.get(f"/api/v1/trx/{group}/{trx}").get("TrxId") == trx)


def key(node, group):
    return node.get(f"/api/v1/group/{group}")["user_pubkey"]


def create(owner, others, name, protocol="poa", **more):
    made = owner.post(
        "/api/v1/group",
        {"group_name": name, "consensus_type": protocol, "encryption_type": "public", "app_key": "mixed", **more},
    )
    group = made["group_id"]
    for node in others:
        node.post("/api/v2/group/join", {"seed": made["seed"]})
    for node in [owner, *others]:
        ready(node, group)
    return group


def change(owner, producers, readers, group, epoch):
    """A change of the consensus to these nodes; the seconds it took."""
    nodes = [*producers, *readers]
    for node in producers:
        if node is not owner:
            node.post("/api/v1/group/announce", {"group_id": group, "action": "add", "type": "producer", "memo": "m"})
    keys = [key(node, group) for node in producers]

    def announced():
        return {p["AnnouncerPubkey"] for p in owner.get(f"/api/v1/group/{group}/announced/producers")["producers"]}

    until(lambda: set(keys) <= announced() | {key(owner, group)})
    began = time.monotonic()
    started = owner.post(
        "/api/v1/group/updconsensus", {"group_id": group, "start_from_epoch": epoch, "producer_pubkey": keys, **EPOCHS}
    )
    everywhere(nodes, group, [started["trx_id"]])
    return time.monotonic() - began


def same_blocks(nodes, group):
    """The blocks are the same on all nodes; their number."""
    heads = [node.get(f"/api/v1/group/{group}/status")["head"] for node in nodes]
    for block in range(min(heads) + 1):
        hashes = {node.get(f"/api/v1/block/{group}/{block}")["BlockHash"] for node in nodes}
        assert len(hashes) == 1, f"block {block} differs"
    return min(heads)


def verified(binary, node, group, trx):
    """What `quorate verify receipt` of a release says about a trx, with the files that a node gives away."""
    receipt = node.get(f"/api/v1/group/{group}/receipt/{trx}")["encoded"]
    views = node.get(f"/api/v1/group/{group}/views")["encoded"]
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        json.dump(
            {"kind": "quorate.receipt.v1", "group_id": group, "trx_id": trx, "receipt": receipt, "views": views}, file
        )
        file.flush()
        done = subprocess.run(
            [binary, "--output", "json", "verify", "receipt", file.name], capture_output=True, text=True
        )
    return json.loads(done.stdout) if done.returncode == 0 else {"ok": False, "error": done.stderr.strip()}


def newest_format(node):
    """The format that a group of this node alone has after a change of the consensus."""
    group = create(node, [], "alone")
    change(node, [node], [], group, 100)
    return node.get(f"/api/v1/group/{group}/status").get("block_format", 1)


def both_directions(old, new, binaries, known):
    for name, owner, other in [("OLD creates, NEW joins", old, new), ("NEW creates, OLD joins", new, old)]:
        nodes = [owner, other]
        group = create(owner, [other], "mixed")
        everywhere(nodes, group, [post(owner, group, "owner"), post(other, group, "member")])
        seconds = change(owner, nodes, [], group, 100)
        last = [post(owner, group, "owner again"), post(other, group, "member again")]
        everywhere(nodes, group, last)
        blocks = same_blocks(nodes, group)
        shown = new.get(f"/api/v1/group/{group}/status").get("block_format")
        assert shown == known, f"the format is {shown}, though a producer does not know a newer one"
        for binary in binaries:
            for node in nodes:
                report = verified(binary, node, group, last[1])
                assert report["ok"], f"{binary} verify receipt: {report['error']}"
        print(
            f"{name}: {blocks} equal blocks of format {shown}, change of the consensus in {seconds:.1f} s, "
            "receipts hold for both releases"
        )


def joins_with_a_state(name, owner, late):
    group = create(owner, [], "long", "bft")
    status = f"/api/v1/group/{group}/status"
    # A node stores its first state after block 256, on another thread.
    while owner.get(status)["head"] < 400:
        post(owner, group, "early")
    seed = owner.get(f"/api/v1/group/{group}/seed")["seed"]
    late.post("/api/v2/group/join", {"seed": seed, "from_checkpoint": True})
    until(lambda: late.get(status)["head"] >= 400)
    everywhere([owner, late], group, [post(late, group, "late")])
    assert late.get(status)["first"] == 256, late.get(status)
    print(f"{name}: it begins with block 256, and posts")


def reader_is_updated(old, new, scratch, binaries, newest):
    third = Node(binaries[1], os.path.join(scratch, "third"))
    reader = old
    try:
        connect(reader, new, third)
        group = create(new, [third, reader], "raised", block_format=1)
        everywhere([new, third, reader], group, [post(reader, group, "before")])
        seconds = change(new, [new, third], [reader], group, 100)
        shown = new.get(f"/api/v1/group/{group}/status")["block_format"]
        assert shown == newest, f"the format is {shown}, though all producers know {newest}"
        trx = post(third, group, "after")
        everywhere([new, third], group, [trx])
        stopped = reader.get(f"/api/v1/group/{group}/status")["head"]
        head = new.get(f"/api/v1/group/{group}/status")["head"]
        assert stopped < head, "the reader has a block that it cannot know"
        # It still reads what it has, takes part in its other groups, and accepts posts.
        late = post(reader, group, "from the reader")
        everywhere([new, third], group, [late])
        reader.stop()
        reader = Node(binaries[1], os.path.join(scratch, "old"))
        connect(reader, new, third)
        ready(reader, group)
        everywhere([reader], group, [trx, late])
        blocks = same_blocks([new, third, reader], group)
        report = verified(binaries[1], reader, group, trx)
        assert report["ok"] and report["result"] == {"status": "done"}, report
        print(
            f"NEW produces, OLD reads: the change ({seconds:.1f} s) raises the format to {newest}, "
            f"the reader stops at block {stopped} of {head}; "
            f"updated, it has all {blocks} blocks"
        )
    finally:
        third.stop()
        reader.stop()


def upgrade_with_an_old_node(new, scratch, binaries):
    folder = os.path.join(scratch, "outdated")
    other = Node(binaries[0], folder)
    try:
        connect(other, new)
        group = create(new, [other], "upgraded", "bft")
        status, api = f"/api/v1/group/{group}/status", ["--api", f"http://127.0.0.1:{new.port}"]
        change(new, [new, other], [], group, 100)
        before = new.get(status)["block_format"]
        quorate(binaries[1], "group", "upgrade", group, *api, codes=(1,))
        early = post(other, group, "before")
        everywhere([new, other], group, [early])
        assert new.get(status)["block_format"] == before, "the group has a format that a producer does not know"
        change(new, [new], [other], group, 1000)
        quorate(binaries[1], "group", "upgrade", group, *api)
        quorate(binaries[1], "kv", "put", "orders", "1", "paid", "--group", group, *api)
        head = new.get(status)["head"]
        assert other.get(status)["head"] < head, "the reader has a block that it cannot know"
        other.stop()
        other = Node(binaries[1], folder)
        connect(other, new)
        until(lambda: other.get(status)["head"] >= head)
        anchor = ["--anchor", new.get(f"/api/v1/group/{group}/anchor")["anchor"]]
        file = os.path.join(scratch, "proof.json")
        for claim, check in [(f"trx_id={early}", "receipt"), ("map=orders&key=1", "value")]:
            with open(file, "w") as out:
                json.dump(other.get(f"/api/v1/group/{group}/proof?{claim}&anchor={anchor[1]}"), out)
            quorate(binaries[1], "verify", check, file, *anchor)
        print(f"OLD as producer keeps format {before}; as reader it stops at the upgrade, and proves both sides later")
    finally:
        other.stop()


def main(binaries):
    with tempfile.TemporaryDirectory() as scratch:
        old, new = (
            Node(binary, os.path.join(scratch, name)) for binary, name in zip(binaries, ["old", "new"], strict=True)
        )
        try:
            connect(old, new)
            known, newest = newest_format(old), newest_format(new)
            both_directions(old, new, binaries, known)
            changes.check_mixed(old, new)
            cft_releases.check_mixed(old, new, scratch)
            if known >= 3:
                joins_with_a_state("NEW takes a state of OLD", old, new)
                joins_with_a_state("OLD takes a state of NEW", new, old)
            upgrade_with_an_old_node(new, scratch, binaries)
            if newest > known:
                reader_is_updated(old, new, scratch, binaries, newest)
        finally:
            for node in (old, new):
                if node.process.poll() is None:
                    node.stop()


if __name__ == "__main__":
    main(sys.argv[1:3])
