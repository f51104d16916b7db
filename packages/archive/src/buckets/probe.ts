/**
 * Checks that a bucket honours conditional writes. Some servers ignore the conditions, and some only when writes overlap.
 */

import { encodeText } from "@quorate/foundation/bytes";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { Bucket } from "./bucket.ts";

const racers = 4;

/** Writes and deletes the object `key`, which must be new. @throws ArchiveError `unsupported`, or whatever the bucket throws */
export async function probeBucket(bucket: Bucket, key: string, pause: () => Promise<void>): Promise<void> {
  const require = (holds: boolean, otherwise: string): void => {
    if (holds) return;
    throw new ArchiveError(
      "unsupported",
      `${bucket.name} ${otherwise}, so it cannot keep a second writer out; use a server that supports If-Match and If-None-Match`,
    );
  };
  // Some servers allow one write per key and second, and an attempt with an unknown outcome may have succeeded.
  const write = async (text: string, expected: string | null): Promise<string | null> => {
    const bytes = encodeText(text);
    try {
      return await bucket.put(key, bytes, expected);
    } catch (error) {
      if (!hasCode(error, "unreachable")) throw error;
      await pause();
      const etag = await bucket.put(key, bytes, expected);
      const stored = etag === null ? await bucket.get(key) : null;
      return stored !== null && Buffer.compare(stored.bytes, bytes) === 0 ? stored.etag : etag;
    }
  };
  try {
    const first = await write("first", null);
    require(first !== null, "rejects the conditional creation of an object");
    require((await write("second", null)) === null, "ignores If-None-Match");
    const current = await write("third", first);
    require(current !== null, "rejects a matching If-Match");
    require((await write("fourth", first)) === null, "ignores If-Match");
    const race = Array.from({ length: racers }, (_, at) =>
      bucket.put(key, encodeText(`racer ${at}`), current),
    );
    const winners = (await Promise.allSettled(race)).filter(
      (one) => one.status === "fulfilled" && one.value !== null,
    );
    require(winners.length <= 1, "ignores If-Match when writes overlap");
  } finally {
    await bucket.delete(key).catch(() => undefined);
  }
}
