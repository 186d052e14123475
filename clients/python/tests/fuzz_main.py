"""Runs atheris on the verifier: `fuzz_main.py DIR [libFuzzer's options]`. DIR gets the target's inputs first."""

import sys
from pathlib import Path

import atheris

with atheris.instrument_imports(include=["quorate"]):
    from fuzz_target import fuzz, inputs

for number, data in enumerate(inputs()):
    Path(sys.argv[1], f"input-{number}").write_bytes(data)
atheris.Setup(sys.argv, fuzz)
atheris.Fuzz()
