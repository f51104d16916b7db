/**
 * Scheduled backups of a member's state. Each file is verified before an older one is deleted. A failed backup is
 * reported and retried, and the member keeps running.
 *
 * A file name holds the start time and the revision: `quorate-NAME-2026-12-20T04-30-00Z-revision-1234.db`.
 */

import { join } from "node:path";
import { errorMessage } from "@quorate/foundation";
import type { MemberClock } from "@quorate/member";
import { type SnapshotSummary, snapshotBlobs } from "@quorate/store-member/node";
import type { BackupDraft, BackupFiles } from "./backup-files.ts";

/** Settings of scheduled backups. */
export type BackupSettings = {
  /** Created if missing. Other files in it are left alone. */
  readonly dir: string;
  readonly intervalMs: number;
  /** The number of backups to keep; the oldest are deleted first. 0 means no limit. */
  readonly keptCount: number;
  /** Older backups are deleted, except for the latest. 0 means no limit. */
  readonly keptMs: number;
};

/** The outcome of a backup. */
export type BackupEvent =
  | {
      readonly kind: "backup-made";
      readonly path: string;
      readonly atMs: number;
      readonly bytes: number;
      readonly revision: number;
      readonly keys: number;
      readonly durationMs: number;
      /** The number of older backups that were deleted. */
      readonly removed: number;
    }
  | {
      readonly kind: "backup-failed";
      readonly dir: string;
      readonly message: string;
      readonly retryMs: number;
    };

/** The dependencies of {@link Backups}. */
export type BackupDeps = {
  /** The member's name. */
  readonly name: string;
  readonly clock: MemberClock;
  readonly files: BackupFiles;
  /** Milliseconds since 1970. */
  readonly wallNow: () => number;
  /** Bytes in use, to compare with the free disk space. */
  readonly usedBytes: () => number;
  /** Streams a snapshot of the current state. */
  readonly read: (signal: AbortSignal) => AsyncIterable<Uint8Array>;
  /** Streams the registry section. */
  readonly readRegistry?: (() => AsyncIterable<Uint8Array>) | null;
  readonly onEvent: (event: BackupEvent) => void;
};

/** The longest delay before a failed backup is retried. */
const retryMsMax = 5 * 60_000;
/** Disk space that a backup leaves free, because the member's data may be on the same disk. */
const reserveBytes = 256 * 1024 * 1024;
const writeBytes = 1024 * 1024;
/**
 * Bytes between two syncs and free-space checks. Frequent syncs keep the log's sync from waiting for a whole backup.
 */
const syncBytes = 16 * 1024 * 1024;

/** Makes backups of one member until it is stopped. */
export class Backups {
  private readonly settings: BackupSettings;
  private readonly deps: BackupDeps;
  private readonly stopping = new AbortController();
  private cancelTimer: () => void = () => undefined;
  private running: Promise<void> = Promise.resolve();

  /** The first backup starts one interval after the latest existing one. */
  constructor(settings: BackupSettings, deps: BackupDeps) {
    this.settings = settings;
    this.deps = deps;
    this.running = this.begin();
  }

  /** Aborts a running backup, and resolves when all writing has stopped. */
  async stop(): Promise<void> {
    this.stopping.abort(new Error("the member is stopping"));
    this.cancelTimer();
    await this.running;
  }

  private async begin(): Promise<void> {
    const { wallNow } = this.deps;
    const ages = await this.list().then(
      (files) => files.map(({ atMs }) => wallNow() - atMs).filter((ageMs) => ageMs >= 0),
      () => [],
    );
    this.schedule(Math.max(0, this.settings.intervalMs - Math.min(...ages)));
  }

  private schedule(delayMs: number): void {
    if (this.stopping.signal.aborted) return;
    this.cancelTimer = this.deps.clock.setTimer(() => {
      this.running = this.run();
    }, delayMs);
  }

  private async run(): Promise<void> {
    const { clock, onEvent } = this.deps;
    const { dir, intervalMs } = this.settings;
    const beganMs = clock.now();
    try {
      const made = await this.make();
      const removed = await this.removeOld(made.path);
      onEvent({ kind: "backup-made", ...made, durationMs: clock.now() - beganMs, removed });
      this.schedule(Math.max(0, intervalMs - (clock.now() - beganMs)));
    } catch (error) {
      if (this.stopping.signal.aborted) return;
      const retryMs = Math.min(retryMsMax, intervalMs);
      const message = errorMessage(error);
      onEvent({ kind: "backup-failed", dir, message, retryMs });
      this.schedule(retryMs);
    }
  }

  private async make(): Promise<{
    readonly path: string;
    readonly atMs: number;
    readonly bytes: number;
    readonly revision: number;
    readonly keys: number;
  }> {
    const { name, wallNow, files } = this.deps;
    const { dir } = this.settings;
    await files.createDirectory(dir);
    const atMs = wallNow();
    const draft = join(dir, `${prefixOf(name)}draft`);
    try {
      const file = await files.create(draft);
      try {
        await this.write(file);
        await file.datasync();
      } finally {
        await file.close();
      }
      // Read the whole file back from disk to verify it.
      const found = await summaryOf(files, draft);
      const time = new Date(atMs).toISOString().slice(0, 19).replaceAll(":", "-");
      const path = join(dir, `${prefixOf(name)}${time}Z-revision-${found.revision}.db`);
      await files.rename(draft, path);
      await files.syncDirectory(dir);
      return { path, atMs, bytes: found.totalBytes, revision: found.revision, keys: found.totalKeys };
    } catch (error) {
      await files.remove(draft).catch(() => undefined);
      throw error;
    }
  }

  private async write(file: BackupDraft): Promise<void> {
    const { signal } = this.stopping;
    await this.checkRoom(this.deps.usedBytes());
    let position = 0;
    let syncedTo = 0;
    let waiting: Uint8Array[] = [];
    let waitingBytes = 0;
    const put = async (): Promise<void> => {
      await file.append(Buffer.concat(waiting));
      position += waitingBytes;
      waiting = [];
      waitingBytes = 0;
      if (position - syncedTo < syncBytes) return;
      await file.datasync();
      syncedTo = position;
      await this.checkRoom(0);
    };
    for await (const blob of snapshotBlobs(this.deps.read(signal), this.deps.readRegistry?.())) {
      signal.throwIfAborted();
      waiting.push(blob);
      waitingBytes += blob.length;
      if (waitingBytes >= writeBytes) await put();
    }
    signal.throwIfAborted();
    await put();
  }

  private async checkRoom(neededBytes: number): Promise<void> {
    const { dir } = this.settings;
    const freeBytes = await this.deps.files.freeBytes(dir);
    if (freeBytes >= neededBytes + reserveBytes) return;
    const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 1024 / 1024)} MiB`;
    throw new Error(
      `the disk of ${dir} has ${mebibytes(freeBytes)} left, and a backup needs ${mebibytes(neededBytes + reserveBytes)}: free some space, keep fewer backups, or choose another disk`,
    );
  }

  /** Deletes expired backups and returns their number. The one just made stays, even if the clock was set back. */
  private async removeOld(latest: string): Promise<number> {
    const { wallNow } = this.deps;
    const { keptCount, keptMs, dir } = this.settings;
    const earlier = (await this.list()).filter(({ path }) => path !== latest);
    const old = earlier.filter(({ atMs }, at) => {
      const isSurplus = keptCount > 0 && at + 1 >= keptCount;
      return isSurplus || (keptMs > 0 && wallNow() - atMs > keptMs);
    });
    for (const { path } of old) await this.deps.files.remove(path);
    if (old.length > 0) await this.deps.files.syncDirectory(dir);
    return old.length;
  }

  /** This member's backups, the latest first. */
  private async list(): Promise<readonly { readonly path: string; readonly atMs: number }[]> {
    const { dir } = this.settings;
    const prefix = prefixOf(this.deps.name);
    return (await this.deps.files.list(dir))
      .flatMap((file) => {
        const [, day, hour, minute, second] = file.startsWith(prefix)
          ? (/^(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)Z-revision-\d+\.db$/.exec(file.slice(prefix.length)) ??
            [])
          : [];
        if (day === undefined) return [];
        return [{ path: join(dir, file), atMs: Date.parse(`${day}T${hour}:${minute}:${second}Z`) }];
      })
      .toSorted((one, other) => other.atMs - one.atMs);
  }
}

async function summaryOf(files: BackupFiles, path: string): Promise<SnapshotSummary> {
  const file = await files.openSnapshot(path);
  try {
    return await file.summarize();
  } finally {
    await file.close();
  }
}

function prefixOf(name: string): string {
  return `quorate-${name.replaceAll(/[^\w.-]/g, "_")}-`;
}
