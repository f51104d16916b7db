/**
 * The life cycle's steps `restore` and `continue`: claim an expired archive, and begin the next cluster.
 */

import { pause } from "@quorate/foundation";
import { randomIncarnation, throwIfAborted } from "@quorate/member";
import { DataDirectory } from "@quorate/storage";
import { continueAlone } from "@quorate/store-member/node";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { labelOf } from "../deployment.ts";
import { clusterIdIn, clusterName, forSuccessor, type Head } from "../format/head.ts";
import { describeMoment } from "../format/records.ts";
import { Ownership } from "../ownership.ts";
import { readCatalog } from "../reader/catalog.ts";
import { restoreCluster } from "../reader/restore.ts";

/**
 * Restores the archive into the member's directories, which hold no data. They stay empty if the bucket is unreachable, or the head is
 * no longer that of `writeId`.
 * @throws ArchiveError
 */
export async function restoreFromArchive(
  context: ArchiveContext,
  writeId: string,
  signal: AbortSignal,
): Promise<void> {
  const { host, objects, settings, dataDir, logDir, name, addresses, place, deployment, log } = context;
  const directory = new DataDirectory(host.disk, { dataDir, walDir: logDir });
  const archive = objects.bucket.name;
  await directory.writeNote({ action: "discard" });
  try {
    await directory.discard();
    const catalog = await readCatalog(objects, signal);
    if (catalog.head.writeId === writeId) {
      log("archive-recovery", `restoring the cluster from ${archive}`, { archive });
      const restored = await restoreCluster(host, catalog, {
        ...{
          dataDir,
          logDir,
          name,
          addresses,
          place,
          deployment: labelOf(deployment),
          signal,
          target: null,
          isAutomatic: true,
          // The former owner may have had another token, or no peers.
          clusterId: context.expectedClusterId,
          leaseMs: settings.leaseMs,
        },
        onDamage: (error) => log("archive-failed", error, { archive, error }),
      });
      const loss = catalog.head.isReleased ? "" : "; writes that were not archived are lost";
      const { revision, newRevision } = restored;
      const text = `restored ${describeMoment(restored)} from ${archive}, and continues at revision ${newRevision}${loss}`;
      log("archive-recovery", text, { archive, revision, newRevision, complete: loss === "" });
    }
  } catch (error) {
    await directory.discard();
    await directory.writeNote(null);
    throwIfAborted(signal, "it was restoring the archive");
    if (hasCode(error, "conflict")) return;
    if (!hasCode(error, "unreachable")) throw error;
    log("archive-failed", `the restore failed, and is repeated: ${error.message}`, {
      archive,
      error: error.message,
    });
    await pause(host.clock, settings.leaseMs / 10, signal);
  }
}

/** If the claim fails, the member starts as before, and watches the head again. */
export async function continueFromOwnData(
  context: ArchiveContext,
  note: { readonly writeId: string; readonly revision: number },
  signal: AbortSignal,
): Promise<void> {
  const { host, objects, settings, dataDir, logDir, place, deployment, log } = context;
  const archive = objects.bucket.name;
  const ownership = new Ownership(objects);
  const incarnation = randomIncarnation(host.random);
  let head: Head | null;
  try {
    head = await objects.retrying(() => ownership.read(), signal);
    if (head?.writeId !== note.writeId || settings.leaseMs === 0) return;
    head = forSuccessor(head, host.wallNow());
    const cluster = clusterName(clusterIdIn(head.cluster), incarnation);
    const successor = {
      cluster,
      members: [],
      place,
      deployment: labelOf(deployment),
      leaseMs: settings.leaseMs,
      keptRevision: note.revision,
    };
    const expired = head;
    if (!(await objects.retrying(() => ownership.claim(expired, successor), signal))) return;
  } catch (error) {
    throwIfAborted(signal, "it was claiming the archive");
    if (error instanceof ArchiveError) return;
    throw error;
  }
  const done = new AbortController();
  const keeping = keepClaim(context, ownership, done.signal);
  try {
    const beginning = {
      birth: incarnation,
      former: null,
      floor: { ceiling: head.revisionCeiling },
      loss: "recent-writes" as const,
      termMin: head.termCeiling,
    };
    const { revision } = await continueAlone(host, { dataDir, walDir: logDir }, beginning);
    const text = `this member's data were ahead of ${archive}, and continue as a new cluster at revision ${revision}; writes that only the other members had are lost`;
    log("archive-recovery", text, { archive, newRevision: revision });
  } finally {
    done.abort();
    await keeping;
  }
}

/** Rewriting a large state can take longer than a lease. */
async function keepClaim(
  { host, settings }: ArchiveContext,
  ownership: Ownership,
  signal: AbortSignal,
): Promise<void> {
  const claimed = ownership.head?.cluster;
  for (;;) {
    await pause(host.clock, settings.leaseMs / 2, signal);
    if (signal.aborted) return;
    const head = ownership.head ?? (await ownership.read().catch(() => null));
    if (head && head.cluster === claimed) await ownership.write(head).catch(() => false);
  }
}
