"""The committed page of routes is that of the tested program, and text from the source stays text in it."""

import difflib
import unittest

import routes


class Routes(unittest.TestCase):
    def test_the_page_is_that_of_the_program(self) -> None:
        committed, made = routes.PAGE.read_text("utf-8"), routes.page(routes.of_the_program())
        changes = list(difflib.unified_diff(committed.splitlines(), made.splitlines(), lineterm="", n=0))
        self.assertTrue(committed == made, "\n".join(["run `make routes`, and commit the page", *changes[:40]]))

    def test_a_description_cannot_become_html_or_break_its_table(self) -> None:
        field = {"type": ["string", "null"], "description": "Give <NAME>\nor `<KEY>`, a | b."}
        row = routes.named_type("Some", {"properties": {"name": field}}).splitlines()[-1]
        self.assertEqual(row, r"| `name`? | string or null | Give \<NAME> or `<KEY>`, a \| b. |")
