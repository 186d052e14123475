"""Compares `quorate kv rules eval` with Google's CEL in C++, on random expressions.

It leaves out `int` of a bool, and `string` of doubles and fractions of seconds, in which the two differ, and
arithmetic of an int and a double, which only quorate has.
"""

import hashlib
import json
import math
import random
import re
import subprocess
import unittest
from collections.abc import Iterator

from cel_expr_python import cel
from cel_expr_python.ext import ext_bindings, ext_strings

from harness.node import TESTED

LEAVES = {
    "int": ["0", "1", "-1", "2", "7", "-12", "0x10", "9223372036854775807", "-9223372036854775808", "4294967296"],
    "double": ["0.0", "1.0", "-2.5", "0.1", "1e10", "7.0", "1e308"],
    "string": ["''", "'a'", '"ab"', "'é😀'", "'12'", "'-7'", "'true'", r"'\u00e9\n'", "'1.5'"],
    "bool": ["true", "false"],
    "null": ["null"],
    "timestamp": ["timestamp('2024-02-29T23:59:59.5Z')", "timestamp('1969-12-31T00:00:01+02:00')", "timestamp(86400)"],
    "duration": ["duration('90m')", "duration('-1.5s')", "duration('1000h1ms')"],
    "list": ["[]", "[1, 2, 0]", "['a', 1, 1.0]"],
    "map": ["{}", "{'a': 1, 'b': 'ab'}", "{1: true, 'a': [1]}"],
}
FORMS = {
    "int": [
        "({int} + {int})",
        "{int} - {int} * {int}",
        "({int} / {int})",
        "({int} % {int})",
        "-({int})",
        "size({string})",
        "({list}).size()",
        "size({map})",
        "size(({string}).split({string}))",
        "cel.bind(x, {int}, {INT})",
        "int({double})",
        "int({string})",
        "int({timestamp})",
        "({timestamp}).getDayOfWeek()",
        "({timestamp}).getDayOfYear()",
        "({timestamp}).getMonth()",
        "({timestamp}).getHours()",
        "({duration}).getMinutes()",
    ],
    "double": [
        "({double} + {double})",
        "{double} * {double} - {double}",
        "({double} / {double})",
        "-({double})",
        "double({int})",
        "double({string})",
    ],
    "string": ["({string} + {string})", "string({int})", "string({bool})", "string({string})"],
    "bool": [
        "{bool} && {bool}",
        "{bool} || {bool}",
        "!({bool})",
        "({any}) == ({any})",
        "({int}) != ({int})",
        "({int}) < ({int})",
        "({int}) >= ({double})",
        "({string}) <= ({string})",
        "({bool}) > ({bool})",
        "({timestamp}) < ({timestamp})",
        "({duration}) >= ({duration})",
        "({any}) in ({list})",
        "({string}) in ({map})",
        "({string}).contains({string})",
        "({string}).startsWith({string})",
        "({string}).endsWith({string})",
        "has(({map}).a)",
        "({list}).all(x, {BOOL})",
        "({list}).exists(x, {BOOL})",
        "({list}).exists_one(x, {BOOL})",
        "({map}).exists(x, {BOOL})",
        "type({any}) == type({any})",
        "bool({string})",
        "cel.bind(x, {any}, {BOOL})",
    ],
    "null": ["null"],
    "timestamp": ["({timestamp} + {duration})", "({timestamp} - {duration})"],
    "duration": ["({timestamp} - {timestamp})", "({duration} + {duration})", "({duration} - {duration})"],
    "list": [
        "[{any}, {any}]",
        "({list} + {list})",
        "({string}).split({string})",
        "({list}).map(x, {ANY})",
        "({list}).filter(x, {BOOL})",
        "({list}).map(x, {BOOL}, {ANY})",
    ],
    "map": ["{{string}: {any}, 5: {any}}"],
}
ANY_FORMS = ["({bool} ? {same} : {same})", "({list})[{int}]", "({map})[{string}]", "({map}).a", "dyn({same})"]
ERROR = object()
MIXED = re.compile(r"_[-+*/]_\((double, int64|int64, double)\)")


def expression(rng: random.Random, kind: str, depth: int, has_x: bool = False) -> str:
    """Mostly of this type. A hole in capitals is the body of a macro, which has the variable x."""
    if kind == "any" or rng.random() < 0.02:
        kind = rng.choice(list(LEAVES))
    if has_x and kind != "bool" and rng.random() < 0.2:
        return "x"
    if depth == 0 or rng.random() < 0.15:
        return rng.choice(LEAVES[kind])

    def fill(hole: re.Match[str]) -> str:
        return expression(rng, kind if hole[1] == "same" else hole[1].lower(), depth - 1, has_x or hole[1].isupper())

    return re.sub(r"\{(\w+)\}", fill, rng.choice(ANY_FORMS if rng.random() < 0.08 else FORMS[kind]))


def judged(count: int) -> Iterator[tuple[str, object]]:
    """Expressions whose value is a scalar or an error, each with that."""
    rng = random.Random(1)
    environment = cel.NewEnv(extensions=[ext_bindings.ExtBindings(), ext_strings.ExtStrings()])
    for _ in range(count):
        source = expression(rng, rng.choice(["bool", "bool", "int", "double", "string"]), 4)
        result = environment.compile(source, disable_check=True).eval()
        if str(result.type()) == "ERROR":
            if not MIXED.search(str(result.value())):
                yield source, ERROR
        elif str(result.type()) in ("BOOL", "INT", "DOUBLE", "STRING"):
            value = result.plain_value()
            yield source, json.dumps(value) if isinstance(value, float) and not math.isfinite(value) else value


def batches(cases: list[tuple[str, object]]) -> Iterator[list[tuple[str, object]]]:
    """As many cases at a time as fit into one expression."""
    batch: list[tuple[str, object]] = []
    for case in cases:
        if sum(len(source.encode()) + 20 for source, _ in [*batch, case]) > 4000:
            yield batch
            batch = []
        batch.append(case)
    yield batch


def evaluate(source: str) -> subprocess.CompletedProcess[str]:
    command = [TESTED, "kv", "rules", "eval", "--output", "json", "--", source]
    return subprocess.run(command, capture_output=True, text=True, check=False)


class CelTest(unittest.TestCase):
    def test_values_and_errors_are_those_of_another_implementation(self) -> None:
        cases = list(judged(600))
        values, errors = [one for one in cases if one[1] is not ERROR], [one for one in cases if one[1] is ERROR]
        self.assertGreater(min(len(values), len(errors)), 100)
        for batch in batches(values):
            done = evaluate(f"[{', '.join(source for source, _ in batch)}]")
            self.assertEqual(done.returncode, 0, done.stdout)
            for (source, wanted), got in zip(batch, json.loads(done.stdout)["value"], strict=True):
                self.assertEqual((got, type(got)), (wanted, type(wanted)), source)
        for batch in batches(errors):
            # This is true if one of them has a value. Text that does not parse has the exit code 2.
            source = " || ".join(f"size([{source}]) == 1" for source, _ in batch)
            self.assertEqual(evaluate(source).returncode, 1, source)

    def test_hashes_are_those_of_another_implementation(self) -> None:
        texts = ["", "500:salt", "é😀", *("a" * length for length in (55, 56, 64, 1000))]
        done = evaluate(f"{json.dumps(texts, ensure_ascii=False)}.map(text, sha256(text))")
        self.assertEqual(json.loads(done.stdout)["value"], [hashlib.sha256(it.encode()).hexdigest() for it in texts])
