/**
 * Changes: the ordered history of modifications to keys, as watches see it.
 */

import type { KeyValue } from "./key-value.ts";

/** Kind of a change, with etcd's numbers (mvccpb.Event.EventType). */
export const EventType = { put: 0, delete: 1 } as const;
export type EventType = (typeof EventType)[keyof typeof EventType];

/** A change of a key (mvccpb.Event). */
export type WatchEvent = {
  readonly type: EventType;
  /** The new version; of a deletion only key and modRevision. */
  readonly kv: KeyValue;
  /** The version before, if there was one and it is not compacted. */
  readonly prevKv: KeyValue | null;
};

/** All changes of one revision, in the order they were made. */
export type RevisionChanges = { readonly revision: number; readonly events: readonly WatchEvent[] };
