"""Delays the packets that reach a machine. It uses a TAP device, because the kernels of many containers lack netem."""

import fcntl
import os
import select
import struct
import subprocess
import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .lab import Machine

_TUNSETIFF, _IFF_TAP, _IFF_NO_PI = 0x400454CA, 0x2, 0x1000
_ADDRESS = "02:00:00:00:00:01"


def _carry(tap: int, seconds: float, stop: threading.Event) -> None:
    """Gives each frame back to the device after the delay, addressed to the device itself."""
    address = bytes.fromhex(_ADDRESS.replace(":", ""))
    frames: deque[tuple[float, bytes]] = deque()
    while frames or not stop.is_set():
        pause = frames[0][0] - time.monotonic() if frames else 0.1
        if pause <= 0:
            os.write(tap, address + frames.popleft()[1][len(address) :])
        elif select.select([tap], [], [], pause)[0]:
            frames.append((time.monotonic() + seconds, os.read(tap, 1 << 16)))


@contextmanager
def distant(machine: Machine, seconds: float) -> Iterator[None]:
    """Delays what the other machines send to this one. Its own clients are not affected."""

    def run(command: str) -> None:
        with machine.entered():
            subprocess.run(command.split(), check=True)

    with machine.entered():
        tap = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(tap, _TUNSETIFF, struct.pack("16sH22x", b"far", _IFF_TAP | _IFF_NO_PI))
        # The packets arrive on another device than the one by which their answers leave.
        for device in ("all", "far"):
            Path(f"/proc/sys/net/ipv4/conf/{device}/rp_filter").write_text("0")
    run(f"ip link set far address {_ADDRESS} up")
    stop = threading.Event()
    carrier = threading.Thread(target=_carry, args=(tap, seconds, stop), daemon=True)
    carrier.start()
    run("tc qdisc add dev eth0 ingress")
    try:
        run("tc filter add dev eth0 ingress protocol ip u32 match u32 0 0 action mirred egress redirect dev far")
        yield
    finally:
        run("tc qdisc delete dev eth0 ingress")
        stop.set()
        carrier.join()
        os.close(tap)
