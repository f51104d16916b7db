/**
 * Completes logs that were written at level warn, or filtered to warnings. They show that a connection was lost, but no
 * start, shutdown or reconnection, so that a rolling restart would look like a partition that never ends.
 */

import { connectionErrorOf } from "@quorate/foundation";
import type { LogEvent } from "../event.ts";
import { endOf, firstWhere } from "./spans.ts";

type ByMember = ReadonlyMap<string, readonly LogEvent[]>;

/** One start or shutdown writes its warning several times within this time. */
const repeatMs = 1000;

/** Whether a member's events all come from warnings and errors. */
export function hasWarningsOnly(events: readonly LogEvent[]): boolean {
  return events.every(({ level }) => level !== "info" && level !== "debug");
}

/** Adds the starts, shutdowns and reconnections that logs of warnings imply, and removes all `lifecycle` events. */
export function withImpliedRestarts(byMember: ByMember): ByMember {
  const terse = new Set([...byMember.keys()].filter((name) => hasWarningsOnly(byMember.get(name) ?? [])));
  const runs = new Map(
    Array.from(byMember, ([name, events]) => [
      name,
      terse.has(name) ? withLifecycle(events) : events.filter(({ kind }) => kind !== "lifecycle"),
    ]),
  );
  const starts = new Map(
    Array.from(runs, ([name, events]) => [name, events.filter(({ kind }) => kind === "started")]),
  );
  /** When a peer ran again after a complaint. A process that refused connections and writes a line later has restarted. */
  const returnOf = ({ kind, peer, atMs, detail }: LogEvent): LogEvent | undefined => {
    if (kind !== "unheard" && kind !== "unreachable") return undefined;
    const known = starts.get(peer) ?? [];
    const isExit = kind === "unheard" && connectionErrorOf(detail) === "refused";
    const signs = known.length === 0 && isExit ? (runs.get(peer) ?? []) : known;
    return signs[firstWhere(signs, (sign) => sign.atMs > atMs)];
  };
  return new Map(
    Array.from(runs, ([name, events]) => {
      if (!terse.has(name)) return [name, events];
      const returns = new Map(events.map((complaint) => [returnOf(complaint), complaint]));
      // Without a start, the time of the return is unknown.
      const heard = Array.from(returns).flatMap(([sign, complaint]): readonly LogEvent[] =>
        sign === undefined
          ? []
          : [
              {
                ...complaint,
                kind: "heard",
                atMs: sign.kind === "started" ? sign.atMs : endOf(complaint),
                count: 1,
                repeatsForMs: 0,
              },
            ],
      );
      return [name, [...events, ...heard].sort((one, other) => one.atMs - other.atMs)];
    }),
  );
}

/** A process that fails closes its listeners too, and its own line says more. */
function withLifecycle(events: readonly LogEvent[]): readonly LogEvent[] {
  const hasFailed = events.some(({ kind }) => kind === "failed");
  let last: LogEvent | undefined;
  return events.flatMap((event): readonly LogEvent[] => {
    if (event.kind !== "lifecycle") return [event];
    const isRepeat = last?.detail === event.detail && event.atMs - last.atMs < repeatMs;
    last = event;
    return hasFailed || isRepeat
      ? []
      : [{ ...event, kind: event.detail === "stopping" ? "stopped" : "started" }];
  });
}
