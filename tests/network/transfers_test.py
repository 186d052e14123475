"""Carol sends large files to Dave: through her nginx, a partner's relay, his proxy and his nginx.

Their firewalls reset each connection after a fraction of a file. So a file arrives only if every part of its way
resumes, however fast the machine is.
"""

import filecmp
import os
import re
import shlex
import sys
import unittest
from pathlib import Path

from harness.api import wait_for
from harness.firewalls import PROXY_PORT

from .firm import Firm
from .production import consortium

MIB = 1 << 20
SMALL, LARGE = 4 * MIB, 256 * MIB
RESET_AFTER = 50_000_000
"""The bytes after which a firewall resets a connection."""
GROWTH = LARGE // 3
"""How much more memory a process may need for the large file than for the small one."""


def python(script: str) -> str:
    return shlex.join([sys.executable, "-c", script])


GROUP = """
import os, pathlib, quorate
client = quorate.Client(os.environ["QUORATE_API"], token=os.environ["QUORATE_TOKEN"])
group, key = client.group(pathlib.Path("trade.anchor").read_text()), os.environ["KEY"]
"""
PUT = {
    "command": "quorate kv put invoices $KEY - --detached --reader 'Dave Inc' < file",
    "python": python(GROUP + 'group.put_detached("invoices", key, pathlib.Path("file"), readers=["Dave Inc"])'),
}
GET = {
    "command": "quorate kv get invoices $KEY > file",
    "python": python(GROUP + 'group.get_detached("invoices", key).save("file")'),
}
TUS = """
import hashlib, os, pathlib, sys, requests
from tusclient.client import TusClient

url = f"{os.environ['QUORATE_API']}/api/v1/group/{sys.argv[1]}/app/resumable?map=invoices&key=tus&reader=Dave%20Inc"
headers = {"Authorization": f"Bearer {os.environ['QUORATE_TOKEN']}"}
first = TusClient(url, headers).uploader("file", chunk_size=700_000)
first.upload_chunk()
second = TusClient(url, headers).uploader("file", url=first.url, chunk_size=900_000)
assert second.offset == 700_000, second.offset
second.upload()

sent = pathlib.Path("file").read_bytes()
completion = {"size": len(sent), "sha256": hashlib.sha256(sent).hexdigest()}
while (answer := requests.post(f"{first.url}/completion", json=completion, headers=headers)).status_code == 202:
    pass
assert answer.ok, answer.text
print(answer.json()["upload"]["reference"], end="")
"""


class Call:
    """A client's process, which reaches its firm's node through nginx."""

    def __init__(self, firm: Firm, line: str, key: str) -> None:
        self._printed, self._memory = firm.root / "call.printed", firm.root / "call.kib"
        self._printed.unlink(missing_ok=True)
        authority = "etc/quorate/tls/authority.pem"
        variables = (
            f"KEY={key} QUORATE_API=https://{firm.host} QUORATE_TOKEN=$(cat shop.token) "
            f"SSL_CERT_FILE={authority} REQUESTS_CA_BUNDLE={authority}"
        )
        self._process = firm.begin(f"export {variables}; exec time -f %M -o {self._memory} {line}", self._printed)

    def has_ended(self) -> bool:
        code = self._process.poll()
        assert not code, self._printed.read_text()
        return code == 0

    def finish(self) -> int:
        """Waits for the client's success, and returns its highest memory in bytes."""
        wait_for("the client's end", self.has_ended)
        return 1024 * int(self._memory.read_text())


def proc(firm: Firm, name: str) -> Path:
    assert firm.machine.process
    return Path(f"/proc/{firm.machine.process.pid}/{name}")


def take_peak(firm: Firm) -> int:
    """The node's highest memory since the last call, in bytes."""
    kib = re.findall(r"VmHWM:\s*(\d+)", proc(firm, "status").read_text())[0]
    proc(firm, "clear_refs").write_text("5")
    return 1024 * int(kib)


def received(firm: Firm) -> int:
    """The bytes that the firm's machine has got from other machines."""
    return int(re.findall(r"eth0:\s*(\d+)", proc(firm, "net/dev").read_text())[0])


def reset_long_connections(firm: Firm) -> None:
    """Only the dialer gets the reset. The other end holds a dead connection until it sends something."""
    rules = "".join(
        f"oifname {link} tcp dport {{ 443, {PROXY_PORT} }} tcp flags & rst == 0 ct bytes > {RESET_AFTER} "
        "counter reject with tcp reset; "
        for link in ("lo", "eth0")
    )
    firm.run(f"nft 'table inet resets {{ chain output {{ type filter hook output priority 0; {rules}}}; }}'")
    # The kernel counts only the bytes of connections that are newer than the rule.
    firm.restart()
    firm.repeat("quorate group status trade --strict", "can vote now: 4 of 4")


def resets(firm: Firm) -> list[int]:
    """How many resets the firm's clients have got, and how many its node."""
    return [int(count) for count in re.findall(r"counter packets (\d+)", firm.run("nft list table inet resets"))]


class Transfers(unittest.TestCase):
    def test_files_arrive_whole_with_flat_memory(self) -> None:
        with consortium() as self.firms:
            self.carol, self.dave = self.firms["Carol"], self.firms["Dave"]
            for firm in (self.carol, self.dave):
                reset_long_connections(firm)
            for client in PUT:
                self.send_through_faults(client)
            self.send_with_a_stock_tus_client()
            for firm in (self.carol, self.dave):
                self.assertNotIn("temporary file", (firm.root / "nginx.errors").read_text())

    def send_through_faults(self, client: str) -> None:
        small = self.send(client, SMALL, kills_reader=False)
        before = resets(self.carol) + resets(self.dave)
        large = self.send(client, LARGE, kills_reader=True)
        for earlier, now in zip(before, resets(self.carol) + resets(self.dave), strict=True):
            self.assertGreater(now, earlier, "a part of the way has had no reset")
        growth = {process: (large[process] - small[process]) // MIB for process in small}
        print(f"{client}: growth in MiB: {growth}", file=sys.stderr)
        self.assertLess(max(growth.values()), GROWTH // MIB, growth)

    def send(self, client: str, size: int, *, kills_reader: bool) -> dict[str, int]:
        """Returns the highest memory of each node and client."""
        key = f"{client}-{size}"
        self.make_file(size)
        for firm in self.firms.values():
            take_peak(firm)
        start = received(self.dave)
        put = Call(self.carol, PUT[client], key)
        before_kill = 0
        if kills_reader:
            wait_for("half of the file at Dave", lambda: put.has_ended() or received(self.dave) > start + size // 2)
            before_kill = take_peak(self.dave)
            self.dave.machine.kill()
            self.assertFalse(put.has_ended(), "the write has ended before its reader had the file")
            self.dave.restart()
            # Opening the keystore takes more memory than any transfer.
            take_peak(self.dave)
        peaks = {"writer": put.finish(), "reader": self.read(client, key)}
        peaks |= {name: take_peak(firm) for name, firm in self.firms.items()}
        peaks["Dave"] = max(peaks["Dave"], before_kill)
        return peaks

    def send_with_a_stock_tus_client(self) -> None:
        self.make_file(SMALL)
        operator = {"Authorization": f"Bearer {self.carol.token}"}
        group = self.carol.machine.api.get("/api/v1/groups", headers=operator)["groups"][0]["group_id"]
        Call(self.carol, f"{python(TUS)} {group} > reference", "tus").finish()
        Call(self.carol, "quorate kv put invoices $KEY - < reference", "tus").finish()
        self.read("command", "tus")

    def make_file(self, size: int) -> None:
        with (self.carol.root / "file").open("wb") as file:
            for _ in range(size // MIB):
                file.write(os.urandom(MIB))

    def read(self, client: str, key: str) -> int:
        """Checks that Dave gets Carol's file, and returns his client's highest memory."""
        self.dave.repeat(f"quorate kv get invoices {key} --reference")
        memory = Call(self.dave, GET[client], key).finish()
        self.assertTrue(filecmp.cmp(self.carol.root / "file", self.dave.root / "file", shallow=False))
        return memory
