/**
 * Decides whether a member's data are kept or deleted. "Keeping or deleting data" in the README gives the reason for each rule. The
 * application's thread of `join()` loads this file, so it imports nothing.
 */

export type Fate =
  | { readonly action: "keep"; readonly reason: "data-dir" | "in-use" | "unreadable" | "recent" | Need }
  /** The directory gets a name that no replica resumes or deletes. */
  | { readonly action: "keep-unsaved"; readonly reason: "unarchived" }
  /** The directory is moved away, and comes back if the process fails. */
  | { readonly action: "keep-until-exit"; readonly reason: "last-copy" }
  /** The same, but a mark that the others have the data replaces the contents. */
  | { readonly action: "mark-until-exit"; readonly reason: "handed-over" }
  | { readonly action: "delete"; readonly reason: "empty" | "ended" | "useless" | "abandoned" };

/** Why a later process should find the directory. */
type Need = "unarchived" | "restart" | "shared" | "awaited" | "stranded" | "marked";

/** What a replica has seen while it ran. */
export type RunRecord = {
  wasReady: boolean;
  hasVote: boolean;
  /** Whether other processes were using its member when it stopped. */
  hadGuests: boolean;
  /** Whether it has closed during an outage, or could not hand over. */
  isStranded: boolean;
  /** A cluster `recovers` if all members are temporary, and a survivor would continue without the others. */
  cluster: "has-disks" | "recovers" | "waits";
};

/** A member has stopped. A `random` directory has no fixed place, so no restart finds it. */
export type Stop = Readonly<RunRecord> & {
  readonly kind: "stop";
  readonly directory: "data-dir" | "random" | "resumable";
  readonly ending: "close" | "exit" | "failure";
  readonly contents: "data" | "none" | "unreadable";
  /** Whether it may have the only copy of writes that belong in the archive. */
  readonly isUnarchived: boolean;
  /** Whether the directory had data at the start, and whether those are another program's. */
  readonly isResumed: boolean;
  readonly isBorrowed: boolean;
  /** Whether the directory has the mark of an earlier process that has handed its data over. */
  readonly hasLeftCopy: boolean;
};

export type Situation =
  | Stop
  /** The thread that used a random directory has ended, or the process exits. */
  | { readonly kind: "random"; readonly isUnarchived: boolean }
  /** Follows a fate that lasts until the exit. A copy is `superseded` by a later replica. */
  | { readonly kind: "closed"; readonly event: "success" | "failure" | "timeout" | "superseded" }
  /** A new owner has read a resumable directory, and the count of failures that its data may have caused. */
  | {
      readonly kind: "adoption";
      readonly contents: "data" | "none" | "damaged";
      readonly failures: number;
    }
  /** A neighbor has found a directory without an owner. `vacantMs` counts from the first such time. */
  | { readonly kind: "vacant-random"; readonly wasOwned: boolean }
  | { readonly kind: "vacant"; readonly vacantMs: number }
  /** A temporary member serves beside data that a repair or a removal has set aside. */
  | { readonly kind: "set-aside"; readonly isJustResumed: boolean; readonly ageMs: number }
  /** The same, on a volume that is running out of room. The running cluster has the good copy. */
  | { readonly kind: "set-aside-without-room" };

/** A kill while the data are opened counts as one, because it rarely has to do with the data. */
export const failuresMax = 12;
/** Far longer than a supervisor waits between two restarts. */
const keptMs = 3_600_000;

export function decideFate(found: Situation): Fate {
  switch (found.kind) {
    case "stop":
      return afterStop(found);
    case "random":
      return found.isUnarchived ? { action: "keep-unsaved", reason: "unarchived" } : remove("ended");
    case "closed":
      return found.event === "failure" ? keep("restart") : remove("ended");
    case "adoption":
      if (found.contents === "damaged" || found.failures >= failuresMax) return remove("useless");
      // A join record alone could bind this replica to founders that are gone.
      return found.contents === "data" ? keep("restart") : remove("empty");
    case "vacant-random":
      return found.wasOwned ? remove("abandoned") : keep("recent");
    case "vacant":
      return found.vacantMs > keptMs ? remove("abandoned") : keep("recent");
    case "set-aside-without-room":
      return remove("abandoned");
    case "set-aside":
      return found.isJustResumed || found.ageMs > keptMs ? remove("abandoned") : keep("recent");
  }
}

function afterStop(stop: Stop): Fate {
  if (stop.directory === "data-dir") return keep("data-dir");
  if (stop.isUnarchived && !stop.hadGuests) return { action: "keep-unsaved", reason: "unarchived" };
  if (stop.directory === "random") return keep("in-use");
  if (stop.contents === "unreadable") return keep("unreadable");
  const need = stop.contents === "data" ? findNeed(stop) : null;
  if (need !== null) return keep(need);
  if (!stop.wasReady && stop.hasLeftCopy) return keep("marked");
  if (!stop.wasReady || stop.contents === "none") return remove("empty");
  return stop.hasVote
    ? { action: "keep-until-exit", reason: "last-copy" }
    : { action: "mark-until-exit", reason: "handed-over" };
}

function findNeed(stop: Stop): Need | null {
  if (stop.isUnarchived) return "unarchived";
  if (stop.ending === "exit") return "restart";
  if (!stop.wasReady) return stop.isResumed ? "restart" : null;
  if (stop.ending === "failure") return "restart";
  if (stop.hasVote && (stop.hadGuests || stop.isBorrowed)) return "shared";
  if (stop.hasVote && stop.cluster === "has-disks") return "awaited";
  // Where no survivor continues by itself, its data would keep the next replicas from starting.
  return stop.isStranded && stop.cluster === "recovers" ? "stranded" : null;
}

function keep(reason: (Fate & { action: "keep" })["reason"]): Fate {
  return { action: "keep", reason };
}

function remove(reason: (Fate & { action: "delete" })["reason"]): Fate {
  return { action: "delete", reason };
}
