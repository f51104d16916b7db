/**
 * The timeline of a simulated run, in sentences: faults, elections, first commits and repaired logs.
 */

import { type RaftEvent, Role } from "@quorate/raft";
import type { Observation, Plan, World } from "@quorate/sim";

type Of<Kind extends Observation["kind"]> = Extract<Observation, { readonly kind: Kind }>;
type RoleChange = Extract<RaftEvent, { readonly kind: "role-changed" }>;

/** A longer timeline keeps its first and its last events. */
const [firstEventsMax, lastEventsMax] = [20, 6];

/** Faults that are reported by their effects, which name the affected members. */
const reportedByEffect: ReadonlySet<string> = new Set([
  ...["pod-kill", "pod-failure", "x-event-loop-pause"],
  ...["network-partition", "x-link-cut"],
]);

const lifecycleTexts: Partial<Record<Of<"life">["what"], string>> = {
  killed: "is killed",
  crashed: "loses power",
  ended: "exits",
  wiped: "loses its disk",
  paused: "is paused",
  resumed: "resumes",
};

/** Observes one run from its construction onwards, and does not affect it. */
export class RunTimeline {
  private readonly world: World;
  private readonly plan: Plan;
  private readonly events: string[] = [];
  private omitted = 0;
  private readonly stopped = new Set<number>();
  private readonly leaders = new Set<number>();
  /** The leaders that have not yet committed an entry, with their terms. */
  private readonly newLeaders = new Map<number, number>();
  /** For each member, its pre-votes since it last had a leader or a new term. */
  private readonly preVotes = new Map<number, number>();
  /** The members that the simulator killed when the planned faults had ended. */
  private readonly lastKills: number[] = [];
  private readonly activeFaults = new Set<string>();
  private configIndex = 0;

  constructor(world: World, plan: Plan) {
    this.world = world;
    this.plan = plan;
    world.witness.subscribe(this.take, [
      "fault",
      "fault-hit",
      "ways",
      "life",
      "raft",
      "config",
      "liveness-begun",
    ]);
  }

  /** One line for each event, with its virtual time. */
  get lines(): readonly string[] {
    const gap = this.omitted === 0 ? [] : [`${" ".repeat(12)}(${this.omitted} more events)`];
    return this.events.toSpliced(firstEventsMax, 0, ...gap);
  }

  private readonly take = (observation: Observation): void => {
    const text = this.describe(observation);
    if (text === null) return;
    this.events.push(`${(observation.atUs / 1_000_000).toFixed(3).padStart(8)} s  ${text}`);
    if (this.events.length <= firstEventsMax + lastEventsMax) return;
    this.events.splice(firstEventsMax, 1);
    this.omitted++;
  };

  private describe(observation: Observation): string | null {
    switch (observation.kind) {
      case "fault":
        return !observation.on && this.activeFaults.delete(observation.id)
          ? this.describeFault(observation.id, false)
          : null;
      case "fault-hit":
        this.activeFaults.add(observation.id);
        return this.describeFault(observation.id, true);
      case "ways":
        return this.describeLinks(observation);
      case "config":
        return this.describeConfig(observation);
      case "liveness-begun":
        return this.lastKills.length === 0
          ? "the faults are over, and the cluster must recover"
          : `the faults are over; the cluster must recover from a last kill of ${this.namesOf(this.lastKills)}`;
      case "life":
      case "raft": {
        const action =
          observation.kind === "life" ? this.lifeAction(observation) : this.raftAction(observation);
        return action === null ? null : `${this.world.nameOf(observation.node)} ${action}`;
      }
      default:
        return null;
    }
  }

  private describeFault(id: string, on: boolean): string | null {
    const fault = this.plan.faults.find((planned) => planned.id === id);
    if (fault === undefined || reportedByEffect.has(fault.kind)) return null;
    if (fault.kind === "x-membership") return on ? `a membership change is requested: ${fault.change}` : null;
    return `the fault ${fault.kind === "x-custom" ? fault.name : fault.kind} ${on ? "begins" : "ends"}`;
  }

  private describeLinks({ ways, on, isCut }: Of<"ways">): string | null {
    if (isCut !== true || ways.length === 0) return null;
    const links = new Set(ways.map((link) => link.map((node) => this.world.nameOf(node)).join(">")));
    // In a partition, every member of one side is blocked from every member of the other, in both directions.
    const nodes = [...new Set(ways.flat())];
    const far = [...new Set(ways.filter(([from]) => from === nodes[0]).map(([, to]) => to))];
    const near = nodes.filter((node) => !far.includes(node));
    const isPartition =
      links.size === 2 * near.length * far.length &&
      ways.every(([from, to]) => far.includes(from) !== far.includes(to));
    if (!isPartition)
      return `these links are ${on ? "blocked" : "restored"}: ${[...links].toSorted().join(" ")}`;
    const sides = [near, far].toSorted((one, other) => one.length - other.length);
    const text = sides.map((side) => this.namesOf(side)).join(" | ");
    return `${on ? "the network is partitioned" : "the partition heals"}: ${text}`;
  }

  private describeConfig({ by, index, config }: Of<"config">): string | null {
    // Every member applies the same change.
    if (by !== "entry" || index <= this.configIndex) return null;
    this.configIndex = index;
    const list = (label: string, nodes: readonly number[]): string =>
      nodes.length === 0 ? "" : `${label} ${this.namesOf(nodes)}`;
    return [
      list("the voters are", config.voters),
      list(", jointly with", config.votersOutgoing),
      list("; learners:", config.learners),
    ].join("");
  }

  private lifeAction({ node, what, atUs }: Of<"life">): string | null {
    if (what === "killed" && atUs === this.plan.safetyMs * 1000 && this.plan.workload.kind !== "stack") {
      this.lastKills.push(node);
      this.leaders.delete(node);
      return null;
    }
    if (what === "running") return this.stopped.delete(node) ? "runs again" : null;
    const text = lifecycleTexts[what] ?? null;
    if (text !== null && what !== "paused" && what !== "resumed") {
      this.stopped.add(node);
      this.preVotes.delete(node);
      this.leaders.delete(node);
    }
    return text;
  }

  private raftAction({ node, event }: Of<"raft">): string | null {
    switch (event.kind) {
      case "role-changed":
        return this.roleAction(node, event);
      case "commit-advanced":
        if (this.newLeaders.get(node) !== event.term) return null;
        this.newLeaders.delete(node);
        return `commits its first entry of term ${event.term}; the commit index is ${event.commit}`;
      case "stepped-down":
        return event.cause === "resigned" ? "steps down" : "steps down, because no majority responds";
      case "higher-term-seen":
        return this.leaders.delete(node) ? `sees term ${event.messageTerm}, and steps down` : null;
      case "conflict-found":
        return `replaces its uncommitted entries from index ${event.index} with the leader's`;
      case "log-restored":
        return `catches up from a snapshot at index ${event.snapshot.index}`;
      default:
        return null;
    }
  }

  private roleAction(node: number, { role, term, lead }: RoleChange): string | null {
    this.leaders.delete(node);
    if (role === Role.preCandidate) {
      const count = (this.preVotes.get(node) ?? 0) + 1;
      this.preVotes.set(node, count);
      return count === 2 ? `got no majority in its pre-vote, and stays in term ${term}` : null;
    }
    if (role !== Role.follower || lead !== 0) this.preVotes.delete(node);
    if (role === Role.follower) return null;
    if (role === Role.candidate) return `requests votes in term ${term}`;
    this.leaders.add(node);
    this.newLeaders.set(node, term);
    return `becomes the leader in term ${term}`;
  }

  private namesOf(nodes: readonly number[]): string {
    return nodes
      .map((node) => this.world.nameOf(node))
      .toSorted()
      .join(" ");
  }
}
