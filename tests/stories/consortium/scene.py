"""What all kinds of events share."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from random import Random
from typing import TypeVar

import quorate
from harness.api import NotYet

from .machines import Machines
from .model import Firm, Model
from .owners import Owners
from .plot import Setting
from .promises import Promises

T = TypeVar("T")


def patiently(call: Callable[..., T], *arguments: object) -> T:
    """Lets `soon` repeat a call of the client."""
    try:
        return call(*arguments)
    except quorate.QuorateError as error:
        raise NotYet(repr(error)) from None


class Scene:
    def __init__(self, machines: Machines, setting: Setting) -> None:
        self.machines = machines
        self.setting = setting
        self.random = Random(0)
        """Each step has its own."""
        firms = [Firm(machines.add()) for _ in range(setting.firms)]
        for firm, archive in zip(firms, setting.archives, strict=False):
            machines.set_archive(firm.node, machines.folder / archive if archive else None)
        self.model = Model(firms, has_two_open_ports=setting.has_two_open_ports)
        self.owners = Owners(machines, self.model)
        self.promises = Promises(machines, self.model, self.owners)
        self.files = self.promises.files
        self.firewalls = self.promises.firewalls

    def come_back(self) -> None:
        if away := [firm for firm in self.model.members if firm.is_away]:
            for firm in away:
                self.machines.start(firm.node)
                firm.is_away = False
            self.promises.follow_advice()
            self.files.settle()

    @contextmanager
    def _application(self, firm: Firm) -> Iterator[quorate.Group]:
        with firm.node.entered(), quorate.Client(firm.node.url) as client:
            yield client.group(self.model.anchor)

    def _others(self, firm: Firm) -> list[Firm]:
        return [other for other in self.model.voters if other is not firm]

    def _go_away(self, firm: Firm) -> None:
        self.machines.stop(firm.node)
        firm.is_away = True

    def _forget(self, firm: Firm) -> None:
        """The owners have removed a firm that is gone. It may join again with another machine."""
        firm.node = self.machines.add()
        firm.role = None
        firm.is_away = False
        firm.discard_copies()
