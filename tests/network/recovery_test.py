"""After each fault of the network no acknowledged post is missing, and every group orders again.

The short form has what tests/torture does not try: new addresses, and the loss of the bootstrap node. The long form
adds cuts that outlast the connections, and load on fifteen nodes. It also demands that no recovery takes over 15 s.
"""

import os
import shutil
import sys
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.api import Refused, need, until, wait_for
from harness.lab import Lab
from harness.node import Program

from .groups import Group, Poster
from .service import Service

IS_LONG = {"short": False, "long": True}[os.environ.get("QUORATE_TEST_FORM", "long")]
CUT_SECONDS = 90 if IS_LONG else 3
RECOVERY_SECONDS = 15
long_form = unittest.skipUnless(IS_LONG, "only in the long form")


class Recovery(unittest.TestCase):
    @contextmanager
    def machines(self, *names):
        """Starts nodes that know only the first one's address. A test that fails leaves their logs and data."""
        folder = Path(tempfile.mkdtemp(prefix="quorate-network-"))
        self.recoveries = {}
        try:
            with Lab(folder) as self.lab:
                first, *others = machines = [
                    self.lab.add(name, Program(), kind=name if name == "bootstrap" else "node", any_interface=True)
                    for name in names
                ]
                first.start().ready()
                for machine in others:
                    machine.flags = ["--peer", first.address]
                    machine.start()
                yield [machine.ready() for machine in machines]
                for machine in machines:
                    machine.stop()
                # Last, so that a test reports the more important failures first.
                if IS_LONG:
                    self.assertEqual({what: s for what, s in self.recoveries.items() if s > RECOVERY_SECONDS}, {})
        except Exception as error:
            error.add_note(f"The logs and data of the nodes are in {folder}")
            raise
        shutil.rmtree(folder)

    @contextmanager
    def five(self):
        """Four producers and a user, who met through a bootstrap node. All post to a group of four and one of one."""
        with self.machines("bootstrap", "p1", "p2", "p3", "p4", "u1") as (_, *members):
            self.groups = [Group(members, members[:4]), Group(members, members[1:2])]
            posters = [Poster(group, members, rate=4) for group in self.groups]
            try:
                yield members
                wait_for("a real load", lambda: all(len(poster.acknowledged) > 50 for poster in posters))
            finally:
                posted = [poster.finish() for poster in posters]
            for group, trxs in zip(self.groups, posted, strict=True):
                group.check_has(trxs)

    @contextmanager
    def recovery(self, what):
        began = time.monotonic()
        yield
        self.recoveries[what] = time.monotonic() - began
        print(f"\n  {what}: every group orders again after {self.recoveries[what]:.1f} s", end=" ", file=sys.stderr)

    def order_again(self, what):
        """Waits until each group has a new post of each node in a block on all nodes."""
        posts = [(group, member) for group in self.groups for member in group.members]
        with self.recovery(what), ThreadPoolExecutor(len(posts)) as pool:
            for ordered in [pool.submit(group.order_post_of, member) for group, member in posts]:
                ordered.result()

    @long_form
    def test_nodes_that_were_cut_off_without_notice_come_back(self):
        with self.five():
            for what, names in [
                ("a producer and the user were cut off", ["p4", "u1"]),
                ("half of the producers were cut off", ["p1", "p2"]),
            ]:
                self.lab.cut(*names)
                time.sleep(CUT_SECONDS)
                self.lab.heal()
                self.order_again(what)

    def test_nodes_come_back_under_other_addresses(self):
        with self.five() as (_, p2, p3, _, u1):
            u1.move("10.77.1.1")
            p2.move("10.77.1.2")
            self.order_again("addresses changed while nodes ran")

            self.lab.cut("p3", "u1")
            time.sleep(CUT_SECONDS)
            p3.move("10.77.1.3")
            u1.move("10.77.1.4")
            self.lab.heal()
            self.order_again("nodes were cut off and came back under other addresses")

            # The cut also drops the resets that the operating system sends for a process that is gone.
            self.lab.cut("p3", "u1")
            for machine, ip in ((p3, "10.77.1.5"), (u1, "10.77.1.6")):
                machine.kill()
                machine.move(ip)
            self.lab.heal()
            for machine in [p3.start(), u1.start()]:
                machine.ready()
            self.order_again("nodes lost their power and started again under other addresses")

    def test_all_nodes_start_again_without_the_node_through_which_they_met(self):
        with self.five() as members:
            time.sleep(5)
            for machine in self.lab.machines.values():
                machine.kill()
            for machine in [member.start() for member in members]:
                machine.ready()
            self.order_again("all were started again without the bootstrap node")

    def test_a_missing_member_that_listened_on_all_interfaces_is_shown_at_its_machines_address(self):
        with self.machines("p1", "p2") as (p1, p2):
            group = Group([p1, p2], [p1, p2])
            p2.kill()

            def with_address():
                waiting = group.status(p1)["waiting_for"]
                need(waiting and waiting["members"] and waiting["members"][0]["address"], waiting)
                return waiting["members"][0]

            missing = until("an address", with_address)
            self.assertIn("/ip4/10.77.0.2/", missing["address"])
            self.assertEqual(missing["reason_code"], "refused")

    def load(self, group, through, seconds):
        """Offers 200 posts a second to each of these nodes, and returns the acknowledged ones."""
        poster = Poster(group, through, rate=200, lanes=8)
        time.sleep(seconds)
        posted, refusals = poster.finish(), poster.refusals
        rates = f"{len(posted) / seconds:.0f} of {200 * len(through)} posts a second were acknowledged"
        print(f"\n  {rates}, {len(refusals)} were refused {refusals[-1:]}", end=" ", file=sys.stderr)
        self.assertTrue(posted)
        return posted

    @long_form
    def test_nothing_is_lost_under_load_on_many_nodes(self):
        with self.machines("bootstrap", *(f"n{number}" for number in range(1, 16))) as (_, *members):
            group = Group(members, members[:4])
            group.check_has(self.load(group, members[-1:], 5))
            posted = self.load(group, members, 60)
            with self.recovery("after the load"):
                before = group.status(group.owner)["head"]
                # Producers that have ordered the whole load make no block without a further post. If the node
                # refuses this one, others are still waiting for a block.
                with suppress(Refused):
                    group.post(group.owner, "after the load")
                wait_for("another block", lambda: group.status(group.owner)["head"] > before)
            group.check_has(posted)

    def service_after_cuts(self, *names):
        with self.machines(*names) as members:
            with Service(members) as service:
                for what in ("the leader was cut off", "the leader was cut off again"):
                    service.await_writes(20)
                    self.lab.cut(service.leader().name)
                    time.sleep(CUT_SECONDS)
                    self.lab.heal()
                    with self.recovery(what):
                        service.await_writes(1)
                        service.level()
            service.check_has_all()

    @long_form
    def test_a_service_of_two_goes_on_after_a_cut(self):
        self.service_after_cuts("p1", "p2")

    @long_form
    def test_a_service_of_three_goes_on_after_a_cut(self):
        self.service_after_cuts("p1", "p2", "p3")
