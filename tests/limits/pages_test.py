"""Every limit that docs/reference and parts of docs/spec state has a case, or a reason here why it has none."""

import re
import unittest

from . import budget_test, ledger_test, maps_test, peers_test, queues_test, requests_test, witness_test  # noqa: F401
from .documented import DOCS, TRIED, numbers

LIMIT = re.compile(
    r"\b(?:at most|up to|maximum of|more than|longer than|latest) \d[\d,^]*(?<!,)"
    r"|\b(?<!format )(?<!formats )\d[\d,]* (?:to \d+|[KMG]iB)",
    re.IGNORECASE,
)

CELL = re.compile(r"(?<=\| )\d+")
"""Under a heading `Limits`, each cell of a table that begins with a number is one."""

NO_INPUT = "it bounds no input"
OUTGOING = "it bounds what a node sends; crates/p2p/src/links.rs tests the queues"
OF_PROOFS = "it bounds an answer; crates/replica/src/blocks/query/prover/claim.rs tests it for maps"
OF_OWNERS = "crates/server/src/tests/consortium.rs tests it"
OF_PACKETS = "it bounds packets between nodes, which these cases do not make"
OF_FORMAT = "it is a limit of the format, which the tests of crates/ledger and crates/replica try"
OF_RULES = "it bounds expressions and their values; crates/cel tests it"
OF_RULE_SIZES = "crates/replica/src/executor/tests/govern/long_rules.rs tests it"
OF_RULES_FILE = "crates/cli/src/commands/rules/tests.rs tests it"
NOT_TRIED = [
    ("rules-file.md", "up to 256 firms", OF_RULES_FILE),
    ("rules-file.md", "has 1 to 1,000 pieces", NO_INPUT),
    ("rules-file.md", "up to 64 ASCII letters", OF_RULES),
    ("rules-file.md", "up to 200 characters", OF_RULES),
    ("dev.md", "up to 16 firms", "tests/tests/dev_run.rs tests it"),
    ("refusals.md", "has 1 to 1,000 pieces", NO_INPUT),
    ("refusals.md", "up to 64 ASCII letters", OF_RULES),
    ("refusals.md", "up to 200 characters", OF_RULES),
    ("rules.md", "more than 48 levels", OF_RULES),
    ("rules.md", "more than 900 characters", OF_RULES),
    ("rules.md", "more than 19 digits", "it is a cost, which crates/cel/golden.txt pins"),
    ("rules.md", "years 1 to 9999", "it is the range of a type of CEL, which `make test-conformance` tries"),
    ("rules.md", "| 64 KiB | 4 KiB |", OF_RULE_SIZES),
    ("rules.md", "| 88 KiB | 32 KiB |", OF_RULE_SIZES),
    ("rules.md", "counts up to 1,000", OF_RULES),
    ("rules.md", "up to 38 digits", OF_RULES),
    ("rules.md", "if it has at most 15", NO_INPUT),
    ("http.md", "at most 8 MiB after", "it takes a group with 20 readers, which these cases do not make"),
    ("http.md", "(at most 25,000)", OF_OWNERS),
    ("http.md", "at most 4 MiB of values", "crates/replica/src/cft/tests/versions.rs tests it"),
    ("http.md", "at most 64 letters", "no node makes a longer version; crates/server/src/kv/version.rs tests it"),
    ("http.md", "at most 1,000 items that wait", NO_INPUT),
    ("http.md", "at most 65,536 keys and 16 MiB, and the links have at most 16 MiB", OF_PROOFS),
    ("command-line.md", "| the same | 256 MiB", "test_proof_of_a_fork of ledger_test.py tries it"),
    ("command-line.md", "4 MiB in a line", "it is the limit of a text, for each line"),
    ("command-line.md", "a state of more than 256 MiB", "it is the limit of every proof file, from the same reader"),
    ("command-line.md", "its exact bytes | 4 MiB", "test_input_without_end of ledger_test.py tries it beside texts"),
    ("ledger.md", "the reasons 0 to 47", NO_INPUT),
    ("ledger.md", "| block | 16,384 items", OF_FORMAT),
    ("ledger.md", "| batch | 4,096 items, and at least one; 768 KiB in its envelope's `Data`; 300 KiB", OF_FORMAT),
    ("ledger.md", "| path | 64 hashes", OF_FORMAT),
    ("ledger.md", "has 64 MiB, or as many bytes", NO_INPUT),
    ("ledger.md", "compacts it at 16 MiB, under load at up to 64 MiB", NO_INPUT),
    ("ledger.md", "doubles at 128 MiB of state", NO_INPUT),
    ("ledger.md", "counts 4 KiB more, and for a state above 128 KiB", NO_INPUT),
    ("older-formats.md", "A chain has at most 1 GiB", "it bounds a file, which is too large for this test"),
    ("older-formats.md", "Its nonce is at most 2^52", OF_FORMAT),
    ("cft.md", "fit into 64 KiB", "it bounds what a leader puts into one entry, and refuses nothing"),
    ("cft.md", "bytes 53 to 84", NO_INPUT),
    ("cft.md", "Revisions 1 to 3", NO_INPUT),
    ("wire.md", "for the 4 MiB of blocks", NO_INPUT),
    ("wire.md", "kind 18; at most 32", OF_PACKETS),
    ("wire.md", "A request lists at most 16", OF_PACKETS),
    ("wire.md", "signs up to 2,000 per second", OF_PACKETS),
    ("wire.md", "waits for at most 256 callers", OF_PACKETS),
    ("wire.md", "bits 30 to 16: audience; bits 15 to 0", NO_INPUT),
    ("wire.md", "as many as `cpu.cores`, at most 8", NO_INPUT),
    ("wire.md", "up to 16 peers for each group", NO_INPUT),
    ("wire.md", "at most 16 groups a second", "it paces lookups; crates/p2p/src/swarm/lookups.rs tests it"),
    ("wire.md", "the titles of up to 64 parallel chains", NO_INPUT),
    ("wire.md", "The packet has at most 63 KiB", OUTGOING),
    (
        "wire.md",
        "packets of up to 8 KiB, and in each 8 ms for at most 128",
        "crates/node/src/verify/inline.rs tests it",
    ),
    ("wire.md", "every 1 to 30 s", NO_INPUT),
    ("wire.md", "between 64 KiB and 16 MiB", OUTGOING),
    ("wire.md", "Frames up to 64 KiB", OUTGOING),
    ("wire.md", "one write of up to 256 KiB", OUTGOING),
    ("wire.md", "A packet over 1 MiB", OUTGOING),
    ("wire.md", "a block of 8 KiB or more", OUTGOING),
    ("wire.md", "8 MiB, 32 MiB, 512 KiB; 8192 frames", OUTGOING),
    ("wire.md", "| queues to all peers | 32 to 96 MiB", OUTGOING),
    ("wire.md", "| a frame in a queue | 120 s |", OUTGOING),
    ("wire.md", "| peers with queues | 512 |", OUTGOING),
    ("wire.md", "10 s to open, 30 s to write, 8 streams", OUTGOING),
    ("transfers.md", "one second for each 64 KiB", NO_INPUT),
    ("transfers.md", "a stream of up to 16 MiB", "crates/client/src/calls/detached/source.rs tests it"),
    ("transfers.md", "The first request carries 1 MiB", NO_INPUT),
    ("transfers.md", "A list contains up to 100 values", NO_INPUT),
    ("source.md", "never waits more than 200 ms", NO_INPUT),
    ("threats.md", "can gain up to 15 seconds", NO_INPUT),
    ("threats.md", "up to 10 seconds ahead", NO_INPUT),
    ("threats.md", "valid for more than 24 hours", "web/tests/browser/sign-on-api.test.ts tests it"),
    ("threats.md", "plus 4 GiB of uploads", NO_INPUT),
]
SPECIFIED = ["cft", "ledger", "older-formats", "wire", "witnesses"]
"""The pages of docs/spec with limits that a node's inputs can reach. The crates' own tests try those of the others."""
PAGES = {page.name: page for page in [*DOCS.glob("reference/*.md"), *(DOCS / f"spec/{name}.md" for name in SPECIFIED)]}
del PAGES["routes.md"]  # It is generated, and http.md has the limits of the routes.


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
        self.assertEqual({name for name, *_ in TRIED + NOT_TRIED} - set(PAGES), set(), "no such page is read")
        for page in sorted(PAGES.values()):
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
