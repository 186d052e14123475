"""What earlier releases stored opens whole, and what they offered is still there."""

import os
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
BINARY = os.environ["QUORATE_BIN"]
TYPESCRIPT = HERE.parents[1] / "clients/typescript/dist/index.js"


class Releases(unittest.TestCase):
    def check(self, script, *arguments):
        command = [sys.executable, "-B", HERE / script, "check", BINARY, *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_what_nodes_and_applications_stored_opens_whole(self):
        archives, with_positions = sorted(HERE.glob("data-*.tar.xz")), 0
        for archive in archives:
            release = archive.name.removeprefix("data-").removesuffix(".tar.xz")
            with self.subTest(release), tempfile.TemporaryDirectory() as scratch:
                with tarfile.open(archive) as packed:
                    packed.extractall(scratch)
                stored = Path(scratch, release)
                self.check("fixture.py", stored)
                if (stored / "positions.json").exists():
                    with_positions += 1
                    self.check("positions.py", stored, TYPESCRIPT)
        self.assertGreater(with_positions, 0)

    def test_what_earlier_releases_offered_is_still_there(self):
        lists = sorted(HERE.glob("surface-*.json"))
        self.assertTrue(lists)
        for surface in lists:
            with self.subTest(surface.name):
                self.check("surface.py", surface)
