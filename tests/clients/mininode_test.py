"""quorum-mininode-py, unmodified: it takes our seeds, and orders what it signs itself."""

import unittest

from quorum_fullnode_py import FullNode
from quorum_mininode_py import MiniNode, create_pvtkey, decode_seed_url, update_seed_url
from quorum_mininode_py.crypto import account

from harness.api import wait_for
from harness.network import Network


class MiniNodeClient(unittest.TestCase):
    """A light client that knows nothing but the seed."""

    @classmethod
    def setUpClass(cls):
        cls.network = Network()
        cls.addClassCleanup(cls.network.stop)
        cls.full = FullNode(port=cls.network.start("owner").api.port)
        created = cls.full.api.create_group("mini", include_chain_url=True)
        cls.full.group_id = created["group_id"]
        cls.seed = created["seed"]

    def done(self, answer):
        self.assertIn("trx_id", answer, answer)
        wait_for("the trx in a block", lambda: self.full.api.get_trx(answer["trx_id"]).get("TrxId"))
        return answer

    def test_it_derives_our_genesis_block_from_the_seed(self):
        for seed in (self.seed, self.full.api.seed(include_chain_url=True)):
            decoded = decode_seed_url(seed)
            info = self.full.api.group_info()
            self.assertEqual(decoded["seed"]["group_id"], info["group_id"])
            self.assertEqual(decoded["seed"]["group_name"], "mini")
            self.assertEqual(decoded["seed"]["owner_pubkey"], info["owner_pubkey"])
            self.assertEqual(decoded["seed"]["cipher_key"], info["cipher_key"])
            block = self.full.api.get_block(0)
            genesis = decoded["seed"]["genesis_block"]
            self.assertEqual(genesis["BlockHash"], block["BlockHash"])
            self.assertEqual(genesis["ProducerSign"], block["ProducerSign"])
            self.assertEqual(genesis["TimeStamp"], block["TimeStamp"])
            port = self.network.nodes[-1].api.port
            self.assertEqual(decoded["chain_urls"][0]["baseurl"], f"http://127.0.0.1:{port}")

    def test_what_it_signs_is_ordered_and_read_back(self):
        mini = MiniNode(self.seed)
        posts = [{"type": "Create", "object": {"type": "Note", "content": f"light {n}"}} for n in range(5)]
        ids = [mini.api.post_content(post)["trx_id"] for post in posts]
        for trx_id, post in zip(ids, posts, strict=True):
            wait_for("the trx in a block", lambda: self.full.api.get_trx(trx_id).get("TrxId"))
            self.assertEqual(mini.api.trx(trx_id)["Data"], post)
        read = mini.api.get_content(num=20, senders=[mini.account.pubkey])
        self.assertEqual([t["TrxId"] for t in read], ids)
        self.assertEqual([t["Data"] for t in read], posts)
        self.assertEqual(mini.api.get_group_info()["GroupId"], self.full.group_id)

    def test_another_account_takes_over(self):
        mini = MiniNode(self.seed)
        first = mini.account
        mini.change_account(create_pvtkey())
        self.assertNotEqual(mini.account.pubkey, first.pubkey)
        self.done(mini.api.post_content({"n": 1}))
        self.assertEqual(mini.api.get_content(senders=[first.pubkey]), [])
        [trx] = mini.api.get_content(senders=[mini.account.pubkey])
        self.assertEqual(trx["Data"], {"n": 1})

    def test_its_keys_have_the_addresses_that_a_node_shows(self):
        private, public = account.create_keypair()
        address = account.pubkey_to_address(public)
        self.assertEqual(self.full.api.pubkeytoaddr(public).lower(), address.lower())
        self.assertEqual(account.pvtkey_to_address(private), address)
        self.assertEqual(account.pvtkey_to_pubkey(account.check_pvtkey(private)), public)
        keystore = account.pvtkey_to_keystore(private, "a password")
        self.assertEqual(account.keystore_to_pvtkey(keystore, "a password"), private)

    def test_a_seed_with_another_address_of_the_node(self):
        [url] = decode_seed_url(self.seed)["chain_urls"]
        local = {"baseurl": url["baseurl"].replace("127.0.0.1", "localhost"), "jwt": url["jwt"]}
        seed = update_seed_url(self.seed, local)
        urls = decode_seed_url(seed)["chain_urls"]
        self.assertCountEqual(urls, [url, local])
        self.assertEqual(MiniNode(seed).api.get_group_info()["GroupId"], self.full.group_id)

    def test_it_reads_what_the_owner_has_set(self):
        api, owner = MiniNode(self.seed).api, self.full.api
        key = self.full.api.group_info()["owner_pubkey"]
        self.assertEqual(api.get_appconfig_keylist(), [])
        self.done(owner.update_appconfig("limit", "int", "7"))
        self.assertEqual(api.get_appconfig_keylist(), [{"Name": "limit", "Type": "INT"}])
        self.assertEqual(api.get_appconfig_key("limit"), owner.get_key("limit"))
        self.assertEqual(api.get_auth_type("post"), {"TrxType": "POST", "AuthType": "FOLLOW_DNY_LIST"})
        for read, change in (
            (api.get_auth_allowlist, owner.add_allow_list),
            (api.get_auth_denylist, owner.add_deny_list),
        ):
            self.assertIsNone(read())
            self.done(change(key, ["announce"]))
            [listed] = read()
            self.assertEqual((listed["Pubkey"], listed["TrxType"]), (key, ["ANNOUNCE"]))

    def test_it_reads_who_orders_the_group(self):
        [producer] = MiniNode(self.seed).api.get_producers()
        self.assertEqual([producer["ProducerPubkey"]], self.full.api.producers())

    def test_announcements_that_the_member_has_not_signed_are_refused(self):
        api = MiniNode(self.seed).api
        for announce in (api.announce_as_user, api.announce_as_producer):
            with self.assertRaisesRegex(Exception, "HTTP request error"):
                announce()
        self.assertEqual(self.full.api.get_announced_user(api._account.pubkey)["code"], "not_found")

    def test_it_reads_who_is_announced(self):
        api, owner = MiniNode(self.seed).api, self.full.api
        self.assertEqual(api.get_announced_producer(), owner.get_announced_producers())
        announced = self.done(owner.announce_as_user())
        self.assertEqual(api.get_announced_user(), owner.get_announced_users())
        self.assertIn(announced["encrypt_pubkey"], api.get_encryptpubkeys()["keys"])
        self.assertEqual(api.get_encrypt_pubkeys(), api.get_encryptpubkeys()["keys"])


if __name__ == "__main__":
    unittest.main()
