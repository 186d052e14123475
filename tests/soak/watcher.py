"""Follows the orders at a firm's node, as the application does for its live lists."""

import json
import threading

import quorate
from harness.api import Failure, need, until

from .desk import Desk
from .orders import STATES, Order

_CHANGES_PER_CALL = 1000
"""A desk gives a call up after repeating it for some minutes, so the watch begins a new call now and then."""


class Watcher:
    def __init__(self, desk: Desk) -> None:
        self._desk = desk
        self._position: str | None = None
        self._states: dict[int, list[str]] = {}
        self._error: Exception | None = None
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self) -> None:
        try:
            while True:
                self._desk.call("the watch", self._follow)
        except Exception as error:
            self._error = error

    def _follow(self, group: quorate.Group) -> None:
        for count, change in enumerate(group.watch("orders", after=self._position, overwritten=True)):
            self._states.setdefault(int(change.key), []).append(json.loads(change.value or "{}")["state"])
            self._position = change.position
            if count == _CHANGES_PER_CALL:
                return

    def check(self, orders: list[Order]) -> None:
        """The watch must have yielded each step of these orders once, and in order."""

        def has_all() -> None:
            if self._error:
                raise Failure(f"the watch of {self._desk.name} has ended with {self._error!r}")
            for order in orders:
                seen = self._states.get(order.number, [])
                need(seen == list(STATES), f"it has {seen} of {order}")

        until(f"the watch of {self._desk.name}", has_all)
