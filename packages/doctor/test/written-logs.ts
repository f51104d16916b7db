/**
 * Logs for tests, written line by line: seconds after ten o'clock, the message, its fields.
 */

import { logEvents } from "@quorate/foundation/log-events";
import { type Diagnosis, diagnose, LogReader } from "../src/index.ts";

export type Fields = Readonly<Record<string, unknown>>;
/** A line of Quorate has the term before the message. A message that is an event code is also the line's `event`. */
export type QuorateLine = readonly [atSeconds: number, term: number, message: string, fields?: Fields];
export type EtcdLine = readonly [atSeconds: number, message: string, fields?: Fields];

function time(seconds: number): string {
  return new Date(Date.UTC(2026, 11, 20, 10) + seconds * 1000).toISOString();
}

/** A member's log. */
export function quorate(node: string, lines: readonly QuorateLine[]): readonly string[] {
  return lines.map(([at, term, msg, fields = {}]) =>
    JSON.stringify({
      level: "info",
      ts: time(at),
      service: "quorate",
      node,
      term,
      index: 10 * term,
      ...(Object.hasOwn(logEvents, msg) && { event: msg }),
      ...fields,
      msg,
    }),
  );
}

/** The same as etcd's structured logger writes it. */
export function etcd(lines: readonly EtcdLine[]): readonly string[] {
  return lines.map(([at, msg, fields = {}]) =>
    JSON.stringify({ level: "info", ts: time(at), caller: "etcdserver/server.go:1", msg, ...fields }),
  );
}

/** Logs by the names of their files. */
export type Logs = Readonly<Record<string, readonly string[]>>;

/** Reads them. */
export function examineLogs(logs: Logs): Diagnosis {
  const reader = new LogReader();
  for (const [name, lines] of Object.entries(logs)) {
    const take = reader.file(name);
    for (const line of lines) take(line);
  }
  return diagnose(reader.finish());
}

/** What was found: how bad, the rule, and who is at fault. */
export function found({ findings }: Diagnosis): readonly string[] {
  return findings.map(({ rule, severity, members }) => `${severity} ${rule}: ${members.join(" ")}`);
}

/** A first election that a wins, as each of three members tells it. */
export const calm = {
  a: [
    [0, 0, "starting"],
    [1, 1, "election-started"],
    [1.01, 1, "became-candidate"],
    [1.02, 1, "became-leader"],
    [1.03, 1, "leader-changed", { peer: "a" }],
  ],
  b: [
    [0, 0, "starting"],
    [1.015, 1, "vote-granted", { peer: "a", candidateTerm: 1 }],
    [1.025, 1, "leader-changed", { peer: "a" }],
  ],
  c: [
    [0, 0, "starting"],
    [1.016, 1, "vote-granted", { peer: "a", candidateTerm: 1 }],
    [1.026, 1, "leader-changed", { peer: "a" }],
  ],
} as const satisfies Readonly<Record<string, readonly QuorateLine[]>>;

/** The logs of a calm cluster, with what else its members tell. */
export function cluster(more: Readonly<Partial<Record<"a" | "b" | "c", readonly QuorateLine[]>>>): Logs {
  return {
    "a.log": quorate("a", [...calm.a, ...(more.a ?? [])]),
    "b.log": quorate("b", [...calm.b, ...(more.b ?? [])]),
    "c.log": quorate("c", [...calm.c, ...(more.c ?? [])]),
  };
}

/** The leader is killed, and comes back when b leads. */
export const killedLeader = cluster({
  a: [
    [20, 0, "starting"],
    [21, 2, "leader-changed", { peer: "b" }],
  ],
  b: [
    [11, 1, "peer-silent", { peer: "a", silentMs: 900 }],
    [11.1, 2, "became-candidate", { reason: "heartbeat timeout" }],
    [11.2, 2, "became-leader"],
    [20.5, 2, "peer-active", { peer: "a" }],
  ],
  c: [
    [11, 1, "peer-silent", { peer: "a", silentMs: 900 }],
    [11.15, 2, "vote-granted", { peer: "b", candidateTerm: 2 }],
    [11.25, 2, "leader-changed", { peer: "b" }],
    [20.5, 2, "peer-active", { peer: "a" }],
  ],
});
