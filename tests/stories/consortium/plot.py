"""Draws a story. A step names only its kind and a number, so that it still fits when a story shrinks."""

from dataclasses import dataclass
from random import Random

WEIGHTS = {
    "invite": 14,
    "revoke": 3,
    "bind_own_key": 3,
    "operator_leaves": 3,
    "remove": 6,
    "remove_and_export": 4,
    "role": 5,
    "threshold": 6,
    "rivals": 6,
    "rule": 4,
    "replace": 6,
    "lose_disk": 5,
    "back_up": 5,
    "restore": 9,
    "restore_with_files": 4,
    "snapshot": 6,
    "roll_back": 6,
    "roll_back_in_turn": 6,
    "restore_in_turn": 4,
    "roll_back_together": 5,
    "lose_several": 8,
    "lose_all": 6,
    "block_links": 4,
    "close_ports": 4,
    "stop_relaying": 4,
    "stay_away": 4,
    "hand_over": 3,
    "come_back": 2,
    "vanish": 3,
    "move": 3,
    "prune": 2,
    "wrong_clock": 5,
    "reuse_invitation": 2,
    "offer_old_past": 3,
    "attach": 5,
    "interrupt_upload": 3,
    "cut_upload": 2,
    "interrupt_download": 2,
    "erase": 9,
    "erase_version": 7,
    "make_map_detached": 5,
    "damage": 5,
    "lose_file": 5,
    "race_with_checks": 3,
}
"""How often each method of `Events` is drawn."""
STEPS = 12
"""The default length of a story."""
BEFORE_UPDATE = ["invite", "back_up", "rule", "move"]
"""The events that keep all promises in release 0.4.0."""
IDLE = {0: 16, 3: 8, 20: 3, 70: 1}
"""How often a group is idle for so many seconds. The long times outlast the nodes' timers of 17 s and 60 s."""
SIZES = [(5, 4), (3, 3), (4, 4), (4, 4), (5, 5), (2, 2), (4, 4), (7, 7), (4, 2), (5, 3), (3, 2), (7, 6), (4, 4)]
"""Firms, and partners at the start. The seeds take them in turn, so that a few stories have all sizes."""


@dataclass(frozen=True)
class Step:
    kind: str
    seed: int
    """Decides whom the event concerns. An event that fits nobody does nothing."""
    idle: int
    """Seconds without a request before the event."""
    is_quiet: bool
    """Whether the checks after the event write nothing."""


@dataclass(frozen=True)
class Setting:
    firms: int
    """At most so many are members at once."""
    partners: int
    """So many have joined before the first step."""
    begins_old: bool
    has_two_open_ports: bool
    has_idle_times: bool

    def idle_time(self, random: Random) -> int:
        return random.choices(list(IDLE), list(IDLE.values()))[0] if self.has_idle_times else 0


@dataclass(frozen=True)
class Story:
    setting: Setting
    steps: list[Step]


def story(seed: int, length: int, has_old: bool) -> Story:
    random = Random(seed)
    firms, partners = SIZES[seed % len(SIZES)]
    setting = Setting(
        firms,
        partners,
        begins_old=random.random() < 0.3 and has_old,
        has_two_open_ports=seed % 3 == 0,
        has_idle_times=seed % 2 == 0,
    )
    kinds = [*random.choices(BEFORE_UPDATE, k=2), "update"] if setting.begins_old else []
    kinds += random.choices(list(WEIGHTS), list(WEIGHTS.values()), k=length)
    steps = [
        Step(kind, random.getrandbits(32), setting.idle_time(random), is_quiet=random.random() < 0.4) for kind in kinds
    ]
    return Story(setting, steps)
