/**
 * Describes the notable events of a run in sentences.
 */

import { type NodeId, type RaftEvent, Role } from "@quorate/raft";
import { isSingleCall, type Observation } from "../../index.ts";

const lifecycleTexts: Readonly<Record<string, string>> = {
  ...{
    killed: "is killed",
    crashed: "loses power",
    ended: "exits unexpectedly",
    wiped: "is destroyed with its data",
  },
  ...{ paused: "is paused", resumed: "resumes", running: "is up" },
};
const fates = {
  answered: "is acknowledged",
  refused: "is rejected: it had no effect",
  unknown: "gets no response: it may or may not take effect",
} as const;

/** Null if the event is not notable. */
export function describeEvent(observation: Observation, nameOf: (node: NodeId) => string): string | null {
  const name = nameOf(observation.node);
  switch (observation.kind) {
    case "life":
      return observation.what in lifecycleTexts ? `${name} ${lifecycleTexts[observation.what]}` : null;
    case "raft": {
      const action = actionOf(observation.event);
      return action === null ? null : `${name} ${action}`;
    }
    case "config": {
      const { by, config } = observation;
      const list = (what: string, ids: readonly NodeId[]): string =>
        ids.length === 0 ? "" : `${what} ${ids.map(nameOf).toSorted().join(" ")}`;
      return by === "entry"
        ? `${name} applies a configuration: ${list("voters are", config.voters)}${list(", jointly with", config.votersOutgoing)}${list("; learners:", config.learners)}`
        : null;
    }
    case "ways": {
      const cuts = observation.ways.map((way) => way.map(nameOf).join(">"));
      return observation.isCut === true && cuts.length > 0
        ? `the network ${observation.on ? "is partitioned" : "heals"}: ${describeCuts(cuts)}`
        : null;
    }
    case "command-answered":
      return isSingleCall(observation.call) ? `the write at ${name} ${fates[observation.fate]}` : null;
    case "read-answered":
      return isSingleCall(observation.call)
        ? `the read at ${name} returns ${observation.rows[0]?.value ?? "nothing"}, as of revision ${observation.revision}`
        : null;
    case "read-failed":
      return isSingleCall(observation.call) ? `the read at ${name} gets no response` : null;
    case "liveness-begun":
      return `faults have ended for ${observation.core.map(nameOf).join(" ")}`;
    default:
      return null;
  }
}

function actionOf(event: RaftEvent): string | null {
  if (event.kind === "stepped-down") return "steps down";
  if (event.kind === "conflict-found") return "drops entries that its leader does not have";
  if (event.kind === "log-restored") return "replaces its log with a snapshot";
  if (event.kind !== "role-changed" || event.role === Role.follower) return null;
  if (event.role === Role.preCandidate) return "times out and starts a pre-vote";
  return `${event.role === Role.leader ? "becomes the leader" : "requests votes"} in term ${event.term}`;
}

/** Blocked links, each given as `a>b`: `a b | c` if both directions are blocked, and `a b → c` if one is. */
export function describeCuts(cuts: readonly string[]): string {
  const links = [...new Set(cuts)].toSorted().map((cut) => cut.split(">"));
  const sendersByTargets = new Map<string, string>();
  for (const sender of new Set(links.map(([from = ""]) => from))) {
    const targets = links.flatMap(([from, to]) => (from === sender ? [to] : [])).join(" ");
    sendersByTargets.set(targets, `${sendersByTargets.get(targets) ?? ""} ${sender}`.trim());
  }
  return [...sendersByTargets]
    .flatMap(([targets, senders]) => {
      if (sendersByTargets.get(senders) !== targets) return [`${senders} → ${targets}`];
      return senders < targets ? [`${senders} | ${targets}`] : [];
    })
    .join(", ");
}

/** The effects of these faults are events, which also name the members. */
const faultsWithEvents: ReadonlySet<string> = new Set([
  "pod-failure",
  "pod-kill",
  "x-event-loop-pause",
  "network-partition",
  "x-link-cut",
  "x-custom",
]);

/** Null if the fault's effects describe it. */
export function describeFault(kind: string, isBeginning: boolean): string | null {
  return faultsWithEvents.has(kind)
    ? null
    : `a fault ${isBeginning ? "begins" : "ends"}: ${faultLabel(kind)}`;
}

const faultLabels: Readonly<Record<string, string>> = {
  "pod-failure": "killed",
  "pod-kill": "killed",
  "x-event-loop-pause": "paused",
  "io-latency": "slow disk",
  "x-link-cut": "blocked link",
};

/** The display name of a kind of fault. */
export function faultLabel(kind: string): string {
  return faultLabels[kind] ?? kind.replace(/^(?:x|network)-/, "").replaceAll("-", " ");
}
