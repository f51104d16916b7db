/**
 * Shows, verifies and restores a cluster's archive. Only {@link restoreArchive} writes to it.
 */

import { join } from "node:path";
import type { Writable } from "node:stream";
import type {
  ArchiveAccess,
  ArchiveReader,
  ArchiveStatus,
  Moment,
  ReplayOptions,
  Restored,
  Target,
} from "@quorate/archive";
import { type Bytes, toBytes, toWireRange } from "@quorate/client";
import { momentMsOf } from "@quorate/foundation";
import { abortable, checkInteger, type OperationOptions } from "../operation.ts";
import { OperationError, type OperationErrorCode } from "../operation-error.ts";
import { type HostOption, hostOf } from "../operation-host.ts";
import { messageOf } from "../text.ts";
import { writeExport } from "../transfer/export-keys.ts";
import { storedKeys } from "./stored-keys.ts";

/** Options of every operation that rebuilds a moment. Progress has the phases `snapshot`, in bytes, and `log`, in entries. */
export type ArchiveOptions = OperationOptions & {
  /** The revision or the time to restore. A time is a `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime`. Default: the latest moment. */
  readonly to?:
    | number
    | Date
    | { readonly [Symbol.toStringTag]: "Temporal.Instant" | "Temporal.ZonedDateTime" };
  /** Told of damage that the operation has worked around. */
  readonly onWarning?: (message: string) => void;
};

/** Options of {@link verifyArchive}. */
export type VerifyArchiveOptions = ArchiveOptions & {
  /** Where the store is rebuilt for the duration of the call. Default: the system's temporary directory. */
  readonly scratchDir?: string;
};

/** Options of {@link exportArchive}. */
export type ExportArchiveOptions = VerifyArchiveOptions & {
  /** Export only keys with this prefix. Default: all keys. */
  readonly prefix?: Bytes;
};

/** Options of {@link restoreArchive}. */
export type RestoreArchiveOptions = ArchiveOptions & {
  /** The new member's data directory, which must be empty or missing. */
  readonly dataDir: string;
  /** The new member's name, and its peer addresses as `host:port`. */
  readonly name: string;
  readonly addresses: readonly string[];
  /** Continue, with a warning, although something responds at the peer address of a former member; and wait at most 6 s for its next upload. */
  readonly ignoreResponding?: boolean;
  /** Called before anything is written. Throw to cancel the restore. */
  readonly confirm?: (status: ArchiveStatus) => Promise<void>;
};

/** The moment that was rebuilt, with its number of keys. */
export type ArchiveResult = Moment & { readonly keys: number };

/** Lists the moments that an archive can restore. @throws OperationError */
export function inspectArchive(
  archive: string | ArchiveAccess,
  options: Pick<OperationOptions, "signal"> & HostOption = {},
): Promise<ArchiveStatus> {
  return withArchive(archive, options, async (reader) => reader.status());
}

/**
 * Rebuilds a moment in a temporary directory, and compares the result with the `digests` that the cluster recorded along the way.
 * @throws OperationError, `invalid-input` at any damage
 */
export function verifyArchive(
  archive: string | ArchiveAccess,
  options: VerifyArchiveOptions & HostOption = {},
): Promise<ArchiveResult & { readonly entries: number; readonly digests: number }> {
  return withArchive(archive, options, (reader, replay) =>
    reader.withStore(scratchDirOf(options), { ...replay, onDamage: undefined }, async (replayed) => {
      const { store, revision, atMs, entries, digests, registry } = replayed;
      // Reading the registry checks its objects.
      const chunks = registry()[Symbol.asyncIterator]();
      while ((await chunks.next()).done !== true) replay.signal.throwIfAborted();
      const [damage] = reader.status().damage;
      if (damage !== undefined && replay.target === null) throw new OperationError("invalid-input", damage);
      return { revision, atMs, entries, digests, keys: store.figures().keys ?? 0 };
    }),
  );
}

/**
 * Writes the keys of a moment as an export, which `importKeys` reads. Encrypted values stay encrypted.
 * @throws OperationError
 */
export function exportArchive(
  archive: string | ArchiveAccess,
  target: string | Writable,
  options: ExportArchiveOptions & HostOption = {},
): Promise<ArchiveResult> {
  const prefix = toBytes(options.prefix ?? "");
  return withArchive(archive, options, (reader, replay) =>
    // The output is opened first, so that a wrong path is reported before the download.
    hostOf(options).writeOutput(target, { mode: 0o600, signal: replay.signal }, (write) =>
      reader.withStore(scratchDirOf(options), replay, async ({ store, revision, atMs }) => {
        const source = storedKeys(store, toWireRange({ prefix }), reader.status().clusterId);
        const { keys } = await writeExport(source, prefix, write, options);
        return { revision, atMs, keys };
      }),
    ),
  );
}

/**
 * Creates a one-member cluster from a moment, and makes it the archive's owner. It starts above every revision that the archive's
 * clusters have issued, so no fencing token repeats. With `dataDir: null`, it leaves the moment in the archive, from which the next node
 * with automatic recovery continues.
 * @throws OperationError, `member-responding` if a former member may be running; whatever `confirm` throws
 */
export function restoreArchive(
  archive: string | ArchiveAccess,
  options: (
    | RestoreArchiveOptions
    | (VerifyArchiveOptions &
        Pick<RestoreArchiveOptions, "ignoreResponding" | "confirm"> & { readonly dataDir: null })
  ) &
    HostOption,
): Promise<Restored> {
  const { onProgress, onWarning } = options;
  return withArchive(archive, options, async (reader, replay) => {
    if (options.dataDir === null && reader.needsDirectory)
      throw new OperationError(
        "invalid-argument",
        "without automatic recovery, archive restore needs either --data-dir, to replace a lost cluster, or --export, to get keys back",
      );
    reader.checkTarget(replay.target);
    const responding = await reader.respondingMembers();
    if (responding.length > 0) {
      const text = `a server responds at ${responding.join(", ")}, where a member of the archived cluster ran`;
      if (options.ignoreResponding !== true)
        throw new OperationError(
          "member-responding",
          `${text}: stop that cluster, or restore with --export, which leaves it alone`,
        );
      onWarning?.(`${text}; if that is a former member, two clusters will be running.`);
    }
    if (reader.hasUnusedRestore)
      onWarning?.(
        "an earlier restore of this archive has not been started. Delete its directory, or it will be a second cluster: restore on one machine, and start the others with empty directories.",
      );
    await options.confirm?.(reader.status());
    const onWait = (doneMs: number, totalMs: number): void =>
      onProgress?.({
        phase: "lease",
        unit: "seconds",
        done: Math.floor(doneMs / 1000),
        total: Math.ceil(totalMs / 1000),
      });
    const member =
      options.dataDir === null
        ? { dataDir: scratchDirOf(options), name: "restored", addresses: ["localhost:2380"], isScratch: true }
        : { dataDir: options.dataDir, name: options.name, addresses: options.addresses };
    return reader.restore({ ...replay, ...member, onWait, ignoresLag: options.ignoreResponding === true });
  });
}

function withArchive<Result>(
  archive: string | ArchiveAccess,
  options: ArchiveOptions & HostOption,
  work: (reader: ArchiveReader, replay: ReplayOptions) => Promise<Result>,
): Promise<Result> {
  return abortable(options, "interrupted; nothing was changed", async (signal) => {
    const replay: ReplayOptions = {
      signal,
      target: targetOf(options.to),
      onDamage: (message) => options.onWarning?.(message),
      onProgress: (phase, done, total) =>
        options.onProgress?.({ phase, unit: phase === "log" ? "entries" : "bytes", done, total }),
    };
    try {
      return await work(await hostOf(options).openArchive(archive, signal), replay);
    } catch (cause) {
      const code = codeOf(cause);
      throw code === null ? cause : new OperationError(code, messageOf(cause), { cause });
    }
  });
}

function targetOf(to: ArchiveOptions["to"]): Target {
  if (to === undefined) return null;
  const atMs = momentMsOf(to);
  return atMs === null
    ? { revision: checkInteger("to", to as number, 1) }
    : { atMs: checkInteger("to", atMs, 0) };
}

function scratchDirOf(options: VerifyArchiveOptions & HostOption): string {
  const host = hostOf(options);
  return join(options.scratchDir ?? host.temporaryDir(), `quorate-archive-${host.randomHex(6)}`);
}

/** Null for an error that is not of the archive, a disk or the store. */
function codeOf(error: unknown): OperationErrorCode | null {
  if (!(error instanceof Error) || !("code" in error)) return null;
  if (error.name === "ArchiveError") {
    if (error.code === "invalid" || error.code === "out-of-span") return "invalid-argument";
    return error.code === "damaged" || error.code === "version" ? "invalid-input" : "failed";
  }
  if ("syscall" in error || error.name === "DiskError") return "io";
  return /^(?:Member|Storage|Store)Error$/.test(error.name) ? "failed" : null;
}
