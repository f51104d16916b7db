/**
 * Leases: their duration, their expiry, and the results of lease queries (K2, L1 to L3).
 */

import { type NodeId, Role } from "@quorate/raft";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import { historyMemory, historyOf, type RevisionHistory, type Step } from "./revision-history.ts";

/**
 * K2: leases are granted, changed and removed at the same log index on all members, because time enters the state only
 * through committed commands (thesis §6.3). Events that the store emits while applying an entry belong to that entry.
 * (Sessions are evicted by log position; N1 compares them.)
 */
export function leasesFollowTheLogChecker(): Checker {
  /** Each member's events since its last applied entry. */
  const told = new MemberMap<string>();
  /** What happened at an index, where something did; up to `known` nothing else did. */
  const happened = new Map<number, string>();
  let known = 0;
  return {
    id: "K2",
    title: "expiry at one index",
    kinds: ["store", "applied", "life"],
    see(observation) {
      const { node } = observation;
      switch (observation.kind) {
        case "life":
          told.delete(node);
          return null;
        case "store": {
          const { event } = observation;
          if (event.kind === "lease-removed")
            told.set(node, `${told.get(node) ?? ""} removes ${event.id} and its ${event.keys} keys`);
          if (event.kind === "lease-changed")
            told.set(
              node,
              `${told.get(node) ?? ""} sets ${event.lease.id} to ${event.lease.remainingTtlSeconds} s`,
            );
          return null;
        }
        case "applied": {
          const { index } = observation.entry;
          const mine = told.get(node) ?? "";
          if (mine !== "") told.delete(node);
          if (index > known) {
            known = index;
            if (mine !== "") happened.set(index, mine);
            return null;
          }
          const expected = happened.get(index) ?? "";
          return mine === expected
            ? null
            : `entry ${index} at ${node}${mine || " changes no lease"}; on other members it${expected || " changes none"}`;
        }
        default:
          return null;
      }
    },
  };
}

type Known = {
  /** Until when its holder may count on it, in true time and with the fastest clock that the model allows. */
  untilUs: number;
  by: string;
  removedAtUs: number;
  mayBeRevoked: boolean;
};

/**
 * L1: a lease does not expire before TTL × (1 − ρ) has passed, in true time, since its holder sent the last acknowledged
 * keep-alive (Gray and Cheriton 1989); ρ is the maximum clock drift. The holder trusts the response, whether it arrives
 * before or after the removal.
 */
export function noEarlyExpiryChecker(): Checker {
  let drift = driftDefault;
  const leases = new Map<bigint, Known>();
  const knownOf = (id: bigint): Known => {
    let known = leases.get(id);
    if (known === undefined) {
      known = { untilUs: 0, by: "", removedAtUs: Number.POSITIVE_INFINITY, mayBeRevoked: false };
      leases.set(id, known);
    }
    return known;
  };
  const judge = (id: bigint, known: Known): string | null =>
    known.mayBeRevoked || known.removedAtUs >= known.untilUs
      ? null
      : `lease ${id} was removed at ${known.removedAtUs} µs; according to its ${known.by} it lasts until ${known.untilUs} µs`;
  return {
    id: "L1",
    title: "leases last their TTL",
    kinds: ["setup", "lease-granted", "lease-kept", "lease-revoke-called", "store"],
    see(observation) {
      switch (observation.kind) {
        case "setup":
          drift = observation.driftPpm / 1_000_000;
          return null;
        case "lease-revoke-called":
          knownOf(observation.lease).mayBeRevoked = true;
          return null;
        case "lease-granted":
        case "lease-kept": {
          const { lease, ttlMs, sentAtUs, kind } = observation;
          if (ttlMs <= 0) return null;
          const known = knownOf(lease);
          const untilUs = sentAtUs + ttlMs * 1000 * (1 - drift);
          if (untilUs > known.untilUs) {
            known.untilUs = untilUs;
            known.by = `${kind === "lease-kept" ? "keep-alive" : "grant"} sent at ${sentAtUs} µs`;
          }
          return judge(lease, known);
        }
        case "store": {
          const { event } = observation;
          if (event.kind !== "lease-removed") return null;
          const known = knownOf(event.id);
          // The first member where it is gone.
          if (observation.atUs >= known.removedAtUs) return null;
          known.removedAtUs = observation.atUs;
          return judge(event.id, known);
        }
        default:
          return null;
      }
    },
  };
}

/** Without a word from the runner: the margin of lease reads. */
const driftDefault = 0.1;

/** What checkpoints say is left of a lease; 0: they say nothing. */
type Remaining = { readonly term: number; readonly seconds: number; readonly beforeTerm: number };

/**
 * L2: a new leader gives every lease its full TTL, or the remainder recorded by checkpoints before its term, because it
 * cannot know which keep-alives its predecessor acknowledged. A lease's keys are all deleted by the entry that removes it
 * (etcd's leases; README of store-member). A lease that expires in a term was revoked by that term's leader.
 */
export function leasesSurviveElectionsChecker(): Checker {
  let drift = driftDefault;
  /** When the leader of each term was elected. */
  const tookOffice = new Map<number, number>();
  const revokedByClients = new Set<bigint>();
  const remaining = new Map<bigint, Remaining>();
  /** What the leader of a term found written; what it writes itself is for its successors. */
  const foundBy = (term: number, lease: bigint): number => {
    const known = remaining.get(lease);
    return (known?.term === term ? known.beforeTerm : known?.seconds) ?? 0;
  };
  /** The keys that a member's store is deleting with a lease, until the entry is reported. */
  const removing = new MemberMap<number>();
  const judge = (node: NodeId, step: Step, atUs: number): string | null => {
    const { command, index, term, outcome, revoked, events } = step;
    if (command.kind === "lease-checkpoint" && outcome.ok)
      for (const { id, remainingTtlSeconds: seconds } of command.checkpoints)
        remaining.set(id, { term, seconds, beforeTerm: foundBy(term, id) });
    if (command.kind !== "lease-revoke" || revoked === null) return null;
    const remainingSeconds = foundBy(term, command.id);
    remaining.delete(command.id);
    const said = removing.get(node);
    if (said !== undefined && said !== events.length)
      return `entry ${index} revoked lease ${command.id} at ${node} with ${said} keys; it had ${events.length}`;
    if (revokedByClients.has(command.id)) return null;
    const { ttlSeconds, grantedAtUs } = revoked;
    const leftMs = 1000 * (remainingSeconds > 0 ? Math.min(remainingSeconds, ttlSeconds) : ttlSeconds);
    const sinceUs = Math.max(tookOffice.get(term) ?? 0, grantedAtUs);
    const untilUs = sinceUs + leftMs * 1000 * (1 - drift);
    return atUs >= untilUs
      ? null
      : `entry ${index} of term ${term} expired lease ${command.id} at ${atUs} µs; that term's leader must allow it ${leftMs} ms from ${sinceUs} µs`;
  };
  return {
    id: "L2",
    title: "lease after an election",
    kinds: ["setup", "raft", "lease-revoke-called", "store", "applied"],
    events: ["role-changed"],
    see(observation, ghost) {
      const { node, atUs } = observation;
      switch (observation.kind) {
        case "setup":
          drift = observation.driftPpm / 1_000_000;
          return null;
        case "raft": {
          const { event } = observation;
          if (event.kind === "role-changed" && event.role === Role.leader && !tookOffice.has(event.term))
            tookOffice.set(event.term, atUs);
          return null;
        }
        case "lease-revoke-called":
          revokedByClients.add(observation.lease);
          return null;
        case "store":
          if (observation.event.kind === "lease-removed") removing.set(node, observation.event.keys);
          return null;
        case "applied": {
          const step = historyOf(ghost).take(observation);
          const problem = step === null ? null : judge(node, step, atUs);
          removing.delete(node);
          return problem;
        }
        default:
          return null;
      }
    },
  };
}

/** Without a word from the runner: the margin of lease reads. */

/**
 * L3: lease queries are accurate. A lease that existed from request to response is reported, and one that did not is not.
 * It has its granted TTL and the keys attached at the response's revision. A list contains exactly the leases that the
 * member knows at that point.
 */
export function leaseQueriesChecker(): Checker {
  return {
    id: "L3",
    title: "lease queries",
    kinds: ["lease-told", "leases-listed"],
    shares: [historyMemory],
    see(observation, ghost) {
      const history = historyOf(ghost);
      if (observation.kind === "leases-listed") {
        const { node, index, leases } = observation;
        const due = history.leasesAt(index).toSorted(byId);
        const told = leases.toSorted(byId);
        return told.join() === due.join()
          ? null
          : `${node} lists the leases ${told.join(", ") || "none"} after entry ${index}; expected: ${due.join(", ") || "none"}`;
      }
      return observation.kind === "lease-told" ? judgeTold(observation, history) : null;
    },
  };
}

function judgeTold(
  { node, atUs, lease, calledAtUs, ttlSeconds, revision, keys }: LeaseResponse,
  history: RevisionHistory,
): string | null {
  const name = `${node}, queried for lease ${lease} at ${calledAtUs} µs,`;
  const lives = history.livesOf(lease).filter((life) => life.untilUs >= calledAtUs && life.fromUs <= atUs);
  if (ttlSeconds === 0) {
    const whole = lives.find((life) => life.fromUs <= calledAtUs && life.untilUs > atUs);
    return whole === undefined
      ? null
      : `${name} reported that it does not exist; it has existed since ${whole.fromUs} µs`;
  }
  if (!lives.some((life) => life.ttlSeconds === ttlSeconds)) {
    const due = lives.map((life) => `${life.ttlSeconds} s`).join(" or ") || "it does not exist";
    return `${name} reported a TTL of ${ttlSeconds} s; granted: ${due}`;
  }
  if (keys === null) return null;
  const due = history.model.keys.attached(lease, revision).map(({ key }) => key);
  return keys.join() === due.join()
    ? null
    : `${name} reported the keys ${keys.join(", ") || "none"} at revision ${revision}; expected: ${due.join(", ") || "none"}`;
}

type LeaseResponse = Observation & { readonly kind: "lease-told" };

function byId(one: bigint, other: bigint): number {
  if (one === other) return 0;
  return one < other ? -1 : 1;
}
