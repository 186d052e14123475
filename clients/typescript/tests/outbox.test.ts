/** The example, as a process, with PostgreSQL. */
import { deepEqual } from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

import pg from "pg";

import { forEach, setting } from "./servers.js";

const EXAMPLE = fileURLToPath(new URL("../examples/outbox.js", import.meta.url));
const DATABASE_URL = setting("TEST_DATABASE");
const db = new pg.Pool({ connectionString: DATABASE_URL, allowExitOnIdle: true });

forEach(["bft", "cft"], "each committed record arrives once, and changes are found", async (group) => {
  const env = { DATABASE_URL, QUORATE_SEED: group.seed, QUORATE_API: setting("TEST_NODE") };
  const run = (...words: string[]) => {
    const { status, stdout, stderr } = spawnSync(process.execPath, [EXAMPLE, ...words], { env, encoding: "utf8" });
    return [status, (stdout + stderr).trim()];
  };
  await db.query("DROP TABLE IF EXISTS accounts, outbox");
  deepEqual(
    ["100", "-500", "-30"].map((amount) => run("pay", "alice", amount)[0]),
    [0, 1, 0],
  );
  deepEqual(run("relay"), [0, "record 1 is final\nrecord 3 is final"]);
  // This is what a relay leaves if it is killed between the ledger and the database.
  await db.query("UPDATE outbox SET block = NULL WHERE id = 3");
  deepEqual(run("relay"), [0, "record 3 is final"]);
  deepEqual(run("audit"), [0, "records that match the ledger: 2"]);
  await db.query("UPDATE outbox SET record = '{}' WHERE id = 1; DELETE FROM outbox WHERE id = 3");
  deepEqual(run("audit"), [1, 'records that differ from the ledger: ["1","3"]']);
});
