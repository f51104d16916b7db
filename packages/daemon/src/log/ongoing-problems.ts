/**
 * Tracks problems that last, so that the log can repeat them: people often read, and post, only its last lines.
 */

import type { SourcedEvent } from "@quorate/member";
import type { Alarm, StoreEvent } from "@quorate/store";
import type { LoggedEvent } from "./event-lines.ts";

/** A problem is logged again after this time, or after this many other lines. */
const repeatAfterMs = 60_000;
const repeatAfterLines = 12;

type KnownEvent = SourcedEvent | { readonly source: "store"; readonly event: StoreEvent };
type Problem = {
  readonly logged: KnownEvent;
  readonly sinceMs: number;
  loggedMs: number;
  loggedLine: number;
};

/** The problems that have begun and not ended. */
export class OngoingProblems {
  private readonly problems = new Map<string, Problem>();
  private readonly now: () => number;

  /** `now`: monotonic milliseconds. */
  constructor(now: () => number) {
    this.now = now;
  }

  /** Notes an event that was logged. `lineCount`: the number of lines in the log. */
  note(event: LoggedEvent, lineCount: number): void {
    const logged = event as KnownEvent;
    const [key, isActive] = changeOf(logged) ?? [];
    if (key === undefined) return;
    const nowMs = this.now();
    const sinceMs = this.problems.get(key)?.sinceMs ?? nowMs;
    if (isActive) this.problems.set(key, { logged, sinceMs, loggedMs: nowMs, loggedLine: lineCount });
    else this.problems.delete(key);
  }

  /** Ends the problems of a member that left the cluster. */
  forgetPeer(id: number): void {
    this.problems.delete(`silent ${id}`);
    this.problems.delete(`clock ${id}`);
    this.forgetLink(id);
  }

  /** Ends the failure to connect to a member. */
  forgetLink(id: number): void {
    this.problems.delete(`link ${id}`);
  }

  /** The events that would bring the noted alarms in line with the active ones. */
  alarmChanges(active: readonly Alarm[]): readonly KnownEvent[] {
    const keys = new Set(active.map(alarmKey));
    const events: StoreEvent[] = active
      .filter((alarm) => !this.problems.has(alarmKey(alarm)))
      .map((alarm) => ({ kind: "alarm-raised", alarm }));
    for (const [key, { logged }] of this.problems) {
      if (logged.event.kind === "alarm-raised" && !keys.has(key))
        events.push({ kind: "alarm-cleared", alarm: logged.event.alarm });
    }
    return events.map((event) => ({ source: "store", event }));
  }

  clear(): void {
    this.problems.clear();
  }

  /** The problems to repeat now, one line each. They are repeated together, so that repeats do not cause repeats. */
  takeDue(lineCount: number): readonly { readonly logged: LoggedEvent; readonly ongoingMs: number }[] {
    const nowMs = this.now();
    const all = [...this.problems.values()];
    const isDue = all.some(
      ({ loggedMs, loggedLine }) =>
        nowMs - loggedMs >= repeatAfterMs || lineCount - loggedLine >= repeatAfterLines,
    );
    if (!isDue) return [];
    for (const problem of all) {
      problem.loggedMs = nowMs;
      problem.loggedLine = lineCount + all.length;
    }
    return all.map(({ logged, sinceMs }) => ({ logged, ongoingMs: Math.round(nowMs - sinceMs) }));
  }
}

/** The problem that an event begins (true) or ends (false). */
function changeOf({ event }: KnownEvent): readonly [key: string, isActive: boolean] | null {
  switch (event.kind) {
    case "quorum-lost":
    case "quorum-regained":
      return ["quorum", event.kind === "quorum-lost"];
    case "disk-stalled":
    case "disk-recovered":
      return ["disk", event.kind === "disk-stalled"];
    case "room-exhausted":
    case "room-restored":
      return ["room", event.kind === "room-exhausted"];
    case "peer-failed":
    case "peer-alive":
      return [`silent ${event.peer}`, event.kind === "peer-failed"];
    case "clock-offset":
    case "clock-agrees":
      return [`clock ${event.peer}`, event.kind === "clock-offset"];
    case "alarm-raised":
    case "alarm-cleared":
      return [alarmKey(event.alarm), event.kind === "alarm-raised"];
    case "dial-failed":
      // If the peer rejected this member, that event has the cause.
      return event.cause === "refused" ? null : [`link ${event.peer}`, true];
    case "refused-by-peer":
      return [`link ${event.peer}`, true];
    case "repair-waiting":
    case "repaired":
      return ["repair", event.kind === "repair-waiting"];
    case "isolated":
      return ["isolated", event.on];
    default:
      return null;
  }
}

function alarmKey({ alarm, memberId }: Alarm): string {
  return `alarm ${alarm} ${memberId}`;
}
