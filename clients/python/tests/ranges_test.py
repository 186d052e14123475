"""Pages and ranges of ordered indexes, from an honest node and from one that lies."""

import json
import re
import warnings
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any
from urllib.parse import quote

import quorate
from awaited import Blocking
from harness.api import wait_for
from quorate import Group, Value, Write
from servers import Case, M, for_each, verify_offline
from stand_in import Request

SHARED = json.loads((Path(__file__).parents[2] / "testbed/ranges.json").read_bytes())
ALICE: dict[str, Any] = {"index": "totals", "where": {"buyer": "Alice"}}
EVENTS = {
    "late": {"at": "2005-04-04T20:00:00-06:00", "epcList": ["p1"]},
    "noon": {"at": "2005-04-04T12:00:00Z", "epcList": ["p2"]},
    "early": {"at": "2005-04-03T20:00:00-06:00", "epcList": ["p1", "p2"]},
}
FOURTH_OF_APRIL = [
    ("at", ">=", datetime(2005, 4, 4, tzinfo=UTC)),
    ("at", "<", datetime(2005, 4, 5, 2, tzinfo=timezone(timedelta(hours=2)))),
]


def keys(rows: Iterable[Value]) -> str:
    return " ".join(row.key.decode() for row in rows)


def add_index(group: Group, map: str, name: str, **definition: Any) -> None:
    group.indexes.add_ordered(map, name, **definition)
    wait_for("the index", lambda: all(one.ready for one in group.indexes.list_ordered()))


class Ranges(Case):
    def shop(self) -> Group:
        group = self.consortium()
        group.write([Write("orders", key, value) for key, value in SHARED["orders"].items()])
        add_index(group, "orders", "totals", where=["buyer"], sort="n", type="number")
        return group

    def events(self) -> Group:
        group = self.consortium()
        group.write([Write("events", key, value) for key, value in EVENTS.items()])
        return group

    def test_pages_are_proved_complete_and_continue_within_a_tie(self) -> None:
        group = self.shop()
        reader = self.client().group(group.seen)
        for name, query in SHARED["queries"].items():
            with self.subTest(name):
                self.assertEqual(
                    keys(reader.page("orders", **ALICE, **query, complete=True).rows), SHARED["keys"][name]
                )
        first = reader.page("orders", **ALICE, sort="n", limit=3)
        self.assertEqual((first.complete, first.chosen_by, first.unplaced, first.caveats), (True, "index", 0, ()))
        self.assertEqual(keys(reader.page("orders", **ALICE, limit=2, after=first.next).rows), "d e")
        group.delete("orders", "c")
        rest = group.page("orders", **ALICE, after=first.next)
        self.assertEqual((keys(rest.rows), rest.next), ("d e f g h", None))
        self.assertGreater(rest.block, first.block)
        between = [("n", ">", Decimal("30.00")), ("n", "<=", 5e1)]
        self.assertEqual(keys(group.entries("orders", **ALICE, compare=between, descending=True)), "f e")
        self.assertEqual(keys(group.entries("orders", index="totals", where={"buyer": "Nobody"})), "")

    def test_times_compare_as_instants_and_lists_by_their_elements(self) -> None:
        group = self.events()
        add_index(group, "events", "times", sort="at", type="time")
        add_index(group, "events", "products", where=["epcList[]"], sort="at", type="time")
        page = group.page("events", index="times", compare=FOURTH_OF_APRIL)
        self.assertEqual((keys(page.rows), page.caveats), ("early noon", ()))
        for field in ("epcList", "epcList[]"):
            self.assertEqual(keys(group.entries("events", index="products", where={field: "p1"})), "early late")

        group.put("events", "undated", {"at": "yesterday", "epcList": ["p1"]})
        page = group.page("events", index="times")
        self.assertEqual((keys(page.rows), page.unplaced), ("early noon late", 1))
        self.assertIn("omits 1 of the map's entries", page.caveats[0])
        with self.assertWarnsRegex(UserWarning, "omits 1 of the map's entries"):
            list(group.entries("events", index="times"))

    def test_a_text_index_warns_of_zones(self) -> None:
        group = self.events()
        add_index(group, "events", "texts", sort="at", type="text")
        self.assertIn("different zones", group.page("events", index="texts").caveats[0])
        with self.assertWarnsRegex(UserWarning, "different zones"):
            list(group.entries("events", index="texts"))
        page = group.page("events", index="texts", compare=[("at", ">=", "2005-04-04"), ("at", "<", "2005-04-04T13")])
        self.assertEqual((keys(page.rows), page.caveats), ("noon", ()))

    def test_queries_without_an_ordered_index_warn_of_zones_and_lists(self) -> None:
        group = self.events()
        page = group.page("events", compare=FOURTH_OF_APRIL)
        self.assertEqual((keys(page.rows), page.complete), ("late noon", False))
        self.assertIn("different zones", page.caveats[0])

        group.indexes.add("events", "epcList")
        wait_for("the index", lambda: group.indexes.list()[0].ready)
        where = {"epcList": "p1"}
        for complete in (True, False):
            with self.assertWarnsRegex(UserWarning, "epcList contains a list.*not verified") as caught:
                self.assertEqual(keys(group.entries("events", where=where, complete=complete)), "")
            # The asyncio client warns on its worker thread, whose stack does not contain the caller.
            if not isinstance(group, Blocking):
                self.assertEqual(caught.filename, __file__)
        for result in (group.page("events", where=where), group.count("events", where=where)):
            self.assertIn("epcList contains a list", result.caveats[-1])
            self.assertNotIn("contains a list", "".join(result.basis.warnings))

    def test_a_file_says_whether_it_proves_the_whole_range(self) -> None:
        group = self.shop()
        anchor = group.seen
        query = ALICE | SHARED["queries"]["middle, descending"]
        file = group.export_proof(map="orders", **query, anchor=anchor)
        proved = quorate.check_proof(file, anchor)
        self.assertEqual((keys(proved.values), proved.range.is_whole), ("g f e d c b", True))
        self.assertEqual(proved.range.query.compare, (("n", ">=", "20"), ("n", "<=", "60")))
        self.assertEqual(proved.values[0].writer.name, "Alice GmbH")
        self.assertEqual(
            len(verify_offline("value", group.export_proof(map="orders", **query), group.seed)["entries"]), 6
        )

        first = quorate.check_proof(group.export_proof(map="orders", **query, limit=4), anchor)
        last = quorate.check_proof(group.export_proof(map="orders", **query, limit=4, after=first.range.next), anchor)
        self.assertEqual((keys(first.values), first.range.is_whole), ("g f e d", False))
        self.assertEqual((keys(last.values), last.range.next, last.range.is_whole), ("c b", None, False))
        row = group.page("orders", **query, limit=1).rows[0]
        self.assertEqual(keys(quorate.check_proof(row.proof, row.basis.anchor).values), "g")

    def test_a_node_cannot_omit_add_reorder_or_truncate_rows(self) -> None:
        group = self.shop()
        for query, lie, argument, why in SHARED["lies"]:
            with self.subTest((query, lie, argument)), self.refuses(why):
                victim = self.lying(f"{lie}={quote(argument, safe=':')}", group)
                victim.page("orders", **ALICE, **SHARED["queries"][query])
        with self.refuses("hides the key"):
            self.lying(f"restate={quote('compare=n<60')}", group).export_proof(map="orders", **ALICE)
        with self.refuses("another field"):
            self.lying(f"answer={quote('sort=')}", group).page("orders", **ALICE, sort="date")

    def test_a_whole_range_is_of_one_block_and_has_no_gap_between_pages(self) -> None:
        group = self.consortium()
        add_index(group, "log", "numbers", sort="n", type="number")
        numbers = range(1005)
        for part in (numbers[:500], numbers[500:]):
            group.write([Write("log", str(n), {"n": n}) for n in part])
        last_but_two = group.page("log", index="numbers", compare=[("n", ">", 1001)], limit=1).next
        two_early = group.page("log", index="numbers", compare=[("n", ">", 996)], limit=1).next
        for cursor, why in ((last_but_two, "shows neither"), (two_early, "outside the range")):
            with self.subTest(why), self.refuses(why):
                list(self.lying(f"later={quote(f'after={cursor}')}", group).entries("log", index="numbers"))

        def meanwhile(request: Request) -> None:
            if "after=" in request.path:
                group.delete("log", "1003")

        def at_a_later_block(request: Request) -> None:
            meanwhile(request)
            request.path = re.sub(r"&block_id=\d+", "", request.path)

        rows = list(self.through(meanwhile, group).entries("log", index="numbers"))
        self.assertEqual([int(row.key) for row in rows], list(numbers))
        with self.refuses("another block"):
            list(self.through(at_a_later_block, group).entries("log", index="numbers"))

    def test_ordered_indexes_are_listed_and_removed_and_a_node_cannot_propose_another(self) -> None:
        group = self.shop()
        listed = quorate.OrderedIndex("orders", "totals", ("buyer",), "n", "number", True, 0)
        self.assertEqual((group.indexes.list_ordered(), group.indexes.list()), ([listed], []))
        self.assertEqual(group.indexes.remove_ordered("orders", "totals").status, "done")
        self.assertEqual(group.indexes.list_ordered(), [])
        self.assertRaises(quorate.Unverifiable, group.page, "orders", **ALICE)

        def swap(request: Request) -> None:
            request.body = request.body.replace(b'"number"', b'"text"')

        with self.refuses("something other than"):
            self.through(swap, group).indexes.add_ordered("orders", "totals", sort="n", type="number")

    def test_another_kind_of_proof_does_not_pass_for_a_range(self) -> None:
        victim = self.lying(f"answer={quote('index=&where=&descending=')}", self.shop())
        with self.refuses("another query"):
            victim.page("orders", **ALICE)
        with self.refuses("another query"):
            victim.export_proof(map="orders", **ALICE)

    def test_the_node_explains_a_query_that_does_not_fit_the_index(self) -> None:
        group = self.shop()
        for options, why in (({"where": None}, "buyer"), ({"compare": [("n", ">", "many")]}, "number")):
            with self.assertRaisesRegex(quorate.NodeError, why):
                group.page("orders", **ALICE | options)
        with warnings.catch_warnings(action="error", category=UserWarning):
            self.assertRaises(UserWarning, list, group.entries("orders", index="totals", where={"buyer": "1.5"}))

    @for_each("cft")
    def test_bad_arguments_and_a_cft_group_are_refused(self, group: Group) -> None:
        naive = [("at", ">", datetime(2026, 1, 1))]
        for options in ({"index": "a b"}, {"prefix": "a"}, {"limit": 0}, {"after": "00000000.61."}, {"compare": naive}):
            self.assertRaises(quorate.InvalidInput, group.page, M, **{"index": "i"} | options)
        for options in ({"index": "i", "at": 1}, {"index": "i", "start": "a"}, {"descending": True}):
            self.assertRaises(quorate.InvalidInput, list, group.entries(M, **options))
        for options in ({"index": "i", "key": "k"}, {"index": "i", "after": "a"}, {"limit": 5}):
            self.assertRaises(quorate.InvalidInput, group.export_proof, map=M, **options)
        for options in ({"type": "date"}, {"sort": ""}, {"where": "buyer"}, {"where": list("abcde")}):
            definition = {"sort": "n", "type": "text"} | options
            self.assertRaises(quorate.InvalidInput, group.indexes.add_ordered, M, "i", **definition)
        self.assertRaisesRegex(quorate.Unverifiable, "only an ordered index", group.page, M, complete=True)
        self.assertRaisesRegex(quorate.Unverifiable, "revision 3", group.page, M, index="i")
