"""What the stories of the long tier cover. A change of the weights draws all of them anew."""

import unittest

from .links import Links
from .losses import Losses
from .plot import IDLE, STEPS, WEIGHTS, Story, story

LONG_TIER = [story(seed, STEPS, has_old=False) for seed in range(1, 21)]


def kinds(stories: list[Story]) -> set[str]:
    return {step.kind for told in stories for step in told.steps}


class LongTier(unittest.TestCase):
    def test_it_has_each_event_and_each_idle_time(self) -> None:
        self.assertEqual(kinds(LONG_TIER), set(WEIGHTS))
        self.assertEqual({step.idle for told in LONG_TIER for step in told.steps}, set(IDLE))

    def test_groups_that_begin_with_a_spare_partner_meet_each_loss_and_each_fault_of_links(self) -> None:
        events = {name for name in [*vars(Losses), *vars(Links)] if not name.startswith("_")}
        self.assertLessEqual(events, kinds([told for told in LONG_TIER if told.setting.partners >= 4]))

    def test_seven_partners_lose_several_and_all_machines(self) -> None:
        met = kinds([told for told in LONG_TIER if told.setting.partners == 7])
        self.assertLessEqual({"lose_several", "lose_all"}, met)
