/**
 * Distinguishes damage on a member's disk from other failures.
 */

import { isUnreadable, StorageError } from "@quorate/storage";

/** What a repair needs to know about damage. It examines the log and the snapshots itself. @internal */
export type Damage = {
  /** The machine's own disk: `diverged` if its checksums hold, but its contents differ from the majority's. */
  readonly state: "whole" | "damaged" | "diverged";
  readonly message: string;
};

/** Reports damage that no other error describes. @internal */
export class DamageError extends Error {
  readonly code = "corrupt";
  readonly state: Damage["state"];

  constructor({ state, message }: Damage) {
    super(message);
    this.name = "DamageError";
    this.state = state;
  }
}

const causesMax = 16;

/** The damage in a chain of causes, or null. `isStateDamage` recognizes the errors of a state that can be replaced. */
export function damageOf(error: unknown, isStateDamage: (error: Error) => boolean): Damage | null {
  let at = error;
  for (let depth = 0; at instanceof Error && depth < causesMax; depth++, at = at.cause) {
    // The remedy in a message is for a member that is not repaired.
    const message = at.message.replace(
      at instanceof StorageError ? `. ${at.remedy}` : /; if the member does not repair itself.*/s,
      "",
    );
    if (at instanceof DamageError) return { state: at.state, message };
    if ((at instanceof StorageError && at.code === "corrupt") || isUnreadable(at))
      return { state: "whole", message };
    if ("code" in at && at.code === "state-lost") return { state: "whole", message };
    if (isStateDamage(at)) return { state: "damaged", message };
  }
  return null;
}
