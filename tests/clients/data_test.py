"""quorum-data-py, unmodified: both clients post what it builds, and it classifies what they read."""

import io
import os
import unittest

from PIL import Image
from quorum_data_py import converter, feed, get_trx_type, util
from quorum_fullnode_py import FullNode
from quorum_mininode_py import MiniNode

from harness.api import wait_for
from harness.network import Network

ADDRESS = "0x95222290DD7278Aa3Ddd389Cc1E1d165CC4BAfe5"
PUBLISHED = "2023-04-04T10:31:45Z"


def image(width, height):
    """A PNG of noise, which no format makes much smaller."""
    file = io.BytesIO()
    Image.frombytes("RGB", (width, height), os.urandom(width * height * 3)).save(file, "png")
    return file.getvalue()


def bodies():
    """Each kind of body, and what the package itself calls it."""
    post = feed.new_post("a <post> & 'more' \u2028 é", post_id="post-1", name="a title")
    picture = image(120, 90)
    return [
        (post, "post"),
        (feed.new_post("with pictures", images=[picture, image(700, 500)]), "post"),
        (feed.edit_post("edited", images=[picture], post_id="post-1"), "unknown"),
        (feed.reply("post-1", "a reply"), "comment"),
        (feed.like("post-1"), "counter"),
        (feed.undo_like("post-1"), "counter"),
        (feed.dislike("post-1"), "unknown"),
        (feed.undo_dislike("post-1"), "unknown"),
        (feed.profile("a name", picture, ADDRESS), "profile"),
        (feed.follow_user(ADDRESS), "relation"),
        (feed.unfollow_user(ADDRESS), "relation"),
        (feed.block_user(ADDRESS), "relation"),
        (feed.unblock_user(ADDRESS), "relation"),
        (feed.del_post("post-1"), "delete"),
        (feed.add_origin(feed.add_published(feed.new_post("older"), PUBLISHED), "an app"), "post"),
    ]


class Data(unittest.TestCase):
    """One group, used by the client of its node and by a light client."""

    def setUp(self):
        network = Network()
        self.addCleanup(network.stop)
        self.full = FullNode(port=network.start("owner").api.port)

    def group(self, name):
        created = self.full.api.create_group(name, include_chain_url=True)
        self.full.group_id = created["group_id"]
        return MiniNode(created["seed"])

    def posted(self, client, body, *more):
        answer = client.api.post_content(body, *more)
        self.assertIn("trx_id", answer, answer)
        return answer["trx_id"]

    def read(self, ids):
        """The group's posts, when it has all of these."""
        return wait_for(
            "all posts in blocks",
            lambda: (lambda trxs: trxs if len(trxs) == len(ids) else None)(self.full.api.get_content(num=len(ids) + 1)),
        )

    def test_every_kind_of_body(self):
        mini = self.group("bodies")
        kinds = bodies()
        ids = []
        # The order of posts is that of their sender, but not of different senders.
        for client in (self.full, mini):
            ids += [self.posted(client, body) for body, _ in kinds]
            trxs = self.read(ids)
        self.assertEqual([trx["TrxId"] for trx in trxs], ids)
        self.assertEqual([trx["Data"] for trx in trxs], [body for body, _ in kinds] * 2)
        self.assertEqual([get_trx_type(trx) for trx in trxs], [kind for _, kind in kinds] * 2)
        light = mini.api.get_content(num=len(ids))
        self.assertEqual([trx["Data"] for trx in light], [trx["Data"] for trx in trxs])
        published = util.get_published_datetime(trxs[-1]).isoformat()
        self.assertEqual(published, util.check_publiched(PUBLISHED))
        self.assertEqual(published, "2023-04-04T10:31:45+00:00")

    def test_settings_of_a_group(self):
        self.group("settings")
        settings = [
            feed.group_icon(image(60, 60)),
            feed.group_desc("what it is about"),
            feed.group_announcement("news"),
            feed.group_default_permission("read"),
        ]
        for setting in settings:
            answer = self.full.api.update_appconfig(**setting)
            self.assertIn("trx_id", answer, answer)
            wait_for("the setting", lambda: self.full.api.get_trx(answer["trx_id"]).get("TrxId"))
            stored = self.full.api.get_key(setting["name"])
            self.assertEqual((stored["Value"], stored["Memo"]), (setting["value"], setting["memo"]))

    def test_posts_move_to_another_group_with_their_ids(self):
        first = self.group("first")
        ids = [self.posted(first, feed.new_post(text)) for text in ("moves", "moves, too")]
        trxs = self.read(ids)
        second = self.group("second")
        moved = [converter.from_new_chain(trx) for trx in trxs]
        self.assertEqual([self.posted(second, new["data"], new["trx_id"]) for new in moved], ids)
        there = self.read(ids)
        self.assertEqual([trx["TrxId"] for trx in there], ids)
        self.assertEqual([trx["Data"] for trx in there], [new["data"] for new in moved])

        old = {
            "TypeUrl": "quorum.pb.Object",
            "TrxId": ids[0],
            "TimeStamp": there[0]["TimeStamp"],
            "Content": {"type": "Note", "content": "of a chain before version 2"},
        }
        ids.append(self.posted(second, converter.from_old_chain(old)["data"]))
        self.assertEqual(self.read(ids)[-1]["Data"]["object"]["id"], ids[0])


if __name__ == "__main__":
    unittest.main()
