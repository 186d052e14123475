"""The checker accepts what docs/concepts/consistency.md allows, and names each kind of broken promise."""

import unittest

from .history import Entry, History, Read, Submission, check, check_state

A, B, C = Entry("1:1", "a", "k"), Entry("2:1", "b", "k"), Entry("3:1", "c")


def sequence():
    """Two writes and a post, each final before the next begins."""
    return History(
        [
            Submission("write", "a", 1, "k", outcome="final", returned=2),
            Submission("write", "b", 3, "k", outcome="final", returned=4),
            Submission("post", "c", 5, outcome="accepted", returned=6),
        ]
    )


def rules(history, *ledger):
    return [violation.rule for violation in check(history, ledger)]


class Checker(unittest.TestCase):
    def test_a_correct_history_passes(self):
        history = sequence()
        history.reads = [Read("k", None, 0, 1.5, True), Read("k", "a", 3.5, 5, True), Read("k", "b", 7, 8, True)]
        history.streamed, history.streamed_at = [A, B], {"a": 2.5, "b": 9}
        self.assertEqual(rules(history, A, B, C), [])

    def test_loss(self):
        self.assertEqual(rules(sequence(), A, B), ["loss"])
        self.assertEqual(rules(sequence(), B, C), ["loss"])

    def test_a_lost_disk_excuses_only_what_was_not_final(self):
        history = sequence()
        for submission in history.submissions:
            submission.disk_lost = True
        self.assertEqual(rules(history, A, B), [])
        self.assertEqual(rules(history, A, C), ["loss"])

    def test_an_open_submission_is_ordered_at_most_once(self):
        history = sequence()
        history.submissions[2].outcome = "open"
        self.assertEqual(rules(history, A, B), [])
        self.assertEqual(rules(history, A, B, C), [])
        self.assertEqual(rules(history, A, B, C, Entry("4:1", "c")), ["duplicate"])

    def test_reordering(self):
        self.assertEqual(rules(sequence(), B, A, C), ["order"])
        self.assertEqual(rules(sequence(), C, A, B), ["order"])

    def test_overlapping_submissions_have_either_order(self):
        history = sequence()
        history.submissions[0].returned = 3.5
        self.assertEqual(rules(history, B, A, C), [])

    def test_what_a_reader_has_seen_precedes_later_submissions(self):
        history = sequence()
        history.submissions[0].outcome = "open"
        self.assertEqual(rules(history, B, A, C), [])
        history.streamed_at = {"a": 2}
        self.assertEqual(rules(history, B, A, C), ["order"])

    def test_invented_and_refused_entries(self):
        self.assertEqual(rules(sequence(), A, B, C, Entry("4:1", "d")), ["invented"])
        self.assertEqual(rules(sequence(), A, B._replace(key="other"), C), ["invented"])
        history = sequence()
        history.submissions[2].outcome = "refused"
        self.assertEqual(rules(history, A, B, C), ["refused"])

    def test_conditions(self):
        history = sequence()
        history.submissions[1].is_conditional = True
        self.assertEqual(rules(history, A, B, C), ["condition"])
        history.submissions[1].expected = "a"
        self.assertEqual(rules(history, A, B, C), [])

    def test_a_value_that_breaks_the_rule(self):
        history = sequence()
        for rule, broken in [
            (lambda old, new: old is None or new > old, []),
            (lambda old, new: old is None, ["rule"]),
            (lambda old, new: new != "a", ["rule"]),
            (lambda old, new: new != "c", []),
        ]:
            history.rule = rule
            self.assertEqual(rules(history, A, B, C), broken)

    def test_a_refusal_by_the_rule_needs_a_value_that_causes_it(self):
        for token, key, returned, broken in [
            ("ab", "k", 3.5, []),
            ("ab", "k", 2.5, ["rule"]),
            ("ab", "other", 3.5, ["rule"]),
            ("d", "k", 3.5, ["rule"]),
            ("!", "other", 3.5, []),
        ]:
            with self.subTest(token=token, key=key, returned=returned):
                history = sequence()
                history.rule = lambda old, new: new > (old or "0")
                history.submissions.append(
                    Submission("write", token, 0, key, returned=returned, refused_by_rule="block")
                )
                self.assertEqual(rules(history, A, B, C), broken)

    def test_a_group_without_a_rule_refuses_nothing_by_one(self):
        history = sequence()
        history.submissions.append(Submission("write", "d", 0, "k", returned=9, refused_by_rule="node"))
        self.assertEqual(rules(history, A, B, C), ["rule"])

    def test_a_refusal_by_the_rule_is_final_although_another_attempt_is_open(self):
        history = sequence()
        history.submissions[0].outcome, history.submissions[0].refused_by_rule = "open", "block"
        self.assertIn("refused", rules(history, A, B, C))

    def test_a_batch_is_there_whole_and_in_order_or_not_at_all(self):
        history = History([Submission("posts", token, 1, batch="x") for token in "xyz"])
        for tokens, broken in [("xyz", []), ("", []), ("xy", ["batch"]), ("yz", ["batch"]), ("xzy", ["batch"])]:
            with self.subTest(tokens):
                self.assertEqual(rules(history, *(Entry("1:1", token) for token in tokens)), broken)

    def test_a_state_has_exactly_the_last_writes(self):
        self.assertEqual(check_state([A, B, C], {"k": "b"}), [])
        for state in ({"k": "a"}, {}, {"k": "b", "other": "c"}):
            with self.subTest(state):
                self.assertEqual(len(check_state([A, B, C], state)), 1)

    def test_reads(self):
        for read, broken in [
            (Read("k", "a", 7, 8, True), ["read"]),
            (Read("k", None, 7, 8, True), ["read"]),
            (Read("k", "a", 7, 8, False), []),
            (Read("k", "rolled back", 7, 8, False), ["read"]),
            (Read("other", "a", 7, 8, False), ["read"]),
            (Read("k", "b", 2, 2.5, False), ["order"]),
        ]:
            with self.subTest(read):
                history = sequence()
                history.reads = [read]
                self.assertEqual(rules(history, A, B, C), broken)

    def test_a_linearizable_read_does_not_go_back_behind_another(self):
        history = sequence()
        history.submissions[1].outcome = "open"
        history.reads = [Read("k", "b", 3.1, 3.2, True), Read("k", "a", 3.3, 3.4, True)]
        self.assertEqual(rules(history, A, B, C), ["read"])

    def test_a_stream_with_a_gap_a_repetition_or_another_order(self):
        for streamed in ([A, C], [A, A, B], [B, A], [A, B, C, C], [A._replace(offset="1:2")]):
            with self.subTest(streamed):
                history = sequence()
                history.streamed = streamed
                self.assertEqual(rules(history, A, B, C), ["stream"])
