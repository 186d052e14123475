"""Replays the stored inputs of the verifier's fuzzer. It needs no node."""

import unittest

from fuzz_target import CASES, dealer_log, fuzz, inputs


class Corpus(unittest.TestCase):
    def test_the_verifier_passes_the_stored_inputs(self):
        for number, data in enumerate(inputs()):
            with self.subTest(number):
                fuzz(data)

    def test_the_verifier_accepts_the_seeds(self):
        """From a refused seed the fuzzer would reach nothing."""
        for check, seeds in CASES:
            # One dealer's log is read whole, but makes no key.
            for seed in seeds if check is not dealer_log else []:
                with self.subTest(check.__name__):
                    check(seed)
