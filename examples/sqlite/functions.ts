/** Replaces the SQL functions whose results would differ between members. That also covers defaults, views and triggers. */

import { DatabaseSync, type SQLInputValue } from "node:sqlite";
import { rejection } from "./statements.ts";

const scratch = new DatabaseSync(":memory:", { readBigInts: true });
const dates = ["date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff"];
const onlyInQueries = ["random", "randomblob", "sqlite_version", "sqlite_source_id", "fts5_source_id"];
const nowhere = ["changes", "total_changes", "sqlite_compileoption_get", "sqlite_compileoption_used"];

/** The names of SQLite's table-valued functions for pragmas. */
export const pragmaTables = scratch
  .prepare("PRAGMA pragma_list")
  .all()
  .map(({ name }) => `pragma_${String(name)}`);

/** `running` describes the command or query that is running. */
export function replaceFunctions(db: DatabaseSync, running: { nowMs: number; isQuery: boolean }): void {
  const options = { varargs: true, useBigIntArguments: true };
  const now = (from: number, to: number) =>
    new Date(running.nowMs).toISOString().replace("T", " ").slice(from, to);
  db.function("now_ms", () => BigInt(Math.floor(running.nowMs)));
  db.function("current_timestamp", () => now(0, 19));
  db.function("current_date", () => now(0, 10));
  db.function("current_time", () => now(11, 19));
  for (const name of dates)
    db.function(name, { ...options, deterministic: true }, (...values) =>
      running.isQuery ? call(name, values) : callPure(name, values),
    );
  for (const name of [...onlyInQueries, ...nowhere])
    db.function(name, options, (...values) => {
      if (running.isQuery && onlyInQueries.includes(name)) return call(name, values);
      throw rejection(`${name}() would differ between members`);
    });
}

function call(name: string, values: SQLInputValue[]) {
  const sql = `SELECT ${name}(${values.map(() => "?").join()}) AS result`;
  return scratch.prepare(sql).get(...values)?.["result"] ?? null;
}

/** Calls the function in a generated column, where SQLite rejects any use of the clock or the time zone. */
function callPure(name: string, values: SQLInputValue[]) {
  const [table, columns] = [`${name}${values.length}`, values.map((_, at) => `c${at}`)];
  const definitions = ["id UNIQUE", ...columns, `result AS (${name}(${columns.join()}))`];
  scratch.exec(`CREATE TABLE IF NOT EXISTS ${table} (${definitions.join()})`);
  const sql = `REPLACE INTO ${table} VALUES (1${", ?".repeat(values.length)}) RETURNING result`;
  return scratch.prepare(sql).get(...values)?.["result"] ?? null;
}
