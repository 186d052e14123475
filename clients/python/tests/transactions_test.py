"""Checks and `transact`, on honest nodes and behind one that lies."""

import json
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import quorate
from quorate import Check, Write
from servers import Case, M, for_each


def count_up(tx):
    tx.put(M, "n", (tx.get(M, "n").json() or 0) + 1)
    return tx.get(M, "n").json()


class Transactions(Case):
    def checks_decide(self, writer, map):
        writer.put(map, "price", "10")
        version = writer.get(map, "price").version
        holding = [Check(map, "price", "10"), Check(map, "price", expected_version=version), Check(map, "ban", None)]
        failing = [Check(map, "price", "11"), Check(map, "price", None), Check(map, "ban", "")]
        with ThreadPoolExecutor(6) as pool:
            calls = [pool.submit(writer.write, [check, Write(map, "n", add=1)]) for check in holding + failing]
        self.assertEqual(sorted(call.result().sum for call in calls[:3]), [1, 2, 3])
        for call in calls[3:]:
            self.assertRaises(quorate.ConditionFailed, call.result)
        self.assertEqual(writer.write([Write(map, "n", add=1), Check(map, "n", "3")]).sum, 4)
        for invalid in (holding, [Check(map, "price"), Write(map, "n", None)]):
            self.assertRaises(quorate.InvalidInput, writer.write, invalid)

    @for_each("bft", "cft")
    def test_a_check_decides_and_writes_nothing(self, group):
        self.checks_decide(group, M)
        if self.protocol == "bft":
            self.checks_decide(self.client().group(group.seed, signer=quorate.Signer.generate()), "secret")

    @for_each("bft", "cft")
    def test_a_dropped_check_is_noticed(self, group):
        def drop_checks(request):
            if request.body:
                body = json.loads(request.body)
                request.body = json.dumps(body | {"ops": [op for op in body["ops"] if op["op"] != "check"]}).encode()

        with self.refuses("not match the writes"):
            self.through(drop_checks, group).transact(count_up)

    @for_each("bft", "cft")
    def test_a_conflict_runs_the_function_again(self, group):
        runs = []

        def disturbed_once(tx):
            runs.append(tx)
            counted = count_up(tx)
            if len(runs) == 1:
                group.put(M, "n", 10)
            return counted

        self.assertEqual(group.transact(disturbed_once).value, 11)
        self.assertEqual((len(runs), group.get(M, "n").json()), (2, 11))
        self.assertRaises(quorate.InvalidInput, runs[1].put, M, "n", 0)

    @for_each("bft")
    def test_conflicts_end_after_ten_runs(self, group):
        with self.assertRaises(quorate.ConditionFailed):
            group.transact(lambda tx: (count_up(tx), group.add(M, "n", 100)))
        self.assertEqual(group.get(M, "n").json(), 1000)

    @for_each("bft", "cft")
    def test_reads_alone_are_of_one_state(self, group):
        def read_both(tx):
            first = tx.get(M, "a").json()
            if first == 1:
                group.write([Write(M, "a", 2), Write(M, "b", 2)])
            return first, tx.get(M, "b").json()

        group.write([Write(M, "a", 1), Write(M, "b", 1)])
        self.assertEqual(group.transact(read_both), quorate.Transacted((2, 2), None))

    def parcel_is_in_one_place(self, group, map, disturbed_runs):
        """A rival moves a parcel there and back between the reads."""

        def move(source, target):
            group.write([Write(map, source, None), Write(map, target, "parcel")])

        def count(tx):
            first, second, raises = case
            runs.append(tx)
            parcels = int(tx.get(map, first).value is not None)
            if len(runs) <= disturbed_runs:
                move("depot", "truck")
            parcels += tx.get(map, second).value is not None
            if len(runs) <= disturbed_runs:
                move("truck", "depot")
            if raises and parcels != 1:
                raise LookupError("torn")
            return parcels

        move("depot", "truck")
        move("truck", "depot")
        for case in (("truck", "depot", False), ("depot", "truck", False), ("truck", "depot", True)):
            runs = []
            self.assertEqual(group.transact(count).value, 1, case)

    @for_each("bft", "poa", "cft")
    def test_a_change_that_is_undone_between_the_reads_is_noticed(self, group):
        self.parcel_is_in_one_place(group, M, disturbed_runs=1)
        if self.protocol == "cft":
            self.parcel_is_in_one_place(self.client().group(group.seed, allow_unverified=True), "hidden", 1)

    @for_each("bft")
    def test_busy_keys_do_not_starve_a_reader(self, group):
        self.parcel_is_in_one_place(group, M, disturbed_runs=10)

    @for_each("bft", "cft")
    def test_an_error_on_one_state_is_raised_at_once(self, group):
        runs = []

        def fail(tx):
            runs.append(tx.get(M, "never written"))
            group.put(M, "b", 1)
            raise LookupError(tx.get(M, "b").json())

        self.assertRaises(LookupError, group.transact, fail)
        self.assertEqual(len(runs), 1)

    @for_each("bft", "cft")
    def test_neither_a_lost_answer_nor_a_false_conflict_commits_twice(self, group):
        def after_the_first_write(fault):
            def interfere(request):
                if request.body and len(self.server.writes()) == 1:
                    request.ask()
                    fault(request)

            return self.through(interfere, group)

        self.assertEqual(after_the_first_write(lambda request: request.drop()).transact(count_up).value, 1)
        deceived = after_the_first_write(lambda request: request.refuse(412, "PreconditionFailed"))
        if self.protocol == "cft":
            self.assertRaises(quorate.NodeError, deceived.transact, count_up)
        else:
            self.assertEqual(deceived.transact(count_up).value, 2)
        self.assertEqual(group.get(M, "n").json(), 2)


class Adds(Case):
    def writers(self, group):
        yield group, M
        if self.protocol == "bft":
            yield self.client().group(group.seed, signer=quorate.Signer.generate()), "secret"

    @for_each("bft", "cft")
    def test_an_add_conflicts_only_after_a_read(self, group):
        def pay(tx):
            tx.add(map, "cash", 1)
            tx.add(map, "cash", 2)
            runs.append(tx.get(map, "cash").json() if reads else None)
            if len(runs) == 1:
                group.add(map, "cash", 100)

        for writer, map in self.writers(group):
            for reads, seen, total in ((False, [None], 103), (True, [106, 206], 206)):
                runs = []
                self.assertEqual((writer.transact(pay).receipt.sum, runs), (total, seen), (map, reads))
                self.assertEqual(group.get(map, "cash").json(), total)

    @for_each("bft", "cft")
    def test_a_read_returns_what_the_commit_writes(self, group):
        keys = ("put", "deleted", "replaced", "removed", "new")

        def mix(tx):
            tx.put(map, "put", 10)
            tx.delete(map, "deleted")
            for key in keys:
                tx.add(map, key, -15)
            tx.put(map, "replaced", "text")
            tx.delete(map, "removed")
            seen = [tx.get(map, key).value for key in keys]
            # Only the last key was read from the group, so this is no conflict.
            group.write([Write(map, key, 99) for key in keys[:-1]])
            return seen

        for writer, map in self.writers(group):
            done = writer.transact(mix)
            self.assertEqual(done.value, [b"-5", b"-15", b"text", None, b"-15"])
            self.assertEqual([group.get(map, key).value for key in keys], done.value)
            self.assertEqual(done.receipt.sums, {(map, b"put"): -5, (map, b"deleted"): -15, (map, b"new"): -15})

    @for_each("bft", "cft")
    def test_an_add_without_a_sum_writes_nothing(self, group):
        def spoil(tx):
            tx.put(M, "other", "spoiled")
            tx.add(M, "bad", 1)
            tx.add(M, "bad", -1)
            if reads:
                self.fail(tx.get(M, "bad"))

        for stored in (Decimal("1.50"), "", "01", 2**63 - 1):
            group.write([Write(M, "bad", stored), Write(M, "other", "kept")])
            for reads in (False, True):
                with self.assertRaises(quorate.NotANumber, msg=(stored, reads)):
                    group.transact(spoil)
            self.assertEqual(group.get(M, "other").value, b"kept")
        for amount in (Decimal("1.50"), 1.0, True, "1", None, 2**63):
            self.assertRaises(quorate.InvalidInput, group.transact, lambda tx, it=amount: tx.add(M, "n", it))

    @for_each("bft", "cft")
    def test_neither_a_lost_answer_nor_a_false_conflict_adds_twice(self, group):
        def interfere(request):
            if request.body and len(self.server.writes()) == 1:
                request.ask()
                request.refuse(412, "PreconditionFailed") if total == 2 else request.drop()

        for total in (1, 2):
            self.assertEqual(self.through(interfere, group).transact(lambda tx: tx.add(M, "n", 1)).receipt.sum, total)
            self.assertEqual(group.get(M, "n").json(), total)
