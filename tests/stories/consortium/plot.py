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
    "share": 3,
    "erase": 6,
    "erase_version": 7,
    "make_map_detached": 5,
    "damage": 5,
    "lose_file": 5,
    "race_with_adds": 2,
    "race_with_checks": 1,
}
"""How often each method of `Events` is drawn."""
STEPS = 12
"""The default length of a story."""
BEFORE_UPDATE = ["invite", "back_up", "rule", "move", "attach"]
"""The events on the last release. They leave all nodes running, which the update requires."""
IDLE = {0: 16, 3: 8, 20: 3, 70: 1}
"""How often a group is idle for so many seconds. The long times outlast the nodes' timers of 17 s and 60 s."""
SIZES = [(5, 4), (3, 3), (4, 4), (4, 4), (5, 5), (2, 2), (4, 4), (7, 7), (4, 2), (5, 3), (3, 2), (7, 6), (4, 4)]
"""Firms, and partners at the start. The seeds take them in turn, so that a few stories have all sizes."""
HISTORIES = 1000
"""From this seed on, each story has archives, a takeover that loses writes, and a readmission."""
DISASTERS = ["lose_writes", "lose_removal", "lose_writes_after_archive"]
"""The takeovers that lose writes. The seeds take them in turn."""
AROUND_DISASTERS = ["attach", "erase", "erase_version", "rule", "move", "restore", "roll_back", "hand_over", "damage"]
"""The other events of those stories. They keep all four partners, because a smaller group needs no takeover."""
ARCHIVES = [
    ("archive0", "archive1", "", "", ""),
    ("", "archive1", "archive2", "", "archive4"),
    ("archive0", "shared", "", "shared", "shared"),
    ("shared", "", "shared", "archive3", ""),
]
"""The archives of the four partners and of the fifth member. The seeds take them in turn."""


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
    archives: tuple[str, ...] = ()
    """For each firm, the name of its archive's directory, or an empty string."""
    waits_for_expiry: bool = False
    """Whether operators wait until the references of dropped values have expired, instead of using `--force`."""

    def idle_time(self, random: Random) -> int:
        return random.choices(list(IDLE), list(IDLE.values()))[0] if self.has_idle_times else 0


@dataclass(frozen=True)
class Story:
    setting: Setting
    steps: list[Step]


def story(seed: int, length: int | None, has_old: bool) -> Story:
    if seed >= HISTORIES:
        return _story_with_lost_writes(seed, length or 1)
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
    kinds += random.choices(list(WEIGHTS), list(WEIGHTS.values()), k=length or STEPS)
    steps = [
        Step(kind, random.getrandbits(32), setting.idle_time(random), is_quiet=random.random() < 0.4) for kind in kinds
    ]
    return Story(setting, steps)


def _story_with_lost_writes(seed: int, other_events: int) -> Story:
    random = Random(seed)
    setting = Setting(
        firms=5,
        partners=4,
        begins_old=False,
        has_two_open_ports=seed % 5 == 4,
        has_idle_times=False,
        archives=ARCHIVES[seed % len(ARCHIVES)],
        waits_for_expiry=seed % 5 in (1, 3),
    )
    disaster = DISASTERS[seed % len(DISASTERS)]
    kinds = ["readmit", disaster] if seed % 7 < 4 else [disaster, "readmit"]
    for kind in random.choices(AROUND_DISASTERS, k=other_events):
        kinds.insert(random.randint(0, len(kinds)), kind)
    return Story(setting, [Step(kind, random.getrandbits(32), idle=0, is_quiet=True) for kind in kinds])
