"""Events in which firms return to backups, or to snapshots of their machines. A *copy* is either."""

from collections.abc import Callable
from pathlib import Path

from harness.api import need

from .machines import GROUP, soon
from .model import Firm
from .scene import Scene

ELECTIONS = 4
"""How often in a day the producers give a partner new keys without a command."""


class Losses(Scene):
    def back_up(self) -> None:
        self.promises.back_up(self.random.choice(self.model.present))

    def snapshot(self) -> None:
        for firm in self._some(self.model.present, at_least=1):
            self._snapshot(firm)

    def restore(self) -> None:
        """A firm loses its disk, and restores a current or an older backup."""
        self.come_back()
        firm = self.random.choice(self.model.members)
        self.files.attach(self.random, firm)
        if self.model.partners == [firm]:
            self._return_as_only_producer(firm, self.promises.back_up(firm))
        else:
            self._return({firm: self._any_backup(firm)})

    def restore_with_files(self) -> None:
        """A firm loses its ledger, but not its detached values. The backup lacks some, and one has no other copy."""
        self.come_back()
        firm = self.random.choice(self.model.writers)
        if not self._others(firm) or not self.files.prepare():
            return
        backup = self._any_backup(firm)
        self.files.attach(self.random, firm)
        self.files.write(self.random, firm, [firm.name])
        self.machines.put_back_but_files(firm.node, backup)
        firm.returns += 1
        self.machines.start(firm.node, *(other.node for other in self._others(firm)))
        self.promises.await_orders()
        self.files.settle()

    def roll_back(self) -> None:
        """A firm returns to a recent or an older snapshot."""
        self.come_back()
        firm = self.random.choice(self.model.members)
        if self.model.partners == [firm]:
            self._return_as_only_producer(firm, self._snapshot(firm))
        else:
            self._return(self._copies([firm], self._any_snapshot))

    def roll_back_in_turn(self) -> None:
        self._return_in_turn(self.model.partners, self._snapshot)

    def restore_in_turn(self) -> None:
        self._return_in_turn([firm for firm in self.model.partners if firm.returns < ELECTIONS], self.promises.back_up)

    def roll_back_together(self) -> None:
        """Several partners return to snapshots at once. At least one other partner keeps its data."""
        if lost := self._prepare_loss():
            self._return(self._copies(lost, self._any_snapshot))
            self._keep_writing(lost)

    def lose_several(self) -> None:
        """Several partners lose their machines at once. Some may have no backup, but the owners' threshold remains."""
        if not (lost := self._prepare_loss()):
            return
        dispensable = len(self.model.partners) - max(self.model.needed, 2)
        gone = lost[: self.random.choice([0, self.random.randint(0, dispensable), dispensable])]
        copies = self._copies(lost[len(gone) :], self._any_backup)
        producers = self._producers()
        lacks_quorum = len(producers.intersection(lost)) > (len(producers) - 1) // 3
        for firm in gone:
            self._go_away(firm)
        if all(firm.node in self.firewalls.closed for firm in self.model.voters):
            self.firewalls.open([firm.node for firm in self.model.voters[:2]])
        self._return(copies)
        self._keep_writing(lost)
        if gone:
            # Only the removal of a producer changes the committee, so no other removal can end a dead view.
            if lacks_quorum and producers.isdisjoint(gone):
                self.owners.follow(["consensus", "renew", GROUP])
            names = [firm.name for firm in gone]
            self.owners.decide(self.random.choice(self.model.voters), "group", "remove", GROUP, *names)
        for firm in gone:
            self._forget(firm)

    def lose_all(self) -> None:
        """All machines are gone. One firm has a copy with the ledger, and the others have earlier or later backups."""
        self.come_back()
        if len(self.model.partners) < 2:
            return
        keeper, *others = self.random.sample(self.model.members, len(self.model.members))
        late = [firm for firm in others if self.random.random() < 0.25]
        self.files.erase_unless_held([keeper], copies=1)
        copies = self._copies([firm for firm in others if firm not in late], self._any_backup)
        # A node that has pruned cannot put its ledger into a backup.
        if self.model.is_pruned or self.random.random() < 0.3:
            copies[keeper] = self._snapshot(keeper)
        else:
            copies[keeper] = self.promises.back_up(keeper, with_everything=True)
        saved = dict(self.model.orders)
        for firm in late:
            self._work()
            copies[firm] = self.promises.back_up(firm)
            # It has seen blocks that the group will lose, so no later event restores it.
            firm.backups.pop()
        self.model.orders = saved
        self._start_from(copies)
        for firm in late:
            self._give_up_lost_blocks(firm)
        self.promises.await_orders()

    def _give_up_lost_blocks(self, firm: Firm) -> None:
        """The command must work as soon as the status offers it."""

        def is_offered() -> None:
            findings = self.machines.findings(firm.node, "lost_blocks")
            need(any("restore --resume" in it["remedy"] for it in findings), f"{firm.name}: {findings}")

        soon("a node says that it has lost blocks", is_offered)
        self.machines.do(firm.node, "restore", "--resume", GROUP)

    def _return_in_turn(self, firms: list[Firm], copy: Callable[[Firm], Path]) -> None:
        """Partners return one after another, each when `--strict` passes. Nobody writes or runs a command between."""
        self.come_back()
        if len(firms) < 2:
            return
        for firm, path in self._copies(self._some(firms, at_least=2)[:4], copy).items():
            self.machines.idle(self.setting.idle_time(self.random))
            self._return({firm: path})
            self.promises.await_health("returns one after another need no command")
            self.files.settle()
        self._work()
        soon("returns one after another need no new anchor", lambda: self.promises.audit(self.model.anchor))

    def _prepare_loss(self) -> list[Firm]:
        """Chooses two or more partners, but not all. No promise covers the detached values that only they hold."""
        self.come_back()
        if len(self.model.partners) < 3:
            return []
        lost = self._some(self._others(self.random.choice(self.model.partners)), at_least=2)
        self.files.erase_unless_held([firm for firm in self.model.members if firm not in lost], copies=1)
        return lost

    def _producers(self) -> set[Firm]:
        members = self.machines.look(self.model.present[0].node, "group", "members", GROUP)["members"]
        names = {it["name"] for it in members if it["producer"]}
        return {firm for firm in self.model.partners if firm.name in names}

    def _keep_writing(self, lost: list[Firm]) -> None:
        """The applications of the partner that will propose, and of one that has kept its data, fill their pools."""
        intact = next(firm for firm in self.model.voters if firm not in lost)
        for firm in dict.fromkeys([intact, self.model.voters[0]]):
            self.promises.backlog.fill_if_stalled(firm)

    def _some(self, firms: list[Firm], at_least: int) -> list[Firm]:
        return self.random.sample(firms, self.random.randint(at_least, len(firms)))

    def _snapshot(self, firm: Firm) -> Path:
        firm.snapshots.append(self.machines.snapshot(firm.node))
        return firm.snapshots[-1]

    def _any_snapshot(self, firm: Firm) -> Path:
        if not firm.snapshots or self.random.random() < 0.3:
            return self._snapshot(firm)
        return self.random.choice(firm.snapshots)

    def _any_backup(self, firm: Firm) -> Path:
        if not firm.backups or self.random.random() < 0.3:
            return self.promises.back_up(firm)
        return self.random.choice(firm.backups)

    def _copies(self, firms: list[Firm], copy: Callable[[Firm], Path]) -> dict[Firm, Path]:
        """A copy for each firm. The group works on after each, so they differ in age and none is current."""
        copies = {}
        for firm in firms:
            copies[firm] = copy(firm)
            self._work()
        return copies

    def _work(self) -> None:
        for _ in range(self.random.randint(1, 3)):
            self.promises.write()
        self.promises.await_orders()

    def _start_from(self, copies: dict[Firm, Path]) -> None:
        """All these firms lose their data before the first one starts again."""
        for firm in copies:
            self.machines.stop(firm.node)
        for firm, copy in copies.items():
            self.machines.put_back(firm.node, copy)
            firm.returns += 1
        for firm in copies:
            self.machines.start(firm.node, *(other.node for other in self.model.present if other is not firm))

    def _return(self, copies: dict[Firm, Path]) -> None:
        self._start_from(copies)
        for firm in copies:
            self.files.disinherit(firm)
        self.promises.await_orders()

    def _return_as_only_producer(self, firm: Firm, copy: Path) -> None:
        """The copy is current. A backup needs the operator's word, but a snapshot is the disk that a crash leaves."""
        self._start_from({firm: copy})
        if copy.is_file():
            self.machines.insist("an only producer resumes", [firm.node], "restore", "--resume", GROUP)
