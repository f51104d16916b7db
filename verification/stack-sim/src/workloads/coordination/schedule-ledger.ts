/**
 * The values that each property of a schedule may have had at a revision, given the calls that change it.
 *
 * A run is judged at its fencing token, which is the revision of its claim. The time of its start says little, because a replica
 * may learn of its claim seconds later.
 */

import type { ClientErrorCode } from "@quorate/client";
import type { Outcome, Round } from "../../run/round.ts";
import type { Replica } from "./replica.ts";

/** What calls can change. `cron` is the text of a timing. */
export type Properties = {
  readonly cron: string;
  readonly isPaused: boolean;
  readonly exists: boolean;
  readonly argument: unknown;
};

/** Returns the values that a property may have. */
export type Possible = <Name extends keyof Properties>(name: Name) => readonly Properties[Name][];

/** A call with its outcome, and a revision by which it has taken effect. That is infinite if it is not known. */
export type Change<Value> = { readonly outcome: Outcome<Value>; readonly revision: number };

/** A value may be in force up to `untilRevision`. That of a call with an unknown outcome is never acknowledged, and so never ends. */
type Entry = {
  readonly property: string;
  readonly value: unknown;
  isAcknowledged: boolean;
  untilRevision: number;
  /** The latest time, by the caller's clock, of a change of times that may have met it. */
  untilWallMs: number;
};

const unknownRevision = Number.POSITIVE_INFINITY;
const codes: readonly ClientErrorCode[] = ["busy", "not-found", "failed-precondition"];

export class ScheduleLedger {
  private readonly round: Round;
  private readonly entries: Entry[] = [];

  constructor(round: Round, initial: Partial<Properties>) {
    this.round = round;
    for (const entry of this.add(initial)) entry.isAcknowledged = true;
  }

  /** Makes a call that sets these properties. It replaces the values that were acknowledged before it began. */
  async change<Value>(
    replica: Replica,
    subject: string,
    values: Partial<Properties>,
    call: () => Promise<Value>,
  ): Promise<Change<Value>> {
    const replaced = this.entries.filter(
      ({ property, isAcknowledged }) => isAcknowledged && property in values,
    );
    const added = this.add(values);
    const ended = new Set(this.entries.filter(({ untilRevision }) => untilRevision !== unknownRevision));
    replica.note(`calls ${subject} ${JSON.stringify(values)}`);
    const outcome = await replica.attempt(subject, call(), codes);
    if ("cron" in values && outcome.kind !== "refused")
      for (const entry of this.entries.filter((each) => !ended.has(each)))
        entry.untilWallMs = Math.max(entry.untilWallMs, replica.highestWallMs);
    if (outcome.kind === "refused") for (const entry of added) entry.untilRevision = 0;
    if (outcome.kind !== "ok") return { outcome, revision: unknownRevision };
    for (const entry of added) entry.isAcknowledged = true;
    const read = await this.round.attempt(replica.client.range({ key: this.round.prefix }));
    const revision = read.kind === "ok" ? read.value.revision : unknownRevision;
    for (const entry of replaced) entry.untilRevision = Math.min(entry.untilRevision, revision);
    replica.note(`has done ${subject} by revision ${revision}`);
    this.round.mark(`${subject} acknowledged`);
    return { outcome, revision };
  }

  /** The values that a claim with this revision may have met. */
  at(revision: number): Possible {
    return possibleOf(this.entries.filter(({ untilRevision }) => untilRevision >= revision));
  }

  /** Like {@link at}, with the values that were replaced only after this slot had become due. */
  sinceWall(revision: number, slotMs: number): Possible {
    return possibleOf(
      this.entries.filter(
        ({ untilRevision, untilWallMs }) =>
          untilRevision >= revision || (untilRevision > 0 && untilWallMs >= slotMs),
      ),
    );
  }

  /** Makes a read, and adds the values that it may have met. */
  async during<Value>(read: () => Promise<Value>): Promise<readonly [Value, Possible]> {
    const ended = new Set(this.entries.filter(({ untilRevision }) => untilRevision !== unknownRevision));
    const value = await read();
    return [value, possibleOf(this.entries.filter((entry) => !ended.has(entry)))];
  }

  private add(values: Partial<Properties>): readonly Entry[] {
    const added = Object.entries(values).map(([property, value]) => ({
      ...{ property, value, isAcknowledged: false, untilRevision: unknownRevision, untilWallMs: 0 },
    }));
    this.entries.push(...added);
    return added;
  }
}

function possibleOf(entries: readonly Entry[]): Possible {
  return <Name extends keyof Properties>(name: Name) =>
    entries.filter(({ property }) => property === name).map(({ value }) => value as Properties[Name]);
}
