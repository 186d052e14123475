"""Writes old-groups.tar.xz: a node with groups that only release 0.7.0 and earlier ones can create.

Run it with that release's Python client installed, and with its program in QUORATE_BIN:

    PYTHONPATH=tests python clients/testbed/old_groups.py

The archive has the node's directory `data`, proof files, and `groups.json`, which describes these groups:

first       `poa`, block format 1: conditional writes, and a second view
fourth      `poa`, block format 4: overwritten writes, a parallel chain, and calls with idempotency keys
hidden      `poa`, block format 4, private
unrevised   `bft`, block format 5, revision 1
"""

import json
import subprocess
import tempfile
from hashlib import sha256
from pathlib import Path
from typing import Any

import quorate
from harness.node import Node, Program

M = "public:m"
PASSWORD = "old-groups"
HOSTILE = f"<img src=x onerror=alert(1)> \u202ereversed {'W' * 200}"
Facts = dict[str, Any]


def put(key: str, value: str, map: str = M) -> dict[str, str]:
    return {"op": "put", "map": map, "key": key, "value": value}


FAILING = {"op": "cas", "map": M, "key": "a", "expected": "never", "value": "failed"}


def typescript_key(part: str) -> str:
    """The idempotency key that the TypeScript client derives for a part of the list with the key `ts`."""
    return sha256(f"ts {part}".encode()).hexdigest()[:32]


class Writer:
    def __init__(self, node: Node, client: quorate.Client, name: str, *options: str) -> None:
        self.node = node
        made = node.run("group", "create", "--name", name, *options)
        self.group = client.group(made["seed"], allow_unverified=True)
        self.path = f"/api/v1/group/{self.group.id}"

    def call(self, path: str, body: object = None) -> Any:
        return json.loads(self.node.api.raw("POST" if body else "GET", f"{self.path}/{path}", body))

    def in_one_block(self, *transactions: object) -> str:
        """Returns the position before the block. A transaction is a list of operations, or a write to a chain."""
        before = self.group.put("public:start", "k", "").position
        ids = [
            self.call("parallel/store/write", one)["trx_id"]
            if isinstance(one, dict)
            else self.call("app/batch?wait=response", {"ops": one})["transaction_id"]
            for one in transactions
        ]
        if len({self.group.wait(trx_id).block for trx_id in ids}) > 1:
            raise SystemExit("the transactions have not shared a block: run this again")
        return before

    def common(self) -> Facts:
        """Makes the group's last write, and returns the facts that every group has."""
        last = self.group.put("secret", "k", "old")
        facts = {"trx_id": last.trx_id, "position": last.position, "seen": self.group.seen}
        return {"id": self.group.id, "seed": self.group.seed, **facts}


def first(writer: Writer) -> Facts:
    group = writer.group
    before = writer.in_one_block([put("a", "1"), put("b", "1")], [FAILING], [put("a", "3"), put("b", "3")])
    once = group.put("public:once", "k", "v", expected=None, idempotency_key="once").trx_id
    views = writer.call("views")
    writer.node.run("consensus", "change", group.id, "--wait", "--epoch-tick", "500")
    return {"before": before, "once": once, "first_views": views}


def fourth(writer: Writer, client: quorate.Client, folder: Path) -> Facts:
    group = writer.group
    for value in ("first", "honest", "last"):
        group.put("public:lies", "k", value)
    before = writer.in_one_block(
        [put("a", "0"), put("a", "1"), put("b", "1"), put("twice", "1", "secret")],
        [FAILING],
        [{"op": "delete", "map": M, "key": "a"}, put("twice", "2", "secret")],
        [put("a", "3"), put("b", "3")],
    )
    group.wait(writer.node.run("para", "create", group.id, "store")["trx_id"])
    entry, own = {"map": "stock", "key": "k", "value": "v"}, {"map": "public:own", "key": "k"}
    writer.in_one_block(
        {"entries": [entry], "main": [own | {"value": "at once"}]},
        {"entries": [entry | {"expected": "never"}], "main": [own | {"value": "waits"}]},
        [put("k", "last", "public:own")],
    )
    posts, signer = [{"n": 0}, {"n": 1}], quorate.Signer.generate()
    signing = client.group(group.seed, signer=signer)
    lists = {
        "python": group.post_many(posts, idempotency_key="python"),
        "python_signed": signing.post_many(posts, idempotency_key="python"),
        "ts": group.post_many(posts, idempotency_key=typescript_key("request 0")),
        "ts_signed": [signing.post(one, idempotency_key=typescript_key(f"post {one['n']}")) for one in posts],
    }
    failed = writer.call("app/batch?wait=response", {"ops": [FAILING]})["transaction_id"]
    once = group.put("public:once", "k", "v", expected=None, idempotency_key="once").trx_id
    hostile = group.post({"type": "Create", "object": {"type": "Note", "content": HOSTILE}})
    writer.node.run("block", "get", group.id, hostile.block, "--bundle", folder / "hostile-block.json")
    (folder / "value.json").write_text(json.dumps(group.get("public:lies", "k").proof))
    ids = {name: [one.trx_id for one in receipts] for name, receipts in lists.items()}
    facts = {"before": before, "once": once, "failed": failed, "hostile": hostile.trx_id}
    return {**facts, "signer": signer.secret, "lists": ids}


def hidden(writer: Writer, folder: Path) -> Facts:
    before = writer.in_one_block([put("twice", "1", "secret")], [put("twice", "2", "secret")])
    writer.group.put(M, "k", "open")
    post = writer.group.post({"text": "confidential"})
    writer.node.run("trx", "get", writer.group.id, post.trx_id, "--receipt", folder / "private-post.json")
    return {"before": before}


def main() -> None:
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch, "old-groups")
        folder.mkdir()
        program = Program().having(QUORATE_KEYSTORE_PASSWORD=PASSWORD)
        with (
            Node(folder / "data", program=program, log=Path(scratch, "log")) as node,
            quorate.Client(node.url) as client,
        ):
            poa = ("--consensus", "poa", "--block-format")
            writers = {
                "first": Writer(node, client, "first", *poa, "1"),
                "fourth": Writer(node, client, "fourth", *poa, "4"),
                "hidden": Writer(node, client, "hidden", *poa, "4", "--private"),
                "unrevised": Writer(node, client, "unrevised", "--consensus", "bft", "--revision", "1"),
            }
            facts = {
                "first": first(writers["first"]),
                "fourth": fourth(writers["fourth"], client, folder),
                "hidden": hidden(writers["hidden"], folder),
            }
            groups = {name: facts.get(name, {}) | writer.common() for name, writer in writers.items()}
        (folder / "groups.json").write_text(json.dumps({"password": PASSWORD, **groups}, indent=1))
        archive = Path(__file__).with_name("old-groups.tar.xz")
        subprocess.run(["tar", "-C", folder, "--owner=0", "--group=0", "-cJf", archive, "."], check=True)


if __name__ == "__main__":
    main()
