/**
 * A kernel lock on an empty file, through SQLite, because Node has no `flock`. The kernel releases it however the process exits.
 */

import * as fs from "node:fs";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import { errorMessage, isNoSpace } from "@quorate/foundation";
import { DiskError } from "./disk.ts";
import type { KernelLock } from "./lock-holder.ts";

const busyCode = 5;
/** SQLITE_CORRUPT and SQLITE_NOTADB. */
const garbledCodes = new Set<unknown>([11, 26]);

/** Creates the file, or empties a garbled one. @throws DiskError `locked`, `io` */
export async function lockFile(path: string): Promise<KernelLock> {
  const sqlite = process.getBuiltinModule("node:sqlite");
  let database: DatabaseSync | null = null;
  try {
    database = new sqlite.DatabaseSync(path);
    // Without it there would be a second file beside the lock.
    database.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
    return renewable(database);
  } catch (error) {
    database?.close();
    if (codeOf(error) === busyCode) throw new DiskError("locked", path, "in use by another process", error);
    const fail = (cause: unknown): never => {
      throw new DiskError(isNoSpace(cause) ? "full" : "io", path, errorMessage(cause), cause);
    };
    // SQLite does not say why it cannot open a file.
    await fs.promises
      .access(path, fs.constants.R_OK | fs.constants.W_OK)
      .catch((cause: unknown) =>
        (cause as NodeJS.ErrnoException).code === "ENOENT" ? undefined : fail(cause),
      );
    if (!garbledCodes.has(codeOf(error)) || fs.statSync(path).size === 0) fail(error);
    // SQLite has read the file, so nobody holds the lock.
    await fs.promises.truncate(path).catch(fail);
    return lockFile(path);
  }
}

/** A renewal ends the transaction and begins another. An unfinished query keeps a shared lock in between, so there is no gap. */
function renewable(database: DatabaseSync): KernelLock {
  let query: StatementSync | null = null;
  let rows: Iterator<unknown> | null = null;
  let isInTransaction = true;
  return {
    renew() {
      try {
        if (isInTransaction) {
          query ??= database.prepare("SELECT count(*) FROM sqlite_schema");
          if (rows === null) {
            rows = query.iterate();
            rows.next();
          }
          isInTransaction = false;
          database.exec("ROLLBACK");
        }
        database.exec("BEGIN EXCLUSIVE");
        isInTransaction = true;
        return true;
      } catch (error) {
        if (codeOf(error) === busyCode) return false;
        // Another process has the lock that SQLite believed it held. SQLite repeats that error until the query ends.
        rows?.return?.();
        rows = null;
        return false;
      }
    },
    release() {
      rows?.return?.();
      if (database.isOpen) database.close();
      return Promise.resolve();
    },
  };
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && "errcode" in error ? error.errcode : null;
}
