/**
 * The marks of `expect.happened` and `expect.never` that the lab can check. It observes members only from outside.
 */

import { Role } from "@quorate/raft";
import type { Scenario, Seen } from "@quorate/sim";

const lifeMarks = new Set(["life killed", "life ended", "life paused", "life resumed"]);

/** A leader proves these. A failed election is invisible, so the lab cannot rule them out. */
const electionMarks = ["raft campaign-started", "raft votes-tallied"];

const isObserved = (mark: string): boolean => lifeMarks.has(mark) || mark.startsWith("fault ");

/** Splits a scenario into what the lab can check, and the other expectations, such as `expect.never: life wiped`. */
export function splitCheckable(scenario: Scenario): {
  readonly checkable: Scenario;
  readonly unchecked: readonly string[];
} {
  const { expect } = scenario;
  const happened = expect.happened.filter((mark) => isObserved(mark) || electionMarks.includes(mark));
  const never = expect.never?.filter(isObserved) ?? [];
  const rest = (field: "happened" | "never", kept: readonly string[]): readonly string[] => {
    const marks = expect[field]?.filter((mark) => !kept.includes(mark)) ?? [];
    return marks.length === 0 ? [] : [`expect.${field}: ${marks.join(", ")}`];
  };
  return {
    checkable: { ...scenario, expect: { ...expect, happened, never } },
    unchecked: [...rest("happened", happened), ...rest("never", never)],
  };
}

/** Counts the marks of a live run. */
export class MarkCounter {
  readonly counts = new Map<string, number>();

  take(seen: Seen): void {
    if (seen.kind === "life") this.count(`life ${seen.what}`);
    if (seen.kind === "fault-hit") this.count(`fault ${seen.what}`);
    if (seen.kind === "raft" && seen.event.kind === "role-changed" && seen.event.role === Role.leader)
      for (const mark of electionMarks) this.count(mark);
  }

  private count(mark: string): void {
    this.counts.set(mark, (this.counts.get(mark) ?? 0) + 1);
  }
}
