"""Runs the tests in namespaces of their own. It takes the arguments of `unittest`, such as `network.recovery_test`."""

import unittest

from harness.lab import isolate

isolate()
unittest.main(None, verbosity=2)
