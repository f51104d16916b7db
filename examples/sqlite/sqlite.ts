/**
 * A replicated SQLite database. A command is one SQL statement.
 */

import { createReadStream, createWriteStream } from "node:fs";
import { join } from "node:path";
import { constants, DatabaseSync, type SQLInputValue } from "node:sqlite";
import { pipeline } from "node:stream/promises";
import { defineDiskMachine } from "quorate";

export type Statement = { sql: string; values?: SQLInputValue[] };
type Database = { db: DatabaseSync; file: string; nowMs: number };

const fileIn = (directory: string) => join(directory, "app.db");
const codeOf = (error: unknown) => ((error as { errcode?: number }).errcode ?? 1) & 0xff;
const changesOf = (db: DatabaseSync) => Number(db.prepare("SELECT total_changes() AS n").get()?.["n"]);
/** ERROR, TOOBIG, CONSTRAINT, MISMATCH, AUTH and RANGE are the same on every member. A full disk is not. */
const rejections = new Set([1, 18, 19, 20, 23, 25]);
/** These would end the open transaction, or differ between members. `now_ms()` gives the time. */
const forbidden =
  /\b(?:rollback|deferred|position|random|randomblob|now|current_\w+|localtime|last_insert_rowid|(?:total_)?changes)\b/i;
const { SQLITE_TRANSACTION, SQLITE_SAVEPOINT, SQLITE_PRAGMA, SQLITE_ATTACH, SQLITE_DENY } = constants;
const denied = new Set([SQLITE_TRANSACTION, SQLITE_SAVEPOINT, SQLITE_PRAGMA, SQLITE_ATTACH]);

export const sqlite = defineDiskMachine({
  name: "sqlite",

  open(directory) {
    const file = fileIn(directory);
    const state: Database = { db: new DatabaseSync(file), file, nowMs: 0 };
    state.db.function("now_ms", () => state.nowMs);
    state.db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; BEGIN;
      CREATE TABLE IF NOT EXISTS position AS SELECT 0 AS value`);
    return { state, position: Number(state.db.prepare("SELECT value FROM position").get()?.["value"]) };
  },

  apply(state, { sql, values = [] }: Statement, { nowMs }) {
    if (forbidden.test(sql)) return { error: `the statement must not match ${forbidden}` };
    const { db } = state;
    state.nowMs = nowMs;
    db.setAuthorizer((action, _, __, database) =>
      denied.has(action) || database === "temp" ? SQLITE_DENY : constants.SQLITE_OK,
    );
    try {
      const before = changesOf(db);
      db.prepare(sql).run(...values);
      return { changes: changesOf(db) - before };
    } catch (error) {
      if (!rejections.has(codeOf(error))) throw error;
      return { error: String(error) };
    } finally {
      db.setAuthorizer(null);
    }
  },

  commit({ db }, position) {
    db.prepare("UPDATE position SET value = ?").run(position);
    db.exec("COMMIT");
    // After the checkpoint, the main file has the whole commit. It stays unchanged until the next one.
    if (db.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get()?.["busy"]) throw new Error("a reader is open");
    db.exec("BEGIN");
  },

  snapshot: ({ file }) => createReadStream(file, { highWaterMark: 1024 * 1024 }),
  restore: (directory, chunks) => pipeline(chunks, createWriteStream(fileIn(directory))),
  close: ({ db }) => db.close(),
  isDamage: (error) => [11, 26].includes(codeOf(error)), // CORRUPT, NOTADB
});
