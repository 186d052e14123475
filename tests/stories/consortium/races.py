"""Events in which members write at the same time."""

import json
from concurrent.futures import ThreadPoolExecutor

import quorate
from harness.api import need

from ..broken import Broken
from .machines import soon
from .model import Firm
from .scene import Scene, patiently

PROMISE = "of two writes that each check the absence of the other's key, exactly one takes effect"
ADDS_COMMUTE = "transactions that only add to a key do not conflict, and each counts once"


class Races(Scene):
    def race_with_checks(self) -> None:
        """Two members each take a day off, unless the other has."""
        self.come_back()
        if len(self.model.writers) < 2:
            return
        first, second = self.random.sample(self.model.writers, 2)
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

    def race_with_adds(self) -> None:
        """All writers book an amount and add it to one total, each in a transaction."""
        self.come_back()
        self.machines.script.append("# all writers call `transact` at once, and `add` to the same key")
        soon(ADDS_COMMUTE, self._add_together)

    def _add_together(self) -> None:
        # A failed call may still commit, so each try has its own total.
        total = str(self.random.getrandbits(32))
        amounts = {firm: self.random.randint(-1000, 1000) for firm in self.model.writers}
        runs: list[str] = []

        def book(firm: Firm) -> None:
            def work(tx: quorate.Transaction) -> None:
                runs.append(firm.name)
                tx.put("bookings", f"{total}/{firm.name}", amounts[firm])
                tx.add("totals", total, amounts[firm])

            with self._application(firm) as group:
                patiently(group.transact, work)

        with ThreadPoolExecutor() as members:
            list(members.map(book, amounts))
        if len(runs) != len(amounts):
            raise Broken(ADDS_COMMUTE, f"the functions of these members have run: {runs}")
        with self._application(self.random.choice(self.model.present)) as group:

            def compare() -> None:
                found = patiently(group.get, "totals", total).json()
                need(found == sum(amounts.values()), f"the total is {found}, but the amounts are {[*amounts.values()]}")

            soon(ADDS_COMMUTE, compare)
