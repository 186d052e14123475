"""Every limit that docs/reference states has a case, or a reason here why it has none."""

import re
import unittest

from . import budget_test, ledger_test, maps_test, peers_test, queues_test, requests_test, witness_test  # noqa: F401
from .documented import REFERENCE, TRIED, numbers

LIMIT = re.compile(
    r"\b(?:at most|up to|maximum of|more than|longer than|latest) \d[\d,^]*(?<!,)"
    r"|\b(?<!format )(?<!formats )\d[\d,]* (?:to \d+|[KMG]iB)",
    re.IGNORECASE,
)

CELL = re.compile(r"(?<=\| )\d+")
"""Under a heading `Limits`, each cell of a table that begins with a number is one."""

NO_INPUT = "it bounds no input"
OUTGOING = "it bounds what a node sends; crates/p2p/src/links.rs tests the queues"
CACHE = "it bounds what a program remembers, and refuses nothing"
OF_PROOFS = "it bounds an answer; crates/replica/src/blocks/query/prover/claim.rs tests it for maps"
OF_OWNERS = "crates/server/src/tests/consortium.rs tests it"
OF_PACKETS = "it bounds packets between nodes, which these cases do not make"
OF_RULES = "it bounds expressions and their values; crates/cel tests it"
NOT_TRIED = [
    ("rules.md", "more than 48 levels", OF_RULES),
    ("rules.md", "more than 19 digits", "it is a cost, which crates/cel/golden.txt pins"),
    ("rules.md", "years 1 to 9999", "it is the range of a type of CEL, which `make test-conformance` tries"),
    ("rules.md", "at most 4,096 bytes", OF_RULES),
    ("api-bulk.md", "it holds 384 KiB", "it is the limit of a text in api.md, whose case is in requests_test.py"),
    ("api-bulk.md", "exceed 8 MiB", "it takes a group with 20 readers, which these cases do not make"),
    ("api-consortium.md", "a quota of 256 MiB", OF_OWNERS),
    ("api-consortium.md", "(at most 25,000)", OF_OWNERS),
    ("api-kv.md", "of more than 4 MiB of values", "crates/replica/src/cft/tests/versions.rs tests it"),
    ("api-kv.md", "at most 64 letters", "no node makes a longer version; crates/server/src/kv/version.rs tests it"),
    ("api-kv.md", "The latest 16 votes", CACHE),
    ("api-kv.md", "| 1 to 3 | 409", NO_INPUT),
    ("api-past.md", "1 to 1000, default 100", "it is the parameter of /app/history, whose case is in maps_test.py"),
    ("api-past.md", "ends after 2 MiB", "it bounds an answer, and refuses nothing"),
    ("api-quorum.md", "the newest format up to 4", NO_INPUT),
    ("api-quorum.md", "at most 1,000 items that wait", NO_INPUT),
    ("api-proofs.md", "waits up to 10 s", NO_INPUT),
    ("api-proofs.md", "waits up to 12 s", NO_INPUT),
    ("command-line.md", "| the same | 256 MiB", "test_proof_of_a_fork of ledger_test.py tries it"),
    ("command-line.md", "4 MiB in a line", "it is the limit of a text, for each line"),
    ("command-line.md", "its exact bytes | 4 MiB", "test_input_without_end of ledger_test.py tries it beside texts"),
    ("api-proofs.md", "more than 65,536 keys or 16 MiB, or the links have more than 16 MiB", OF_PROOFS),
    ("changes.md", "the latest 32,768 (4 MiB)", CACHE),
    ("changes.md", "it remembers 64 MiB", CACHE),
    ("changes.md", "for 10 s, up to 16 MiB", CACHE),
    ("changes.md", "each for at most 5 s", NO_INPUT),
    ("consistency.md", "the latest 20,000 drops of a group, up to 8 MiB", CACHE),
    ("consistency.md", "more than 30 s to catch up", NO_INPUT),
    ("ledger-format.md", "has 64 MiB, or as many bytes", NO_INPUT),
    ("ledger-format.md", "compacts it at 16 MiB, under load at up to 64 MiB", NO_INPUT),
    ("ledger-format.md", "doubles at 128 MiB of state", NO_INPUT),
    ("ledger-format.md", "A chain has at most 1 GiB", "it bounds a file, which is too large for this test"),
    ("ledger-format-cft.md", "bytes 53 to 84", NO_INPUT),
    ("threat-model.md", "| 1 to 3 |", NO_INPUT),
    ("threat-model.md", "15 s by", "crates/simulator/tests/flow.rs has a leader whose data trickle"),
    ("verification.md", "covers up to 256 earlier blocks", CACHE),
    ("wire-format.md", "kind 18; at most 32", OF_PACKETS),
    ("wire-format.md", "A question names at most 16", OF_PACKETS),
    ("wire-format.md", "signs up to 2,000 in a second", OF_PACKETS),
    ("wire-format.md", "waits for at most 256 callers", OF_PACKETS),
    ("wire-format.md", "bits 30 to 16: audience; bits 15 to 0", NO_INPUT),
    ("wire-format.md", "as many as `cpu.cores`, at most 8", NO_INPUT),
    ("wire-format.md", "up to 16 peers for each group", NO_INPUT),
    ("wire-format.md", "at most 16 groups a second", "it paces lookups; crates/p2p/src/swarm/lookups.rs tests it"),
    ("wire-format.md", "the titles of up to 64 parallel chains", NO_INPUT),
    ("wire-format.md", "every 1 to 30 s", NO_INPUT),
    ("wire-format.md", "Frames up to 64 KiB", OUTGOING),
    ("wire-format.md", "one write of up to 256 KiB", OUTGOING),
    ("wire-format.md", "A packet over 1 MiB", OUTGOING),
    ("wire-format.md", "one of 64 KiB or more", OUTGOING),
    ("wire-format.md", "8 MiB, 32 MiB, 512 KiB; 8192 frames", OUTGOING),
    ("wire-format.md", "| queues to all peers | 32 to 96 MiB", OUTGOING),
    ("wire-format.md", "| a frame in a queue | 120 s |", OUTGOING),
    ("wire-format.md", "| peers with queues | 512 |", OUTGOING),
    ("wire-format.md", "10 s to open, 30 s to write, 8 streams", OUTGOING),
]
EXEMPT_PAGES = {
    "source-format.md": "they refuse nothing, and the tests of crates/connect/src/source try them",
    "ledger-format-5.md": "they are limits of the format, which the tests of crates/ledger and crates/replica try",
}


def untried(text, known):
    """The limits in a text, with their surroundings, that lie in none of these passages."""
    spans = [found.span() for words in known for found in re.finditer(re.escape(words), text)]
    section = re.search(r"## Limits.*?(?=## |$)", text)
    cells = CELL.finditer(text, *section.span()) if section else ()
    return [
        text[max(0, limit.start() - 50) : limit.end() + 30]
        for limit in (*LIMIT.finditer(text), *cells)
        if not any(start < limit.end() <= end for start, end in spans)
    ]


class Pages(unittest.TestCase):
    maxDiff = None

    def test_each_limit_has_a_case(self):
        for page in sorted(REFERENCE.glob("*.md")):
            if page.name in EXEMPT_PAGES:
                continue
            text = " ".join(page.read_text().split())
            known = [words for name, words, *_ in TRIED + NOT_TRIED if name == page.name]
            with self.subTest(page.name):
                self.assertEqual([words for words in known if words not in text], [], "the page has changed")
                self.assertEqual(untried(text, known), [], "write a case with @tries, or add a line to NOT_TRIED")

    def test_a_new_limit_is_noticed(self):
        for sentence in ("at most 7 names", "a file of 3 MiB", "1 to 9 letters", "## Limits | open files | 40 |"):
            self.assertEqual(len(untried(f"At most 5 keys. {sentence}", ["At most 5 keys"])), 1, sentence)

    def test_numbers(self):
        self.assertEqual(numbers("2 to 64 of 1,024, 300 KiB and 2^53"), [64, 1024, 300 * 1024, 2**53])
