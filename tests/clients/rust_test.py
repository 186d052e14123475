"""A new Rust program can depend on the client and on the latest releases of the libraries that the client uses."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class RustClientTest(unittest.TestCase):
    def cargo(self, directory, *arguments):
        done = subprocess.run(["cargo", *arguments], cwd=directory, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def libraries(self):
        """What the client and the crates below it require from the registry."""
        metadata = json.loads(self.cargo(ROOT, "metadata", "--no-deps", "--format-version=1"))
        packages = {package["name"]: package for package in metadata["packages"]}
        found = set()
        waiting = ["quorate-client"]
        while waiting:
            for dependency in packages[waiting.pop()]["dependencies"]:
                if dependency["kind"] == "dev":
                    continue
                if dependency["name"] in packages:
                    waiting.append(dependency["name"])
                else:
                    found.add(dependency["name"])
        return sorted(found)

    def test_the_client_resolves_beside_the_latest_libraries(self):
        libraries = self.libraries()
        self.assertIn("serde_json", libraries)
        with tempfile.TemporaryDirectory() as program:
            self.cargo(program, "init", "--vcs=none", "--name=shop")
            # `cargo add` requires at least the latest release.
            self.cargo(program, "add", *libraries)
            self.cargo(program, "add", "--path", str(ROOT / "crates/client"))
            self.cargo(program, "generate-lockfile")
            self.assertIn('name = "quorate-client"', Path(program, "Cargo.lock").read_text())
