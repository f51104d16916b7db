/**
 * Decides from measured sizes how much a member may write. It changes nothing. See "Room on the volumes" in the README.
 */

import { otherFiles, type VolumeReport } from "@quorate/foundation";

/** `short`: writes that need room wait while the member shrinks. `full`: only the reserve is left, so they are rejected. @internal */
export type SpaceLevel = "enough" | "short" | "full";

export type Sizes = {
  /** Whether a write that cannot be rejected waits for room. */
  readonly isAwaited: boolean;
  /** The free bytes that are kept for deletions and compactions. */
  readonly reserveBytes: number;
  /** What can be appended before only the log's reserve is left. */
  readonly logRoomBytes: number;
  /** What a compaction of the whole log would free. */
  readonly removableBytes: number;
  /** What the database has not committed: as entries in the log, and as changes in memory. */
  readonly uncommittedBytes: number;
  readonly bufferedBytes: number;
  /** The free bytes of the database's volume, and what the log's next segment will take of them. */
  readonly availableBytes: number;
  readonly owedBytes: number;
  /** Null without a database. Its free pages are counted only where they matter. */
  readonly database: { reusableBytes(): number } | null;
};

export type Assessment = ReturnType<typeof assess>;

/** What a byte of the log takes in the database, with its index and partly filled pages. */
const stateBytesPerLogByte = 1.25;
/** Far more than a member takes in between two measurements. */
const ampleBytes = 512 * 1024 * 1024;

export function assess(sizes: Sizes, previousLevel: SpaceLevel) {
  const { reserveBytes, logRoomBytes, database } = sizes;
  const roomAfter = (takenBytes: number, logMarginBytes: number): number => {
    if (database === null) return logRoomBytes;
    const bytes = sizes.availableBytes - reserveBytes - sizes.owedBytes - takenBytes;
    return Math.min(
      logRoomBytes - logMarginBytes,
      bytes > ampleBytes ? bytes : bytes + database.reusableBytes(),
    );
  };
  // The log cannot use the database's free pages, so it is compacted while it has room for the writes in flight.
  const roomBytes = roomAfter(pendingBytes(sizes), Math.min(reserveBytes, sizes.removableBytes));
  let level = previousLevel;
  // The margin keeps the level from changing with every write.
  const hasRoom = roomBytes >= (level === "full" ? reserveBytes / 8 : 0);
  if (sizes.isAwaited) level = "full";
  else if (hasRoom) level = "enough";
  else if (roomBytes < 0 && level === "enough") level = "short";
  return {
    level,
    /** What can be written before only the reserve is left; negative beyond that. */
    roomBytes,
    /** Whether the room suffices for the level `enough`. Until then, the member must keep shrinking. */
    hasRoom,
    isAmple: roomBytes > ampleBytes,
    /** Whether the files leave no room even without the pending entries. */
    isExhausted: roomAfter(0, 0) < 0,
    /** Small commits let the log and the history be compacted before they take the room. */
    needsCommit: 16 * pendingBytes(sizes) > Math.max(roomBytes, reserveBytes),
    /** The entries that fit into both the log and the database. */
    entryBytes: roomBytes / (1 + stateBytesPerLogByte),
    /** The writes that fit. The last one may take half of the reserve. */
    writeBytes: (roomBytes + reserveBytes / 2) / (1 + stateBytesPerLogByte),
    /** The entries that a member takes at a time when none fit. */
    stepBytes: Math.max(1, reserveBytes / 16),
  };
}

/** Whether a write fits behind the `earlierBytes` of those in flight. */
export function fitsWrite(
  { entryBytes, writeBytes }: Assessment,
  bytes: number,
  earlierBytes: number,
): boolean {
  return earlierBytes <= entryBytes && earlierBytes + bytes <= writeBytes;
}

/**
 * Whether a deletion that writes `bytes` leaves room for the compaction that frees them. Otherwise neither could ever be committed.
 * If another program has taken the reserve, commits wait for that program anyway.
 */
export function fitsDeletion(
  sizes: Sizes,
  bytes: number,
  earlierBytes: number,
  report: () => VolumeReport,
): boolean {
  const { reserveBytes } = sizes;
  if (bytes <= reserveBytes / 64) return true;
  if (bytes + earlierBytes + pendingBytes(sizes) <= commitBytes(sizes) - reserveBytes / 8) return true;
  const { freeBytes, uses } = report();
  return freeBytes < reserveBytes / 2 && (uses[otherFiles] ?? 0) >= bytes;
}

/** The room that a commit of the database can use, the reserve included. */
export function commitBytes({ availableBytes, database }: Sizes): number {
  return database === null ? Infinity : availableBytes + database.reusableBytes();
}

/** What the database will grow by when the log's entries are committed. A deletion writes more than its entry. */
function pendingBytes({ uncommittedBytes, bufferedBytes }: Sizes): number {
  return Math.max(stateBytesPerLogByte * uncommittedBytes, bufferedBytes);
}
