/**
 * The archive's part in the start of a member: it reports the head to the life cycle, and takes the archive over when that decides so.
 * A member with data starts without asking the bucket, unless it has stopped for a recovery.
 */

import { formatDuration, pause, toError } from "@quorate/foundation";
import {
  type ArchiveReport,
  type LifeCycle,
  OfflineReplica,
  type Recovery,
  throwIfAborted,
} from "@quorate/member";
import { nodeSha256, type RecoveryNote } from "@quorate/storage";
import { MemoryBackend, Store, StoreMachine } from "@quorate/store";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { followsClock, type Head } from "../format/head.ts";
import type { Objects } from "../format/objects.ts";
import { keyOf, type StreamHeader, splitBody } from "../format/records.ts";
import { expiryMs, Ownership } from "../ownership.ts";
import { listRecords } from "../reader/catalog.ts";
import { otherDeployment, ownerOf, reportValidMs } from "./head-report.ts";
import { Succession } from "./succession.ts";
import { continueFromOwnData, restoreFromArchive } from "./take-over.ts";

/** How long a node waits for the bucket before it looks for a running cluster. */
const patienceMs = 5000;
/** How often a node reads the head, at least, while nothing else keeps it from beginning a cluster. */
const readEveryMsMax = 1000;
/** These do not show that a node's settings lead to an archive that it can use. */
const doubtfulFindings = new Set<ArchiveReport["finding"]>([
  "archive-unknown",
  "archive-unusable",
  "archive-of-other-deployment",
]);

export class ArchiveRecovery implements Recovery {
  readonly isAutomatic: boolean;
  mayActAsClient: boolean;
  private readonly context: ArchiveContext;
  /** The write IDs of the last head that could be claimed, and of the last one whose lease was over. It stays over after a failed download. */
  private latestId = "";
  private expiredId: string | null = null;
  private keptRevision = 0;

  constructor(context: ArchiveContext) {
    this.context = context;
    this.isAutomatic = context.settings.leaseMs > 0;
    this.mayActAsClient = !this.isAutomatic;
  }

  async watch(life: LifeCycle, signal: AbortSignal): Promise<void> {
    const { host, objects, settings } = this.context;
    const { clock } = host;
    const ownership = new Ownership(objects);
    const succession = new Succession(objects, ownership);
    const isNext = (head: Head): Promise<boolean> => succession.isNext(null, !life.hasHeard(ownerOf(head)));
    const tickMs = Math.min(readEveryMsMax, settings.leaseMs / 10 || readEveryMsMax);
    // Without automatic recovery a cluster keeps running over a damaged archive, so that fails the start only if no cluster is found.
    let mayFail = true;
    const read = async (isFirst: boolean): Promise<void> => {
      let report = await this.examine(ownership, isNext, mayFail);
      mayFail = isFirst && !this.isAutomatic && hasCode(report.error, "damaged");
      if (mayFail) report = unreadable(toError(report.error));
      this.mayActAsClient ||= !doubtfulFindings.has(report.finding);
      if (!signal.aborted) life.noteArchive({ ...report, validMs: reportValidMs });
    };
    const keepReading = async (): Promise<void> => {
      for (let readAtMs = clock.now(); life.archive?.finding !== "archive-unusable";) {
        await pause(clock, tickMs, signal);
        if (signal.aborted) return;
        mayFail &&= life.peers !== "cluster-found";
        // A replica that acts as a client stays here for good, and each request costs money.
        const isServed = life.peers === "cluster-found" || life.peers === "peers-unknown";
        if (isServed && (!this.isAutomatic || clock.now() - readAtMs < settings.leaseMs / 5)) continue;
        await read(false);
        readAtMs = clock.now();
      }
    };
    const first = read(true);
    void first.then(keepReading);
    await Promise.race([first, pause(clock, patienceMs, signal)]);
  }

  /** If the bucket does not respond, a member that has run before starts as it is, and watches the head again. */
  async confirm(life: LifeCycle, note: RecoveryNote, signal: AbortSignal): Promise<void> {
    // The report must outlast a poll of the peers. The step that follows uses the write ID, and the start then withdraws the report.
    const validMs = Number.POSITIVE_INFINITY;
    const { objects } = this.context;
    const head = await objects
      .retrying(() => new Ownership(objects).read(), signal)
      .catch((error: unknown) => {
        throwIfAborted(signal, "it was checking the archive");
        if (error instanceof ArchiveError) return null;
        throw error;
      });
    if (
      note.action === "discard" ||
      head?.writeId !== note.writeId ||
      otherDeployment(this.context, head) !== null
    ) {
      life.noteArchive({ finding: "archive-leased", validMs });
      return;
    }
    this.latestId = head.writeId;
    this.expiredId = head.writeId;
    if (note.action === "continue") this.keptRevision = note.revision;
    life.noteArchive({
      finding: note.action === "continue" ? "archive-expired" : "archive-ahead",
      owner: ownerOf(head),
      validMs,
    });
  }

  takeOver(source: "continue" | "restore", signal: AbortSignal): Promise<void> {
    const { context, latestId, keptRevision } = this;
    return source === "restore"
      ? restoreFromArchive(context, latestId, signal)
      : continueFromOwnData(context, { writeId: latestId, revision: keptRevision }, signal);
  }

  reportSetAside(paths: readonly string[]): void {
    const { log, objects } = this.context;
    const text = `this member's data are outdated, and were renamed to ${paths.join(" and ")}; they may hold writes that were not archived`;
    log("archive-recovery", text, { archive: objects.bucket.name, paths });
  }

  /** Never rejects. Only the first read fails the start, because a replica may be serving as a client afterwards. */
  private async examine(
    ownership: Ownership,
    isNext: (head: Head) => Promise<boolean>,
    isFirst: boolean,
  ): Promise<Omit<ArchiveReport, "validMs">> {
    try {
      const head = await ownership.read();
      // A deploy of members that cannot renew the lease would stop the cluster.
      if (isFirst && this.isAutomatic && head !== null && otherDeployment(this.context, head) === null)
        await this.context.objects.checkWriteAccess();
      if (head !== null) return { ...(await this.describe(head, isNext)), owner: ownerOf(head) };
      const { objects } = this.context;
      if (await hasSnapshotWithWrites(objects))
        return {
          finding: "archive-needs-restore",
          text: `${objects.bucket.name} has a snapshot of a cluster but no head, so no empty one is bootstrapped. Start its members, restore it with quorate archive restore${this.isAutomatic ? " (without --data-dir if no member has a disk)" : ""}, or choose another archive`,
        };
      objects.checkMayBegin();
      if (isFirst) await objects.probe();
      return { finding: "archive-empty" };
    } catch (cause) {
      const error = toError(cause);
      if (isFirst && !hasCode(error, "unreachable")) return { finding: "archive-unusable", error };
      return unreadable(error);
    }
  }

  private async describe(
    head: Head,
    isNext: (head: Head) => Promise<boolean>,
  ): Promise<Pick<ArchiveReport, "finding" | "text">> {
    const { name } = this.context.objects.bucket;
    if (!this.isAutomatic || head.leaseMs === 0)
      return {
        finding: "archive-needs-restore",
        text: `${name} holds the data of a cluster, so no empty one is bootstrapped. Start its members, ${head.leaseMs > 0 ? "turn on automatic recovery, " : ""}restore it with quorate archive restore${this.isAutomatic ? " (without --data-dir if no member has a disk)" : ""}, or choose another archive`,
      };
    const foreign = otherDeployment(this.context, head);
    if (foreign !== null) return { finding: "archive-of-other-deployment", text: foreign };
    const isExpired = head.writeId === this.expiredId || (await isNext(head));
    if (isExpired) this.expiredId = head.writeId;
    if (isExpired || head.isReleased) {
      this.latestId = head.writeId;
      return { finding: isExpired ? "archive-expired" : "archive-released" };
    }
    return {
      finding: "archive-leased",
      text: `a cluster holds the lease on ${name}; this node recovers it when it has stopped, or has been silent for ${formatDuration(expiryMs(head) * 1e6)} of this start, so any limit on the start must be longer`,
    };
  }
}

/** Founders may have crashed between their first snapshot and its head, and must then be able to begin again. */
async function hasSnapshotWithWrites(objects: Objects): Promise<boolean> {
  const records = await listRecords(objects);
  const snapshots = records.filter(({ kind }) => kind === "snapshot");
  const [latest] = snapshots.toSorted((one, other) => other.revision - one.revision);
  if (latest === undefined) return false;
  // An empty registry is not uploaded.
  if (records.some(({ kind }) => kind === "registry")) return true;
  if (latest.revision > 1 && !followsClock(latest.revision)) return true;
  const { header, contents } = splitBody<StreamHeader>(
    await objects.read(keyOf(latest), new AbortController().signal),
  );
  // Temporary founders skip as many revisions as their cluster incarnation.
  if (header.parts > 0 || ![1, 1 + Number(header.cluster.split("-")[1])].includes(latest.revision))
    return true;
  // Users and roles have a revision of their own.
  const store = new Store({
    backend: new MemoryBackend({ isPersistent: true }),
    sha256: nodeSha256,
    quotaBytes: 0,
  });
  const chunks = (async function* () {
    yield contents;
  })();
  await new OfflineReplica(new StoreMachine(store)).load(chunks, () => undefined);
  return store.auth.revision > 1;
}

function unreadable({ message }: Error): Omit<ArchiveReport, "validMs"> {
  return {
    finding: "archive-unknown",
    text: `no new cluster begins while the archive cannot be read: ${message}`,
  };
}
