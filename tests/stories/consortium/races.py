"""Events in which members write at the same time."""

import json
from concurrent.futures import ThreadPoolExecutor

from harness.api import need

from ..broken import Broken
from .machines import GROUP, soon
from .model import Firm
from .scene import Scene

PROMISE = "of two writes that each check the absence of the other's key, exactly one takes effect"


class Races(Scene):
    def race_with_checks(self) -> None:
        """Two members each take a day off, unless the other has."""
        self.come_back()
        if len(self.model.writers) < 2:
            return
        first, second = self.random.sample(self.model.writers, 2)
        if self.machines.do(first.node, "consensus", "show", GROUP).get("revision", 0) < 2:
            return
        self.machines.script.append(f"# {first.node.name} and {second.node.name} race with `kv batch` and a check")
        soon(PROMISE, lambda: self._race(first, second))

    def _race(self, first: Firm, second: Firm) -> None:
        day = self.random.getrandbits(32)

        def take_off(firm: Firm, rival: Firm) -> bool:
            check = {"op": "check", "map": "days_off", "key": f"{day}/{rival.name}", "absent": True}
            put = {"op": "put", "map": "days_off", "key": f"{day}/{firm.name}", "value": "yes"}
            return self.machines.probe(firm.node, "kv", "batch", json.dumps([check, put]))[0]

        with ThreadPoolExecutor() as members:
            succeeded = list(members.map(take_off, [first, second], [second, first]))
        if all(succeeded):
            raise Broken(PROMISE, f"both members have day {day} off")
        need(any(succeeded), "neither write has taken effect")
