/**
 * When this member's store had which revision. The key of a lock or an election has no room for a time, but it has a create revision.
 */

import type { RevisionTime } from "../view.ts";

/** Enough for an error of about a tenth of a key's age, over a year. */
const samplesMax = 256;

/** A bounded list of samples, in which old ones lie further apart. */
export class RevisionTimes {
  /** Oldest first. */
  samples: readonly RevisionTime[] = [];

  /** Records that the store still has this revision. */
  note(revision: number, atMs: number): void {
    const samples = [...this.samples.filter(([earlier]) => earlier < revision), [revision, atMs] as const];
    if (samples.length > samplesMax) {
      const timeAt = (at: number): number => samples[at]?.[1] ?? atMs;
      // The gap that each inner sample would leave, relative to its age.
      const gaps = samples
        .slice(2)
        .map(([, nextMs], at) => Math.abs(nextMs - timeAt(at)) / (1 + Math.abs(atMs - timeAt(at))));
      samples.splice(1 + gaps.indexOf(Math.min(...gaps)), 1);
    }
    this.samples = samples;
  }
}
