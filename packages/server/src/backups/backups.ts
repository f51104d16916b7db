/**
 * Scheduled backups of a member's state. Each file is verified before an older one is deleted. A failed backup is
 * reported and retried, and the member keeps running.
 *
 * A file name holds the start time and the revision: `quorate-NAME-2026-12-20T04-30-00Z-revision-1234.db`.
 */

import { join } from "node:path";
import { errorMessage } from "@quorate/foundation";
import type { MemberClock } from "@quorate/member";
import type { Volume } from "@quorate/member/node";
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
  /** The account of the volume that holds the directory now. Default: none, and a full volume shows as a failed write. */
  readonly volume?: () => Volume;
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

type Backup = { readonly path: string; readonly atMs: number };

/** The longest delay before a failed backup is retried. */
const retryMsMax = 5 * 60_000;
/** On the volume of the member's data, backups leave this share for its writes, up to the bound. */
const leftShare = 1 / 4;
const leftBytesMax = 256 * 1024 * 1024;
const writeBytes = 1024 * 1024;
/** Bytes between two syncs. Frequent syncs keep the log's sync from waiting for a whole backup. */
const syncBytes = 16 * 1024 * 1024;

/** Makes backups of one member until it is stopped. */
export class Backups {
  private readonly settings: BackupSettings;
  private readonly deps: BackupDeps;
  private readonly stopping = new AbortController();
  private cancelTimer: () => void = () => undefined;
  private running: Promise<void> = Promise.resolve();
  private untrack: (() => void) | undefined;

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
    this.untrack?.();
  }

  private async begin(): Promise<void> {
    const { wallNow } = this.deps;
    const ages = await this.list().then(
      (files) => files.map(({ atMs }) => wallNow() - atMs).filter((ageMs) => ageMs >= 0),
      () => [],
    );
    await this.track();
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
      await this.deps.files.createDirectory(dir);
      const removedEarly = await this.makeRoom();
      const made = await this.make();
      const removed = removedEarly + (await this.removeOld(made.path));
      await this.track();
      onEvent({ kind: "backup-made", ...made, durationMs: clock.now() - beganMs, removed });
      this.schedule(Math.max(0, intervalMs - (clock.now() - beganMs)));
    } catch (error) {
      if (this.stopping.signal.aborted) return;
      await this.track();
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
    const volume = this.deps.volume?.();
    const claim = claimRoom(volume, this.deps.usedBytes());
    let position = 0;
    let syncedTo = 0;
    let waiting: Uint8Array[] = [];
    let waitingBytes = 0;
    const put = async (): Promise<void> => {
      // Other programs may have taken the room, and the state may have grown.
      claim?.use(waitingBytes);
      claimRoom(volume, waitingBytes)?.release();
      await file.append(Buffer.concat(waiting));
      position += waitingBytes;
      waiting = [];
      waitingBytes = 0;
      if (position - syncedTo < syncBytes) return;
      await file.datasync();
      syncedTo = position;
    };
    try {
      for await (const blob of snapshotBlobs(this.deps.read(signal), this.deps.readRegistry?.())) {
        signal.throwIfAborted();
        waiting.push(blob);
        waitingBytes += blob.length;
        if (waitingBytes >= writeBytes) await put();
      }
      signal.throwIfAborted();
      await put();
    } finally {
      claim?.release();
    }
  }

  /**
   * Deletes the backups that the next one would replace, if that makes enough room for it, and returns their number. The latest one
   * that is intact stays.
   */
  private async makeRoom(): Promise<number> {
    const { files, usedBytes } = this.deps;
    const volume = this.deps.volume?.();
    if (volume === undefined) return 0;
    const missingBytes = (): number =>
      usedBytes() + leftBytesOn(volume) + volume.reserveBytes() - volume.availableBytes();
    if (missingBytes() <= 0) return 0;
    await files.remove(join(this.settings.dir, `${prefixOf(this.deps.name)}draft`)).catch(() => undefined);
    const all = await this.list();
    const expired = this.expiredAmong(all);
    const chosen: string[] = [];
    let bytes = missingBytes();
    for (const { path } of expired.toReversed()) {
      if (bytes <= 0 || path === all[0]?.path) break;
      bytes -= await files.size(path);
      chosen.push(path);
    }
    if (bytes > 0 || chosen.length === 0) return 0;
    for (const { path } of all.filter((one) => !chosen.includes(one.path)))
      if ((await summaryOf(files, path).catch(() => null)) !== null) return this.remove(chosen);
    return 0;
  }

  /** Deletes expired backups and returns their number. The one just made stays, even if the clock was set back. */
  private async removeOld(latest: string): Promise<number> {
    const earlier = (await this.list()).filter(({ path }) => path !== latest);
    return this.remove(this.expiredAmong(earlier).map(({ path }) => path));
  }

  /** Those that are not kept beside one more backup. */
  private expiredAmong(earlier: readonly Backup[]): readonly Backup[] {
    const { keptCount, keptMs } = this.settings;
    return earlier.filter(({ atMs }, at) => {
      const isSurplus = keptCount > 0 && at + 1 >= keptCount;
      return isSurplus || (keptMs > 0 && this.deps.wallNow() - atMs > keptMs);
    });
  }

  private async remove(paths: readonly string[]): Promise<number> {
    for (const path of paths) await this.deps.files.remove(path);
    if (paths.length > 0) await this.deps.files.syncDirectory(this.settings.dir);
    return paths.length;
  }

  /** Reports the size of all backups to the account. Never rejects. */
  private async track(): Promise<void> {
    const volume = this.deps.volume?.();
    if (volume === undefined || volume.measure().totalBytes === Infinity) return;
    let bytes = 0;
    for (const { path } of await this.list().catch(() => []))
      bytes += await this.deps.files.size(path).catch(() => 0);
    this.untrack?.();
    this.untrack = volume.track("backups", () => bytes);
  }

  /** This member's backups, the latest first. */
  private async list(): Promise<readonly Backup[]> {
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

function leftBytesOn(volume: Volume): number {
  if (!volume.usage().has("database") && !volume.usage().has("log")) return 0;
  const bytes = Math.min(leftBytesMax, leftShare * volume.totalBytes);
  return Math.max(0, bytes - volume.reserveBytes());
}

/** @throws Error that names the sizes and the remedy */
function claimRoom(volume: Volume | undefined, bytes: number): ReturnType<Volume["claim"]> | undefined {
  if (volume === undefined) return undefined;
  const leftBytes = leftBytesOn(volume);
  try {
    const task = leftBytes > 0 ? "a backup, with the room that it leaves for writes," : "a backup";
    const claim = volume.claim(task, bytes + leftBytes);
    claim.use(leftBytes);
    return claim;
  } catch (cause) {
    throw new Error(`${errorMessage(cause)}; or keep fewer backups, or choose another disk`, { cause });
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
