"""What every plan has."""

import unittest

from .plan import KINDS, OWNER, plan


class Plans(unittest.TestCase):
    def test_the_seed_decides(self):
        self.assertEqual(plan(7, 3), plan(7, 3))
        self.assertNotEqual(plan(7, 3), plan(8, 3))

    def test_one_pass_has_every_fault_and_updates_single_nodes_only_before_the_upgrade(self):
        for seed in range(200):
            faults = [fault for step in plan(seed, 1 + seed % 3) for fault in step.faults]
            kinds = [fault.kind for fault in faults]
            self.assertLessEqual(set(KINDS), set(kinds))
            self.assertNotIn("update", kinds[kinds.index("upgrade") :])
            self.assertFalse([f for f in faults if f.kind in ("producers", "restore") and OWNER in f.nodes])

    def test_all_nodes_are_killed_in_a_rush(self):
        for seed in range(200):
            self.assertIn("kill_all", [step.faults[0].kind for step in plan(seed, 1) if step.is_rushed])
