"""Private groups: quorum-fullnode-py, unmodified, changes their users, and these read."""

import base64
import unittest

from quorum_mininode_py import MiniNode

from pair import Pair


class PrivateGroups(Pair):
    """`owner` approves `other`, and removes it again."""

    def test_users_are_approved_and_removed(self):
        owner, other = self.owner.api, self.other.api
        self.join(self.create("private", encryption_type="private"))
        self.assertEqual(other.group_info()["encryption_type"], "PRIVATE")
        key = other.group_info()["user_pubkey"]
        self.assertIn("is not announced", owner.add_user(key)["message"])
        self.done(other.announce_as_user())

        posts = []

        def post(client, text):
            body = {"type": "Create", "object": {"type": "Note", "content": text}}
            posts.append(self.done(client.post_content(body), self.owner, self.other)["trx_id"])

        def read(client):
            data = {trx["TrxId"]: trx["Data"] for trx in client.get_content()}
            return [data[trx_id].get("object", {}).get("content") for trx_id in posts]

        post(owner, "for the owner")
        added = self.done(owner.add_user(key), self.owner, self.other)
        self.assertEqual((added["user_pubkey"], added["action"]), (key, "add"))
        post(owner, "for both")
        post(other, "from the user")
        removed = self.done(owner.remove_user(key), self.owner, self.other)
        self.assertEqual(removed["action"], "remove")
        post(owner, "for the owner again")
        self.assertEqual(read(owner), ["for the owner", "for both", "from the user", "for the owner again"])
        self.assertEqual(read(other), [None, "for both", "from the user", None])

        change = {"group_id": self.owner.group_id, "user_pubkey": key, "action": "add"}
        self.done(owner.update_user(change))
        self.assertEqual(other.update_user(change)["message"], "Only group owner can do this")

    def test_light_clients_that_encrypt_to_nobody_cannot_post(self):
        created = self.create("light", encryption_type="private", include_chain_url=True)
        mini = MiniNode(created["seed"])
        with self.assertRaisesRegex(Exception, "HTTP request error"):
            mini.api.post_content({"n": 1})
        sent = self.done(self.owner.api.post_content({"n": 2}))["trx_id"]
        [trx] = mini.api.get_content()
        self.assertEqual(trx, mini.api.get_trx(sent))
        self.assertIn(b"age-encryption.org", base64.b64decode(trx["Data"]))

    def test_public_groups_have_no_users_to_approve(self):
        self.create("public")
        key = self.owner.api.group_info()["user_pubkey"]
        for change in (self.owner.api.add_user, self.owner.api.remove_user):
            self.assertEqual(change(key)["message"], "Group is not private")


if __name__ == "__main__":
    unittest.main()
