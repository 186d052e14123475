"""Replays the stored inputs of the verifier's fuzzer. It needs no node."""

import unittest

from fuzz_target import fuzz, inputs


class Corpus(unittest.TestCase):
    def test_the_verifier_passes_the_stored_inputs(self):
        for number, data in enumerate(inputs()):
            with self.subTest(number):
                fuzz(data)
