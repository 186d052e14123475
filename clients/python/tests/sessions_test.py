"""Reads without a proof tell the node what the client has seen. New groups can name a revision."""

import quorate
from harness.node import NEWEST_REVISION
from servers import Case, M, api, for_each

UNPROVED = ("/app/maps", "/app/kv?", "/app/history", "/writers", "/rules", "/proposals", "/members", "/owners")


class Sessions(Case):
    @for_each("bft", "cft")
    def test_each_list_names_the_session(self, group):
        written = group.put(M, "k", "v")
        later = self.through(lambda _: None, group, seen=group.seen)
        reads = [later.maps, lambda: later.entries(M, "none", complete=False)]
        reads += [later.writers.list] if self.protocol == "bft" else [lambda: later.governance.owners().owners]
        reads += [later.rules.list, later.governance.proposals]
        for read in reads:
            self.server.requests.clear()
            list(read())
            asked = [one for one in self.server.requests if any(path in one.path for path in UNPROVED)]
            # A `cft` client also reads the rows by which it follows the service's identity.
            asked = [one for one in asked if "service_handovers" not in one.path]
            self.assertTrue(asked)
            for one in asked:
                if self.protocol == "cft":
                    self.assertIn("consistency=linearizable", one.path)
                else:
                    self.assertGreaterEqual(int(one.headers["x-quorate-session"]), written.block, one.path)

    def test_a_node_that_lacks_the_seen_block_gives_no_empty_list(self):
        group = self.create()
        block = group.put(M, "k", "v").block
        behind = self.client(timeout=0.5).group(group.seed, seen=f"0.{block + 1}@{'0' * 64}")
        for items in (behind.entries(M, "new", complete=False), behind.maps()):
            self.assertRaises((quorate.NodeError, quorate.Unreachable), list, items)


class Revisions(Case):
    def test_a_new_group_has_the_newest_revision_unless_it_names_another(self):
        groups = self.create(), self.create(revision=3), self.client().create_consortium("trade", "Alice", revision=3)
        self.assertEqual([api(group, "/status")["revision"] for group in groups], [NEWEST_REVISION, 3, 3])
        for revision in (2, NEWEST_REVISION + 1):
            self.assertRaisesRegex(quorate.NodeError, "revision", self.create, revision=revision)
        self.assertRaises(quorate.InvalidInput, self.create, "cft", revision=3)
