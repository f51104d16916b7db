/**
 * Revisions at which one skip to the clock has ended and the next has begun, as when all replicas restart twice without a write. No key
 * has such a revision, so it looks skipped, but clients have seen it and may resume there.
 *
 * They are stored as a sidecar, outside the digests: only reads and watches depend on them.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, StoreError } from "../store-error.ts";

export const idleRevisionsName = "idle-revisions";
/** Older ones count as compacted. */
export const idleRevisionsMax = 100;
const format = 1;

export function encodeIdleRevisions(revisions: readonly number[]): Uint8Array {
  const writer = new ByteWriter().u8(format);
  for (const revision of revisions) writer.varint(revision);
  return writer.copy();
}

/** Throws `corrupt` or `format`. */
export function decodeIdleRevisions(bytes: Uint8Array): number[] {
  const reader = new ByteReader(bytes);
  const found = reader.u8();
  if (found !== format)
    throw new StoreError(
      "format",
      `the idle revisions have format ${found}, but this version supports ${format}`,
    );
  const revisions: number[] = [];
  while (reader.remaining > 0) revisions.push(reader.varint());
  return revisions;
}
