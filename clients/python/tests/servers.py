"""The servers of clients/testbed/run.py."""

import json
import os
import subprocess
import tempfile
import unittest

import quorate

NODE, OTHER_NODE, LIAR = (os.environ[f"TEST_{name}"] for name in ("NODE", "OTHER_NODE", "LIAR"))
M = "public:m"


def command(*arguments):
    """Runs the program against the first node, and returns its JSON."""
    done = subprocess.run(
        [os.environ["QUORATE_BIN"], "--output", "json", *arguments], env={"QUORATE_API": NODE}, capture_output=True
    )
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def verify_offline(kind, proof, seed):
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump(proof, file)
        file.flush()
        return command("verify", kind, file.name, "--seed", seed)


class Case(unittest.TestCase):
    def client(self, url=NODE, **options):
        return self.enterContext(quorate.Client(url, **options))

    def create(self, protocol="bft", **options):
        return self.client().create_group("a test", protocol, **options)

    def lying(self, lie, group, **options):
        return self.client(f"{LIAR}/{lie}").group(group.seed, **options)

    def refuses(self, why):
        return self.assertRaisesRegex(quorate.VerificationFailed, why)


def for_each(*protocols):
    """Runs a test with a new group of each protocol."""

    def decorate(test):
        def run(self):
            for self.protocol in protocols:
                with self.subTest(self.protocol):
                    test(self, self.create(self.protocol))

        return run

    return decorate
