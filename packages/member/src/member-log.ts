/**
 * The log interface that a member needs. `LogStore` of `@quorate/storage` implements it.
 */

import type { LogStore } from "@quorate/storage";

/** The durable log of one member. Any promise may reject, which stops the member. */
export type MemberLog = Pick<
  LogStore,
  | "storage"
  | "error"
  | "warnings"
  | "append"
  | "confirm"
  | "compact"
  | "bytesFrom"
  | "beginSnapshot"
  | "receiveSnapshot"
  | "openSnapshot"
  | "install"
  | "read"
  | "close"
> &
  Partial<LogMaintenance & Pick<LogStore, "volume" | "directory">>;

/** The methods that check a log's files and manage their space. */
export type LogMaintenance = Pick<
  LogStore,
  "scrub" | "measure" | "removableBytes" | "shrink" | "keepSpare" | "snapshotBytes" | "pruneSnapshots"
>;

/** A log inside a member, which has every method. @internal */
export type CompleteLog = MemberLog & LogMaintenance;

/** The location of a member's log, which opens an existing log or creates a new one. */
export type LogPlace = {
  /** Opens the log; null if the place is empty. @throws StorageError */
  open(): Promise<MemberLog | null>;
  /** Creates and opens an empty log. @throws StorageError */
  create(): Promise<MemberLog>;
};
