/**
 * Liveness: the progress that a healed majority must make (V1 to V6). These checkers ignore everything before
 * `liveness-begun`.
 */

import { majoritySize, type NodeId, none, Role } from "@quorate/raft";
import type { Ghost } from "../observe/ghost.ts";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import { historyMemory, historyOf } from "./revision-history.ts";

/**
 * V1: a permanently healed and connected majority elects a leader within a few election timeouts (Raft §5.6: only liveness
 * depends on timing). A leader outside that majority also counts. Checked on every role change, and at the first event
 * after the deadline.
 */
export function leaderIsElectedChecker(): Checker {
  let core: readonly NodeId[] = [];
  let untilUs = Number.POSITIVE_INFINITY;
  let withinMs = 0;
  let leaving: readonly NodeId[] = [];
  const migrated = new Map<NodeId, number>();
  const judge = (ghost: Ghost): string | null => {
    const isLed = core.some((node) => isLedIn(node, ghost));
    untilUs = Number.POSITIVE_INFINITY;
    // Only a healed member's removal that was requested before the healing may take their majority.
    const voters = ghost.latestConfig?.voters ?? core;
    const isOutvoted = core.filter((node) => voters.includes(node)).length < majoritySize(voters.length);
    return isLed || core.length === 0 || (isOutvoted && leaving.some((node) => !voters.includes(node)))
      ? null
      : `the healed members ${core.join(", ")} have no leader after ${withinMs} ms`;
  };
  return {
    id: "V1",
    title: "a healthy majority elects a leader",
    kinds: ["liveness-begun", "liveness-ended", "raft", "store"],
    see(observation, ghost) {
      switch (observation.kind) {
        case "liveness-begun":
          ({ core, leaving = [], electWithinMs: withinMs } = observation);
          untilUs = observation.atUs + withinMs * 1000;
          return null;
        case "store": {
          const { event, node, atUs } = observation;
          if (event.kind !== "migration" || !core.includes(node) || atUs > untilUs) return null;
          // A member takes part only after its migration, whose length depends on its data and its disk.
          if (event.doneRecords <= (migrated.get(node) ?? 0)) return null;
          migrated.set(node, event.doneRecords);
          untilUs = Math.max(untilUs, atUs + withinMs * 1000);
          return null;
        }
        case "raft": {
          const { event, node } = observation;
          if (untilUs !== Number.POSITIVE_INFINITY && isOutsiderGivingUp(observation, core, ghost))
            untilUs = observation.atUs + withinMs * 1000;
          // Once there was a leader in time, V2 checks that it remains.
          if (
            event.kind === "role-changed" &&
            event.role === Role.leader &&
            observation.atUs <= untilUs &&
            core.includes(node)
          )
            untilUs = Number.POSITIVE_INFINITY;
          return observation.atUs > untilUs ? judge(ghost) : null;
        }
        case "liveness-ended":
          return observation.atUs >= untilUs ? judge(ghost) : null;
        default:
          return null;
      }
    },
  };
}

/**
 * Whether the healed members follow an unhealed leader, which may receive just enough to remain the leader without making
 * progress.
 */
function isFollowedOutsider(node: NodeId, core: readonly NodeId[], ghost: Ghost): boolean {
  return node !== none && !core.includes(node) && core.some((one) => ghost.inspect(one)?.lead === node);
}

/** Whether such a one steps down here: only from now on is it up to the healed. */
function isOutsiderGivingUp(observation: Observation, core: readonly NodeId[], ghost: Ghost): boolean {
  if (observation.kind !== "raft" || observation.event.kind !== "role-changed") return false;
  return observation.event.role === Role.follower && isFollowedOutsider(observation.node, core, ghost);
}

/** Whether a member is the leader or follows one. */
function isLedIn(node: NodeId, ghost: Ghost): boolean {
  const view = ghost.inspect(node);
  if (view === null) return false;
  if (view.role === Role.leader) return true;
  const lead = ghost.inspect(view.lead);
  return lead !== null && lead.role === Role.leader && lead.term === view.term;
}

/** The further elections allowed: a leader may have to detect its partition, or a membership change may remove one. */
const electionsMax = 5;

/**
 * V2: the healed members' term stops growing and they agree on the leader. No other member can disrupt them forever
 * (pre-votes and leases, thesis §4.2.3, §9.6).
 */
export function termSettlesChecker(): Checker {
  let core: readonly NodeId[] = [];
  let settledAtUs = Number.POSITIVE_INFINITY;
  const late: number[] = [];
  return {
    id: "V2",
    title: "the term stabilizes",
    kinds: ["liveness-begun", "liveness-ended", "raft"],
    events: ["role-changed"],
    see(observation, ghost) {
      switch (observation.kind) {
        case "liveness-begun":
          ({ core } = observation);
          settledAtUs = observation.atUs + observation.electWithinMs * 1000;
          late.length = 0;
          return null;
        case "raft": {
          if (observation.atUs <= settledAtUs) return null;
          const { event, node } = observation;
          if (event.kind !== "role-changed" || event.role !== Role.leader || !core.includes(node))
            return null;
          late.push(event.term);
          return late.length <= electionsMax
            ? null
            : `the healed members ${core.join(", ")} keep holding elections: there were leaders in terms ${late.join(", ")} after the term should have stabilized`;
        }
        case "liveness-ended": {
          const members = membersOf(core, ghost);
          const terms = new Set(members.map((node) => ghost.inspect(node)?.term));
          const leads = new Set(members.map((node) => ghost.inspect(node)?.lead));
          return terms.size <= 1 && leads.size <= 1
            ? null
            : `the healed members ${members.join(", ")} are in terms ${[...terms].map((term) => term ?? "none").join(", ")} and follow ${[...leads].map((lead) => lead || "none").join(", ")}`;
        }
        default:
          return null;
      }
    },
  };
}

/** V3: every request to a healed member gets a response (Raft §8; the member's guarantee that every call finishes). */
export function requestsGetResponsesChecker(): Checker {
  const pending = new Map<number, NodeId>();
  return {
    id: "V3",
    title: "nothing stays pending",
    kinds: ["liveness-begun", "probe-called", "probe-answered", "liveness-ended"],
    see(observation) {
      switch (observation.kind) {
        case "liveness-begun":
          pending.clear();
          return null;
        case "probe-called":
          pending.set(observation.probe, observation.node);
          return null;
        case "probe-answered":
          pending.delete(observation.probe);
          return null;
        case "liveness-ended":
          return pending.size === 0
            ? null
            : `no response to ${[...pending].map(([probe, node]) => `probe ${probe} at ${node}`).join(", ")}`;
        default:
          return null;
      }
    },
  };
}

/** V4: once stable, the healed members have applied the same complete log and have the same state (Raft §5.3). */
export function membersConvergeChecker(): Checker {
  let core: readonly NodeId[] = [];
  const digests = new MemberMap<string>();
  return {
    id: "V4",
    title: "states converge",
    kinds: ["liveness-begun", "applied", "restored", "liveness-ended"],
    see(observation, ghost) {
      switch (observation.kind) {
        case "liveness-begun":
          ({ core } = observation);
          return null;
        case "applied":
        case "restored":
          digests.set(observation.node, observation.digest);
          return null;
        case "liveness-ended": {
          const states = membersOf(core, ghost).map((node) => {
            const view = ghost.inspect(node);
            return { node, last: view?.lastIndex, applied: view?.applied, digest: digests.get(node) ?? "" };
          });
          const [first] = states;
          const known = states.find(({ digest }) => digest !== "");
          const isSame = states.every(
            ({ last, applied, digest }) =>
              last !== undefined &&
              applied === last &&
              last === first?.last &&
              (digest === "" || digest === known?.digest),
          );
          return isSame
            ? null
            : `the healed members do not converge: ${states.map(({ node, last, applied, digest }) => `${node} has applied ${applied ?? "nothing"} of ${last ?? "no log"}, digest ${digest || "none"}`).join("; ")}`;
        }
        default:
          return null;
      }
    },
  };
}

/** The allowance for a lease's expiry: a poll every half second, a rejection, and a retried round. */
const expiryMs = 15_000;

/**
 * V5: a lease that is not renewed expires with its keys, whatever happened to earlier attempts to revoke it (etcd's
 * leases). It applies to runs that last long enough, counted from the healed members' first response, because a revocation
 * waits behind a backlog like any write.
 */
export function leasesExpireChecker(): Checker {
  let begunAtUs = Number.POSITIVE_INFINITY;
  let electWithinMs = 0;
  let core: readonly NodeId[] = [];
  let hasAnswered = false;
  return {
    id: "V5",
    title: "leases expire",
    kinds: ["liveness-begun", "probe-answered", "liveness-ended", "raft"],
    events: ["role-changed"],
    shares: [historyMemory],
    see(observation, ghost) {
      if (observation.kind === "liveness-begun") {
        begunAtUs = observation.atUs;
        ({ electWithinMs, core } = observation);
      }
      if (observation.kind === "probe-answered" && !hasAnswered) {
        hasAnswered = true;
        begunAtUs = Math.max(begunAtUs, observation.atUs - electWithinMs * 1000);
      }
      if (isOutsiderGivingUp(observation, core, ghost)) begunAtUs = observation.atUs;
      if (observation.kind !== "liveness-ended") return null;
      const passedMs = (observation.atUs - begunAtUs) / 1000;
      for (const [id, { ttlSeconds }] of historyOf(ghost).model.leases)
        if (passedMs > electWithinMs + ttlSeconds * 1000 + expiryMs)
          return `lease ${id}, granted for ${ttlSeconds} s, still exists ${Math.floor(passedMs)} ms after its last possible renewal`;
      return null;
    },
  };
}

/**
 * V6: every membership change completes, whichever leader began it. A joint configuration is left (thesis §4.3), and a
 * healed learner that was added as a voter is promoted, regardless of other learners (thesis §4.2.1).
 */
export function membershipChangesEndChecker(): Checker {
  return {
    id: "V6",
    title: "membership changes complete",
    kinds: ["liveness-ended"],
    see(observation, { latestConfig }) {
      if (observation.kind !== "liveness-ended") return null;
      const { awaitingVote = [] } = observation;
      if (awaitingVote.length > 0)
        return `the healed members ${awaitingVote.join(", ")} were never promoted to voters`;
      return latestConfig === null || latestConfig.votersOutgoing.length === 0
        ? null
        : `the joint configuration of ${latestConfig.votersOutgoing.join(", ")} and ${latestConfig.voters.join(", ")} is never left`;
    },
  };
}

/** The healed machines that are currently members. Nothing is required of one that is not yet added or was removed. */
function membersOf(core: readonly NodeId[], ghost: Ghost): readonly NodeId[] {
  if (ghost.latestConfig === null) return core;
  const { voters, votersOutgoing, learners } = ghost.latestConfig;
  return core.filter(
    (node) => voters.includes(node) || votersOutgoing.includes(node) || learners.includes(node),
  );
}
