"""A firm's application. It keeps one client, which signs its writes and reaches the firm's node through nginx."""

import ssl
import time
from collections import Counter
from collections.abc import Callable

import quorate
from harness.api import PATIENCE, Failure, NotYet, T, until
from network.firm import Firm


class Desk:
    def __init__(self, firm: Firm, group: str, anchor: str) -> None:
        self.name, self._machine = firm.machine.name, firm.machine
        self.repeated: Counter[str] = Counter()
        """The errors after which it has repeated a call."""
        self._signer = quorate.Signer.generate()
        with self._machine.entered(), quorate.Client(self._machine.url) as operator:
            operator.group(anchor).governance.register(self._signer, "purchasing")
        token = self._machine.client.text("token", "create", "--name", "desk", "--role", "post", "--for-group", group)
        tls = ssl.create_default_context(cafile=firm.root / "etc/quorate/tls/authority.pem")
        self._client = quorate.Client(f"https://{firm.host}", token=token.strip(), tls=tls)
        self._outdated: quorate.Group | None = None
        self.trust(anchor)

    def trust(self, anchor: str) -> None:
        with self._machine.entered():
            self._group = self._client.group(anchor, signer=self._signer)

    def expect_disaster(self) -> None:
        """Until the next `trust` the node may refuse the token, and the client may refuse the new committee."""
        self._outdated = self._group

    def write_until_refused(self, prefix: str) -> list[str]:
        """Writes notes until its firm's removal refuses one, and returns the keys of those before."""
        deadline = time.monotonic() + PATIENCE
        acknowledged: list[str] = []

        def write(group: quorate.Group) -> bool:
            key = f"{prefix}{len(acknowledged)}"
            try:
                group.put("notes", key, key, idempotency_key=f"note/{key}")
            except (quorate.NodeError, quorate.Rejected) as error:
                if _is_passing(error):
                    raise
                return False
            acknowledged.append(key)
            return True

        while self.call("a note", write):
            if time.monotonic() > deadline:
                raise Failure(f"{self.name} still writes")
        return acknowledged

    def call(self, what: str, work: Callable[[quorate.Group], T]) -> T:
        """Repeats the work after each error that the manual tells applications to expect."""

        def attempt() -> T:
            group = self._group
            try:
                with self._machine.entered():
                    return work(group)
            except quorate.QuorateError as error:
                if not (_is_passing(error) or (group is self._outdated and _follows_disaster(error))):
                    raise Failure(f"{self.name} gets {error!r} for {what}") from None
                self.repeated[getattr(error, "code", "") or type(error).__name__] += 1
                raise NotYet(repr(error)) from None

        return until(f"{what} at {self.name}", attempt, longest_pause=2)


def _is_passing(error: quorate.QuorateError) -> bool:
    if isinstance(error, quorate.NodeError):
        return error.status == 429 or error.status >= 500
    return isinstance(error, quorate.Unreachable | quorate.NotFinal | quorate.StaleAnswer)


def _follows_disaster(error: quorate.QuorateError) -> bool:
    if isinstance(error, quorate.NodeError):
        return error.status == 401
    return isinstance(error, quorate.VerificationFailed) and "takeover" in str(error)
