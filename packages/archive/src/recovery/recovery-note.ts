/**
 * The file `archive-recovery` in a data directory, which tells the next start what to do with the data. Its format is JSON.
 */

import { decodeText, encodeText } from "@quorate/bytes";
import { ArchiveError } from "../archive-error.ts";
import { DirectoryBucket } from "../buckets/directory-bucket.ts";
import type { ArchiveContext } from "../context.ts";

/** `writeId` identifies a head that has expired. */
export type RecoveryNote =
  /** This member has everything in the archive, and `revision` at least: begin a new cluster from its data. */
  | { readonly action: "continue"; readonly writeId: string; readonly revision: number }
  /** Its data are outdated: set them aside. */
  | { readonly action: "replace"; readonly writeId: string; readonly memberId: number }
  /** The state and the log are those of an unfinished restore: delete them. */
  | { readonly action: "discard" };

const name = "archive-recovery";
const format = 1;

export async function readNote({ host, dataDir }: ArchiveContext): Promise<RecoveryNote | null> {
  await host.disk.createDirectory(dataDir, 0o700);
  const stored = await new DirectoryBucket(host, dataDir).get(name);
  if (stored === null) return null;
  try {
    const note = JSON.parse(decodeText(stored.bytes) ?? "") as RecoveryNote & { readonly format: number };
    if (note.format === format) return note;
  } catch {
    // Reported below.
  }
  throw new ArchiveError(
    "damaged",
    `${dataDir}/${name} is damaged, or of a later release; start with an empty data directory`,
  );
}

/** Null removes the note. The change is durable. */
export async function writeNote({ host, dataDir }: ArchiveContext, note: RecoveryNote | null): Promise<void> {
  const files = new DirectoryBucket(host, dataDir);
  await (note === null
    ? files.delete(name)
    : files.put(name, encodeText(`${JSON.stringify({ format, ...note })}\n`)));
}
