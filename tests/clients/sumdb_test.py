"""Go's golang.org/x/mod/sumdb, unmodified, takes a group's checkpoints and proofs, and a node cosigns its log."""

import json
import os
import subprocess
import unittest

from harness.network import Network
from harness.node import RELEASED_REVISION, ROOT

# Debian's package has the library, so Go fetches nothing.
GO = {
    "GO111MODULE": "off",
    "GOPROXY": "off",
    "GOPATH": "/usr/share/gocode",
    "GOCACHE": str(ROOT / "target" / "go"),
    "CGO_ENABLED": "0",
}


class Sumdb(unittest.TestCase):
    def test_notes_proofs_and_cosignatures_hold_across_an_upgrade(self) -> None:
        network = Network()
        self.addCleanup(network.stop)
        node = network.start("log")
        url = node.url

        def quorate(*arguments: str) -> str:
            return node.client.text(*arguments, "--output", "json")

        made = node.run("group", "create", "--name", "books", "--consensus", "bft", "--revision", RELEASED_REVISION)
        group = made["group_id"]
        for number in range(8):
            if number == 3:
                quorate("group", "upgrade", group)
            quorate("trx", "post", group, json.dumps({"number": number}), "--wait")

        command = ["go", "run", str(ROOT / "tests/clients/go/sumdb.go"), url, group]
        checked = subprocess.run(command, env=os.environ | GO, capture_output=True, text=True)
        self.assertEqual(checked.returncode, 0, checked.stderr)
        # Two proofs for each block of each size, with at least ten blocks.
        self.assertGreaterEqual(int(checked.stdout), 10 * 11)
