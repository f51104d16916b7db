/** A replicated SQLite database. A command is a SQL text, whose statements take effect together or not at all. */

import { createReadStream, createWriteStream } from "node:fs";
import { constants, DatabaseSync, type SQLOutputValue } from "node:sqlite";
import { pipeline } from "node:stream/promises";
import { defineDiskMachine } from "quorate";
import { digestOf } from "./digest.ts";
import { pragmaTables, replaceFunctions } from "./functions.ts";
import { type Parsed, parse, type Value, type Values } from "./statements.ts";

export type Command = { sql: string; values?: Values };
export type Row = Record<string, SQLOutputValue>;
/** Members compare results, and a message depends on the version of SQLite. So a failure has a code, and `explain(index)` its message. */
export type Result = { changes: number; rows?: Row[] } | { error: string; index: number };
type Running = { nowMs: number; isQuery: boolean; isRestricted: boolean; hasRowid: boolean };

const own = Symbol("hides the connection from queries");
const messagesMax = 10_000;
/** These are the same on every member. A full disk is not. */
const rejections = new Map([
  [1, "SQLITE_ERROR"],
  [18, "SQLITE_TOOBIG"],
  [19, "SQLITE_CONSTRAINT"],
  [20, "SQLITE_MISMATCH"],
  [23, "SQLITE_AUTH"],
  [25, "SQLITE_RANGE"],
  [267, "SQLITE_CORRUPT_VTAB"], // a full-text index that the application has not kept up to date
]);
const localTables = new Set([
  "dbstat",
  ...pragmaTables.filter((name) => !/^pragma_(?:table_|index_|foreign_key_|quick_check)/.test(name)),
]);
const resetPosition = "REPLACE INTO position (rowid, value) VALUES (0, 0)";
const codeOf = (error: unknown) => (error as { errcode?: number }).errcode ?? 0;
const rejectionOf = (error: unknown) => rejections.get(codeOf(error)) ?? rejections.get(codeOf(error) & 0xff);

function isDenied(running: Running, action: number, first: string, second: string, base: string | null) {
  switch (action) {
    case constants.SQLITE_READ: // of what describes this member's file or connection
    case constants.SQLITE_CREATE_TABLE: // that could not be read
      return localTables.has(first.toLowerCase());
    case constants.SQLITE_INSERT: // also into the schema, by CREATE TEMP
      return first === "position" || base === "temp";
    case constants.SQLITE_UPDATE:
    case constants.SQLITE_DELETE:
      return first === "position";
    case constants.SQLITE_ALTER_TABLE:
    case constants.SQLITE_CREATE_INDEX:
    case constants.SQLITE_CREATE_TRIGGER:
      return second === "position";
    case constants.SQLITE_CREATE_VTABLE:
      return !/^(?:fts[345]|rtree)/i.test(second);
    case constants.SQLITE_FUNCTION: // The rowid of an earlier command is gone.
      return second === "fts3_tokenizer" || (second === "last_insert_rowid" && !running.hasRowid);
    default:
      return false;
  }
}

/** Runs the statements, and returns the rows of the last one that has columns. */
function run(db: DatabaseSync, running: Running, statements: readonly Parsed[]) {
  const result: { changes: number; rows?: Row[] } = { changes: 0 };
  running.hasRowid = false;
  for (const [at, { sql, kind, named, listed }] of statements.entries()) {
    running.isRestricted = true;
    try {
      const statement = db.prepare(sql, {
        readBigInts: true,
        returnArrays: true,
        allowBareNamedParameters: false,
      });
      const names = statement.columns().map(({ name }) => name);
      if (kind === "schema") statement.all(named, ...listed);
      else if (names.length === 0) result.changes += Number(statement.run(named, ...listed).changes);
      else {
        result.rows = toObjects(names, statement.all(named, ...listed) as unknown as SQLOutputValue[][]);
        // RETURNING gives one row for each change.
        if (kind === "change") result.changes += result.rows.length;
      }
    } finally {
      running.isRestricted = false;
    }
    if (running.hasRowid || at === statements.length - 1) continue;
    // A new virtual table inserts rows of its own.
    if (kind === "schema") db.exec(resetPosition);
    if (kind === "change")
      running.hasRowid = db.prepare("SELECT 1 WHERE last_insert_rowid() <> 0").get() !== undefined;
  }
  return result;
}

/** A repeated name gets a suffix, as in `id:1`. An integer is a bigint only if a number cannot hold it. */
function toObjects(names: readonly string[], rows: readonly SQLOutputValue[][]): Row[] {
  const keys: string[] = [];
  for (const name of names) {
    let key = name;
    for (let count = 1; keys.includes(key); count++) key = `${name}:${count}`;
    keys.push(key);
  }
  const narrow = (value: SQLOutputValue) =>
    typeof value === "bigint" && Number.isSafeInteger(Number(value)) ? Number(value) : value;
  return rows.map((row) => Object.fromEntries(keys.map((key, at) => [key, narrow(row[at] ?? null)])));
}

export const sqlite = defineDiskMachine({
  name: "sqlite",
  open(directory) {
    const db = new DatabaseSync(`${directory}/app.db`, { defensive: true });
    const running: Running = { nowMs: 0, isQuery: false, isRestricted: false, hasRowid: false };
    const messages = new Map<number, string>();
    /** Returns all rows. It takes the values as arguments, or as one object. */
    const query = (sql: string, ...values: Value[] | [Values]): Row[] => {
      const [first] = values;
      const isOne = typeof first === "object" && first !== null && !(first instanceof Uint8Array);
      const statements = parse(sql, isOne ? first : (values as Value[]), true);
      Object.assign(running, { nowMs: Date.now(), isQuery: true });
      db.exec("PRAGMA query_only = ON");
      try {
        return run(db, running, statements).rows ?? [];
      } finally {
        running.isQuery = false;
        db.exec("PRAGMA query_only = OFF");
      }
    };
    /** The message of a command that has recently failed on this member. */
    const explain = (index: number) => messages.get(index);
    try {
      db.setAuthorizer((action, first, second, base, trigger) => {
        const context = trigger === null ? running : { ...running, hasRowid: true };
        return Number(running.isRestricted && isDenied(context, action, first ?? "", second ?? "", base)); // 1 denies
      });
      replaceFunctions(db, running);
      db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; BEGIN;
        CREATE TABLE IF NOT EXISTS position AS SELECT 0 AS value; UPDATE position SET rowid = 0`);
      const position = Number(query("SELECT value FROM position")[0]?.["value"]);
      return { state: { query, explain, [own]: { db, running, messages, directory } }, position };
    } catch (error) {
      db.close();
      throw error;
    }
  },
  apply({ [own]: { db, running, messages } }, command: Command, { nowMs, index }): Result {
    running.nowMs = nowMs;
    // The position and last_insert_rowid() differ between members, so a command finds both at 0.
    db.exec(`${resetPosition}; SAVEPOINT command`);
    try {
      const result = run(db, running, parse(command?.sql, command?.values ?? [], false));
      db.exec("RELEASE command");
      return result;
    } catch (cause) {
      const error = rejectionOf(cause);
      if (error === undefined || !db.isTransaction) throw cause;
      db.exec("ROLLBACK TO command; RELEASE command");
      messages.set(index, (cause as Error).message.slice(0, 1000));
      if (messages.size > messagesMax) messages.delete(messages.keys().next().value ?? 0);
      return { error, index };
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
  digest: (state) => digestOf(state[own].db, (error) => rejectionOf(error) !== undefined),
  isDamage: (error) => rejectionOf(error) === undefined && [11, 26].includes(codeOf(error) & 0xff), // CORRUPT, NOTADB
});
