"""An application in the consortium. It signs with its own key, and verifies each answer from the first anchor on."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import quorate
from harness.api import PATIENCE, Failure, NotYet, until
from harness.lab import Machine

from .history import Submission
from .ledger import MAP, Ledger


class Verifier:
    """Each call begins at what the last one has verified, so the client notices a node with another history."""

    def __init__(self, ledger: Ledger, signer: quorate.Signer | None = None) -> None:
        self._anchor, self._seen, self._signer = ledger.anchor, ledger.anchor, signer

    @contextmanager
    def group(self, machine: Machine, timeout: float) -> Iterator[quorate.Group]:
        with machine.entered(), quorate.Client(machine.url, timeout=timeout) as client:
            with _verifying(machine):
                group = client.group(self._anchor, seen=self._seen, signer=self._signer)
                yield group
                self._seen = group.seen


class Application:
    def __init__(self, ledger: Ledger, sponsor: Machine, timeout: float) -> None:
        signer = quorate.Signer.generate()
        self._group, self._timeout = Verifier(ledger, signer).group, timeout

        def register() -> None:
            with self._group(sponsor, PATIENCE) as group:
                group.governance.register(signer, "shop")

        until("the registration of the application", register)

    def send(self, machine: Machine, submissions: list[Submission]) -> str:
        """Sends posts as one batch, or writes at the same time, which the client collects. Returns a summary."""
        try:
            with self._group(machine, self._timeout) as group:
                if submissions[0].key is None:
                    receipts = group.post_many({"token": sent.token} for sent in submissions)
                    for sent, receipt in zip(submissions, receipts, strict=True):
                        _record(sent, machine, lambda: receipt)
                else:

                    def put(sent: Submission) -> None:
                        _record(sent, machine, lambda: group.put(MAP, sent.key or "", sent.token))

                    with ThreadPoolExecutor(len(submissions)) as pool:
                        for future in [pool.submit(put, sent) for sent in submissions]:
                            future.result()
        except NotYet as error:
            return str(error).partition(":")[0]
        return "verified"


def _record(sent: Submission, machine: Machine, send: Callable[[], quorate.Receipt]) -> None:
    try:
        sent.trx, sent.outcome = send().trx_id, "final"
    except quorate.RefusedByRule as refusal:
        sent.outcome, sent.refused_by_rule = "refused", "block" if refusal.verified else "node"
    sent.returned, sent.node = time.monotonic(), machine.name


@contextmanager
def _verifying(machine: Machine) -> Iterator[None]:
    """A node may be away or behind, but all nodes are honest, so no answer may fail its check."""
    try:
        yield
    except (quorate.StaleAnswer, quorate.Unreachable, quorate.NotFinal) as error:
        raise NotYet(f"{type(error).__name__}: {error}") from None
    except quorate.NodeError as error:
        if error.code == "other_history":
            raise Failure(f"{machine.name} has another history than the application has verified: {error}") from None
        raise NotYet(f"{error.status} {error.code}: {error}") from None
    except quorate.QuorateError as error:
        raise Failure(f"the application gets {error!r} from {machine.name}") from None
