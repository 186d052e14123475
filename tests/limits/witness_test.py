"""Limits of witness records. Anybody can write one, and readers take a larger one for an ordinary value."""

import json

from torture.api import until

from .capped import Case
from .documented import tries

RECORDS = "public:witness.records"


class Records(Case):
    def setUp(self):
        super().setUp()
        self.group, self.witness = self.node.group(), self.node.group("cft")
        self.assertEqual(self.command("witness", "add", self.group.id, "--in", self.witness.id)[0], 0)
        path = f"{self.witness.path}/app/kv/{RECORDS}/{self.group.id}%2F{self.witness.key}"
        self.record = json.loads(until("a record", lambda: self.api.raw("GET", path)))
        # The verifier counts each head with a wrong signature that it reads.
        self.record["head"]["blocks"][-1]["header"]["timestamp"] = 1

    def write(self, heads=1, size=0):
        record = self.record | {"head": {"blocks": self.record["head"]["blocks"][-1:] * heads}}
        text = json.dumps(record, separators=(",", ":")).encode().ljust(size)
        self.witness.put(f"{self.group.id}%2F{heads}-{size}", text, RECORDS)

    def heads_read(self):
        code, report, _ = self.command(
            "verify", "history", self.group.id, "--witness", self.witness.id, "--dir", self.node.data
        )
        self.assertEqual(code, 0, report)
        return report["heads"]["invalid"]

    @tries("witness-format.md", "It has at most 256 KiB")
    def test_size(self, limit):
        self.write(size=limit)
        self.write(size=limit + 1)
        self.refused(lambda: self.write(size=10 * limit), "RequestBodyTooLarge")
        self.assertEqual(self.heads_read(), 1)

    @tries("witness-format.md", "1 to 8 certified headers")
    def test_heads(self, limit):
        for heads in (limit, limit + 1, 10 * limit):
            self.write(heads)
        self.assertEqual(self.heads_read(), limit)
