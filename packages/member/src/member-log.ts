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
  Partial<
    Pick<
      LogStore,
      "scrub" | "volume" | "measure" | "removableBytes" | "shrink" | "snapshotBytes" | "pruneSnapshots"
    >
  > & {
    /** @internal */
    freeBytes?(): number;
  };

/** The location of a member's log, which opens an existing log or creates a new one. */
export type LogPlace = {
  /** Opens the log; null if the place is empty. @throws StorageError */
  open(): Promise<MemberLog | null>;
  /** Creates and opens an empty log. @throws StorageError */
  create(): Promise<MemberLog>;
};
