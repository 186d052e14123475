"""A node reads each new entry once, however many clients watch."""

import json
from contextlib import closing

from harness.api import PATIENCE, need, until

from .capped import Case
from .documented import slow

READ = "quorate_stream_entries_read_total"
WATCHERS, WRITES = 20, 3


class Watchers(Case):
    def watch(self, path):
        """Returns the first heartbeat, and the events after it."""
        opened = self.enterContext(closing(self.api.events(path, PATIENCE)))
        events = (event for event in opened if "event" in event)
        first = next(events)
        self.assertEqual(first["event"], "heartbeat")
        return first, events

    def next_write(self, events):
        event = next(event for event in events if event["event"] == "write")
        return int(event["id"].partition(":")[0]), json.loads(event["data"])["value"]

    def reads_once(self, path, write):
        """`path` ends with the parameter that names a key. `write` takes a key and a value."""
        quiet = [self.watch(f"{path}quiet{number}")[1] for number in range(WATCHERS)]
        busy = [self.watch(f"{path}busy")[1] for _ in range(WATCHERS)]

        def seen_by_all(value):
            write("busy", value)
            (seen,) = {self.next_write(events) for events in busy}
            self.assertEqual(seen[1], value)
            return seen[0]

        # Afterwards each watcher has caught up with the shared reader.
        first, before = seen_by_all("first"), self.node.metric(READ)
        last = [seen_by_all(str(number)) for number in range(WRITES)][-1]
        read = self.node.metric(READ) - before
        # The signature of a `cft` leader follows each write as an entry of its own.
        self.assertAlmostEqual(read, last - first, delta=2)
        write("quiet7", "its own")
        self.assertEqual(self.next_write(quiet[7])[1], "its own")

    def test_groups(self):
        for kind in ("poa", "bft", "cft"):
            with self.subTest(kind):
                group = self.node.group(kind)
                self.reads_once(f"{group.path}/app/watch?map=public:m&key=", lambda k, v: group.put(k, v.encode()))

    def test_parallel_chain(self):
        group = self.node.group()
        chain = f"{group.path}/parallel/side"
        group.ordered(self.api.post(f"{group.path}/parallel", {"action": "create", "title": "side"})["trx_id"])
        until("the chain", lambda: self.api.raw("GET", f"{chain}/stream?follow=false&from=genesis"))

        def write(key, value):
            trx = self.api.post(f"{chain}/write", {"entries": [{"map": "m", "key": key, "value": value}]})["trx_id"]
            until("a final block", lambda: need(self.api.get(f"{chain}/trx/{trx}")["final"], "it is not final"))

        write("ready", "")
        self.reads_once(f"{chain}/stream?map=m&prefix=", write)

    def test_no_watcher_no_read(self):
        group = self.node.group()
        with closing(self.api.open("GET", f"{group.path}/app/watch?map=public:m")):
            group.put("k", b"")
            until("a read", lambda: need(self.node.metric(READ), "there is none"))

        def reads_nothing():
            before = self.node.metric(READ)
            for _ in range(WRITES):
                group.put("k", b"")
            need(self.node.metric(READ) == before, "the node still reads")

        until("the end of the reader", reads_nothing)

    @slow
    def test_the_heartbeat_of_a_quiet_watch_moves(self):
        group = self.node.group()
        path = f"{group.path}/app/watch?map=public:m&key=quiet&hashes=true"
        first, events = self.watch(path)
        group.put("other", b"")
        moved = next(event for event in events if event["id"] != first["id"])
        self.assertEqual((moved["event"], int(moved["id"])), ("heartbeat", json.loads(moved["data"])["last"]))
        self.assertEqual(self.watch(f"{path}&from={moved['id']}&hash={moved['hash']}")[0], moved)
