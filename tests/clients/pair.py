"""Two nodes with a client each: the owner of groups, and another member."""

import unittest

from quorum_fullnode_py import FullNode

from harness.api import wait_for
from harness.network import Network


class Pair(unittest.TestCase):
    """`owner` and `other` are unmodified clients, each of its own node."""

    network: Network
    owner: FullNode
    other: FullNode

    @classmethod
    def setUpClass(cls):
        cls.network = Network()
        cls.addClassCleanup(cls.network.stop)
        cls.owner = FullNode(port=cls.network.start("owner").api.port)
        cls.other = FullNode(port=cls.network.start("other").api.port)

    def create(self, name="py client", **options):
        created = self.owner.api.create_group(name, app_key="group_timeline", **options)
        self.assertIn("group_id", created, created)
        self.assertTrue(created["seed"].startswith("rum://seed?v=1"), created)
        self.owner.group_id = created["group_id"]
        return created

    def join(self, created):
        joined = self.other.api.join_group(created["seed"])
        self.assertEqual(joined.get("group_id"), created["group_id"], joined)
        self.other.group_id = created["group_id"]
        wait_for(
            "the joiner has the group's first documents", lambda: self.other.api.get_consensus_last().get("result")
        )
        return joined

    def packaged(self, client, trx_ids):
        for trx_id in trx_ids:
            wait_for(f"trx {trx_id} in a block", lambda: client.api.get_trx(trx_id).get("TrxId") == trx_id)

    def done(self, answer, *clients):
        """Waits until the trx of this answer is in a block, for these clients or the owner's."""
        self.assertIn("trx_id", answer, answer)
        for client in clients or [self.owner]:
            self.packaged(client, [answer["trx_id"]])
        return answer
