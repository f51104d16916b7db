/**
 * What the registry must list after a series of changes.
 *
 * Each kind of change is made at most once for an ID, and no check removes an instance. The result then depends neither on the order
 * in which requests arrive nor on the members' wall clocks.
 */

import type { Problem } from "./checks.ts";

/** The changes that leave a visible mark on an instance. */
export const marks = ["update", "maintenance", "drain"] as const;
export type Mark = (typeof marks)[number];
export type Change = "register" | "deregister" | Mark;

/** `done`: acknowledged. `none`: rejected, or the member did not know the instance. */
export type Effect = "done" | "maybe" | "none";

export class Ledger<Member> {
  private readonly entries = new Map<
    string,
    Partial<Record<Change, { readonly effect: Effect; readonly at: Member }>>
  >();

  record(id: string, change: Change, effect: Effect, at: Member): void {
    this.entries.set(id, { ...this.entries.get(id), [change]: { effect, at } });
  }

  /** The first problem in a list of instances with their marks. What a `wiped` member acknowledged may be lost. */
  check(listed: ReadonlyMap<string, readonly Mark[]>, wiped: ReadonlySet<Member>): Problem | null {
    for (const id of new Set([...listed.keys(), ...this.entries.keys()])) {
      const effectOf = (change: Change): Effect => {
        const entry = this.entries.get(id)?.[change];
        if (entry === undefined) return "none";
        return entry.effect === "done" && wiped.has(entry.at) ? "maybe" : entry.effect;
      };
      const shown = listed.get(id);
      if (shown === undefined) {
        if (effectOf("register") === "done" && effectOf("deregister") === "none")
          return {
            invariant: "XG1",
            text: `${id} is not listed, although its registration was acknowledged`,
          };
        continue;
      }
      if (effectOf("register") === "none")
        return { invariant: "XG2", text: `${id} is listed, although no registration was accepted` };
      if (effectOf("deregister") === "done")
        return { invariant: "XG2", text: `${id} is listed, although its deregistration was acknowledged` };
      for (const mark of marks) {
        if (effectOf(mark) === "done" && !shown.includes(mark))
          return { invariant: "XG1", text: `the acknowledged ${mark} of ${id} is lost` };
        if (effectOf(mark) === "none" && shown.includes(mark))
          return { invariant: "XG2", text: `the ${mark} of ${id} took effect, although it was not accepted` };
      }
    }
    return null;
  }
}
