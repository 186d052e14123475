"""Do the commands of earlier manuals work on a group that names no block format?

  manuals.py make BINARY > manuals.json     what each command prints with that release: its fields and their types
  manuals.py check BINARY manuals.json      exit 1 and name each command that fails, and each field that is gone

The commands are those of the manuals of 0.3.0 and 0.4.0, where such a group had format 4 or an earlier one.
"""

import json
import re
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import ledgers
from commands import merged, shape
from common import Node, until
from harness.api import Failure, NotYet
from surface import missing

# Alice's node runs a command unless it begins with `bob`. `> NAME=field` keeps a field of the output for later
# commands. `wait` repeats a command until it succeeds. `text` is for scripts that read what a command prints for
# people, and keeps the word at a position. A command that begins with `/` is a GET request.
FIRST_GROUP = """
text group create --name tour > GROUP=created.group.2
group seed GROUP > SEED=seed
seed inspect SEED
bob group join SEED
bob text trx post GROUP {"type":"Create","object":{"type":"Note","content":"hello"}} --wait > TRX=.2
wait trx get GROUP TRX
trx list GROUP | /app/api/v1/group/GROUP/content | /api/v1/trx/GROUP/TRX | /api/v1/block/GROUP/1
/api/v1/group/GROUP | /api/v1/group/GROUP/status | /api/v1/group/GROUP/genesis | /api/v1/group/GROUP/views
/api/v1/group/GROUP/receipt/TRX
bob text announce GROUP --as producer --wait > KEY=announced.1
wait consensus change GROUP --add KEY --epoch-tick 500 --wait
consensus show GROUP | consensus history GROUP | group status GROUP | ledger show GROUP
block get GROUP 1 --bundle block.json | verify block block.json --seed SEED | verify chain block.json --seed SEED
verify block block.json
consensus proof GROUP --out change.json | verify proof change.json --seed SEED
trx get GROUP TRX --receipt receipt.json | verify receipt receipt.json --seed SEED | verify receipt receipt.json
consensus change GROUP --protocol bft --wait | consensus renew GROUP | committee show GROUP
wait bob kv put public:accounts alice 100 --group GROUP
wait kv cas public:accounts alice 90 --expected 100 --group GROUP
kv put orders 1001 paid --group GROUP | kv get orders 1001 --group GROUP | kv list orders --group GROUP
kv get orders 1001 --group GROUP --prove value.json | verify value value.json --seed SEED --map orders --key 1001
kv get public:accounts alice --group GROUP --prove value.json
verify value value.json --seed SEED --map public:accounts --key alice --value 90
/api/v1/group/GROUP/app/kv/orders/1001?prove=true
kv history public:accounts alice --group GROUP | kv watch public:accounts --from genesis --once --group GROUP
kv writers set orders --prefix locked/ --read-only --group GROUP | kv writers list --group GROUP
stream GROUP --from genesis --once | stream GROUP --from genesis --once --type post,write,block --seed SEED
consensus change GROUP --remove KEY --wait
"""
CHAINS = """
para create GROUP store
wait para put GROUP store stock apples 5 > WRITE=trx_id
wait para trx GROUP store WRITE --wait
para get GROUP store stock apples | para keys GROUP store stock | para status GROUP store
para asset issue GROUP gold 100
wait para asset deposit GROUP gold 40 --chain store
para asset balance GROUP gold
wait para proof GROUP store 1 --out final.json
verify final final.json --seed SEED
"""
PRIVATE = """
group create --name notes --private > NOTES=group_id
group seed NOTES > NOTES_SEED=seed
bob group join NOTES_SEED
bob text announce NOTES --as user --wait > READER=announced.1
wait group user add NOTES READER --wait
group user list NOTES
trx post NOTES {"secret":"a"} --wait > SECRET=trx_id
wait bob trx get NOTES SECRET
bob trx list NOTES
trx get NOTES SECRET --receipt secret.json | verify receipt secret.json --seed NOTES_SEED
block get NOTES 1 --bundle secret.json | verify block secret.json --seed NOTES_SEED
group user remove NOTES READER --wait
"""
# AUDIT has more than 256 blocks, and so a stored state.
LONG = """
group seed AUDIT --no-chain-url > AUDIT_SEED=seed
wait group checkpoint AUDIT --out state
verify state state --seed AUDIT_SEED
bob group join AUDIT_SEED --from-checkpoint
witness add AUDIT --in GROUP --every 100ms
wait verify history AUDIT_SEED --witness SEED --dir alice --witness-dir alice
witness remove AUDIT --in GROUP | archive | backup backup
incident GROUP --file incident
restore backup --data-dir restored | restore --from-archive archive --data-dir rebuilt | doctor --data-dir restored
group upgrade AUDIT --block-format 4
group upgrade AUDIT
"""

WITHOUT_THE_KEY = (
    # A file of format 5 does not have the group's key, so only the seed opens a block's posts.
    "verify block block.json transactions ",
    "/api/v1/group/GROUP/app/kv/orders/1001?prove=true proof views",
    # The file has the key of this one post instead, so the report shows its content.
    "verify receipt secret.json --seed NOTES_SEED transaction recipients",
    "verify receipt secret.json --seed NOTES_SEED transaction unreadable",
)
"""What format 5 leaves out on purpose. A group that is created with `--block-format 4` has it."""
NOW_PROVED = ("verify proof change.json --seed SEED unproved str",)
"""The file has the owner's signature of the result, so the list `unproved` is empty."""


def typed(value: Any) -> Any:
    """Puts the name of its type in the place of each value, so that `shape` notices one that has become null."""
    if isinstance(value, dict):
        return {key: typed(below) for key, below in value.items()}
    if isinstance(value, list):
        return [typed(below) for below in value]
    return {} if value is None else {type(value).__name__: {}}


class Reader:
    """Somebody who types the commands."""

    def __init__(self, alice: Node, bob: Node, folder: str) -> None:
        self.alice, self.bob, self.folder = alice, bob, folder
        self.names: dict[str, str] = {}

    def play(self, script: str) -> Iterator[tuple[str, Any]]:
        for line in re.split(r" \| |\n+", script.strip()):
            try:
                yield line, until(lambda: [self._do(line[5:])])[0] if line.startswith("wait ") else self._do(line)
            except NotYet as why:
                raise Failure(f"{line}: {why}") from None

    def _do(self, line: str) -> Any:
        command, _, kept = line.partition(" > ")
        name, _, field = kept.partition("=")
        words = re.sub(r"\b[A-Z_]{3,}\b", lambda found: self.names[found[0]], command).split()
        node = self.bob if words[0] == "bob" and words.pop(0) else self.alice
        if words[0].startswith("/"):
            return shape(typed(node.get(words[0])))
        if words[0] == "text":
            *beginning, place = field.split(".")
            printed = node.client.text(*words[1:]).splitlines()
            self.names[name] = next(row for row in printed if row.startswith(" ".join(beginning))).split()[int(place)]
            return {}
        fields: dict[str, Any] = {}
        for said in map(json.loads, node.client.text("--output", "json", *words, cwd=self.folder).splitlines()):
            fields = merged(fields, shape(typed({said["event"]: said} if "event" in said else said)))
            self.names |= {name: said[field]} if kept else {}
        return fields


def outputs(binary: str) -> dict[str, Any]:
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        alice = stack.enter_context(Node(binary, f"{folder}/alice", QUORATE_ARCHIVE_TO=f"{folder}/archive"))
        reader = Reader(alice, stack.enter_context(Node(binary, f"{folder}/bob", "--peer", alice.address)), folder)
        reader.names["AUDIT"] = audit = ledgers.create(alice, "audit", "bft")
        for number in range(260):
            alice.call("PUT", f"/api/v1/group/{audit}/app/kv/orders/k", b"%d" % number)
        return dict(reader.play(FIRST_GROUP + CHAINS + PRIVATE + LONG))


if __name__ == "__main__":
    have = outputs(sys.argv[2])
    if sys.argv[1] == "make":
        print("{", ",\n".join(f"{json.dumps(line)}: {json.dumps(have[line])}" for line in have), "}", sep="\n")
    else:
        want = json.loads(Path(sys.argv[3]).read_text())
        gone = [field for field in missing(want, have) if not field.startswith(WITHOUT_THE_KEY + NOW_PROVED)]
        print(f"commands of earlier manuals: {len(gone) or 'nothing'} missing", *gone, sep="\n  ")
        sys.exit(bool(gone))
