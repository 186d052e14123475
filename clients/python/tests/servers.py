"""The servers of clients/testbed/run.py."""

import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import unittest

import httpx

import quorate
from stand_in import StandIn

NODE, OTHER_NODE, LIAR = (os.environ[f"TEST_{name}"] for name in ("NODE", "OTHER_NODE", "LIAR"))
M = "public:m"


def command(*arguments, node=NODE):
    """Runs the program against a node, and returns its JSON."""
    done = subprocess.run(
        [os.environ["QUORATE_BIN"], "--output", "json", *arguments], env={"QUORATE_API": node}, capture_output=True
    )
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def api(group, path, body=None, node=NODE):
    """The JSON of a path of a group."""
    answer = httpx.request("POST" if body else "GET", f"{node}/api/v1/group/{group.id}{path}", json=body, timeout=60)
    return answer.raise_for_status().json()


def without_anchor(seed):
    """A seed as earlier releases have given it out."""
    return re.sub("&anchor=[^&]*", "", seed)


def verify_offline(kind, proof, seed):
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump(proof, file)
        file.flush()
        return command("verify", kind, file.name, "--seed", seed)


def free_port():
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        return free.getsockname()[1]


class OwnNode:
    """A node that a test may stop, copy and start again at the same address."""

    def __init__(self, case, peer=None, copy_of=None, variables=()):
        self.variables = dict(variables)
        self.folder = case.enterContext(tempfile.TemporaryDirectory())
        self.data = f"{self.folder}/data"
        self.peers = ("--peer", peer.address) if peer else ()
        if copy_of:
            shutil.copytree(copy_of, self.data)
        self.url = f"http://127.0.0.1:{free_port()}"
        self.start()
        case.addCleanup(self.stop)

    def _run(self, *arguments):
        return subprocess.Popen(
            [os.environ["QUORATE_BIN"], *arguments, "--data-dir", self.data, "--output", "json"],
            env={"QUORATE_KEYSTORE_PASSWORD": "a password for tests", "QUORATE_KEYSTORE_WORK_FACTOR": "4"}
            | self.variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )

    def start(self):
        addresses = "--api-listen", self.url.removeprefix("http://"), "--listen", "/ip4/127.0.0.1/tcp/0"
        self.process = self._run("node", "run", "--exit-with-parent", *addresses, *self.peers)
        self.address = json.loads(self.process.stdout.readline())["listen"][0]

    def stop(self):
        if self.process.returncode is None:
            self.process.communicate(timeout=60)

    def recover(self):
        self.process = self._run("recover", "--yes")
        self.stop()
        assert self.process.returncode == 0


class Case(unittest.TestCase):
    def client(self, url=NODE, **options):
        return self.enterContext(quorate.Client(url, **options))

    def create(self, protocol="bft", **options):
        return self.client().create_group("a test", protocol, **options)

    def create_in_format(self, block_format, protocol="poa"):
        return self.create(protocol, block_format=block_format)

    def stand_in(self, *interfere, node=NODE, **options):
        return self.enterContext(StandIn(node, *interfere, **options))

    def through(self, interfere, group, timeout=30, **options):
        """The group behind a stand-in, which is `self.server`."""
        self.server = self.stand_in(interfere)
        return self.client(self.server.url, timeout=timeout).group(group.seed, **options)

    def lying(self, lie, group, **options):
        return self.client(f"{LIAR}/{lie}").group(group.seed, **options)

    def refuses(self, why):
        return self.assertRaisesRegex(quorate.VerificationFailed, why)


def for_each(*protocols):
    """Runs a test with a new group of each protocol. A block format may follow a slash."""

    def decorate(test):
        def run(self):
            for kind in protocols:
                self.protocol, _, block_format = kind.partition("/")
                self.format = int(block_format) if block_format else None
                with self.subTest(kind):
                    test(self, self.create(self.protocol, block_format=self.format))

        return run

    return decorate
