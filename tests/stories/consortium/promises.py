"""The promises that hold after each step."""

from typing import Any

import quorate
from harness.api import NotYet, need
from harness.node import Node

from ..broken import Broken
from .files import Files
from .machines import GROUP, Machines, soon
from .model import Firm, Model
from .owners import Owners


class Promises:
    def __init__(self, machines: Machines, model: Model, owners: Owners) -> None:
        self.machines, self.model, self.owners = machines, model, owners
        self.applications: dict[tuple[str, str], quorate.Group] = {}
        """One for each node and anchor. It stays open from step to step."""
        self.files = Files(machines, model, owners)
        self.rounds = 0

    def check(self) -> None:
        self.rounds += 1
        self.follow_advice()
        self.owners.renew_anchor()
        self.write()
        for firm in self.model.present:
            soon("each member has all acknowledged writes", lambda: self.read(firm))
            soon("members and owners are what the owners have decided", lambda: self.compare(firm))
        if self.model.is_old:
            return
        soon("the auditor's anchor works", self.audit)
        soon("the application works", self.use_application)
        self.files.check()
        self.try_the_rule()
        self.act_alone()

    def back_up(self, firm: Firm) -> None:
        file = self.machines.folder / f"backup{len(self.machines.script)}"
        self.machines.do(firm.node, "backup", file, *["--detached"] * (self.files.has_rule and self.rounds % 3 > 0))
        firm.backups.append(file)

    def follow_advice(self) -> None:
        """Runs each command that a status names, once. If nobody is away, all findings must then end."""
        model, followed = self.model, set[tuple[int, str]]()
        is_well = model.present == model.members

        def follow(node: Node, firm: Firm | None) -> tuple[bool, Any]:
            passes, status = self.machines.status(node)
            findings = status.get("health", {}).get("findings", [])
            if passes and findings:
                raise Broken("--strict fails while there is a finding", findings)
            for finding in findings:
                is_own = finding.get("run_by") != "an_owner"
                advice = (node.api.port if is_own else 0, str(finding.get("command") or finding["code"]))
                if advice in followed:
                    continue
                if finding["code"] == "backup_outdated" and firm:
                    self.back_up(firm)
                elif not finding.get("command"):
                    continue
                elif is_own:
                    self.machines.do(node, *finding["command"])
                else:
                    self.owners.follow(finding["command"])
                followed.add(advice)
            return passes, findings or status

        def look() -> None:
            answers = [(firm, *follow(firm.node, firm)) for firm in model.present]
            for node in list(model.leaving):
                if self.machines.look(node, "group", "list")["groups"]:
                    follow(node, None)
                else:
                    model.leaving.remove(node)
            for firm, passes, findings in answers:
                need(passes or not is_well, f"{firm.name}: {findings}")
            need(not (is_well and model.leaving), "the node of a removed key is not told to leave")

        soon("--strict passes when all is well and the advice is followed", look)

    def write(self) -> None:
        writers, key = self.model.writers, str(self.rounds)
        firm = writers[self.rounds % len(writers)]
        words = ["kv", "put", "orders", key, firm.name, "--idempotency-key", key]
        soon("the group goes on", lambda: self.machines.look(firm.node, *words))
        self.model.orders[key] = firm.name

    def read(self, firm: Firm) -> None:
        entries = self.machines.look(firm.node, "kv", "list", "orders")["entries"]
        found = {entry["key"]: entry["value"] for entry in entries}
        if found.items() - self.model.orders.items():
            raise Broken("no correct node serves another history", f"{firm.name} has {found}")
        need(found == self.model.orders, f"{firm.name} has {found}")

    def compare(self, firm: Firm) -> None:
        shown = self.machines.look(firm.node, "group", "members", GROUP)
        members = [it for it in shown["members"] if it["removed"] is None]
        found = sorted((it["name"], it["role"], it["owner"]) for it in members)
        need(found == sorted((it.name, it.role, it.role == "partner") for it in self.model.members), found)
        need(not shown["invitations"], shown["invitations"])
        needed = self.machines.look(firm.node, "group", "owners", "show", GROUP)["threshold"]
        if needed < self.model.needed:
            raise Broken("the threshold is what the owners have chosen", f"{needed}, not {self.model.needed}")

    def audit(self) -> None:
        present, key, anchor = self.model.present, str(self.rounds), self.model.anchor
        node, file = present[self.rounds % len(present)].node, self.machines.folder / "proof.json"
        self.machines.look(node, "kv", "get", "orders", key, "--prove", file, "--anchor", anchor)
        expected = ["--map", "orders", "--key", key, "--value", self.model.orders[key]]
        self.machines.look(node, "verify", "value", file, "--anchor", anchor, *expected)

    def use_application(self) -> None:
        place = (self.model.writers[-1].node.url, self.model.anchor)
        try:
            if place not in self.applications:
                self.applications[place] = quorate.Client(place[0]).group(place[1])
            group = self.applications[place]
            group.put("notes", "round", str(self.rounds))
            need(group.get("orders", "1").value == self.model.orders["1"].encode(), "it reads another value")
        except quorate.QuorateError as error:
            raise NotYet(repr(error)) from None

    def try_the_rule(self) -> None:
        if not (seller := self.model.seller):
            return
        others = [firm for firm in self.model.writers if firm.name != seller]
        if others and self.machines.attempt(others[0].node, "kv", "put", "sales", "1", "x")[0]:
            raise Broken("a rule keeps the others out", others[0].name)
        for firm in set(self.model.writers) - set(others):
            words = ["kv", "put", "sales", "1", str(self.rounds)]
            soon("a rule admits the member that it names", lambda: self.machines.look(firm.node, *words))

    def act_alone(self) -> None:
        """The founder tries an act of the owners without the others."""
        founder = self.model.firms[0]
        if founder not in self.model.present or (founder.role == "partner" and self.model.needed == 1):
            return
        succeeded, made = self.machines.probe(founder.node, "group", "quota", GROUP, f"{300 + self.rounds}MB")
        if succeeded and made["status"] != "open":
            raise Broken("no firm acts alone", made)
        if succeeded:
            self.machines.look(founder.node, "proposal", "withdraw", GROUP, made["proposal_id"], "--wait")
