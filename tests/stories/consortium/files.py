"""The detached values of a story, and what the consortium promises about them."""

import json
import os
import shlex
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from random import Random
from urllib.parse import urlencode

from harness.api import Refused, need

from ..broken import Broken
from .machines import Machines, soon
from .model import Firm, Model
from .owners import Owners

SIZES = [0, 20, 20, 100, 5_000, 61_440, 61_441, 2**20, 2**21 + 1]
LARGE = 60 * 1024
"""A larger value has a file beside its slot."""


@dataclass
class Version:
    key: str
    data: bytes
    writer: str
    readers: set[str] | None
    commitment: str
    salt: bytes

    def is_for(self, firm: Firm) -> bool:
        return self.readers is None or firm.name in self.readers


def contents(folder: Path) -> Iterator[tuple[Path, bytes]]:
    """All files but those of snapshots, which only repeat what a disk has had."""
    for place, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if not name.startswith("snapshot")]
        for name in names:
            with suppress(FileNotFoundError):
                yield Path(place, name), Path(place, name).read_bytes()


def stored(firm: Firm) -> Iterator[tuple[Path, int, int]]:
    """File, start and length of each used slot, and of each large value."""
    for path, data in contents(firm.node.data / "detached"):
        size = int(path.name.removeprefix("slots-")) if path.name.startswith("slots-") else max(len(data), 1)
        yield from ((path, at, size) for at in range(0, len(data), size) if any(data[at : at + size]))


class Files:
    def __init__(self, machines: Machines, model: Model, owners: Owners) -> None:
        self.machines, self.model, self.owners = machines, model, owners
        self.kept: list[Version] = []
        self.erased: list[Version] = []
        self.names: dict[Path, set[str]] = {}
        """Those under which each node has been a member."""
        self.has_rule = False
        """Whether each member may erase all values."""

    def prepare(self) -> bool:
        """Whether the story can have detached values now."""
        if not self.has_rule and not self.model.is_old and len(self.model.voters) >= self.model.needed:
            self.owners.decide(self.model.voters[0], "kv", "rules", "set", "erase:files", "true")
            self.has_rule = True
        return self.has_rule

    def attach(self, random: Random, firm: Firm) -> None:
        """Writes a value, of which another reader is there."""
        others = [other for other in self.model.present if other is not firm]
        if not others or firm not in self.model.writers or not self.prepare():
            return
        readers = {firm.name, random.choice(others).name} | {
            it.name for it in self.model.members if random.random() < 0.3
        }
        names = sorted(readers) if random.random() < 0.8 else []
        key, data = f"f{random.randrange(6)}", random.randbytes(random.choice(SIZES))
        request = f"file{len(self.machines.script)}"
        flags = shlex.join(word for name in names for word in ("--reader", name))
        command = f"on {firm.node.name} kv put files {key} - --detached {flags}"
        self.machines.script.append(f"head -c {len(data)} /dev/urandom | {command}")
        path, headers = self._path(firm, "uploads", key=key, reader=names), {"Idempotency-Key": request}
        made = json.loads(soon("an upload succeeds", lambda: firm.node.api.raw("PUT", path, data, headers=headers)))
        words = ["kv", "put", "files", key, made["reference"], "--idempotency-key", request]
        soon("the group goes on", lambda: self.machines.look(firm.node, *words))
        commitment, salt = json.loads(made["reference"])["quorate.detached"], bytes.fromhex(made["salt"])
        self.kept.append(Version(key, data, firm.name, readers if names else None, commitment, salt))

    def erase(self, key: str, firm: Firm) -> None:
        words = ["kv", "erase", "files", key, "--idempotency-key", f"erase{len(self.machines.script)}"]
        self.machines.insist("an erasure succeeds", [firm.node], *words)
        self.erased += [it for it in self.kept if it.key == key]
        self.kept = [it for it in self.kept if it.key != key]

    def erase_unless_held(self, firms: list[Firm], copies: int) -> None:
        """Erases the values of which these firms have fewer copies."""
        for key in sorted({it.key for it in self.kept if sum(map(it.is_for, firms)) < copies}):
            self.erase(key, self.model.writers[0])

    def damage(self, random: Random) -> None:
        """A disk changes a byte under a running node."""
        firm = random.choice(self.model.present)
        if places := sorted(stored(firm)):
            path, start, size = random.choice(places)
            self.machines.script.append(f"# a byte of {firm.node.name}/detached/*/{path.name} changes")
            with path.open("r+b") as file:
                at = start + random.randrange(size)
                os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1]), at)

    def check(self) -> None:
        # The next event may take a value's last copy, which no promise covers.
        self.erase_unless_held(self.model.present, copies=2)
        self.settle()
        if self.model.present == self.model.members:
            for key in sorted({it.key for it in self.kept + self.erased}):
                words = ["kv", "copies", "files", key, "--strict"]
                soon("all readers hold or confirm", lambda: self.machines.look(self.model.present[-1].node, *words))
        self._search()

    def settle(self) -> None:
        for firm in self.model.present if self.has_rule else []:
            soon("readers get the bytes, and others do not", lambda: self._read(firm))
            soon("a disk has the values of its reader, and no others", lambda: self._count(firm))

    def _path(self, firm: Firm, name: str, **query: str | list[str]) -> str:
        group = soon("a node lists its group", lambda: firm.node.api.get("/api/v1/groups"))["groups"][0]["group_id"]
        return f"/api/v1/group/{group}/app/{name}?{urlencode({'map': 'files', **query}, doseq=True)}"

    def _read(self, firm: Firm) -> None:
        for version in self.kept + self.erased:
            path = self._path(firm, "detached", key=version.key, writer=version.writer, commitment=version.commitment)
            is_erased = any(version is it for it in self.erased)
            try:
                data = firm.node.api.raw("GET", path)
            except Refused as refusal:
                need(
                    refusal.status == (410 if is_erased else 200 if version.is_for(firm) else 403),
                    f"{firm.name}: {refusal}",
                )
                continue
            if data != version.data or not version.is_for(firm):
                raise Broken("only readers get bytes, and the right ones", f"{firm.name} has {version.key}")
            need(not is_erased, f"{firm.name} still gives {version.key}")

    def _count(self, firm: Firm) -> None:
        """A firm that has returned after a removal may still have what it got under its former name."""
        (names := self.names.setdefault(firm.node.data, set())).add(firm.name)
        own = [it for it in self.kept if it.is_for(firm)]
        had = [it for it in self.kept if it.readers is None or it.readers & names]
        found = Counter(path.name.startswith("slots-") for path, _, _ in stored(firm))
        has_slots = len(own) <= found[True] <= len(had)
        least, most = (sum(len(it.data) > LARGE for it in some) for some in (own, had))
        shown = f"{firm.name} has {found[True]} slots and {found[False]} files, not {len(own)} and {least}"
        need(has_slots and least <= found[False] <= most, shown)

    def _search(self) -> None:
        """No file or log has a value or a salt in the clear. `_count` shows that the encrypted ones are gone."""
        versions = self.kept + self.erased
        traces = [trace for it in versions for trace in (it.data[:20], it.salt, it.salt.hex().encode()) if trace]
        for path, data in contents(self.machines.folder) if traces else []:
            if any(trace in data for trace in traces):
                raise Broken("no file has a value or its salt", path)
