"""`add` and versions, on honest nodes and behind one that lies."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import quorate
from quorate import Write
from servers import Case, M, for_each


class Numbers(Case):
    def writers(self, group):
        """Each with a map: the node signs, and where the group has senders an application does."""
        if self.protocol == "cft":
            return [(group, M)]
        return [(group, "secret"), (self.client().group(group.seed, signer=quorate.Signer.generate()), "other")]

    def rejected(self, kind, call, *arguments, **options):
        with self.assertRaises(kind) as caught:
            call(*arguments, **options)
        self.assertEqual(caught.exception.verified, self.protocol != "cft")

    @for_each("bft", "cft")
    def test_each_add_has_the_sum_at_its_place(self, group):
        for writer, map in self.writers(group):
            with ThreadPoolExecutor(6) as pool:
                receipts = list(pool.map(writer.add, [map] * 6, ["n"] * 6, [1] * 6))
            self.assertEqual(sorted(one.sum for one in receipts), [1, 2, 3, 4, 5, 6])
            key = f"once-{map}"
            self.assertEqual([writer.add(map, "n", -10, idempotency_key=key).sum for _ in range(2)], [-4, -4])
            # As bytes, this amount begins like an encrypted value.
            large = int.from_bytes(b"\0qv\1\0\0\0\0")
            writes = [Write(map, "a", "5"), Write(map, "a", add=large), Write(map, "b", add=1), Write(map, "b", None)]
            self.assertEqual(writer.write(writes).sums, {(map, b"a"): large + 5})
            writer.put(map, "text", "012")
            self.rejected(quorate.NotANumber, writer.add, map, "text", 1)
            self.rejected(quorate.NotANumber, writer.add, map, "n", -(2**63))
            last = next(group.history(map, "n", newest_first=True))
            self.assertEqual((last.value, last.sender), (b"-4", receipts[0].sender))

    @for_each("bft", "cft")
    def test_a_rule_keeps_a_counter_above_zero(self, group):
        group.rules.set(M, "new >= 0")
        self.assertEqual(group.rules.list(), [quorate.Rule(M, "", "new >= 0", self.protocol != "cft")])
        self.assertEqual(group.add(M, "n", 1).sum, 1)
        self.rejected(quorate.RefusedByRule, group.add, M, "n", -2)

    @for_each("bft", "cft")
    def test_a_version_guards_a_write(self, group):
        for writer, map in self.writers(group):
            receipt, first = writer.put(map, "k", "1", expected_version=None), writer.get(map, "k").version
            self.assertEqual(receipt.version, None if self.protocol == "cft" else first)
            self.assertEqual([one.version for one in group.watch(map, live=False)], [first])
            writer.put(map, "k", "2", expected_version=first)
            for stale in (first, None):
                self.rejected(quorate.ConditionFailed, writer.put, map, "k", "3", expected_version=stale)
            self.rejected(quorate.ConditionFailed, writer.delete, map, "k", expected_version=first)
            writer.delete(map, "k", expected_version=writer.get(map, "k").version)
            self.assertEqual(writer.get(map, "k").version, None)

    @for_each("bft", "cft")
    def test_a_node_cannot_change_the_amount_the_version_or_the_sum(self, group):
        group.put(M, "k", "old")
        old, first = group.get(M, "k").version, group.add(M, "n", 1)
        group.put(M, "k", "new")

        def changing(true, false):
            def interfere(request):
                request.body = request.body.replace(true.encode(), false.encode())
                request.path = re.sub("version=[^&]*", f"version={first.version}", request.path)

            return self.through(interfere, group)

        with self.refuses("not match the writes"):
            changing('"amount": "1"', '"amount": "2"').add(M, "n", 1)
        with self.refuses("not match the writes"):
            changing(old, group.get(M, "k").version).put(M, "k", "lost", expected_version=old)
        if self.protocol != "cft":
            with self.refuses("sum belongs to another write"):
                changing("", "").add(M, "n", 1)

        def says_another_sum(request):
            if "/app/batch" in request.path:
                request.answer(200, json.loads(request.ask()[1]) | {"results": [{"sum": "99"}]})

        self.assertEqual(self.through(says_another_sum, group).add(M, "fresh", 7).sum, 7)

    def test_an_encrypted_map_of_a_cft_group_has_the_word_of_the_node(self):
        group = self.create("cft", allow_unverified=True)
        receipt = group.add("secret", "n", 3)
        self.assertEqual((receipt.sum, receipt.verified), (3, False))
        group.put("secret", "n", "0", expected_version=group.get("secret", "n").version)

    def test_mistakes_send_nothing(self):
        new, private = self.create(), self.create(private=True)
        for group, write, why in [
            (private, Write("secret", "n", add=1), "private group"),
            (new, Write(M, "k"), "no value"),
            (new, Write(M, "n", add=1.5), "64-bit integer"),
            (new, Write(M, "n", add=2**63), "64-bit integer"),
            (new, Write(M, "n", "1", add=1), "takes no value"),
            (new, Write(M, "k", "v", "w", expected_version="1.0"), "two conditions"),
            (new, Write(M, "k", "v", expected_version='"1.0"'), "not a version"),
            (new, Write(M, "k", "v", expected_version="abc"), "not a version of this group"),
        ]:
            with self.subTest(why), self.assertRaisesRegex(quorate.InvalidInput, why):
                self.through(lambda request: None, group).write([write])
            self.assertEqual(self.server.writes(), [])
