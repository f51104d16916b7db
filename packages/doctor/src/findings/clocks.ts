/**
 * The rule about wrong clocks.
 */

import type { LogEvent } from "../event.ts";
import {
  type Confidence,
  formatDurationMs,
  type LogFinding,
  listOf,
  makeFinding,
  maxOf,
  minOf,
} from "../finding.ts";
import type { History, HistoryMember } from "../history/history.ts";
import { around, endOf, lengthOf, SpansByName } from "../history/spans.ts";
import { fewestCovering } from "./links.ts";

/** The offset that the clock requirement allows. etcd reports offsets from one second on. */
const offsetMsMax = 50;
/** A probe that waited for a stalled or unreachable peer shows a false offset, and etcd reports it up to this much later. */
const staleProbeMs = 35_000;

/** A clock that is off, by what members report and by the order of the messages in their logs. */
export function wrongClock(history: History): readonly (LogFinding | null)[] {
  const reports = trustedReports(history);
  const differences = reports.filter(({ peer }) => peer !== "");
  const pairs = differences.map(({ member, peer }) => [member, peer].sort() as [string, string]);
  const proven = new Set([
    ...history.members.filter(isOff).map(({ name }) => name),
    ...reports.filter(({ peer }) => peer === "").map(({ member }) => member),
  ]);
  // Each of two members whose clocks differ reports the other. The wrong clock is the one that differs from most.
  const open = pairs.filter((pair) => !pair.some((name) => proven.has(name)));
  const suspects = fewestCovering(open);
  const isOneLink = new Set(open.flat()).size === 2;
  const about = (name: string): readonly LogEvent[] =>
    reports.filter(({ member, peer }) => member === name || peer === name);
  const named = [...proven, ...(isOneLink ? [] : suspects)].sort().map((name) => {
    const own = about(name);
    const member = history.members.find((each) => each.name === name);
    const steps = history.clockSteps.filter((step) => step.member === name);
    const offsetMs = Math.max(
      maxOf(own, ({ ms }) => Math.abs(ms)),
      member !== undefined && isOff(member) ? Math.abs(offsetOf(member)) : 0,
    );
    const witnesses = new Set(own.map((report) => report.member));
    const confidence = witnesses.size > 1 || own.some(({ peer }) => peer === "") ? "high" : "medium";
    const title = `the clock of ${name} ${steps.length > 0 ? "jumped" : "is off"} by ${formatDurationMs(offsetMs)}`;
    return clockFinding(
      title,
      [name],
      confidence,
      own.length > 0 ? [...own, ...steps] : messagesOf(history, name),
    );
  });
  if (!isOneLink) return named;
  const own = about(suspects[0] ?? "");
  const title = `the clocks of ${listOf(suspects)} differ by ${formatDurationMs(maxOf(own, ({ ms }) => Math.abs(ms)))}; these logs do not show which is right`;
  return [...named, clockFinding(title, suspects, "medium", own)];
}

function clockFinding(
  title: string,
  members: readonly string[],
  confidence: Confidence,
  evidence: readonly LogEvent[],
): LogFinding | null {
  return makeFinding("clock", {
    severity: "warning",
    confidence,
    title,
    members,
    cause:
      "a time service does not run or cannot reach its servers (UDP port 123), or a virtual machine was suspended and resumed",
    remedy: [`chronyc tracking   # on ${listOf(members)}; or: timedatectl timesync-status`],
    evidence,
  });
}

/** The reports of clock offsets, without those that a delayed probe explains. */
function trustedReports(history: History): readonly LogEvent[] {
  if (history.product === "quorate") return history.of("clock");
  const disturbed = new SpansByName([
    ...history.pauses,
    ...history.silences
      .filter(
        (silence) =>
          silence.errors.has("timeout") ||
          (silence.end === "heard" && lengthOf(silence) > 1000 && !silence.errors.has("refused")),
      )
      .map((silence) => ({ ...silence, member: silence.silent })),
  ]);
  return [...Map.groupBy(history.of("clock"), ({ member, peer }) => `${member}\n${peer}`).values()].flatMap(
    (own) => {
      const isLasting = maxOf(own, endOf) - minOf(own, ({ atMs }) => atMs) > staleProbeMs;
      return own.filter(
        ({ member, peer, atMs }) =>
          isLasting ||
          ![member, peer].some((name) => disturbed.overlaps(name, around(atMs, staleProbeMs, 0))),
      );
    },
  );
}

/** Lines of one election whose times contradict their order. */
function messagesOf(history: History, name: string): readonly LogEvent[] {
  const own = history
    .by(name)
    .filter(({ kind }) => ["votes", "follows", "leader"].includes(kind))
    .slice(0, 2);
  const others = history
    .of("leader", "follows")
    .filter(({ member, term }) => member !== name && term === own[0]?.term);
  return [...others.slice(0, 1), ...own];
}

/** How far a clock is ahead, apart from its time zone. */
function offsetOf({ clock }: HistoryMember): number {
  return clock.offsetMs - clock.zoneMs;
}

function isOff(member: HistoryMember): boolean {
  return Math.abs(offsetOf(member)) - member.clock.uncertaintyMs > offsetMsMax;
}
