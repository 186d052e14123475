"""Runs one seed after another, each on new nodes, until the time is over or one fails."""

import argparse
import json
import shutil
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from harness.api import NO_ANSWER, Failure, NotYet, duration, need, until
from harness.lab import Lab, isolate
from harness.node import executable

from . import audit
from .clients import Clients
from .cluster import Cluster
from .faults import Faults
from .plan import KINDS, NODES, Round, plan


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="torture", description=__doc__)
    parser.add_argument("--program", type=executable, required=True, help="the quorate under test")
    parser.add_argument("--old", type=executable, required=True, help="the quorate that nodes are updated from")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--duration", type=duration, default=0, help="no seed begins after this time, such as 8h")
    parser.add_argument("--passes", type=int, default=4, help="how often a seed goes through all kinds of faults")
    parser.add_argument("--rate", type=float, default=2, help="requests a second of the busiest clients")
    parser.add_argument("--out", type=Path, default="target/torture", help="where a failed seed leaves its files")
    parser.add_argument("--plan", action="store_true", help="print the faults of the seed, and run nothing")
    parser.add_argument("--only", nargs="+", choices=(*KINDS, "upgrade"), help="the faults that rounds may begin with")
    parser.add_argument("--network", choices=("mesh", "firewalls"), help="by default every third seed has firewalls")
    options = parser.parse_args()
    if options.passes < 1 or options.rate <= 0:
        parser.error("--passes and --rate must be greater than 0")
    return options


def rounds_of(options: argparse.Namespace, seed: int) -> list[Round]:
    return [step for step in plan(seed, options.passes) if not options.only or step.faults[0].kind in options.only]


def keep(cluster: Cluster, folder: Path) -> None:
    """Writes down the histories, and what each node says of each ledger."""
    status: dict[str, object] = {}
    for ledger in cluster.ledgers:
        with (folder / f"{ledger.name}.history").open("w") as file:
            operations = [*map(asdict, ledger.history.submissions), *map(asdict, ledger.history.reads)]
            for operation in sorted(operations, key=lambda operation: operation["invoked"]):
                print(json.dumps(operation), file=file)
        with (folder / f"{ledger.name}.stream").open("w") as file:
            for entry in list(ledger.history.streamed):
                print(json.dumps(entry._asdict() | {"time": ledger.history.streamed_at.get(entry.token)}), file=file)
        for machine in cluster.lab.machines.values():
            with suppress(NotYet, *NO_ANSWER):
                status[f"{ledger.name} {ledger.group} on {machine.name}"] = machine.api.get(
                    ledger.status_path, timeout=2
                )
    (folder / "status.json").write_text(json.dumps(status, indent=1))


def torture(
    options: argparse.Namespace, seed: int, cluster: Cluster, say: Callable[[str], None]
) -> dict[str, Counter[str]]:
    """Plays a seed and checks the outcome. Returns what has happened."""
    say("forming the groups")
    cluster.form()
    clients, folder = Clients(cluster, seed, options.rate), cluster.lab.folder
    try:
        clients.start()
        clients.progress()
        faults, rounds = Faults(cluster, clients, options.program), rounds_of(options, seed)
        for number, step in enumerate(rounds):
            # Rare enough that most backups are older than several consensus changes.
            if number % 25 == 0:
                for name in NODES[1:]:
                    cluster.back_up(cluster.machines[name])
            say(f"{number + 1}/{len(rounds)} {step}")
            faults.play(step)
            audit.check_logs(folder)
        say("checking histories and ledgers")
        audit.await_main_path(cluster)
        until("each kind of purchase", lambda: need(not clients.purchases.untried(), clients.purchases.done))
        clients.stop(readers=False)
        clients.progress()
        clients.purchases.check()
        audit.check_histories(cluster)
    finally:
        clients.stop(readers=True)
        # A client that has failed is the better explanation of a wait in vain.
        clients.check()
    audit.verify_offline(cluster, folder)
    audit.check_logs(folder)
    operations = Counter(clients.purchases.done)
    for ledger in cluster.ledgers:
        operations.update(sent.kind for sent in ledger.history.submissions)
        operations["read"] += len(ledger.history.reads)
    entries = Counter({ledger.name: len(ledger.history.streamed) for ledger in cluster.ledgers})
    return {"operations": operations, "entries": entries, "faults": faults.done, "answers": clients.answers}


def run(options: argparse.Namespace, seed: int, totals: dict[str, Counter[str]]) -> bool:
    """Whether the seed has passed. If so, it adds to the totals and leaves no files."""
    folder = Path(tempfile.mkdtemp(prefix=f"seed-{seed}-", dir=options.out)).resolve()
    network = options.network or ("mesh" if seed % 3 else "firewalls")
    failed = False

    def say(text: str) -> None:
        line = f"{time.strftime('%T', time.gmtime())} seed {seed}: {text}"
        print(line, flush=True)
        with (folder / "faults.log").open("a") as log:
            print(f"{time.monotonic():.3f} {line}", file=log)

    try:
        with Lab(folder) as lab:
            say(f"network: {network}")
            cluster = Cluster(lab, options.old, has_firewalls=network == "firewalls")
            try:
                for name, counts in torture(options, seed, cluster, say).items():
                    totals.setdefault(name, Counter()).update(counts)
            except Exception:
                keep(cluster, folder)
                raise
        say("passed")
    except Exception as error:
        failed = True
        say(f"FAILED: {error if isinstance(error, Failure | NotYet) else traceback.format_exc()}")
        print(
            f"Look in {folder}:\n"
            "  faults.log       when each fault began, on the clock of the histories and in UTC\n"
            "  status.json      what each node said of each ledger at the end\n"
            "  n*.log, n*.data  the log and the data directory of each node (password: torture)\n"
            "  *.history        every operation with its answers; *.stream has what the reader got\n"
            f"The same faults again: make torture SEED={seed} PASSES={options.passes} NETWORK={network} DURATION=0"
        )
    finally:
        if not failed:
            shutil.rmtree(folder)
    return not failed


def main() -> int:
    options = arguments()
    if options.plan:
        for step in rounds_of(options, options.seed):
            print(step)
        return 0
    options.out.mkdir(parents=True, exist_ok=True)
    isolate()
    totals: dict[str, Counter[str]] = {}
    began, passed, seconds, code = time.monotonic(), 0, 0.0, 0
    try:
        while not code and (not passed or seconds < options.duration):
            if run(options, options.seed + passed, totals):
                passed, seconds = passed + 1, time.monotonic() - began
            else:
                code = 1
    except KeyboardInterrupt:
        print("interrupted; the seed that was under way does not count")
        code = 130
    if passed:
        print(f"The seeds that have passed took {seconds / 60:.1f} minutes.")
        for name, counts in totals.items():
            print(f"{counts.total()} {name}: " + ", ".join(f"{n} {what}" for what, n in sorted(counts.items())))
    print(f"{passed} passed, {int(code == 1)} failed")
    return code


if __name__ == "__main__":
    sys.exit(main())
