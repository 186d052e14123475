"""quorum-fullnode-py, unmodified: what an owner sets, tokens, peers, and what a node refuses."""

import unittest

from quorum_fullnode_py import FullNode
from quorum_fullnode_py.exceptions import RumChainException

from harness.api import wait_for
from pair import Pair

POST = {"type": "Create", "object": {"type": "Note", "content": "a post"}}


class Settings(Pair):
    """One group for all tests, of which `other` is a member."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        case = cls()
        case.join(case.create("settings"))
        cls.owner_key = cls.owner.api.group_info()["owner_pubkey"]
        cls.other_key = cls.other.api.group_info()["user_pubkey"]

    def test_settings_of_the_application(self):
        api = self.owner.api
        self.assertEqual(self.other.api.get_keylist(), [])
        values = {"limit": ("int", "7"), "open": ("bool", "true"), "title": ("string", "a <b> & c")}
        for name, (kind, value) in values.items():
            self.done(api.update_appconfig(name, kind, value), self.owner, self.other)
        listed = {item["Name"]: item["Type"] for item in self.other.api.get_keylist()}
        self.assertEqual(listed, {name: kind.upper() for name, (kind, _) in values.items()})
        for name, (_, value) in values.items():
            item = self.other.api.get_key(name)
            self.assertEqual((item["Name"], item["Value"]), (name, value))
            self.assertEqual((item["OwnerPubkey"], item["Memo"]), (self.owner_key, f"update {name}"))
        refused = api.update_appconfig("limit", "int", "x")
        self.assertEqual(refused["message"], "type/value mismatch")
        for name, (kind, value) in values.items():
            self.done(api.update_appconfig(name, kind, value, action="remove"), self.other)
        self.assertEqual(self.other.api.get_keylist(), [])
        self.assertEqual(self.other.api.get_key("limit")["code"], "not_found")
        with self.assertRaises(RumChainException):
            self.other.api.update_appconfig("limit", "int", "8")

    def test_permissions(self):
        api, member = self.owner.api, self.other.api
        self.assertEqual(member.get_trx_auth("POST"), {"TrxType": "POST", "AuthType": "FOLLOW_DNY_LIST"})
        self.assertEqual(member.get_allow_list(), [])
        self.assertEqual(member.get_deny_list(), [])

        self.done(api.add_deny_list(self.other_key, ["post", "announce"]), self.owner, self.other)
        [denied] = member.get_deny_list()
        self.assertEqual(denied["Pubkey"], self.other_key)
        self.assertEqual(denied["TrxType"], ["POST", "ANNOUNCE"])
        self.assertEqual(denied["GroupOwnerPubkey"], self.owner_key)
        self.assertEqual(member.post_content(POST)["code"], "forbidden")
        self.done(api.remove_deny_list(self.other_key, ["post", "announce"]), self.owner, self.other)
        self.assertEqual(member.get_deny_list(), [])
        self.done(member.post_content(POST))

        for key in (self.owner_key, self.other_key):
            self.done(api.add_allow_list(key), self.owner, self.other)
        self.assertEqual({item["Pubkey"] for item in member.get_allow_list()}, {self.owner_key, self.other_key})
        self.done(api.set_trx_auth("POST", "allow"), self.owner, self.other)
        self.assertEqual(member.get_trx_auth("POST")["AuthType"], "FOLLOW_ALW_LIST")
        self.done(member.post_content(POST))
        self.done(api.remove_allow_list(self.other_key), self.owner, self.other)
        self.assertEqual(member.post_content(POST)["code"], "forbidden")
        self.done(api.set_trx_auth("POST", "deny"), self.owner, self.other)
        self.done(member.post_content(POST))

    def test_types_that_quorum_has_removed_are_refused_as_by_quorum(self):
        removed = "this trx type can not be configured"
        self.assertEqual(self.owner.api.get_trx_auth("ASK_PEERID")["message"], removed)
        self.assertEqual(self.owner.api.set_trx_auth("ASK_PEERID", "deny")["message"], removed)
        # The client asks for those types too, and expects no error.
        with self.assertRaises(KeyError):
            self.owner.api.get_auth()

    def test_tokens(self):
        api, group_id = self.owner.api, self.owner.group_id
        made = api.create_token(name="of a node")
        self.assertEqual((made["role"], made["groups"]), ("node", [group_id]))
        self.assertEqual(api.create_token("chain", "of a chain")["role"], "chain")
        self.assertIn("of a chain", [item["remark"] for item in api.list_token()["chain"]["normal"]])

        def listed(kind):
            of_group = api.list_token()["node"].get(group_id, {kind: []})
            return {item["token"]: item["remark"] for item in of_group[kind]}

        self.assertEqual(listed("normal")[made["id"]], "of a node")
        bearer = FullNode(api._http.api_base, jwt_token=made["token"])
        self.assertNotEqual(bearer.api.refresh_token()["token"], made["token"])
        self.assertTrue(api.revoke_token(made["token"])["success"])
        self.assertEqual(bearer.api.refresh_token()["code"], "unauthorized")
        self.assertNotIn(made["id"], listed("normal"))
        self.assertIn(made["id"], listed("revoke"))
        self.assertTrue(api.remove_token(made["id"])["success"])
        self.assertNotIn(made["id"], listed("revoke"))

    def test_peers(self):
        peer = self.network.nodes[-1].address
        wrong = ["/ip4/127.0.0.1/tcp/1", "nonsense"]
        answer = self.owner.api.connect_peers([peer, *wrong])
        self.assertEqual((answer["succ_count"], answer["err_count"]), (1, 2), answer)
        self.assertEqual(list(answer["error"]), wrong)
        other = self.other.api.node_info()["node_id"]
        wait_for("the group's peers", lambda: other in self.owner.api.group_network())

    def test_relays(self):
        no_relay = self.network.start("stranger").address
        self.assertEqual(self.owner.api.ask_for_relay([no_relay])["code"], "invalid_request")
        self.network.program = self.network.program.having(QUORATE_NETWORK_RELAY="true")
        relay = self.network.start("relay").address
        self.assertEqual(self.owner.api.ask_for_relay([relay]), {"ok": True})

    def test_what_the_node_has_sent_is_listed_until_acknowledged(self):
        api = self.other.api
        ids = [self.done(api.post_content(POST), self.other)["trx_id"] for _ in range(3)]

        def sent():
            return {item["Trx"]["TrxId"]: item["State"] for item in api.pubqueue()}

        self.assertLessEqual(dict.fromkeys(ids, "SUCCESS").items(), sent().items())
        self.assertEqual(api.ack(ids[:2]), ids[:2])
        self.assertEqual([trx_id for trx_id in ids if trx_id in sent()], ids[2:])
        # It acknowledges trxs that have failed. Here a trx waits until it is in a block.
        self.assertIs(api.autoack(), True)
        self.assertIn(ids[2], sent())

    def test_synchronisation_starts_by_itself(self):
        self.assertEqual(self.owner.api.startsync()["message"], "Deprecated")

    def test_members_announce_themselves(self):
        announced = self.done(self.other.api.announce_as_user(), self.owner, self.other)
        self.assertEqual((announced["type"], announced["action"]), ("AS_USER", "ADD"))
        [item] = self.owner.api.get_announced_users()["users"]
        self.assertEqual(item["Content"]["SignPubkey"], self.other_key)
        self.assertEqual(self.owner.api.get_announced_user(self.other_key)["users"], [item])
        unknown = self.owner.api.get_announced_user(self.owner_key)
        self.assertEqual(unknown["code"], "not_found")

        def producers():
            items = self.owner.api.get_announced_producers()["producers"]
            return {item["Content"]["SignPubkey"] for item in items}

        self.done(self.other.api.announce_as_producer())
        self.assertEqual(producers(), {self.owner_key, self.other_key})
        removed = self.done(self.other.api.announce_as_producer_to_remove())
        self.assertEqual((removed["type"], removed["action"]), ("AS_PRODUCER", "REMOVE"))
        self.assertEqual(producers(), {self.owner_key})

    def test_calls_that_quorum_refuses_too(self):
        api, group_id = self.owner.api, self.owner.group_id
        # These two send no ticks; `update_consensus` changes the producers.
        for change in (api.add_producer, api.remove_producer):
            answer = change([self.owner_key], group_id=group_id)
            self.assertEqual(answer["message"], "start_from_epoch is a required field")
        self.assertEqual(api.get_consensus_current()["message"], "req_id not found")


if __name__ == "__main__":
    unittest.main()
