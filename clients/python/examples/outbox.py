"""An audit log beside an application's own PostgreSQL transaction.

    outbox.py pay ACCOUNT AMOUNT   changes a balance and records that in the outbox, in one transaction
    outbox.py relay                copies new records to the ledger, each exactly once
    outbox.py audit                compares the outbox with the verified ledger; exit code 1 if they differ

It reads DATABASE_URL and QUORATE_SEED, and if they are set QUORATE_API and QUORATE_TOKEN.
"""

import json
import os
import sys

import psycopg

import quorate

MAP = "public:audit"
TABLES = """
CREATE TABLE IF NOT EXISTS accounts (name text PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0));
CREATE TABLE IF NOT EXISTS outbox (id bigserial PRIMARY KEY, record text NOT NULL, block bigint);
"""


def pay(db: psycopg.Connection, account: str, amount: int) -> None:
    with db.transaction():
        db.execute("INSERT INTO outbox (record) VALUES (%s)", [json.dumps({"account": account, "amount": amount})])
        db.execute("INSERT INTO accounts VALUES (%s, 0) ON CONFLICT DO NOTHING", [account])
        db.execute("UPDATE accounts SET balance = balance + %s WHERE name = %s", [amount, account])


def relay(db: psycopg.Connection, group: quorate.Group) -> None:
    for key, record in db.execute("SELECT id, record FROM outbox WHERE block IS NULL ORDER BY id").fetchall():
        block: int | None
        try:
            block = group.put(MAP, str(key), record, expected=None).block
        except quorate.ConditionFailed:
            # An earlier relay has written the record, and has ended before it could note that.
            found = group.get(MAP, str(key))
            if found.value != record.encode():
                sys.exit(f"record {key} differs from the ledger")
            block = found.block
        db.execute("UPDATE outbox SET block = %s WHERE id = %s", [block, key])
        print(f"record {key} is final")


def audit(db: psycopg.Connection, group: quorate.Group) -> None:
    # In this order, records that are added or relayed meanwhile cause no false alarm.
    relayed = {str(key) for (key,) in db.execute("SELECT id FROM outbox WHERE block IS NOT NULL")}
    written = group.watch(MAP, live=False, overwritten=True)
    changes = [(change.key.decode(errors="replace"), change.value) for change in written]
    records = {str(key): record.encode() for key, record in db.execute("SELECT id, record FROM outbox")}
    differing = {key for key, value in changes if records.get(key) != value} | (relayed - {key for key, _ in changes})
    if differing:
        sys.exit(f"records that differ from the ledger: {json.dumps(sorted(differing))}")
    print(f"records that match the ledger: {len(changes)}")


def main() -> None:
    if not {"DATABASE_URL", "QUORATE_SEED"} <= os.environ.keys():
        sys.exit(__doc__)
    node = quorate.Client(os.getenv("QUORATE_API", "http://127.0.0.1:8002"), token=os.getenv("QUORATE_TOKEN"))
    with node, psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
        group = node.group(os.environ["QUORATE_SEED"])
        db.execute(TABLES)
        match sys.argv[1:]:
            case ["pay", account, amount] if amount.removeprefix("-").isdecimal():
                pay(db, account, int(amount))
            case ["relay"]:
                relay(db, group)
            case ["audit"]:
                audit(db, group)
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    try:
        main()
    except (quorate.QuorateError, psycopg.Error) as error:
        sys.exit(str(error))
