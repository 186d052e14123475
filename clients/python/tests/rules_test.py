"""Rules for values, and a node that lies about them."""

import json
import pickle

import quorate
from quorate import Write
from servers import Case, M, api, verify_offline

ALICE = "Alice GmbH"


class Rules(Case):
    def setUp(self):
        self.group = self.client().create_consortium("trade", ALICE)
        self.rules = self.group.rules

    def refused(self, call, *arguments, **options):
        with self.assertRaises(quorate.RefusedByRule) as caught:
            call(*arguments, **options)
        return caught.exception

    def test_rules_are_set_tried_listed_and_removed(self):
        self.group.write(Write("stock", f"b{number}", "5") for number in range(1000))
        self.group.write([Write("stock", "bolts", "5"), Write("stock", "nuts", "-1")])
        self.assertEqual([one.key for one in self.rules.check("stock", "new >= 0")], ["nuts"])
        self.assertFalse(self.rules.test("stock", "bolts", "1", expression="new > old").accepted)
        with self.assertRaisesRegex(quorate.NodeError, "column 8") as mistake:
            self.rules.set("stock", "new >= zero")
        self.assertEqual((mistake.exception.cause, self.rules.list()), ("invalid_rule", []))

        proposal = self.rules.set("stock", "new >= 0", memo="no debts")
        self.assertEqual((proposal.status, proposal.verified, proposal.memo), ("done", True, "no debts"))
        self.rules.set("audit", quorate.APPEND_ONLY, prefix="é/")
        self.assertEqual(
            self.rules.list(), [quorate.Rule("audit", "é/", quorate.APPEND_ONLY), quorate.Rule("stock", "", "new >= 0")]
        )
        self.assertIn("new >= 0", self.rules.test("stock", "bolts", "-1").message)
        self.assertTrue(self.rules.test("audit", "other", None, sender=ALICE).accepted)
        early = self.refused(self.group.put, "stock", b"\xff", "-5")
        self.assertEqual((early.key, early.rule, early.cause, early.verified), (b"\xff", ("stock", ""), "false", False))
        self.assertIn("unverified, because there is no receipt", early.message)
        self.rules.remove("stock")
        self.group.put("stock", "bolts", "-5")

    def test_a_receipt_names_the_rule_that_refuses_an_application(self):
        shop, other = quorate.Signer.generate(), quorate.Signer.generate()
        self.group.governance.register(shop, "shop"), self.group.governance.register(other, "other")
        self.rules.set("orders", f'sender.name == "{ALICE}/shop" && sender.member == "{ALICE}"', prefix="eu/")
        self.rules.set("*", "new == null || new.n > 0")
        anchor = self.group.seen
        self.client().group(anchor, signer=shop).put("orders", "eu/1", '{"n": 1}')
        self.assertTrue(self.client().group(anchor, signer=shop).rules.test("orders", "eu/2", None).accepted)
        # The conditional deletion takes two places in the transaction.
        writes = [Write(M, "gone", None, expected=None), Write("orders", b"eu/\xff", '{"n": 1}')]
        expected = quorate.Refusal("orders", b"eu/\xff", ("orders", "eu/"), "false")
        for writer in (self.client().group(anchor, signer=other), self.group):
            error = pickle.loads(pickle.dumps(self.refused(writer.write, writes)))
            self.assertEqual((error.map, error.key, error.rule, error.cause, error.verified), (*expected, True))
            self.assertEqual(self.group.wait(error.trx_id).refusal, expected)
        file = self.group.export_proof(trx_id=error.receipt.trx_id, anchor=anchor)
        proved = quorate.check_proof(file, anchor)
        self.assertEqual((proved.receipt.status, proved.receipt.refusal, proved.changes), ("refused", expected, []))
        self.assertTrue(verify_offline("receipt", file, self.group.seed)["ok"])
        error = self.refused(self.client().group(anchor, signer=shop).put, M, "k", "{}")
        self.assertEqual((error.rule, error.cause, error.verified), (("*", ""), "error", True))

    def test_the_receipt_decides_and_not_the_answer(self):
        self.rules.set(M, quorate.APPEND_ONLY)

        def blames(request):
            if "/app/batch" in request.path:
                request.ask()
                details = {"map": M, "key": "a", "rule": {"map": "*", "prefix": ""}, "cause": "error"}
                said = {"code": "RefusedByRule", "cause": "refused_by_rule", "message": "no", "hint": "none"}
                request.answer(403, {"error": said | {"details": details}})

        victim = self.through(blames, self.group)
        self.assertEqual(victim.put(M, "b", "1").status, "done")
        error = self.refused(victim.write, [Write(M, "a", "1"), Write(M, "b", "2")])
        self.assertEqual((error.key, error.rule, error.cause, error.verified), (b"b", (M, ""), "false", True))

    def test_a_node_cannot_hide_change_or_swap_a_rule(self):
        self.rules.set("a", "true"), self.rules.set("b", "false")

        def listing(change):
            def interfere(request):
                if request.path.endswith("/rules"):
                    request.answer(200, {"rules": change(*json.loads(request.ask()[1])["rules"])})

            return self.through(interfere, self.group).rules

        self.assertEqual(listing(lambda a, b: [b | {"expression": "true"}, a]).list(), self.rules.list())
        for change in (lambda a, b: [a], lambda a, b: [a, a], lambda a, b: [a, b | {"map": "c"}]):
            with self.refuses("omits rules"):
                listing(change).list()

        # The rule for c is true, but later than the count, and takes the place of that for b.
        def replaces(a, *_):
            self.rules.set("c", "true")
            return [a, a | {"map": "c"}]

        with self.refuses("omits rules"):
            listing(replaces).list()

        def replays(request):
            if request.command == "POST":
                request.answer(200, earlier)

        earlier = api(self.group, "/rules", {"action": "set", "map": "a", "expression": "false"})
        self.group.wait(earlier["trx_id"]), self.rules.remove("a")
        with self.refuses("final before the request"):
            self.through(replays, self.group, seen=self.group.seen).rules.set("a", "false")

        def weakens(request):
            request.body = request.body.replace(b"new > 1", b"new > 0")

        with self.refuses("something other than"):
            self.through(weakens, self.group).rules.set("d", "new > 1")
