"""The connections under httpx.

The transport of httpx bounds each read but not an answer, lets a forked process use its parent's connections, cannot
interrupt a read, and sends loopback requests to proxies. This one builds on the same connections of httpcore.
"""

import os
import socket
import ssl
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, wait
from contextlib import AbstractContextManager, nullcontext, suppress
from importlib.util import find_spec
from ipaddress import ip_address, ip_network
from typing import Any
from urllib.request import getproxies, proxy_bypass
from weakref import ref

import httpcore
import httpx

from ._deadline import left
from ._waits import THREADS, Waits
from .errors import InvalidInput

_IDLE = 5.0
"""Seconds for which an unused connection stays open. Nodes and proxies keep theirs longer."""
_WRITE = 16 * 1024
"""Bytes between two looks at the deadline while sending: one record of TLS."""
_LOOK = 0.1
"""Seconds between two looks at whether the client was closed while it connects."""
_DEFAULT_PORTS = {"http": 80, "https": 443}
LATE = "the call timed out"


def _is_loopback(host: str) -> bool:
    try:
        address = ip_address(host)
    except ValueError:
        return f".{host}".removesuffix(".").endswith(".localhost")
    address = getattr(address, "ipv4_mapped", None) or address
    return address.is_loopback or address.is_unspecified


def _is_in_network(host: str, entry: str) -> bool:
    """Whether an entry of NO_PROXY is a network that contains the host. The standard library matches only names."""
    with suppress(ValueError):
        return ip_address(host) in ip_network(entry.strip(" []"), strict=False)
    return False


def proxy_for(url: httpx.URL) -> httpx.Proxy | None:
    """The proxy that the environment names for a node on another machine."""
    settings = {} if _is_loopback(url.host) else getproxies()
    named = settings.get(url.scheme) or settings.get("all")
    if not named or proxy_bypass(f"{url.host}:{url.port or _DEFAULT_PORTS[url.scheme]}"):
        return None
    if any(_is_in_network(url.host, entry) for entry in settings.get("no", "").split(",")):
        return None
    hint = f"correct it, or add {url.host} to NO_PROXY"
    try:
        proxy = httpx.Proxy(named if "://" in named else f"http://{named}")
    except (ValueError, httpx.InvalidURL):
        raise InvalidInput("the proxy in HTTP_PROXY, HTTPS_PROXY or ALL_PROXY is not valid", hint) from None
    if proxy.url.scheme.startswith("socks") and not find_spec("socksio"):
        raise InvalidInput("the environment specifies a SOCKS proxy", f"install httpx[socks], or {hint}")
    return proxy


def _discard(late: Future[httpcore.NetworkStream]) -> None:
    if not late.exception():
        late.result().close()


class Network(httpcore.NetworkBackend):
    """Makes the connections of one process, which obey the caller's deadline."""

    waits: Waits

    def __init__(self) -> None:
        self._process = os.getpid()
        self.closed = self.waits.event()

    def allowed(self, failure: type[Exception]) -> float:
        """Seconds that the next operation may take."""
        if self._process != os.getpid() or self.closed.is_set():
            raise failure("the connection is closed, or belongs to the parent process")
        if not (seconds := left()):
            raise failure(LATE)
        return seconds

    def turn(self) -> AbstractContextManager[None]:
        """Encloses a request up to the head of its answer."""
        return nullcontext()

    def close(self) -> None:
        self.closed.set()


class ThreadNetwork(Network):
    """Its sockets block, so it also ends the waits on them."""

    waits = THREADS

    def __init__(self) -> None:
        super().__init__()
        self.streams: set[ref[_Stream]] = set()

    def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: str | None = None,
        socket_options: Iterable[Any] | None = None,
    ) -> httpcore.NetworkStream:
        return self.opened(lambda seconds: httpcore.SyncBackend().connect_tcp(host, port, seconds))

    def opened(self, connect: Callable[[float], httpcore.NetworkStream]) -> "_Stream":
        """Connects on a thread that the caller can abandon, because the lookup of a name has no timeout."""
        result: Future[httpcore.NetworkStream] = Future()

        def work(seconds: float) -> None:
            try:
                result.set_result(connect(seconds))
            except Exception as error:
                result.set_exception(httpcore.ConnectError(error) if isinstance(error, ValueError) else error)

        try:
            threading.Thread(target=work, args=[left()], name="quorate-connect", daemon=True).start()
        except RuntimeError:
            # An interpreter that is exiting starts no threads.
            work(left())
        while not result.done():
            if self.closed.is_set() or not left():
                result.add_done_callback(_discard)
                raise httpcore.ConnectTimeout(LATE)
            wait([result], min(left(), _LOOK))
        return _Stream(self, result.result())

    def close(self) -> None:
        super().close()
        for known in self.streams.copy():
            if stream := known():
                # Closing a socket does not wake its reader. The method of SSLSocket would take TLS away under it.
                with suppress(OSError):
                    socket.socket.shutdown(stream.get_extra_info("socket"), socket.SHUT_RDWR)


class _Stream(httpcore.NetworkStream):
    def __init__(self, network: ThreadNetwork, inner: httpcore.NetworkStream) -> None:
        self._network = network
        self._inner = inner
        network.streams.add(ref(self, network.streams.discard))

    def _allowed(self) -> float:
        return self._network.allowed(httpcore.ReadError)

    def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        return self._inner.read(max_bytes, self._allowed())

    def write(self, buffer: bytes, timeout: float | None = None) -> None:
        for at in range(0, len(buffer), _WRITE):
            self._inner.write(buffer[at : at + _WRITE], self._allowed())

    def close(self) -> None:
        self._inner.close()

    def start_tls(
        self, ssl_context: ssl.SSLContext, server_hostname: str | None = None, timeout: float | None = None
    ) -> httpcore.NetworkStream:
        return self._network.opened(lambda seconds: self._inner.start_tls(ssl_context, server_hostname, seconds))

    def get_extra_info(self, info: str) -> Any:
        return self._inner.get_extra_info(info)


class _Body(httpx.SyncByteStream):
    def __init__(self, response: httpcore.Response, done: Callable[[], None]) -> None:
        self._response, self._done = response, done

    def __iter__(self) -> Iterator[bytes]:
        return self._response.iter_stream()

    def close(self) -> None:
        self._response.close()
        self._done()


def _address(url: httpx.URL) -> httpcore.URL:
    return httpcore.URL(scheme=url.raw_scheme, host=url.raw_host, port=url.port, target=url.raw_path)


class Transport(httpx.BaseTransport):
    """The connections of one process to one node. It raises the errors of httpcore.

    The pool of httpcore only makes them: for each request it would look at all connections once for each idle one.
    Their number has no limit, because each stream holds one, and streams would keep calls waiting.
    """

    def __init__(self, network: Network, tls: ssl.SSLContext | None, proxy: httpx.Proxy | None) -> None:
        self._network = network
        self._all: set[httpcore.ConnectionInterface] = set()
        self._idle: deque[httpcore.ConnectionInterface] = deque()
        """The last one was used last."""
        options: dict[str, Any] = {"keepalive_expiry": _IDLE, "ssl_context": tls, "network_backend": network}
        self._maker: httpcore.ConnectionPool
        if proxy:
            kind = httpcore.SOCKSProxy if proxy.url.scheme.startswith("socks") else httpcore.HTTPProxy
            self._maker = kind(_address(proxy.url), proxy.raw_auth, **options)
        else:
            self._maker = httpcore.ConnectionPool(**options)

    def _drop(self, connection: httpcore.ConnectionInterface) -> None:
        self._all.discard(connection)
        connection.close()

    def _keep(self, connection: httpcore.ConnectionInterface) -> None:
        if connection.is_closed():
            self._drop(connection)
        else:
            self._idle.append(connection)

    def _take(self, origin: httpcore.Origin) -> httpcore.ConnectionInterface:
        # Threads share the deque without a lock, so each takes a connection out before it looks at it.
        with suppress(IndexError):
            while (oldest := self._idle.popleft()).has_expired():
                self._drop(oldest)
            self._idle.appendleft(oldest)
            while (newest := self._idle.pop()).has_expired():
                self._drop(newest)
            return newest
        self._all.add(made := self._maker.create_connection(origin))
        return made

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        assert isinstance(request.stream, httpx.SyncByteStream)
        sent = httpcore.Request(
            request.method, _address(request.url), headers=request.headers.raw, content=request.stream
        )
        with self._network.turn():
            connection = self._take(sent.url.origin)
            try:
                response = connection.handle_request(sent)
            except BaseException:
                self._drop(connection)
                raise
        body = _Body(response, lambda: self._keep(connection))
        return httpx.Response(response.status, headers=response.headers, stream=body)

    def close(self) -> None:
        self._network.close()
        for connection in self._all.copy():
            self._drop(connection)
