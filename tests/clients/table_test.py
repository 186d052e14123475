"""docs/origins/quorum.md names each public method of the Python packages, and tests call it."""

import importlib.metadata
import inspect
import re
import unittest

import quorum_data_py
import quorum_fullnode_py.api
import quorum_mininode_py.api

from harness.node import ROOT

TESTS = ROOT / "tests" / "clients"


def functions(package, *modules):
    """The functions of a package that these modules offer, without those of its private modules."""
    return {
        name
        for module in modules
        for name, what in vars(module).items()
        if inspect.isfunction(what) and what.__module__.startswith(package) and "._" not in what.__module__
    }


def methods(*classes):
    return {name for one in classes for name in dir(one) if not name.startswith("_")}


PACKAGES = {
    "quorum-fullnode-py": methods(quorum_fullnode_py.api.FullNodeAPI),
    "quorum-mininode-py": methods(quorum_mininode_py.api.LightNodeAPI)
    | {"change_account"}
    | functions("quorum_mininode_py", quorum_mininode_py),
    "quorum-data-py": functions(
        "quorum_data_py", quorum_data_py, quorum_data_py.feed, quorum_data_py.converter, quorum_data_py.util
    ),
}


def table(package):
    """The names in the first column of the section of this package and version."""
    text = (ROOT / "docs" / "origins" / "quorum.md").read_text()
    _, section = text.split(f"\n### {package} {importlib.metadata.version(package)}\n")
    rows = re.findall(r"^\| (`.*?) \|", section.split("\n#")[0], re.MULTILINE)
    return re.findall(r"`(\w+)`", " ".join(rows))


class Table(unittest.TestCase):
    def test_each_method_has_one_row(self):
        for package, public in PACKAGES.items():
            with self.subTest(package):
                self.assertGreater(len(public), 15)
                self.assertCountEqual(table(package), public)

    def test_each_method_is_called(self):
        tests = "".join(path.read_text() for path in TESTS.glob("*_test.py"))
        for package, public in PACKAGES.items():
            with self.subTest(package):
                called = {name for name in public if re.search(rf"\.{name}\b|\b{name}\(", tests)}
                self.assertEqual(public - called, set())


if __name__ == "__main__":
    unittest.main()
