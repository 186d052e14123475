"""The client agrees with the node on what a rule calls unchanged, and on the caveats of conditions."""

import json
import unittest
from pathlib import Path

import quorate
from quorate.verify.caveats import caveats_of
from quorate.verify.fields import term_of
from quorate.verify.query import ProvedQuery

VECTORS = Path(__file__).parents[3] / "vectors"
NO_JSON = object()


def frozen_part(text: str) -> object:
    """The field `a.b` of an object, or else the whole value."""
    try:
        value = quorate.Value("orders", b"k", text.encode()).json()
    except quorate.NotJson:
        return NO_JSON
    return value["a"]["b"] if isinstance(value, dict) else value


class ListVectors(unittest.TestCase):
    def test_what_a_rule_calls_unchanged_has_the_same_term_and_reads_the_same(self) -> None:
        vectors = json.loads((VECTORS / "unchanged.json").read_bytes())
        texts = vectors["texts"]
        terms = [term_of("a.b", b"k", text.encode()) for text in texts]
        parts = [frozen_part(text) for text in texts]
        for old, new in vectors["with_index"]:
            self.assertEqual(terms[new], terms[old], (texts[old], texts[new]))
        for old, new in vectors["without_index"]:
            # A write may repair a value that was unreadable.
            if parts[old] is not NO_JSON:
                self.assertEqual(parts[new], parts[old], (texts[old], texts[new]))
                self.assertIn(type(parts[new]), (type(parts[old]), int), (texts[old], texts[new]))

    def test_conditions_have_the_caveats_of_the_vectors(self) -> None:
        vectors = json.loads((VECTORS / "caveats.json").read_bytes())
        for texts, names in vectors["cases"]:
            conditions = [ProvedQuery("orders", *text.split("=", 1)) for text in texts]
            self.assertEqual(caveats_of(conditions), [vectors["sentences"][name] for name in names], texts)
