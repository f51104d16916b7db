/**
 * The rule about members that run again, or still run, after their removal. An ordinary removal writes the same lines: the
 * member exits as removed, and its peers reject its last messages. Only the timing tells the two apart.
 */

import { shellWord } from "@quorate/foundation";
import type { LogEvent } from "../event.ts";
import { type Confidence, type LogFinding, makeFinding, maxOf, minOf } from "../finding.ts";
import type { History } from "../history/history.ts";
import { clientOf } from "../problems/remedies.ts";

/** A removed member exits within this time. A leader stays for a second to announce the change. */
const exitMs = 3000;

/** How a member came to exit as removed. `unknown`: the log begins too late to show it. */
type Exit = { readonly event: LogEvent; readonly how: "ordinary" | "restarted" | "unknown" };

/** Removed members that are started again with their old data, or that keep connecting. */
export function removedMember(history: History): readonly (LogFinding | null)[] {
  const removals = Map.groupBy(history.of("member-removed"), ({ peer }) => peer);
  const signs = history
    .of("removed", "failed")
    .filter((event) => event.kind === "removed" || isOfRemoval(event));
  const namesById = new Map(history.of("member-removed").map(({ detail, peer }) => [detail, peer]));
  const exitNear = finderOf(signs.filter(isExit));
  // A member without a leader logs a new configuration without naming the member that left.
  const changeNear = finderOf(history.of("config"));
  const subjectOf = (event: LogEvent): string => {
    if (isExit(event)) return event.member;
    // Peers may know a removed member only by its ID. The removal names it, or its exit when they reject it.
    const named = namesById.get(event.peer);
    if (named !== undefined) return named;
    return history.isRead(event.peer)
      ? event.peer
      : (exitNear(event).find(({ member }) => member !== event.member)?.member ?? event.peer);
  };
  return Array.from(Map.groupBy(signs, subjectOf), ([name, own]) => {
    const rejections = own.filter(
      (event) =>
        !isExit(event) &&
        !changeNear(event).some((change) => change.member === event.member && isNear(change, event)),
    );
    return judgeRemoval(history, name, removals.get(name) ?? [], rejections);
  });
}

/** Returns a function that finds events within about `exitMs` of another, at most one for each member and interval. */
function finderOf(events: readonly LogEvent[]): (event: LogEvent) => readonly LogEvent[] {
  const intervalOf = ({ atMs }: LogEvent): number => Math.floor(atMs / exitMs);
  const intervals = new Map(
    Array.from(Map.groupBy(events, intervalOf), ([at, all]) => [at, firstOfEachMember(all)]),
  );
  return (event) => [0, -1, 1].flatMap((step) => intervals.get(intervalOf(event) + step) ?? []);
}

function firstOfEachMember(events: readonly LogEvent[]): readonly LogEvent[] {
  return Array.from(Map.groupBy(events, ({ member }) => member).values()).flatMap((all) => all.slice(0, 1));
}

function judgeRemoval(
  history: History,
  name: string,
  applied: readonly LogEvent[],
  rejections: readonly LogEvent[],
): LogFinding | null {
  const exits = exitsOf(history, name, applied);
  const ordinary = exits.filter(({ how }) => how === "ordinary").map(({ event }) => event);
  const unusual = exits.filter(({ how }) => how !== "ordinary");
  // A restart replays old removals, so only the first report of each member dates one.
  const dated = firstOfEachMember([...applied, ...ordinary]);
  const late = rejections.filter((event) => !dated.some((removal) => isNear(removal, event)));
  const unusualExits = unusual.map(({ event }) => event);
  const exitNear = finderOf(unusualExits);
  const aftermath = history
    .by(name)
    .filter((event) => event.kind === "symptom" && exitNear(event).length > 0);
  const report = (what: string, confidence: Confidence): LogFinding | null =>
    finding(history, name, `${name} ${what}`, confidence, [...unusualExits, ...late, ...aftermath]);

  if (unusual.some(({ how }) => how === "restarted"))
    return report("was removed from the cluster, and was started again with its old data", "high");
  if (late.length === 0) return report("exited because it was removed from the cluster", "low");
  const spanMs =
    maxOf(late, ({ atMs, repeatsForMs }) => atMs + repeatsForMs) - minOf(late, ({ atMs }) => atMs);
  if (dated.length > 0 || spanMs > exitMs)
    return report("was removed from the cluster, and still connects to it", "high");
  if (unusual.length === 0 && isTailOfReplacement(history, late)) return null;
  return report("was rejected because it was removed from the cluster", "low");
}

/** Whether a process failed to start because the cluster has removed it. */
export function isOfRemoval({ kind, problem }: LogEvent): boolean {
  return kind === "failed" && problem === "removed";
}

function isExit({ peer }: LogEvent): boolean {
  return peer === "";
}

function isNear(removal: LogEvent, { atMs, repeatsForMs }: LogEvent): boolean {
  return atMs >= removal.atMs - exitMs && atMs + repeatsForMs <= removal.atMs + exitMs;
}

function exitsOf(history: History, name: string, applied: readonly LogEvent[]): readonly Exit[] {
  const exits: Exit[] = [];
  const elsewhere = applied.find(({ member }) => member !== name);
  let how: Exit["how"] = "unknown";
  let addedMs = Number.NEGATIVE_INFINITY;
  for (const event of history.by(name)) {
    const { kind, peer, atMs } = event;
    if (kind === "started" || kind === "opened") how = "restarted";
    // No peer talks to a removed member, so this process was still a member.
    else if (kind === "follows" || kind === "leader" || kind === "progress") how = "ordinary";
    else if (kind === "member-added") addedMs = atMs;
    // Directly after an addition, the removal is part of the replay of an old log.
    else if (kind === "member-removed" && peer === name && how === "unknown" && atMs - addedMs > exitMs)
      how = "ordinary";
    else if (isOfRemoval(event)) exits.push({ event, how: "restarted" });
    else if (kind === "removed" && peer === "") {
      const isPrompt = how === "unknown" && elsewhere !== undefined && isNear(elsewhere, event);
      exits.push({ event, how: isPrompt ? "ordinary" : how });
    }
  }
  return exits;
}

/** Whether an excerpt begins with the last rejections of a removal, and then adds a member. */
function isTailOfReplacement(history: History, rejections: readonly LogEvent[]): boolean {
  const lastMs = maxOf(rejections, ({ atMs }) => atMs);
  return lastMs - history.fromMs <= exitMs && history.of("member-added").some(({ atMs }) => atMs > lastMs);
}

function finding(
  history: History,
  name: string,
  title: string,
  confidence: Confidence,
  evidence: readonly LogEvent[],
): LogFinding | null {
  const client = clientOf(history.product);
  const check = `${client} member list   # on another member: ${name} should not be listed`;
  const lastMs = maxOf(evidence, ({ atMs }) => atMs);
  const isBack = history.by(name).some(({ kind, atMs }) => kind === "follows" && atMs > lastMs);
  const isSure = confidence === "high";
  // A member that exits as removed and then joins again was replaced.
  if (isBack && !isSure) return null;
  return makeFinding("removed-member", {
    severity: "warning",
    confidence,
    title: isBack ? `${title} (resolved: it joined again afterwards)` : title,
    members: [name],
    cause: isSure
      ? "a removed member cannot return with its old data; its service or pod was left enabled, or a backup of its machine was restored"
      : "this is expected directly after `member remove`. If it repeats, something restarts the member with its old data",
    remedy:
      isSure && !isBack
        ? [
            check,
            `stop ${name}, and disable whatever restarts it`,
            `to use the machine again: move its data directory aside as a backup, then run ${client} member add ${shellWord(name)} --peer-urls URL`,
            "start it with the --initial-cluster that this prints, and --initial-cluster-state existing",
          ]
        : [
            check,
            "make sure that nothing starts the removed member again",
            "to use the machine again, add it as a new member with a new, empty --data-dir",
          ],
    evidence,
  });
}
