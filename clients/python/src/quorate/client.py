"""The connection to one node."""

import ssl
from typing import Literal, Self

from ._blocks import BlockLedger
from ._http import Http
from ._ledger import Ledger
from ._service import ServiceLedger
from ._writes import PostKeys
from .errors import InvalidInput, NodeError, VerificationFailed
from .group import Group
from .verify.block import NEWEST_FORMAT
from .verify.codec import member, require
from .verify.seed import Seed, read_seed


def _given_seed(url: str) -> Seed:
    try:
        return read_seed(url)
    except VerificationFailed as error:
        raise InvalidInput(error.message, "pass the whole URL that `quorate group seed GROUP` prints") from None


class Client:
    """Talks to the API of one node. Close it, or use it in a `with` statement."""

    def __init__(
        self,
        url: str = "http://127.0.0.1:8002",
        *,
        token: str | None = None,
        timeout: float = 30,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        """`timeout` is in seconds. It bounds each call as a whole, and a stream's attempts to go on."""
        self._http = Http(url, token, timeout, tls)
        self._post_keys = PostKeys(self._http)

    def close(self) -> None:
        """Closes the connections of this process. Running and later calls, and streams, raise ClientClosed."""
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def group(
        self,
        seed: str,
        *,
        seen: str | None = None,
        allow_unverified: bool = False,
        service_certificate: str | None = None,
    ) -> Group:
        """Opens a group that the node has, without a request. Take the seed from a source that you trust.

        `seen` is `Group.seen` of an earlier run. `allow_unverified` accepts answers for which no proof exists; all
        others are still verified. `service_certificate` (PEM) is trusted for a `cft` group in place of the seed.
        """
        return Group(
            self._ledger(_given_seed(seed), allow_unverified, seen, service_certificate), seed, self._post_keys
        )

    def create_group(
        self,
        name: str,
        protocol: Literal["poa", "bft", "cft"] = "bft",
        *,
        private: bool = False,
        app_key: str = "quorate",
        allow_unverified: bool = False,
    ) -> Group:
        """Creates a group that the node owns, with a block format that proves values. Store its `seed`."""
        request: dict[str, str | int] = {
            "group_name": name,
            "consensus_type": protocol,
            "encryption_type": "private" if private else "public",
            "app_key": app_key,
        }
        if protocol != "cft":
            request["block_format"] = NEWEST_FORMAT
        with self._http.call():
            url = member(self._http.post("/api/v1/group", request), "seed", str)
            seed = read_seed(url)
            same = (seed.name, seed.protocol, seed.is_private) == (name, protocol, private)
            require(same, "the seed is of another group")
            ledger = self._ledger(seed, allow_unverified)
            ledger.anchor()
        return Group(ledger, url, self._post_keys)

    def join_group(self, seed: str, *, allow_unverified: bool = False) -> Group:
        """Lets the node join a group, unless it has. A `cft` group answers only after `quorate member add`."""
        ledger = self._ledger(_given_seed(seed), allow_unverified)
        with self._http.call():
            try:
                self._http.post("/api/v2/group/join", {"seed": "".join(seed.split())})
            except NodeError as error:
                if error.code != "already_joined":
                    raise
            if isinstance(ledger, BlockLedger):
                ledger.anchor()
        return Group(ledger, seed, self._post_keys)

    def _ledger(
        self, seed: Seed, allow_unverified: bool, seen: str | None = None, certificate: str | None = None
    ) -> Ledger:
        if seed.protocol == "cft":
            return ServiceLedger(self._http, seed, allow_unverified, seen, certificate)
        return BlockLedger(self._http, seed, allow_unverified, seen)
