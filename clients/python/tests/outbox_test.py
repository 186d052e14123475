"""The example, as a process, with PostgreSQL."""

import os
import subprocess
import sys
from pathlib import Path

import psycopg

from servers import NODE, Case, for_each

EXAMPLE = Path(__file__).parents[1] / "examples" / "outbox.py"
DATABASE = os.environ["TEST_DATABASE"]


class Outbox(Case):
    @for_each("bft", "cft")
    def test_each_committed_record_arrives_once_and_changes_are_found(self, group):
        def run(*arguments):
            variables = {"DATABASE_URL": DATABASE, "QUORATE_SEED": group.seed, "QUORATE_API": NODE}
            done = subprocess.run([sys.executable, EXAMPLE, *arguments], env=variables, capture_output=True, text=True)
            return done.returncode, (done.stdout + done.stderr).strip()

        db = self.enterContext(psycopg.connect(DATABASE, autocommit=True))
        db.execute("DROP TABLE IF EXISTS accounts, outbox")
        self.assertEqual([run("pay", "alice", amount)[0] for amount in ("100", "-500", "-30")], [0, 1, 0])
        self.assertEqual(run("relay"), (0, "record 1 is final\nrecord 3 is final"))
        # This is what a relay leaves if it is killed between the ledger and the database.
        db.execute("UPDATE outbox SET block = NULL WHERE id = 3")
        self.assertEqual(run("relay"), (0, "record 3 is final"))
        self.assertEqual(run("audit"), (0, "records that match the ledger: 2"))
        db.execute("UPDATE outbox SET record = '{}' WHERE id = 1; DELETE FROM outbox WHERE id = 3")
        self.assertEqual(run("audit"), (1, 'records that differ from the ledger: ["1", "3"]'))
