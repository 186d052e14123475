"""Runs the tests in namespaces of their own. It takes the arguments of `unittest`, such as `-k addresses`."""

import unittest

from harness.lab import isolate

isolate()
unittest.main("network.recovery_test", verbosity=2)
