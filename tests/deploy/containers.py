"""Runs programs as a container engine would: with their own network, user and read-only root, and no shell.

The tests need namespaces of their own, which deploy/deploy.mk makes. So they reach nothing outside, and the kernel
removes all processes, links and files when they end.
"""

import itertools
import os
import shlex
import shutil
import subprocess
import threading
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from .common import LAB, PATIENCE, run

DATA = "/var/lib/quorate"
_NUMBERS = itertools.count(2)


@dataclass(frozen=True)
class Image:
    program: Path
    arguments: list[str]
    user: int
    environment: dict[str, str]


def quorate_image() -> Image:
    """What docs/operate/containers.md promises of the image."""
    environment = {
        "TMPDIR": DATA,
        "QUORATE_DATA_DIR": f"{DATA}/data",
        "QUORATE_API_LISTEN": "0.0.0.0:8002",
        "QUORATE_NETWORK_LISTEN": "/ip4/0.0.0.0/tcp/7002,/ip4/0.0.0.0/udp/7002/quic-v1",
        # Not of the image: it saves a second at each start.
        "QUORATE_KEYSTORE_WORK_FACTOR": "4",
    }
    return Image(Path(os.environ["QUORATE_BIN"]), ["node", "run"], 65532, environment)


@cache
def enter_lab() -> None:
    assert os.getpid() == 1, "these tests mount and change networks: run them by `make test-deploy`"
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run")
    LAB.mkdir()
    run("ip", "link", "set", "lo", "up")
    # Networks stay apart, whatever the machine's own setting is.
    Path("/proc/sys/net/ipv4/ip_forward").write_text("0")


def volume(name: str, user: int, group: int, mode: int = 0o755) -> Path:
    """A folder that outlasts its containers."""
    folder = LAB / "volumes" / name
    folder.mkdir(parents=True, exist_ok=True)
    os.chown(folder, user, group)
    folder.chmod(mode)
    return folder


class Network:
    """A bridge, on which the test has the address `gateway`, and the names that its containers can resolve."""

    def __init__(self) -> None:
        enter_lab()
        number = next(_NUMBERS)
        self.bridge, self.prefix, self.gateway = f"bridge{number}", f"10.{number}.0", f"10.{number}.0.1"
        self.folder = LAB / self.bridge
        self.folder.mkdir()
        self.publish({})
        run("ip", "link", "add", self.bridge, "up", "type", "bridge", "forward_delay", 0)
        run("ip", "address", "add", f"{self.gateway}/24", "dev", self.bridge)

    def publish(self, names: dict[str, str]) -> None:
        self.names = names
        (self.folder / "new").write_text("".join(f"{address} {name}\n" for name, address in names.items()))
        (self.folder / "new").replace(self.folder / "hosts")

    def new_address(self) -> str:
        """One that nothing has had before."""
        return f"{self.prefix}.{next(_NUMBERS)}"

    def add_address(self) -> str:
        """Gives the test a further address in this network."""
        address = self.new_address()
        run("ip", "address", "add", f"{address}/24", "dev", self.bridge)
        return address


class Container:
    def __init__(
        self,
        network: Network,
        image: Image,
        arguments: list[str],
        environment: dict[str, str],
        mounts: dict[str, tuple[Path, bool]],
        user: tuple[int, int] | None = None,
    ) -> None:
        """`mounts` has, for each path inside, its source and whether it is read-only."""
        self.address = network.new_address()
        self._link = "veth" + self.address.rsplit(".", 1)[1]
        folder = LAB / self._link
        root, self.log, self._net = folder / "root", folder / "log", folder / "net"
        program = f"/usr/bin/{image.program.name}"
        system = {program: image.program, "/usr/lib": Path("/usr/lib"), "/etc/names": network.folder}
        system |= {"/usr/lib64": Path("/usr/lib64")} if Path("/usr/lib64").exists() else {}
        mounts = {path: (source, True) for path, source in system.items()} | mounts
        mounts |= {path: (Path(path), False) for path in ("/proc", "/dev/null", "/dev/urandom")}
        for path, (source, _) in mounts.items():
            inside = root / path[1:]
            inside.parent.mkdir(parents=True, exist_ok=True)
            inside.mkdir() if source.is_dir() else inside.touch()
        for link, target in {"lib": "usr/lib", "lib64": "usr/lib64", "etc/hosts": "names/hosts"}.items():
            (root / link).symlink_to(target)
        run("mount", "--bind", "-o", "ro", root, root)
        for path, (source, read_only) in mounts.items():
            run("mount", "--bind", "-o", "ro" if read_only else "rw", source, root / path[1:])

        self._net.touch()
        run("unshare", f"--net={self._net}", "true")
        run("ip", "link", "add", self._link, "type", "veth", "peer", "name", "eth0", "netns", self._net)
        run("ip", "link", "set", self._link, "master", network.bridge, "up")
        steps = f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n"
        run("nsenter", f"--net={self._net}", "ip", "-batch", "-", stdin=steps)

        uid, gid = user or (image.user, image.user)
        nsenter = [str(shutil.which("nsenter")), f"--net={self._net}", f"--root={root}", f"--wd={root}"]
        variables = {"PATH": "/usr/bin"} | image.environment | environment
        self.enter = ["env", "-i", *(f"{name}={value}" for name, value in variables.items())]
        self.enter += [*nsenter, f"--setuid={uid}", f"--setgid={gid}"]
        """Runs the command that follows it inside the container."""
        self._command = [*self.enter, program, *(arguments or image.arguments)]

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(self._command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        threading.Thread(target=self.process.wait, daemon=True).start()

    def stop(self) -> int:
        """Returns the exit code."""
        self.process.terminate()
        return self.process.wait(PATIENCE)

    def connect(self, connected: bool) -> None:
        run("ip", "link", "set", self._link, "up" if connected else "down")

    def drop_peers(self) -> None:
        """From now on the container reaches only the test."""
        gateway = self.address.rsplit(".", 1)[0] + ".1"
        steps = f"route flush dev eth0\nroute add {gateway} dev eth0\n"
        run("nsenter", f"--net={self._net}", "ip", "-batch", "-", stdin=steps)

    def quorate(self, words: str, stdin: str = "") -> str:
        return run(*self.enter, "quorate", *shlex.split(words), stdin=stdin).strip()


def exec_function(containers: dict[str, Container]) -> str:
    """Defines `inside NAME COMMAND...` for bash."""
    cases = "".join(f'{name}) {shlex.join(one.enter)} "${{@:2}}";;\n' for name, one in containers.items())
    return f"inside() {{ case $1 in\n{cases}*) return 1;; esac; }}\n"
