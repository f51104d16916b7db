/** Makes a member's state differ from the others' in a way that no checksum reveals, as a bug would. */

import { type Backend, changesOf } from "../src/backend/backend.ts";
import { writeChecksum } from "../src/backend/checked-records.ts";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";

/** Replaces a text with another of the same length in all records, and returns whether it occurred. */
export function replaceText(
  backend: Backend,
  text: string,
  replacement: string,
  { fixesChecksums = true } = {},
): boolean {
  const changes = [];
  for (const cursor = backend.cursor(Uint8Array.of(1), null, false); cursor.next(); ) {
    const stored = Buffer.from(cursor.value).toString("latin1");
    if (!stored.includes(text)) continue;
    const { key } = cursor;
    const value = Buffer.from(stored.replaceAll(text, replacement), "latin1");
    changes.push({ key, value: fixesChecksums ? writeChecksum(key, value) : value });
  }
  backend.commitNow(changesOf(changes));
  return changes.length > 0;
}

/** The same in the database file of a stopped member. */
export async function replaceStoredText(path: string, text: string, replacement: string): Promise<void> {
  const backend = new LmdbBackend({ path });
  replaceText(backend, text, replacement);
  await backend.close();
}
