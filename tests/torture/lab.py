"""Machines on one switch. Each has a network namespace, a small disk, a clock, and one node.

The whole run has its own namespaces for network, mounts and process ids. So nothing can be reached from outside,
and the kernel removes all links, disks and processes when the run ends, however it ends.
"""

import ctypes
import json
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from .api import PATIENCE, Api, Failure, NotYet, until

_LIBC = ctypes.CDLL(None, use_errno=True)
_NEW_MOUNTS, _NEW_PIDS, _NEW_NET = 0x20000, 0x20000000, 0x40000000
_PR_SET_PDEATHSIG = 1
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_API_PORT, _PEER_PORT = 8002, 7002
_DISK = 512 << 20
_SETTINGS = {
    "QUORATE_KEYSTORE_PASSWORD": "torture",
    "QUORATE_KEYSTORE_WORK_FACTOR": "4",
    # Small enough that a run of minutes closes ledger files and writes snapshots.
    "QUORATE_SERVICE_LEDGER_CHUNK_SIZE": "200KB",
    "QUORATE_SERVICE_SNAPSHOTS_TX_COUNT": "200",
    "QUORATE_PARALLEL_SEND_INTERVAL": "500ms",
    # Smaller than the states, so that they lie in files.
    "QUORATE_MEMORY_CACHE": "32KB",
    "NO_COLOR": "1",
}


def _system(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def shell(*words: object) -> None:
    subprocess.run([str(word) for word in words], check=True)


def isolate() -> None:
    """Returns in a child with new namespaces, where each stop signal raises KeyboardInterrupt once."""
    try:
        _system(_LIBC.unshare(_NEW_MOUNTS | _NEW_PIDS | _NEW_NET))
    except OSError as error:
        sys.exit(f"torture: cannot make namespaces ({error}). Run it as root; a container needs --privileged")
    if child := os.fork():
        for number in _SIGNALS:
            signal.signal(number, lambda *_: os.kill(child, signal.SIGTERM))
        os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))

    def interrupt(*_: object) -> None:
        # Ctrl-C reaches both processes, and the second signal must not interrupt the cleanup.
        for number in _SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        raise KeyboardInterrupt

    for number in _SIGNALS:
        signal.signal(number, interrupt)
    _system(_LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL))
    shell("mount", "--make-rprivate", "/")
    shell("mount", "-t", "proc", "proc", "/proc")
    shell("ip", "link", "add", "switch", "up", "type", "bridge", "forward_delay", 0, "stp_state", 0)
    shell("nft", "add table bridge lab; add chain bridge lab faults { type filter hook forward priority 0; }")


class Machine:
    def __init__(self, name: str, number: int, folder: Path, program: str) -> None:
        self.name, self.program = name, program
        self.address = f"10.77.0.{number}"
        self.log = folder / f"{name}.log"
        self.disk = folder / f"{name}.disk"
        self.data = self.disk / "data"
        self.api = Api(_API_PORT, self._socket)
        self.peers: list[str] = []
        self.process: subprocess.Popen[bytes] | None = None
        self._folder = folder
        self._clock = folder / f"{name}.clock"
        self._clock.write_bytes(bytes(8))
        self.disk.mkdir()
        shell("mount", "-t", "tmpfs", "-o", f"size={_DISK}", "tmpfs", self.disk)
        self._switch = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        _system(_LIBC.unshare(_NEW_NET))
        self._net = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self._inside = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{self._net}"]
        switch = f"/proc/{os.getpid()}/fd/{self._switch}"
        shell("ip", "link", "add", "eth0", "type", "veth", "peer", "name", name, "netns", switch)
        shell("ip", "address", "add", f"{self.address}/24", "dev", "eth0")
        for link in ("lo", "eth0"):
            shell("ip", "link", "set", link, "up")
        _system(_LIBC.setns(self._switch, _NEW_NET))
        shell("ip", "link", "set", name, "master", "switch", "up")

    def _socket(self) -> socket.socket:
        """A socket of this machine. So clients reach their node also while it is cut off from the others."""
        self.enter()
        try:
            return socket.socket()
        finally:
            self.leave()

    def enter(self) -> None:
        """Moves the calling thread into this machine's network."""
        _system(_LIBC.setns(self._net, _NEW_NET))

    def leave(self) -> None:
        _system(_LIBC.setns(self._switch, _NEW_NET))

    def _environment(self) -> dict[str, str]:
        return {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")} | _SETTINGS

    def start(self) -> None:
        """Starts the node unless it runs, and does not wait for it."""
        if self.process:
            return
        command = [*self._inside, self.program, "node", "run", "--data-dir", str(self.data)]
        command += ["--api-listen", f"127.0.0.1:{_API_PORT}", "--listen", f"/ip4/{self.address}/tcp/{_PEER_PORT}"]
        command += [word for peer in self.peers for word in ("--peer", peer)]
        more = {"LD_PRELOAD": str(self._folder / "clock.so"), "CLOCK": str(self._clock)}
        more["QUORATE_LOG_LEVEL"] = os.environ.get("QUORATE_TEST_LOG", "info")
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                command,
                env=self._environment() | more,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def check_alive(self) -> None:
        if self.process and self.process.poll() is not None:
            raise Failure(f"{self.name} has ended by itself with code {self.process.returncode}")

    def ready(self) -> str:
        """Waits until the node answers, and returns its address for peers."""

        def look() -> str:
            self.check_alive()
            return f"/ip4/{self.address}/tcp/{_PEER_PORT}/p2p/{self.api.get('/api/v1/network')['peer_id']}"

        return until(f"the API of {self.name}", look)

    def send(self, number: int) -> None:
        if self.process:
            self.process.send_signal(number)

    def kill(self) -> None:
        self.check_alive()
        if process := self.process:
            process.kill()
            process.wait()
        self.process = None

    def stop(self) -> None:
        """Stops the node as a service manager does."""
        self.check_alive()
        assert (process := self.process)
        process.terminate()

        def look() -> None:
            if process.poll() is None:
                raise NotYet("it still runs")

        until(f"the end of {self.name}", look)
        self.process = None
        if process.returncode:
            raise Failure(f"{self.name} has stopped with code {process.returncode}")

    def run(self, *words: object, program: str | None = None) -> Any:
        """Runs a command on this machine, and returns what it prints. Raises NotYet if it fails."""
        command = [*self._inside, program or self.program, "--output", "json", *map(str, words)]
        try:
            done = subprocess.run(command, env=self._environment(), capture_output=True, text=True, timeout=PATIENCE)
        except subprocess.TimeoutExpired as error:
            raise NotYet(str(error)) from None
        if done.returncode:
            shown = " ".join(str(word)[:60] for word in words)
            raise NotYet(f"`quorate {shown}` on {self.name}: {(done.stdout + done.stderr)[-1500:]}")
        return json.loads(done.stdout)

    def set_clock(self, ahead: int) -> None:
        """Makes the node's time of day jump. The clock of the real machine stays."""
        with self._clock.open("r+b") as file:
            file.write(struct.pack("q", ahead))

    def fill_disk(self) -> None:
        """Takes all free space. The disk shrinks first, because its content takes real memory."""
        shell("mount", "-o", f"remount,size={shutil.disk_usage(self.disk).used + (16 << 20)}", self.disk)
        with (self.disk / "ballast").open("ab", buffering=0) as ballast, suppress(OSError):
            while True:
                ballast.write(bytes(1 << 20))

    def free_disk(self) -> None:
        (self.disk / "ballast").unlink(missing_ok=True)
        shell("mount", "-o", f"remount,size={_DISK}", self.disk)

    def throttle(self, kbit: int) -> None:
        """Limits both directions of the link, with a queue of two seconds, and loses a twentieth of the packets."""
        bucket = ["root", "tbf", "rate", f"{kbit}kbit", "burst", "8kb", "latency", "2s"]
        shell("tc", "qdisc", "replace", "dev", self.name, *bucket)
        shell(*self._inside, "tc", "qdisc", "replace", "dev", "eth0", *bucket)
        shell("nft", f'add rule bridge lab faults oifname "{self.name}" numgen random mod 20 == 0 drop')

    def unthrottle(self) -> None:
        for inside, link in (([], self.name), (self._inside, "eth0")):
            # It fails if the link has no limit.
            subprocess.run([*inside, "tc", "qdisc", "delete", "dev", link, "root"], stderr=subprocess.DEVNULL)

    def remove(self, keep_data: bool) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
        if keep_data and self.data.exists():
            shutil.copytree(self.data, self._folder / f"{self.name}.data")
        shell("umount", "--lazy", self.disk)
        self.disk.rmdir()
        shell("ip", "link", "delete", self.name)

    def close(self) -> None:
        """Releases the namespace, when no client uses it any more."""
        os.close(self._net)
        os.close(self._switch)


def build_clock(folder: Path) -> None:
    shell("cc", "-shared", "-fPIC", "-o", folder / "clock.so", Path(__file__).parents[1] / "clock.c")


def drop(senders: Iterable[str], receivers: Iterable[str]) -> None:
    """Lets the switch drop these packets. Neither side gets an error."""
    ports = [", ".join(f'"{name}"' for name in names) for names in (senders, receivers)]
    shell("nft", f"add rule bridge lab faults iifname {{ {ports[0]} }} oifname {{ {ports[1]} }} drop")


def drop_nothing() -> None:
    shell("nft", "flush chain bridge lab faults")
