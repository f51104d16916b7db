/** A replicated SQLite database. A command is one SQL statement. */

import { createReadStream, createWriteStream } from "node:fs";
import { constants, DatabaseSync, type SQLInputValue } from "node:sqlite";
import { pipeline } from "node:stream/promises";
import { defineDiskMachine } from "quorate";

export type Statement = { sql: string; values?: SQLInputValue[] };
const own = Symbol("hides the connection from queries");
const codeOf = (error: unknown) => ((error as { errcode?: number }).errcode ?? 1) & 0xff;
const changesOf = (db: DatabaseSync) => Number(db.prepare("SELECT total_changes() AS n").get()?.["n"]);
/** ERROR, TOOBIG, CONSTRAINT, MISMATCH, AUTH and RANGE are the same on every member. A full disk is not. */
const rejections = new Set([1, 18, 19, 20, 23, 25]);
/** These would end the open transaction, or differ between members. `now_ms()` gives the time. */
const forbidden =
  /\b(?:rollback|deferred|position|random(?:blob)?|current_\w+|last_insert_rowid|(?:total_)?changes|dbstat|sqlite_(?:version|source_id|compileoption_\w+))\b/i;
const actions = ["TRANSACTION", "SAVEPOINT", "PRAGMA", "ATTACH", "CREATE_VTABLE"] as const;
const denied = new Set(actions.map((name) => constants[`SQLITE_${name}`]));
const isDenied = (action: number, base: string | null) => base === "temp" || denied.has(action);
const scratch = new DatabaseSync(":memory:", { readBigInts: true });

/** Calls the function `this` in a generated column, where SQLite rejects any use of the clock or the time zone. */
function pure(this: string, ...values: SQLInputValue[]) {
  const [table, columns] = [`${this}${values.length}`, values.map((_, at) => `c${at}`)];
  const definitions = ["id UNIQUE", ...columns, `result AS (${this}(${columns.join()}))`];
  scratch.exec(`CREATE TABLE IF NOT EXISTS ${table} (${definitions.join()})`);
  const sql = `REPLACE INTO ${table} VALUES (1${", ?".repeat(values.length)}) RETURNING result`;
  return scratch.prepare(sql).get(...values)?.["result"] ?? null;
}

let isRestricted = false;
function run(db: DatabaseSync, { sql, values = [] }: Statement, isQuery: boolean) {
  if (isQuery) db.exec("PRAGMA query_only = ON");
  isRestricted = true;
  try {
    if (!isQuery) db.prepare(sql).run(...values);
    return isQuery ? db.prepare(sql).all(...values) : [];
  } finally {
    isRestricted = false;
    if (isQuery) db.exec("PRAGMA query_only = OFF");
  }
}

export const sqlite = defineDiskMachine({
  name: "sqlite",
  open(directory) {
    const [db, clock] = [new DatabaseSync(`${directory}/app.db`), { nowMs: 0 }];
    db.setAuthorizer((action, _, __, base) => Number(isRestricted && isDenied(action, base))); // 1 denies
    db.function("now_ms", () => clock.nowMs);
    for (const name of ["date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff"])
      db.function(name, { varargs: true, deterministic: true, useBigIntArguments: true }, pure.bind(name));
    db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; BEGIN;
      CREATE TABLE IF NOT EXISTS position AS SELECT 0 AS value`);
    const query = (sql: string, ...values: SQLInputValue[]) => run(db, { sql, values }, true);
    const position = Number(query("SELECT value FROM position")[0]?.["value"]);
    return { state: { query, [own]: { db, clock, directory } }, position };
  },
  apply({ [own]: { db, clock } }, statement: Statement, { nowMs }) {
    clock.nowMs = nowMs;
    try {
      if (forbidden.test(statement.sql)) return { error: `the statement must not match ${forbidden}` };
      const before = changesOf(db);
      run(db, statement, false);
      return { changes: changesOf(db) - before };
    } catch (error) {
      if (!rejections.has(codeOf(error))) throw error;
      return { error: String(error) };
    }
  },
  commit({ [own]: { db } }, position) {
    db.exec(`UPDATE position SET value = ${position}; COMMIT`);
    // After the checkpoint, the main file has the whole commit. It stays unchanged until the next one.
    if (db.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get()?.["busy"]) throw new Error("a reader is open");
    db.exec("BEGIN");
  },
  snapshot: (state) => createReadStream(`${state[own].directory}/app.db`, { highWaterMark: 1024 * 1024 }),
  restore: (directory, chunks) => pipeline(chunks, createWriteStream(`${directory}/app.db`)),
  close: (state) => state[own].db.close(),
  isDamage: (error) => [11, 26].includes(codeOf(error)), // CORRUPT, NOTADB
});
