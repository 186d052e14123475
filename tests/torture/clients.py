"""Clients that use all ledgers on random nodes, and record what they see."""

import itertools
import json
import random
import threading
import time
import traceback
from base64 import urlsafe_b64encode
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

from .api import NO_ANSWER, Failure, NotYet, Refused, need, until
from .cluster import Cluster, Ledger
from .history import Entry, Outcome, Read, Submission
from .lab import Machine
from .light import LightClient

MAP = "torture"
_KEYS = ("a", "b", "c")
_TIMEOUT = 6.0
"""Seconds after which a client gives up on a node."""
_ON_THE_LEDGER = "trx is on the ledger already"
_CLIENTS = {"blocks": ("post", "light", "write", "read"), "cft": ("write", "write", "read"), "chain": ("chain",)}
_PROBE = {"blocks": "post", "cft": "write", "chain": "chain"}


def entries(ledger: Ledger, machine: Machine, query: str, timeout: float) -> Iterator[tuple[str, Entry | None, str]]:
    """Name, entry and block hash of each event of a stream."""
    kinds = "post,write" if ledger.kind == "blocks" else "write"
    path = f"{ledger.path}/stream?type={kinds}&map={MAP}&overwritten=true&hashes=true&{query}"
    for event in machine.api.events(path, timeout):
        name, entry = event.get("event", ""), None
        if name == "post":
            entry = Entry(event["id"], json.loads(event["data"])["content"]["token"])
        elif name == "write":
            data = json.loads(event["data"])
            entry = Entry(event["id"], data["value"], data["key"])
        elif name == "error":
            raise NotYet(event["data"])
        yield name, entry, event.get("hash", "")


def _summary(error: Refused) -> str:
    """The code of an internal error does not say what has happened."""
    why = f" ({error.message[:80]})" if error.code in ("InternalError", "internal") else ""
    return f"{error.status} {error.code}{why}"


class Clients:
    def __init__(self, cluster: Cluster, seed: int, rate: float) -> None:
        """`rate` is the mean number of operations a second of each client that does not have to wait."""
        self.answers: Counter[str] = Counter()
        self._cluster, self._seed, self._rate = cluster, seed, rate
        self._machines = list(cluster.machines.values())
        self._light = {ledger.name: LightClient(ledger.seed) for ledger in cluster.of_kind("blocks")}
        self._numbers = itertools.count(1)
        self._last: dict[tuple[str, str], str | None] = {}
        self._threads: dict[threading.Event, list[threading.Thread]] = {}
        self._stop_writers, self._stop_readers = threading.Event(), threading.Event()
        self._failures: list[str] = []

    def start(self) -> None:
        for ledger in self._cluster.ledgers:
            self._spawn(f"{ledger.name} stream", self._stop_readers, partial(self._follow, ledger))
            for number, kind in enumerate(_CLIENTS[ledger.kind]):
                self._spawn(f"{ledger.name} {kind} {number}", self._stop_writers, partial(self._use, ledger, kind))

    def _spawn(self, name: str, stop: threading.Event, work: Callable[[random.Random], None]) -> None:
        def run() -> None:
            try:
                work(random.Random(f"{self._seed} {name}"))
            except Exception as error:
                self._failures.append(f"{name}: {error if isinstance(error, Failure) else traceback.format_exc()}")

        thread = threading.Thread(target=run, daemon=True)
        self._threads.setdefault(stop, []).append(thread)
        thread.start()

    def stop(self, readers: bool) -> None:
        stops = [self._stop_writers, self._stop_readers][: 1 + readers]
        for stop in stops:
            stop.set()
        for stop in stops:
            for thread in self._threads.get(stop, []):
                thread.join()

    def check(self) -> None:
        """Raises what a client or a node has run into."""
        for machine in self._machines:
            machine.check_alive()
        if self._failures:
            raise Failure(self._failures[0])

    def _use(self, ledger: Ledger, kind: str, rng: random.Random) -> None:
        while not self._stop_writers.wait(rng.expovariate(self._rate)):
            if kind == "read":
                self._read(ledger, rng.choice(self._machines), rng.choice(_KEYS), rng.random() < 0.7)
                continue
            # Only these kinds can be repeated without the risk of a second effect.
            machines = rng.sample(self._machines, 3 if kind in ("light", "write") else 1)
            size = 20_000 if rng.random() < 0.02 else 0
            self.submit(ledger, kind, machines, size, rng.choice(_KEYS), rng.random() < 0.3, rng.random() < 0.2)

    def submit(
        self,
        ledger: Ledger,
        kind: str,
        machines: list[Machine],
        size: int = 0,
        key: str = _KEYS[0],
        conditional: bool = False,
        repeat: bool = False,
    ) -> Submission:
        """Tries the nodes in turn until one takes the submission. With `repeat` it sends it to the others, too."""
        token = f"{kind}-{next(self._numbers)}"
        sent = Submission(kind, token, time.monotonic())
        post = {"token": token, "padding": "x" * size}
        body: object = {"data": post}
        method, path, headers = "POST", f"{ledger.path}/content", {}
        if kind == "light":
            path, body = self._light[ledger.name].path, self._light[ledger.name].sign(json.dumps(post).encode())
        elif kind == "chain":
            # A chain's stream tells only the last write of a block to a key.
            sent.key = token
            path, body = f"{ledger.path}/write", {"entries": [{"map": MAP, "key": token, "value": token}]}
        elif kind == "write":
            sent.key, sent.is_conditional, sent.expected = key, conditional, self._last.get((ledger.name, key))
            method, body, headers = "PUT", token.encode(), {"Idempotency-Key": token}
            path = f"{ledger.path}/app/kv/{MAP}/{key}?wait=committed&timeout_ms={int(_TIMEOUT * 800)}"
            if conditional:
                expected = urlsafe_b64encode((sent.expected or "").encode()).decode()
                path += f"&expected={expected}" if expected else "&absent=true"
        ledger.history.submissions.append(sent)
        outcomes: set[Outcome] = set()
        for machine in machines:
            outcome, said = self._attempt(machine, method, path, body, headers)
            outcomes.add(outcome)
            sent.answers.append(f"{machine.name}: {said}")
            self.answers[f"{kind}: {said}"] += 1
            if outcome in ("accepted", "final") and sent.outcome not in (outcome, "final"):
                sent.returned, sent.node, sent.outcome = time.monotonic(), machine.name, outcome
            if outcome == "final":
                self._last[ledger.name, key] = token
            if (outcome in ("accepted", "final") or said.startswith("412")) and not repeat:
                break
        if outcomes == {"refused"}:
            sent.outcome = "refused"
        return sent

    def _attempt(
        self, machine: Machine, method: str, path: str, body: object, headers: dict[str, str]
    ) -> tuple[Outcome, str]:
        try:
            answer = json.loads(machine.api.raw(method, path, body, headers=headers, timeout=_TIMEOUT))
        except ConnectionRefusedError:
            return "refused", "no node"
        except NO_ANSWER:
            return "open", "no answer"
        except Refused as error:
            if (error.status, error.message) == (400, _ON_THE_LEDGER):
                return "accepted", "on the ledger already"
            no_effect = error.status in (412, 429) or error.code == "stalled"
            return "refused" if no_effect else "open", _summary(error)
        if "trx_id" in answer:
            return "accepted", "accepted"
        # A pending write may still fail its condition, or be lost in an election.
        return "final" if answer["status"] == "Committed" else "open", answer["status"]

    def _read(self, ledger: Ledger, machine: Machine, key: str, linearizable: bool) -> None:
        path = f"{ledger.path}/app/kv/{MAP}/{key}?consistency={'linearizable' if linearizable else 'committed'}"
        invoked, token = time.monotonic(), None
        try:
            token = machine.api.raw("GET", path, timeout=_TIMEOUT).decode()
        except NO_ANSWER:
            return
        except Refused as error:
            if error.code != "ResourceNotFound":
                self.answers[f"read: {_summary(error)}"] += 1
                return
        ledger.history.reads.append(Read(key, token, invoked, time.monotonic(), linearizable, machine.name))
        self._last[ledger.name, key] = token

    def _follow(self, ledger: Ledger, rng: random.Random) -> None:
        """Reads the ledger from its beginning, and goes on at another node every few seconds."""
        history, start = ledger.history, "from=genesis"
        while not self._stop_readers.wait(0.1):
            machine, leave = rng.choice(self._machines), time.monotonic() + 3
            # The last release does not tell overwritten values.
            if machine.program != self._cluster.owner.program and not tells_all_writes(machine):
                continue
            try:
                for name, entry, digest in entries(ledger, machine, start, timeout=2):
                    if entry:
                        history.streamed.append(entry)
                        history.streamed_at.setdefault(entry.token, time.monotonic())
                        start = f"from={entry.offset}" + (f"&hash={digest}" if digest else "")
                    if name in ("missing", "state", "state_end") or time.monotonic() > leave:
                        break
            except Refused as error:
                if error.code == "other_history":
                    raise Failure(f"{machine.name} has another history at {start}: {error}") from None
            except (NotYet, *NO_ANSWER):
                pass

    def progress(self) -> None:
        """Waits until each node has taken something new for each ledger, and the readers have all that was taken."""
        for ledger in self._cluster.ledgers:
            for machine in self._machines:

                def probe() -> None:
                    self.check()
                    sent = self.submit(ledger, _PROBE[ledger.kind], [machine])
                    need(sent.outcome in ("accepted", "final"), sent.answers)

                until(f"{machine.name} to take a submission for {ledger.name}", probe)
        now = time.monotonic()
        for ledger in self._cluster.ledgers:

            def arrived() -> None:
                self.check()
                late = [sent for sent in ledger.history.outstanding() if sent.invoked < now]
                need(not late, f"it lacks {len(late)}, first {late[:1]}")

            until(f"the stream of {ledger.name} to have all acknowledged submissions", arrived)

    def forgive(self, machine: Machine) -> None:
        """Notes that a killed node has lost its disk, and with it what it had not passed on."""
        for ledger in self._cluster.ledgers:
            for sent in ledger.history.submissions:
                # A client may not yet have recorded an answer that the node has given.
                if sent.node in (machine.name, "") and sent.token not in ledger.history.streamed_at:
                    sent.disk_lost = ledger.group != self._cluster.of_kind("cft")[0].group


_TELLS_ALL_WRITES: dict[str, bool] = {}


def tells_all_writes(machine: Machine) -> bool:
    program = machine.program
    if program not in _TELLS_ALL_WRITES:
        with suppress(NotYet, *NO_ANSWER):
            _TELLS_ALL_WRITES[program] = b'"overwritten"' in machine.api.raw("GET", "/openapi.json", timeout=2)
    return _TELLS_ALL_WRITES.get(program, False)
