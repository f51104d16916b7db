/** A hash of the tables' rows. It leaves out what depends on the version of SQLite or on the times of commits. */

import { createHash } from "node:crypto";
import type { DatabaseSync } from "node:sqlite";
import { setImmediate } from "node:timers/promises";

const sliceMs = 5;
const tables = `SELECT name FROM pragma_table_list WHERE schema = 'main' AND type IN ('table', 'virtual')
  AND name <> 'position' AND (name NOT GLOB 'sqlite_*' OR name = 'sqlite_sequence') ORDER BY name`;

/** `isRejection` recognizes the errors that are the same on every member. */
export async function digestOf(db: DatabaseSync, isRejection: (error: unknown) => boolean): Promise<string> {
  const hash = createHash("sha256");
  let sliceEndMs = performance.now() + sliceMs;
  for (const { name } of db.prepare(tables).all()) {
    const quoted = `"${String(name).replaceAll('"', '""')}"`;
    hash.update(quoted);
    try {
      // Without an index, the rows come in the order of their keys.
      const rows = db.prepare(`SELECT * FROM ${quoted} NOT INDEXED`, { readBigInts: true });
      for (const row of rows.iterate()) {
        let text = "\n";
        for (const value of Object.values(row))
          if (value instanceof Uint8Array) {
            hash.update(`${text}x${value.length}:`).update(value);
            text = "";
          } else text += typeof value === "string" ? `s${value.length}:${value}` : `${typeof value}${value},`;
        hash.update(text);
        if (performance.now() < sliceEndMs) continue;
        await setImmediate();
        sliceEndMs = performance.now() + sliceMs;
      }
    } catch (error) {
      // A table can be unreadable, such as a full-text index whose content table was dropped.
      if (!isRejection(error)) throw error;
    }
  }
  return hash.digest("hex");
}
