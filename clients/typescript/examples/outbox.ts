import pg from "pg";
import { Client, ConditionFailed, text, type Group } from "quorate";

const USAGE = `An audit log beside an application's own PostgreSQL transaction.

    outbox pay ACCOUNT AMOUNT   changes a balance and records that in the outbox, in one transaction
    outbox relay                copies new records to the ledger, each exactly once
    outbox audit                compares the outbox with the verified ledger; exit code 1 if they differ

It reads DATABASE_URL and QUORATE_SEED, and if they are set QUORATE_API and QUORATE_TOKEN.`;

const MAP = "public:audit";
const TABLES = `
CREATE TABLE IF NOT EXISTS accounts (name text PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0));
CREATE TABLE IF NOT EXISTS outbox (id bigserial PRIMARY KEY, record text NOT NULL, block bigint);`;

interface Row {
  id: string;
  record: string;
}

async function pay(db: pg.Client, account: string, amount: number): Promise<void> {
  await db.query("BEGIN");
  try {
    await db.query("INSERT INTO outbox (record) VALUES ($1)", [JSON.stringify({ account, amount })]);
    await db.query("INSERT INTO accounts VALUES ($1, 0) ON CONFLICT DO NOTHING", [account]);
    await db.query("UPDATE accounts SET balance = balance + $1 WHERE name = $2", [amount, account]);
    await db.query("COMMIT");
  } catch (error) {
    await db.query("ROLLBACK");
    throw error;
  }
}

async function relay(db: pg.Client, group: Group): Promise<void> {
  const { rows } = await db.query<Row>("SELECT id, record FROM outbox WHERE block IS NULL ORDER BY id");
  for (const { id, record } of rows) {
    const { block } = await group.put(MAP, id, record, { expected: null }).catch(async (error: unknown) => {
      if (!(error instanceof ConditionFailed)) throw error;
      // An earlier relay has written the record, and has ended before it could note that.
      const found = await group.get(MAP, id);
      if (text(found.value) !== record) throw new Error(`record ${id} differs from the ledger`);
      return found;
    });
    await db.query("UPDATE outbox SET block = $1 WHERE id = $2", [block, id]);
    console.log(`record ${id} is final`);
  }
}

async function audit(db: pg.Client, group: Group): Promise<void> {
  // In this order, records that are added or relayed meanwhile cause no false alarm.
  const relayed = await db.query<{ id: string }>("SELECT id FROM outbox WHERE block IS NOT NULL");
  const changes: [string, string | null][] = [];
  for await (const { key, value } of group.watch(MAP, { live: false })) changes.push([text(key), text(value)]);
  const { rows } = await db.query<Row>("SELECT id, record FROM outbox");
  const [records, ledger] = [new Map(rows.map(({ id, record }) => [id, record])), new Map(changes)];
  const differing = [
    ...changes.filter(([id, value]) => records.get(id) !== value).map(([id]) => id),
    ...relayed.rows.map(({ id }) => id).filter((id) => !ledger.has(id)),
  ];
  if (differing.length > 0) throw new Error(`records that differ from the ledger: ${JSON.stringify(differing)}`);
  console.log(`records that match the ledger: ${changes.length}`);
}

async function main([command, account, amount]: string[]): Promise<void> {
  const { DATABASE_URL, QUORATE_SEED, QUORATE_API, QUORATE_TOKEN } = process.env;
  if (!DATABASE_URL || !QUORATE_SEED) throw new Error(USAGE);
  const group = new Client(QUORATE_API, { token: QUORATE_TOKEN }).group(QUORATE_SEED);
  const db = new pg.Client(DATABASE_URL);
  await db.connect();
  try {
    await db.query(TABLES);
    if (command === "pay" && account && /^-?\d+$/.test(amount ?? "")) await pay(db, account, Number(amount));
    else if (command === "relay") await relay(db, group);
    else if (command === "audit") await audit(db, group);
    else throw new Error(USAGE);
  } finally {
    await db.end();
  }
}

main(process.argv.slice(2)).catch((error: unknown) => {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
});
