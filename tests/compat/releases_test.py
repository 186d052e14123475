"""What earlier releases stored opens whole, and what the last one offered is still there."""

import os
import subprocess
import sys
import tarfile
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.node import ROOT, TESTED

HERE = Path(__file__).resolve().parent
TYPESCRIPT = ROOT / "clients/typescript/dist/index.js"
RELEASES = ("6335162a", "e131b022", "95326ed1", "118f7181", "38c8407", "d69be59", "36f3996")
"""The newest comes first, because its check takes longest."""
WITH_POSITIONS = RELEASES[:5]
FORM = os.environ.get("QUORATE_TEST_FORM", "short")
WITH_UPGRADES = "" if FORM == "short" else FORM
"""The form for the newest data, whose groups are upgraded and joined in every run."""


def check(script, *arguments, form=FORM):
    command = [sys.executable, "-B", HERE / script, "check", TESTED, *arguments]
    return subprocess.run(command, capture_output=True, text=True, env=os.environ | {"QUORATE_TEST_FORM": form})


class Releases(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        """The checks mostly wait for timers, so they run side by side, and each test takes its results."""
        stored = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        for archive in HERE.glob("*.tar.xz"):
            with tarfile.open(archive) as packed:
                packed.extractall(stored)
        start = cls.enterClassContext(ThreadPoolExecutor(4)).submit
        newest, *earlier = RELEASES
        cls.data = {
            newest: start(check, "fixture.py", stored / newest, form=WITH_UPGRADES),
            "formats": start(check, "formats.py", stored / "formats", form=WITH_UPGRADES),
            **{name: start(check, "fixture.py", stored / name) for name in earlier},
        }
        cls.surface = {newest: start(check, "surface.py")}
        cls.revised = {newest: start(check, "revised.py")}
        cls.positions = {name: start(check, "positions.py", stored / name, TYPESCRIPT) for name in WITH_POSITIONS}

    def assert_pass(self, checks):
        for release, running in checks.items():
            with self.subTest(release):
                done = running.result()
                self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_every_release_in_this_folder_is_checked(self):
        self.assertCountEqual(HERE.glob("data-*.tar.xz"), [HERE / f"data-{name}.tar.xz" for name in RELEASES])
        self.assertEqual(list(HERE.glob("surface-*.json")), [HERE / f"surface-{RELEASES[0]}.json"])

    def test_what_nodes_stored_opens_whole_and_upgrades(self):
        self.assert_pass(self.data)

    def test_the_clients_go_on_from_what_applications_stored(self):
        self.assert_pass(self.positions)

    def test_what_the_last_release_offered_is_still_there_or_in_the_changelog(self):
        self.assert_pass(self.surface)

    def test_the_clients_of_the_last_release_work_and_report_nothing_wrong(self):
        self.assert_pass(self.revised)
