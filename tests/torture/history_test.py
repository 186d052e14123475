"""The checker accepts what docs/reference/consistency.md allows, and names each kind of broken promise."""

import unittest

from .history import Entry, History, Read, Submission, check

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
