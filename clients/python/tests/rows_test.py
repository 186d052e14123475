"""The changes of a real database, as `quorate source postgres` records them."""

import json
import os

import psycopg

import quorate
from servers import Case, command, for_each

DATABASE = os.environ["TEST_DATABASE"]


class Rows(Case):
    @for_each("bft", "poa")
    def test_changes_come_in_the_order_of_the_database_from_every_position(self, group):
        db = self.enterContext(psycopg.connect(DATABASE, autocommit=True))
        db.execute("DROP TABLE IF EXISTS notes; CREATE TABLE notes (id int PRIMARY KEY, note text)")
        db.execute("INSERT INTO notes VALUES (5, 'old')")
        source = "source", "postgres", group.id, DATABASE, "--table", "notes", "--once"
        command(*source)
        head, long = group.head(), "é" * 200_000
        db.execute("INSERT INTO notes VALUES (9, 'a'), (1, 'b'); UPDATE notes SET note = 'c' WHERE id = 9")
        db.execute("INSERT INTO notes VALUES (2, %s)", [long])
        db.execute("DELETE FROM notes WHERE id = 5")
        command(*source)
        command("source", "remove", group.id, DATABASE)

        *changes, gap = events = list(group.rows(live=False))
        self.assertEqual(
            [(one.op, *(one.after or one.before).values())[:3] for one in changes[:-1]],
            [("r", 5, "old"), ("c", 9, "a"), ("c", 1, "b"), ("u", 9, "c"), ("c", 2, long)],
        )
        self.assertEqual((changes[-1].op, changes[-1].before["id"], changes[-1].after), ("d", 5, None))
        self.assertEqual({one.source.table for one in changes}, {"notes"})
        self.assertEqual(len({one.source.txId for one in changes[1:4]}), 1)
        self.assertTrue(all(one.write.verified for one in events))
        self.assertIsInstance(gap, quorate.RowGap)
        self.assertEqual((gap.reason, gap.seq), ("removed", 7))

        def written(events):
            return [one.write.value for one in events]

        for count, one in enumerate(events, 1):
            self.assertEqual(written(group.rows(after=one.position, live=False)), written(events[count:]))
        self.assertEqual(written(group.rows(after=head, live=False)), written(events[1:]))
        with self.assertRaisesRegex(quorate.InvalidInput, "inside a block"):
            next(group.rows(after=gap.write.position))

    def test_a_deleted_row_is_read_after_the_source_has_freed_its_keys(self):
        group, long = self.client().create_consortium("trade", "Alice"), "x" * 160_000
        group.governance.set_quota(200_000)
        db = self.enterContext(psycopg.connect(DATABASE, autocommit=True))
        db.execute("DROP TABLE IF EXISTS notes; CREATE TABLE notes (id int PRIMARY KEY, note text)")
        db.execute("INSERT INTO notes VALUES (1, %s)", [long])
        source = "source", "postgres", group.id, DATABASE, "--table", "notes", "--once"
        command(*source)
        db.execute("DELETE FROM notes")
        command(*source)
        # The source frees keys when the quota refuses this row.
        db.execute("INSERT INTO notes VALUES (2, %s)", ["y" * 100_000])
        command(*source)
        command("source", "remove", group.id, DATABASE)

        self.assertEqual([one.key for one in group.entries("pg:public.notes")], [b"2"])
        read, deleted, *_ = group.rows(live=False)
        self.assertEqual((read.after["note"], deleted.op), (long, "d"))

    def test_other_writes_to_the_maps_of_a_source_end_the_stream(self):
        def event(seq, after):
            source = {"schema": "public", "table": "t", "txId": 1, "lsn": 1, "seq": seq}
            return json.dumps({"op": "c", "before": None, "after": after, "ts_ms": 0, "source": source})

        group, missing = self.create(), {"v": {"sha256": "0" * 64, "bytes": 1, "pieces": 1}}
        for name, value, why in [
            ("a", "[]", "not an event"),
            ("b", event(2, {}), "event 2 after event 0"),
            ("c", event(1, missing), "pieces are missing"),
        ]:
            group.put(f"{name}:public.t", "1", value)
            with self.refuses(why):
                list(group.rows(name, live=False))
