/**
 * Starts a member beside an archive. A member with data starts without asking the bucket. One without data never begins an empty cluster
 * in place of an archived one: it joins a running cluster or, with automatic recovery, restores the archive when its lease has expired.
 */

import { errorMessage, formatDuration, pause } from "@quorate/foundation";
import { type BootstrapGuard, randomIncarnation, throwIfAborted } from "@quorate/member";
import { DiskError, joinPath, namesOfLog, setAside } from "@quorate/storage";
import { continueAlone } from "@quorate/store-member/node";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { clusterIdIn, clusterName, type Head } from "../format/head.ts";
import { describeMoment } from "../format/records.ts";
import { expiryMs, Ownership } from "../ownership.ts";
import { readCatalog } from "../reader/catalog.ts";
import { restoreCluster } from "../reader/restore.ts";
import { type RecoveryNote, readNote, writeNote } from "./recovery-note.ts";
import { Succession } from "./succession.ts";

/** Starts the member with these additions to its settings. */
export type StartMember<Started> = (more: {
  readonly signal: AbortSignal;
  readonly bootstrapGuard: BootstrapGuard;
}) => Promise<Started>;

/** How long a start waits for a bucket that it can do without. */
const patienceMs = 5000;

/** @throws ArchiveError if a member without data finds the archive unusable; whatever `start` throws */
export async function startMember<Started>(
  context: ArchiveContext,
  start: StartMember<Started>,
  signal: AbortSignal = new AbortController().signal,
): Promise<Started> {
  let expired = await followNote(context, signal);
  for (;;) {
    const attempt = new AbortController();
    const abort = (): void => attempt.abort(signal.reason);
    signal.addEventListener("abort", abort);
    if (signal.aborted) abort();
    const watch = new EmptyNodeWatch(context, expired, attempt);
    try {
      return await start({ signal: attempt.signal, bootstrapGuard: watch });
    } catch (error) {
      if (watch.failure !== null) throw watch.failure;
      if (watch.expired === null || signal.aborted) throw error;
    } finally {
      watch.stop();
      signal.removeEventListener("abort", abort);
    }
    // After a failed download, the lease is still over.
    expired = (await restore(context, watch.expired, signal)) ? null : watch.expired;
  }
}

/** Watches the head while a node without data looks for its cluster, and aborts that start when the node should restore. */
class EmptyNodeWatch implements BootstrapGuard {
  /** The write ID of the head to take over. */
  expired: string | null = null;
  failure: Error | null = null;
  private readonly context: ArchiveContext;
  private readonly ownership: Ownership;
  private readonly succession: Succession;
  private readonly attempt: AbortController;
  private readonly stopping = new AbortController();
  private readonly knownExpired: string | null;
  /** The head as last read, or why it could not be. */
  private found: Head | null | Error = new Error("it has not responded yet");
  /** Whether that head was released, so that only the search for members delays the claim. */
  private isReleased = false;
  private isAlone: boolean;
  private logged = "";

  constructor(context: ArchiveContext, knownExpired: string | null, attempt: AbortController) {
    this.context = context;
    this.ownership = new Ownership(context.objects);
    this.succession = new Succession(context.objects, this.ownership);
    this.knownExpired = knownExpired;
    this.attempt = attempt;
    this.isAlone = context.place !== "";
    attempt.signal.addEventListener("abort", () => this.stop());
  }

  get recovers(): boolean {
    return this.context.settings.leaseMs > 0;
  }

  stop(): void {
    this.stopping.abort();
  }

  async enter(): Promise<void> {
    const { host, settings, place } = this.context;
    const { signal } = this.stopping;
    const first = this.check(true);
    await Promise.race([first, pause(host.clock, patienceMs, signal)]);
    if (settings.leaseMs > 0) {
      const watching = first.then(() => this.watch());
      // A member that runs alone has no cluster to look for.
      if (place !== "") await watching;
    }
    throwIfAborted(this.attempt.signal, this.objection(null) ?? "it was checking the archive");
  }

  objection(incarnation: number | null): string | null {
    const { found, context } = this;
    const { name } = context.objects.bucket;
    const isAutomatic = context.settings.leaseMs > 0;
    if (found instanceof Error)
      return isAutomatic ? `no new cluster begins while the archive cannot be read: ${found.message}` : null;
    if (found === null || found.cluster.endsWith(`-${incarnation}`)) return null;
    // The search for members has found none.
    this.isAlone = true;
    if (isAutomatic && this.isReleased) this.takeOver(found);
    if (isAutomatic && found.leaseMs > 0)
      return `a cluster holds the lease on ${name}; this node recovers it when it has stopped, or has been silent for ${formatDuration(expiryMs(found) * 1e6)}`;
    return `${name} holds the data of a cluster, so no empty one is bootstrapped. Start its members, restore it with quorate archive restore, or choose another archive`;
  }

  private async watch(): Promise<void> {
    const { host, settings, place, log } = this.context;
    const { signal } = this.stopping;
    while (!signal.aborted) {
      if (place !== "") {
        const objection = this.objection(null);
        if (objection === null || signal.aborted) return;
        if (objection !== this.logged)
          log("join-waiting", `waiting to start: ${objection}`, { error: objection });
        this.logged = objection;
      }
      // A replica that acts as a client stays here for good, and each request costs money.
      const everyMs = settings.leaseMs / (this.isAlone ? 10 : 5);
      await pause(host.clock, place === "" ? everyMs : Math.min(everyMs, 1000), signal);
      if (!signal.aborted) await this.check(false);
    }
  }

  /** Never rejects. Only the first check fails the start, because a replica may be serving as a client afterwards. */
  private async check(isFirst: boolean): Promise<void> {
    const { ownership, context } = this;
    try {
      const head = await ownership.read();
      this.found = head;
      this.isReleased = head?.isReleased === true && ownership.isExpired();
      if (head === null && isFirst) await context.objects.probe();
      if (head === null || context.settings.leaseMs === 0) return;
      if (head.writeId === this.knownExpired || (await this.succession.isNext(null))) this.takeOver(head);
    } catch (error) {
      const known = error instanceof Error ? error : new Error(errorMessage(error));
      // Without a lease, the data of an earlier cluster stay a reason not to bootstrap.
      if (context.settings.leaseMs > 0 && ownership.head === undefined) this.found = known;
      if (!isFirst || hasCode(error, "unreachable") || this.stopping.signal.aborted) return;
      this.failure = known;
      this.attempt.abort(known);
    }
  }

  private takeOver({ writeId }: Head): void {
    if (this.stopping.signal.aborted) return;
    this.expired = writeId;
    this.attempt.abort();
  }
}

/**
 * Restores the archive into the member's directories, which hold no data. Returns false if the bucket was unreachable.
 * @throws ArchiveError
 */
async function restore(context: ArchiveContext, writeId: string, signal: AbortSignal): Promise<boolean> {
  const { host, objects, settings, dataDir, logDir, name, addresses, place, log } = context;
  const archive = objects.bucket.name;
  await writeNote(context, { action: "discard" });
  try {
    await discard(context);
    const catalog = await readCatalog(objects, signal);
    if (catalog.head.writeId === writeId) {
      log("archive-recovery", `restoring the cluster from ${archive}`, { archive });
      const restored = await restoreCluster(host, catalog, {
        ...{ dataDir, logDir, name, addresses, place, signal, target: null, leaseMs: settings.leaseMs },
        onDamage: (error) => log("archive-failed", error, { archive, error }),
      });
      const loss = catalog.head.isReleased ? "" : "; writes that were not archived are lost";
      const { revision, newRevision } = restored;
      const text = `restored ${describeMoment(restored)} from ${archive}, and continues at revision ${newRevision}${loss}`;
      log("archive-recovery", text, { archive, revision, newRevision, complete: loss === "" });
    }
  } catch (error) {
    await discard(context);
    await writeNote(context, null);
    throwIfAborted(signal, "it was restoring the archive");
    if (hasCode(error, "conflict")) return true;
    if (!hasCode(error, "unreachable")) throw error;
    log("archive-failed", `the restore failed, and is repeated: ${error.message}`, {
      archive,
      error: error.message,
    });
    await pause(host.clock, settings.leaseMs / 10, signal);
    return false;
  }
  await writeNote(context, null);
  return true;
}

async function discard({ host: { disk }, dataDir, logDir }: ArchiveContext): Promise<void> {
  await disk.createDirectory(logDir);
  const lock = await disk.lock(logDir);
  try {
    const names = await disk.list(logDir);
    for (const name of [...namesOfLog(names), ...names.filter((one) => one.startsWith("joining"))])
      await disk.removeTree(joinPath(logDir, name));
    await disk.removeTree(joinPath(dataDir, "state"));
    for (const directory of [logDir, dataDir]) await disk.syncDirectory(directory);
  } finally {
    await lock.release();
  }
}

/** Does what an earlier process has decided. Returns the write ID of a head that is known to have expired. */
async function followNote(context: ArchiveContext, signal: AbortSignal): Promise<string | null> {
  const { host, dataDir, logDir, objects, log } = context;
  const note = await readNote(context);
  if (note === null) return null;
  if (note.action === "discard") await discard(context);
  if (note.action === "continue") await continueFromOwnData(context, note, signal);
  if (note.action === "replace") {
    const paths = await setAside(host.disk, logDir, note.memberId, {
      directory: dataDir,
      names: ["state", "registry"],
    }).catch((error: unknown) => {
      // An operator has emptied the directory meanwhile.
      if (error instanceof DiskError && error.code === "not-found") return [];
      throw error;
    });
    const text = `this member's data are outdated, and were renamed to ${paths.join(" and ")}; they may hold writes that were not archived`;
    log("archive-recovery", text, { archive: objects.bucket.name, paths });
  }
  await writeNote(context, null);
  return note.action === "replace" ? note.writeId : null;
}

/** If the claim fails, the member starts as before, and watches the head again. */
async function continueFromOwnData(
  context: ArchiveContext,
  note: Extract<RecoveryNote, { action: "continue" }>,
  signal: AbortSignal,
): Promise<void> {
  const { host, objects, settings, dataDir, logDir, place, log } = context;
  const archive = objects.bucket.name;
  const ownership = new Ownership(objects);
  const incarnation = randomIncarnation(host.random);
  let head: Head | null;
  try {
    head = await objects.retrying(() => ownership.read(), signal);
    if (head?.writeId !== note.writeId || settings.leaseMs === 0) return;
    const cluster = clusterName(clusterIdIn(head.cluster), incarnation);
    const successor = { cluster, members: [], place, leaseMs: settings.leaseMs, keptRevision: note.revision };
    if (!(await ownership.claim(head, successor))) return;
  } catch (error) {
    throwIfAborted(signal, "it was claiming the archive");
    if (error instanceof ArchiveError) return;
    throw error;
  }
  const done = new AbortController();
  const keeping = keepClaim(context, ownership, done.signal);
  try {
    const beginning = { incarnation, revision: head.revisionCeiling, term: head.termCeiling };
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
