"""Draws a story. A step names only its kind and a number, so that it still fits when a story shrinks."""

from dataclasses import dataclass
from random import Random

WEIGHTS = {
    "invite": 14,
    "revoke": 3,
    "bind_own_key": 3,
    "operator_leaves": 3,
    "remove": 6,
    "role": 5,
    "threshold": 6,
    "rivals": 6,
    "rule": 4,
    "replace": 6,
    "lose_disk": 5,
    "back_up": 5,
    "restore": 9,
    "stay_away": 7,
    "come_back": 2,
    "vanish": 3,
    "move": 3,
    "prune": 2,
    "wrong_clock": 5,
    "reuse_invitation": 2,
    "offer_old_past": 3,
    "attach": 12,
    "erase": 9,
    "damage": 5,
}
"""How often each method of `Events` is drawn."""
BEFORE_UPDATE = ["invite", "back_up", "rule", "move"]
"""The events that keep all promises in release 0.4.0."""


@dataclass(frozen=True)
class Step:
    kind: str
    seed: int
    """Decides whom the event concerns. An event that fits nobody does nothing."""


@dataclass(frozen=True)
class Setting:
    firms: int
    """At most so many are members at once."""
    partners: int
    """So many have joined before the first step."""
    begins_old: bool


@dataclass(frozen=True)
class Story:
    setting: Setting
    steps: list[Step]


def story(seed: int, length: int, has_old: bool) -> Story:
    random = Random(seed)
    firms = random.choice([2, 3, 3, 4, 4, 5, 5])
    setting = Setting(firms, random.randint(2, firms), random.random() < 0.3 and has_old)
    kinds = [*random.choices(BEFORE_UPDATE, k=2), "update"] if setting.begins_old else []
    kinds += random.choices(list(WEIGHTS), list(WEIGHTS.values()), k=length)
    return Story(setting, [Step(kind, random.getrandbits(32)) for kind in kinds])
