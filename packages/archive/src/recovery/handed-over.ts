/**
 * The first start of a restored directory whose state was also handed over through the archive. Only one of the two may continue.
 */

import { pause } from "@quorate/foundation";
import { throwIfAborted } from "@quorate/member";
import { hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { clusterIdIn, unleasedRevisions } from "../format/head.ts";
import { Ownership } from "../ownership.ts";

const retryMs = 1000;

/**
 * Finds out whether another node has continued `cluster`, and waits for the bucket if necessary. If none has, a member that serves
 * without a lease first removes the lease from the head, so that none will.
 * @throws ArchiveError; MemberError if the start is aborted
 */
export async function settleHandover(
  { host, objects, settings, log }: ArchiveContext,
  cluster: string,
  signal: AbortSignal,
): Promise<"archive-empty" | "archive-leased" | "archive-has-successor"> {
  const ownership = new Ownership(objects);
  for (let isLogged = false; ; await pause(host.clock, retryMs, signal)) {
    throwIfAborted(signal, "it was checking the archive");
    try {
      const head = await ownership.read();
      if (head === null || clusterIdIn(head.cluster) !== clusterIdIn(cluster)) return "archive-empty";
      if (head.cluster !== cluster) return "archive-has-successor";
      if (settings.leaseMs > 0 || !head.isReleased) return "archive-leased";
      const revisionCeiling = head.revisionCeiling + unleasedRevisions;
      if (await ownership.write({ ...head, leaseMs: 0, isReleased: false, revisionCeiling }))
        return "archive-leased";
    } catch (error) {
      if (!hasCode(error, "unreachable")) throw error;
      const text = `this restored member waits for the archive, from which a replica may have continued: ${error.message}`;
      if (!isLogged) log("archive-failed", text, { archive: objects.bucket.name, error: error.message });
      isLogged = true;
    }
  }
}
