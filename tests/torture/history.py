"""What the clients of one ledger have seen, and whether the ledger agrees (docs/concepts/consistency.md).

Every submission carries a token that no other has, so the ledger's order decides all questions without a search.
Times are seconds on one monotonic clock.
"""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

Outcome = Literal["open", "refused", "accepted", "final"]
"""`open`: no answer says what has happened. `refused`: each attempt was answered with a promise of no effect."""

Refuser = Literal["node", "block"]
"""Who has applied the rule: the node that has got the request, or a block."""


@dataclass
class Submission:
    """A post, or a write of the token to a key."""

    kind: str
    token: str
    invoked: float
    key: str | None = None
    is_conditional: bool = False
    expected: str | None = None
    outcome: Outcome = "open"
    returned: float = math.inf
    node: str = ""
    """The node of the last attempt."""
    disk_lost: bool = False
    """That node has lost its disk before anybody saw the submission in the ledger."""
    answers: list[str] = field(default_factory=list)
    trx: str = ""
    """The id that the answer has given it."""
    batch: str = ""
    """Posts with the same text here are one batch, in the order of their submission."""
    refused_by_rule: Refuser | None = None


@dataclass
class Read:
    """An answered read of a key. The token is None if the key had no value."""

    key: str
    token: str | None
    invoked: float
    returned: float
    is_linearizable: bool
    node: str = ""


class Entry(NamedTuple):
    """A post or write, as a stream tells it."""

    offset: str
    token: str
    key: str | None = None


@dataclass
class History:
    submissions: list[Submission] = field(default_factory=list)
    reads: list[Read] = field(default_factory=list)
    streamed: list[Entry] = field(default_factory=list)
    """What a reader has got that follows the ledger from its beginning, on changing nodes."""
    streamed_at: dict[str, float] = field(default_factory=dict)
    rule: Callable[[str | None, str], bool] | None = None
    """Whether the group's rule lets the second value replace the first."""

    def outstanding(self) -> list[Submission]:
        """What must come into the ledger, and what the reader has not got so far."""
        return [s for s in self.submissions if _is_owed(s) and s.token not in self.streamed_at]


class Violation(NamedTuple):
    rule: Literal["loss", "duplicate", "invented", "refused", "order", "condition", "rule", "batch", "read", "stream"]
    detail: str


def _is_owed(submission: Submission) -> bool:
    return submission.outcome == "final" or (submission.outcome == "accepted" and not submission.disk_lost)


def check(history: History, ledger: Sequence[Entry]) -> list[Violation]:
    """Compares a history with the whole ledger, which was read after the last operation."""
    places: dict[str, int] = {}
    found = []
    for place, entry in enumerate(ledger):
        first = places.setdefault(entry.token, place)
        if first != place:
            found.append(Violation("duplicate", f"{entry.token} is at {ledger[first].offset} and {entry.offset}"))
    found += [
        Violation("loss", f"{s.token} was {s.outcome} at {s.node} and is not in the ledger")
        for s in history.submissions
        if _is_owed(s) and s.token not in places
    ]
    finality = _finality(history, ledger)
    found += _entries(history, ledger, finality)
    found += _rule(history, ledger)
    found += _batches(history, places)
    found += _reads(history, ledger, places, finality)
    for place, entry in enumerate(history.streamed):
        if place >= len(ledger) or entry != ledger[place]:
            there = ledger[place] if place < len(ledger) else "its end"
            found.append(Violation("stream", f"the reader got {entry} where the ledger has {there}"))
            break
    return found


def check_state(ledger: Sequence[Entry], state: Mapping[str, str]) -> list[str]:
    """How a node's whole map differs from the last writes in the ledger."""
    last = {entry.key: entry.token for entry in ledger if entry.key is not None}
    keys = sorted(key for key in last.keys() | state.keys() if last.get(key) != state.get(key))
    return [f"{key} has {state.get(key)}, and the ledger gives it {last.get(key)}" for key in keys]


def _finality(history: History, ledger: Sequence[Entry]) -> list[tuple[float, str]]:
    """For each place: when somebody first knew that this or a later entry is final, and that entry's token."""
    known = dict(history.streamed_at)
    answers: list[tuple[str | None, float]] = [(read.token, read.returned) for read in history.reads]
    answers += [(s.token, s.returned) for s in history.submissions if s.outcome == "final"]
    for token, time in answers:
        if token is not None:
            known[token] = min(time, known.get(token, math.inf))
    earliest = [(math.inf, "")]
    for entry in reversed(ledger):
        earliest.append(min(earliest[-1], (known.get(entry.token, math.inf), entry.token)))
    return earliest[::-1]


def _entries(history: History, ledger: Sequence[Entry], finality: list[tuple[float, str]]) -> Iterator[Violation]:
    submissions = {submission.token: submission for submission in history.submissions}
    values: dict[str | None, str] = {}
    for (offset, token, key), (time, witness) in zip(ledger, finality, strict=False):
        submission = submissions.get(token)
        if not submission or submission.key != key:
            yield Violation("invented", f"nobody has submitted {token} at {offset}, with key {key}")
        elif submission.outcome == "refused" or submission.refused_by_rule:
            yield Violation("refused", f"{token} is at {offset} in spite of the answers {submission.answers}")
        elif time < submission.invoked:
            yield Violation("order", f"{token} at {offset} precedes {witness}, which was final before it was sent")
        elif submission.is_conditional and submission.expected != values.get(key):
            yield Violation("condition", f"{token} expected {submission.expected} and replaced {values.get(key)}")
        values[key] = token


def _rule(history: History, ledger: Sequence[Entry]) -> Iterator[Violation]:
    """Each value obeys the rule, and each refused one breaks it against a value that the key can have had by then."""
    obeys = history.rule or (lambda old, new: True)
    invoked = {submission.token: submission.invoked for submission in history.submissions}
    values: dict[str | None, list[str]] = {}
    for offset, token, key in ledger:
        if key is not None:
            earlier = values.setdefault(key, [])
            if not obeys(old := earlier[-1] if earlier else None, token):
                yield Violation("rule", f"{token} at {offset} has replaced {old} against the rule")
            earlier.append(token)
    for sent in history.submissions:
        if sent.refused_by_rule:
            possible = (old for old in values.get(sent.key, []) if invoked.get(old, math.inf) < sent.returned)
            if obeys(None, sent.token) and all(obeys(old, sent.token) for old in possible):
                yield Violation("rule", f"{sent.token} obeys the rule, and has got the answers {sent.answers}")


def _batches(history: History, places: dict[str, int]) -> Iterator[Violation]:
    batches: dict[str, list[int | None]] = {}
    for submission in history.submissions:
        if submission.batch:
            batches.setdefault(submission.batch, []).append(places.get(submission.token))
    for batch, items in batches.items():
        there = [place for place in items if place is not None]
        if there and items != sorted(there):
            yield Violation("batch", f"the posts of {batch} are not all there in their order, but at {items}")


def _reads(
    history: History, ledger: Sequence[Entry], places: dict[str, int], finality: list[tuple[float, str]]
) -> Iterator[Violation]:
    replaced_at: dict[tuple[str | None, str | None], int] = {}
    values: dict[str | None, str] = {}
    for place, entry in enumerate(ledger):
        replaced_at[entry.key, values.get(entry.key)] = place
        values[entry.key] = entry.token
    for read in history.reads:
        place = replaced_at.get((read.key, read.token), len(ledger))
        if read.token is not None and (read.token not in places or ledger[places[read.token]].key != read.key):
            yield Violation("read", f"{read} has a value that the ledger does not give this key")
        elif read.is_linearizable and finality[place][0] < read.invoked:
            yield Violation("read", f"{read} is stale: {ledger[place].token} had replaced the value before")
