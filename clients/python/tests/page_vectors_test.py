"""The client agrees with the node on the order, comparisons and cursors of pages."""

import itertools
import json
import unittest
from pathlib import Path

from quorate._order import Comparison, Order

VECTORS = json.loads((Path(__file__).parents[3] / "vectors/pages.json").read_bytes())


def value(text):
    return f'{{"f":{text}}}'.encode()


class PageVectors(unittest.TestCase):
    def test_the_order(self):
        for step in (1, -1):
            order = Order("f", step < 0)
            classes = enumerate([*VECTORS["ascending"][::step], VECTORS["unranked"]])
            places = [(number, order.place(b"k", value(text))) for number, texts in classes for text in texts]
            for (first, one), (second, other) in itertools.product(places, places):
                resumed = order.place_of_cursor(order.cursor(one))
                self.assertEqual(order.precedes(resumed, other), first < second, (one, other))

    def test_comparisons_and_cursors(self):
        for text, sign, bound, holds in VECTORS["comparisons"]:
            self.assertEqual(Comparison.given(("f", sign, bound)).holds(value(text)), holds, (text, sign, bound))
        for field, descending, key, text, cursor in VECTORS["cursors"]:
            order = Order(field, descending)
            self.assertEqual(order.cursor(order.place(key.encode(), value(text))), cursor)
