/**
 * From logs to a diagnosis: the outcome and findings, each member's roles over time, and the votes of each term.
 */

import { doubtsOf } from "./doubts.ts";
import type { LogEvent } from "./event.ts";
import { findProblems } from "./findings/all-rules.ts";
import { stoppedCluster } from "./findings/processes.ts";
import { History, type HistoryMember } from "./history/history.ts";
import { type Judgement, judge } from "./judgement.ts";
import type { ReadLogs } from "./log-reader.ts";

/** A term, and what each member did in it. */
export type TermRow = {
  readonly term: number;
  readonly atMs: number;
  readonly leaders: readonly string[];
  /** The candidates that each member voted for, itself included. A member without an entry logged no vote. */
  readonly votes: ReadonlyMap<string, readonly string[]>;
};

/** A period in which a member was in one state. */
export type Stretch = {
  readonly state: "leader" | "candidate" | "follower" | "down" | "paused";
  readonly fromMs: number;
  readonly toMs: number;
  readonly term: number;
};

/** The result of reading logs. Times are milliseconds since 1970, corrected for clock offsets. */
export type Diagnosis = Judgement & {
  readonly members: readonly HistoryMember[];
  /** Each member's states in order, followed by its pauses. */
  readonly stretches: ReadonlyMap<string, readonly Stretch[]>;
  readonly terms: readonly TermRow[];
  readonly fromMs: number;
  readonly toMs: number;
};

/** Diagnoses a cluster from its members' logs. */
export function diagnose(logs: ReadLogs): Diagnosis {
  const history = new History(logs);
  const findings = findProblems(history);
  const doubts = doubtsOf(history, findings);
  // A cluster is often shut down after an incident, which the shutdown must not hide.
  const stopped = stoppedCluster(history);
  const isOnlyTrouble = doubts.length === 0 && findings.every(({ severity }) => severity === "info");
  return {
    ...judge(
      [...findings, ...(stopped !== null && isOnlyTrouble ? [stopped] : [])].map(
        ({ events: _explained, ...finding }) => finding,
      ),
      stopped === null || isOnlyTrouble
        ? doubts
        : [...doubts, { reason: stopped.title, evidence: [], collect: [], isAlwaysShown: true }],
    ),
    members: history.members,
    stretches: new Map(history.members.map(({ name }) => [name, stretchesOf(history, name)])),
    terms: termsOf(history),
    fromMs: history.fromMs,
    toMs: history.toMs,
  };
}

function termsOf(history: History): readonly TermRow[] {
  const events = history.of("votes", "candidate", "leader", "follows");
  return Array.from(Map.groupBy(events, ({ term }) => term))
    .filter(([term]) => term > 0)
    .sort(([one], [other]) => one - other)
    .map(([term, own]) => {
      const votes = new Map<string, string[]>();
      for (const { kind, member, peer } of own.filter((event) => event.kind !== "follows")) {
        const choice = kind === "votes" ? peer : member;
        const choices = votes.get(member) ?? [];
        if (!choices.includes(choice)) votes.set(member, [...choices, choice]);
      }
      const winners = own.filter(({ kind }) => kind === "leader").map(({ member }) => member);
      const followed = own.filter(({ kind }) => kind === "follows").map(({ peer }) => peer);
      const leaders = [...new Set(winners.length > 0 ? winners : followed.slice(0, 1))];
      return { term, atMs: own[0]?.atMs ?? 0, leaders, votes };
    });
}

function roleIn({ kind, peer, member }: LogEvent): Stretch["state"] | null {
  if (kind === "follows") return peer === member ? "leader" : "follower";
  return kind === "leader" || kind === "candidate" || kind === "follower" ? kind : null;
}

function stretchesOf(history: History, name: string): readonly Stretch[] {
  const stretches: Stretch[] = [];
  const runs = history.incarnationsOf(name);
  for (const [at, run] of runs.entries()) {
    const endMs = Math.max(run.toMs, history.exitMsOf(run));
    let now: Stretch = { state: "follower", fromMs: run.fromMs, toMs: endMs, term: 0 };
    for (const event of run.events) {
      const { atMs, term } = event;
      const state = roleIn(event);
      if (state === null || (state === now.state && term === now.term)) continue;
      if (atMs > now.fromMs) stretches.push({ ...now, toMs: atMs });
      now = { state, fromMs: atMs, toMs: endMs, term };
    }
    stretches.push(now);
    const toMs = runs[at + 1]?.fromMs ?? history.toMs;
    if (toMs > endMs) stretches.push({ state: "down", fromMs: endMs, toMs, term: now.term });
  }
  for (const { member, fromMs, toMs } of history.pauses)
    if (member === name) stretches.push({ state: "paused", fromMs, toMs, term: 0 });
  return stretches;
}
