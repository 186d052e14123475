"""Machines on one switch. Each has a network namespace, a clock, one node, and on request a small disk.

A program calls `isolate` once, and then has its own namespaces for network, mounts and process ids. So nothing can be
reached from outside, and the kernel removes all links, disks and processes when the program ends, however it ends.
"""

import ctypes
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Self

from .node import ROOT, Node, Program

_LIBC = ctypes.CDLL(None, use_errno=True)
_NEW_MOUNTS, _NEW_PIDS, _NEW_NET = 0x20000, 0x20000000, 0x40000000
_PR_SET_PDEATHSIG = 1
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_API_PORT, PEER_PORT = 8002, 7002
_OWN_NET = "/proc/thread-self/ns/net"


def _system(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _shell(*words: object) -> None:
    subprocess.run([str(word) for word in words], check=True)


def _path_of(descriptor: int) -> str:
    return f"/proc/{os.getpid()}/fd/{descriptor}"


def isolate() -> None:
    """Returns in a child with new namespaces, where each stop signal raises KeyboardInterrupt once."""
    try:
        _system(_LIBC.unshare(_NEW_MOUNTS | _NEW_PIDS | _NEW_NET))
    except OSError as error:
        sys.exit(f"cannot make namespaces ({error}). Run this as root; a container needs --privileged")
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
    # The proxy of the real machine is out of reach now.
    for variable in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[variable]
    _shell("mount", "--make-rprivate", "/")
    _shell("mount", "-t", "proc", "proc", "/proc")
    _shell("ip", "link", "add", "switch", "up", "type", "bridge", "forward_delay", 0, "stp_state", 0)
    _shell("nft", "add table bridge lab; add chain bridge lab faults { type filter hook forward priority 0; }")


def build_clock(folder: Path) -> None:
    """Makes `clock.so`, which tests/clock.c describes."""
    _shell("cc", "-shared", "-fPIC", "-o", folder / "clock.so", ROOT / "tests/clock.c")


class Machine(Node):
    """A node on a machine of its own. Its commands run there, too. `Lab.add` makes one."""

    def __init__(
        self, name: str, ip: str, folder: Path, program: Program, kind: str, disk: int | None, any_interface: bool
    ) -> None:
        self.name, self.ip = name, ip
        self._folder, self._disk, self._disk_size = folder, folder / f"{name}.disk", disk
        self._disk.mkdir()
        if disk:
            _shell("mount", "-t", "tmpfs", "-o", f"size={disk}", "tmpfs", self._disk)
        self._clock = folder / f"{name}.clock"
        self._clock.write_bytes(bytes(8))
        self._switch = os.open(_OWN_NET, os.O_RDONLY)
        _system(_LIBC.unshare(_NEW_NET))
        self._net = os.open(_OWN_NET, os.O_RDONLY)
        self._nsenter = ["nsenter", f"--net={_path_of(self._net)}"]
        _shell("ip", "link", "add", "eth0", "type", "veth", "peer", "name", name, "netns", _path_of(self._switch))
        _shell("ip", "address", "add", f"{ip}/16", "dev", "eth0")
        for link in ("lo", "eth0"):
            _shell("ip", "link", "set", link, "up")
        _system(_LIBC.setns(self._switch, _NEW_NET))
        _shell("ip", "link", "set", name, "master", "switch", "up")
        program = program.having(LD_PRELOAD=str(folder / "clock.so"), CLOCK=str(self._clock))
        super().__init__(
            self._disk / "data",
            program=replace(program, wrapper=[*self._nsenter, *program.wrapper]),
            kind=kind,
            host="0.0.0.0" if any_interface else ip,
            api_port=_API_PORT,
            peer_port=PEER_PORT,
            log=folder / f"{name}.log",
            new_socket=self._socket,
        )

    @property
    def address(self) -> str:
        return f"/ip4/{self.ip}/tcp/{PEER_PORT}/p2p/{self.peer_id}"

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Moves the calling thread, and the threads that it starts, into this machine's network."""
        with Path(_OWN_NET).open("rb") as before:
            _system(_LIBC.setns(self._net, _NEW_NET))
            try:
                yield
            finally:
                _system(_LIBC.setns(before.fileno(), _NEW_NET))

    def _socket(self) -> socket.socket:
        """A socket of this machine. So clients reach their node also while it is cut off from the others."""
        with self.entered():
            return socket.socket()

    def move(self, ip: str) -> None:
        """Gives the machine another address in 10.77.0.0/16. Only a node that listens on any interface follows."""
        self.ip = ip
        _shell(*self._nsenter, "ip", "address", "flush", "dev", "eth0")
        _shell(*self._nsenter, "ip", "address", "add", f"{ip}/16", "dev", "eth0")

    def set_clock(self, ahead: int) -> None:
        """Makes the machine's time of day jump to so many seconds ahead. The clock of the real machine stays."""
        with self._clock.open("r+b") as file:
            file.write(struct.pack("q", ahead))

    def fill_disk(self) -> None:
        """Takes all free space. The disk shrinks first, because its content takes real memory."""
        assert self._disk_size, "only a machine with a disk of its own can fill it"
        _shell("mount", "-o", f"remount,size={shutil.disk_usage(self._disk).used + (16 << 20)}", self._disk)
        with (self._disk / "ballast").open("ab", buffering=0) as ballast, suppress(OSError):
            while True:
                ballast.write(bytes(1 << 20))

    def throttle(self, kbit: int) -> None:
        """Limits both directions of the link, with a queue of two seconds, and loses a twentieth of the packets."""
        bucket = ["root", "tbf", "rate", f"{kbit}kbit", "burst", "8kb", "latency", "2s"]
        _shell("tc", "qdisc", "replace", "dev", self.name, *bucket)
        _shell(*self._nsenter, "tc", "qdisc", "replace", "dev", "eth0", *bucket)
        _shell("nft", f'add rule bridge lab faults oifname "{self.name}" numgen random mod 20 == 0 drop')

    def _heal(self) -> None:
        for inside, link in (([], self.name), (self._nsenter, "eth0")):
            # It fails if the link has no limit.
            subprocess.run([*inside, "tc", "qdisc", "delete", "dev", link, "root"], stderr=subprocess.DEVNULL)
        if (ballast := self._disk / "ballast").exists():
            ballast.unlink()
            _shell("mount", "-o", f"remount,size={self._disk_size}", self._disk)
        self.set_clock(0)
        self.thaw()

    def _remove(self, keep_data: bool) -> None:
        self.kill()
        if keep_data and self.data.exists():
            shutil.move(self.data, self._folder / f"{self.name}.data")
        if self._disk_size:
            _shell("umount", "--lazy", self._disk)
        shutil.rmtree(self._disk)
        _shell("ip", "link", "delete", self.name)
        os.close(self._net)
        os.close(self._switch)


class Lab:
    """The machines on the switch that `isolate` has made. A program has one lab at a time.

    The folder gets each node's log, and if `with Lab(folder)` ends with an exception, also its data directory.
    """

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.machines: dict[str, Machine] = {}
        self.cleanup = ExitStack()
        """What the lab undoes at its end."""
        self._added = 0
        build_clock(folder)

    def add(
        self, name: str, program: Program, *, kind: str = "node", disk: int | None = None, any_interface: bool = False
    ) -> Machine:
        """Adds a machine at 10.77.0.1, 10.77.0.2 and so on, and does not start its node.

        `disk` is the size in bytes of a disk of its own, which lies in memory.
        """
        self._added += 1
        program = program.having(QUORATE_LOG_LEVEL=os.environ.get("QUORATE_TEST_LOG", "info"), NO_COLOR="1")
        self.machines[name] = Machine(name, f"10.77.0.{self._added}", self.folder, program, kind, disk, any_interface)
        return self.machines[name]

    def serve(self, machine: Machine, *command: str | Path) -> None:
        """Runs a server on a machine until the lab ends. The folder gets what it prints."""
        with machine.entered(), (self.folder / f"{machine.name}.{command[0]}").open("ab") as printed:
            server = subprocess.Popen(command, stdout=printed, stderr=printed, start_new_session=True)
        self.cleanup.callback(server.wait)
        self.cleanup.callback(server.kill)

    def remove(self, name: str, keep_data: bool = False) -> None:
        """Kills the node and takes its machine away. No thread may use the machine any more."""
        self.machines.pop(name)._remove(keep_data)

    def cut(self, *names: str, one_way: bool = False) -> None:
        """Lets the switch drop the packets between these machines and all others. Neither side gets an error.

        With `one_way` these machines still receive.
        """
        island = _ports(names)
        _shell("nft", f"add rule bridge lab faults iifname {island} oifname != {island} drop")
        if not one_way:
            _shell("nft", f"add rule bridge lab faults iifname != {island} oifname {island} drop")

    def set_firewalls(self, closed: Iterable[str] = (), blocked: Iterable[tuple[str, str]] = ()) -> str:
        """Replaces the rules of all firewalls in one step, and returns the commands that `nft` has got for that.

        `closed` machines accept no new connection, and `blocked` pairs exchange no packet. `heal` changes neither.
        """
        dropped = [f'oifname "{name}" tcp flags & (syn | ack) == syn' for name in closed]
        dropped += [f"iifname {_ports(pair)} oifname {_ports(pair)}" for pair in blocked]
        commands = [
            "add chain bridge lab firewalls { type filter hook forward priority 0; }",
            "flush chain bridge lab firewalls",
            *(f"add rule bridge lab firewalls {packets} drop" for packets in dropped),
        ]
        _shell("nft", text := "; ".join(commands))
        return text

    def heal(self) -> None:
        """Ends all cuts, slow links, full disks, wrong clocks and freezes. It starts no node."""
        _shell("nft", "flush chain bridge lab faults")
        for machine in self.machines.values():
            machine._heal()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failed: object, *_: object) -> None:
        self.cleanup.close()
        for name in list(self.machines):
            self.remove(name, keep_data=bool(failed))
        self.heal()
        self.set_firewalls()


def _ports(names: Iterable[str]) -> str:
    return "{ " + ", ".join(f'"{name}"' for name in names) + " }"
