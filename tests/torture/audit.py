"""The checks at the end of a run: histories, agreement of the nodes, offline verification, logs."""

import re
from dataclasses import replace
from pathlib import Path

from quorate import Client, Post, QuorateError

from .api import PATIENCE, Failure, need, until
from .clients import entries
from .cluster import CHAIN, Cluster, Ledger
from .history import Entry, check
from .lab import Machine

_ALARMS = re.compile(r"panicked|: evidence |banned")
"""All nodes are honest, so none may find fault with another."""


def _read(ledger: Ledger, machine: Machine) -> tuple[list[Entry], bool]:
    """The end of a ledger as far as a node has it without a gap, and whether that is the whole ledger."""
    found: list[Entry] = []
    is_whole = True
    for name, entry, _ in entries(ledger, machine, "from=genesis&follow=false", PATIENCE):
        if name in ("missing", "state_end"):
            found, is_whole = [], False
        elif entry:
            found.append(entry)
    return found, is_whole


def _agreed(cluster: Cluster, ledger: Ledger) -> tuple[list[Entry], list[Entry]]:
    """The ledger that all nodes have, and what the reader had before. Unanswered submissions may still arrive."""

    def look() -> tuple[list[Entry], list[Entry]]:
        streamed = list(ledger.history.streamed)
        whole, is_whole = _read(ledger, cluster.owner)
        need(is_whole, "the owner lacks a part")
        for machine in cluster.machines.values():
            own, is_whole = _read(ledger, machine)
            same = own == (whole if is_whole else whole[len(whole) - len(own) :])
            need(same, f"{machine.name} has {len(own)} entries up to {own[-1:]}, the owner {len(whole)}, {whole[-1:]}")
        need(len(streamed) >= len(whole), "the reader is behind")
        return whole, streamed

    return until(f"all nodes to have the same {ledger.name}", look)


def check_histories(cluster: Cluster) -> None:
    for ledger in cluster.ledgers:
        whole, streamed = _agreed(cluster, ledger)
        if violations := check(replace(ledger.history, streamed=streamed), whole):
            lines = [f"  {rule}: {detail}" for rule, detail in violations[:10]]
            raise Failure("\n".join([f"{ledger.name} has {len(violations)} violations:", *lines]))


def _verify_posts(owner: Machine, ledger: Ledger) -> None:
    """The Python client has a verifier of its own, which checks every block from the seed on."""
    owner.enter()
    try:
        with Client(timeout=PATIENCE) as client:
            events = client.group(ledger.seed).follow(live=False)
            verified = [event.json()["token"] for event in events if isinstance(event, Post)]
    except QuorateError as error:
        raise Failure(f"the Python client refuses {ledger.name}: {error}") from None
    finally:
        owner.leave()
    streamed = [entry.token for entry in ledger.history.streamed if entry.key is None]
    if verified[: len(streamed)] != streamed:
        raise Failure(f"the certified blocks of {ledger.name} have other posts than its stream")


def verify_offline(cluster: Cluster, folder: Path) -> None:
    """Takes a proof of the same block from each node, stops all, and checks the proofs and the data directories."""
    machines = list(cluster.machines.values())
    (service,) = cluster.of_kind("cft")
    proofs: list[tuple[Ledger, str, list[object], list[Path]]] = []
    heads = {ledger.name: until("a head", lambda: ledger.head(cluster.owner)) for ledger in cluster.ledgers}
    cluster.caught_up()
    certificate = folder / "service.pem"
    certificate.write_text(cluster.owner.api.get(f"{service.path}/node/network")["service_certificate"])
    for ledger in cluster.of_kind("blocks") + cluster.of_kind("chain"):
        files = [folder / f"{machine.name}.{ledger.name}.proof" for machine in machines]
        for machine, file in zip(machines, files, strict=True):
            if ledger.kind == "blocks":
                command = ["block", "get", ledger.group, heads[ledger.name], "--bundle", file]
            else:
                command = ["para", "proof", ledger.group, CHAIN, heads[ledger.name], "--out", file]
            until(f"a proof of {ledger.name} from {machine.name}", lambda: machine.run(*command))
        anchor = ["--service-cert", certificate] if ledger.group == service.group else ["--seed", ledger.seed]
        proofs.append((ledger, "block" if ledger.kind == "blocks" else "final", [*anchor], files))
        if ledger.kind == "blocks":
            _verify_posts(cluster.owner, ledger)
    for machine in machines:
        machine.stop()
    for ledger, kind, flags, files in proofs:
        reports = [cluster.owner.run("verify", kind, file, *flags) for file in files]
        if len({report.get("block_hash") or report["hash"] for report in reports}) != 1:
            raise Failure(f"the nodes prove different blocks {heads[ledger.name]} of {ledger.name}")
    for machine in machines:
        machine.run("doctor", "--data-dir", machine.data)
        # A restored node begins with a snapshot, and the owner's files supply what comes before.
        folders = [each.data / "groups" / service.group for each in (machine, cluster.owner)]
        machine.run("verify", "ledger", *folders, "--seed", service.seed)


def check_logs(cluster: Cluster) -> None:
    for machine in cluster.machines.values():
        with machine.log.open(errors="replace") as log:
            if alarm := next(filter(_ALARMS.search, log), None):
                raise Failure(f"{machine.log.name} has: {alarm.strip()}")
