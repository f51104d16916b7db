/**
 * Coverage: counts how often each kind of event occurred, which shows what a campaign has not tested.
 */

import type { Observation } from "./observation.ts";
import type { Witness } from "./witness.ts";

/** Coverage counts by name. */
export type CoverageCounts = ReadonlyMap<string, number>;

/** Counted in place: it is done for every observation. */
type Counts = Map<string, { number: number }>;

const namedKinds = ["raft", "member", "store", "registry", "instance", "life", "fault"] as const;

/** Kinds of observations are counted by the witness anyway; this counts what is inside of some. */
export class Coverage {
  private readonly witness: Witness;
  private readonly inside: Readonly<Record<(typeof namedKinds)[number], Counts>> = {
    raft: new Map(),
    member: new Map(),
    store: new Map(),
    registry: new Map(),
    instance: new Map(),
    life: new Map(),
    fault: new Map(),
  };

  /** The members that rest now, and the faults that have begun while any did. */
  private readonly resting = new Set<number>();
  private readonly faultsAtRest: Counts = new Map();
  private beganAtRest = false;

  constructor(witness: Witness) {
    this.witness = witness;
    witness.subscribe((observation) => this.take(observation), [...namedKinds, "fault-hit"]);
  }

  /** All of it, by names such as `raft campaign-started`. */
  get counts(): CoverageCounts {
    const all = new Map<string, number>(this.witness.counts);
    for (const name of namedKinds) {
      all.delete(name);
      for (const [kind, { number }] of this.inside[name]) all.set(`${name} ${kind}`, number);
    }
    for (const [kind, { number }] of this.faultsAtRest) all.set(`at rest: ${kind}`, number);
    return all;
  }

  private take(observation: Observation): void {
    const { raft, member, store, registry, instance, life, fault } = this.inside;
    switch (observation.kind) {
      case "raft":
        count(raft, observation.event.kind);
        break;
      case "member":
        count(member, observation.event.kind);
        if (observation.event.kind === "rest-started") this.resting.add(observation.node);
        else if (observation.event.kind === "rest-ended") this.resting.delete(observation.node);
        break;
      case "store":
        count(store, observation.event.kind);
        break;
      case "registry":
        count(registry, observation.event.kind);
        break;
      case "instance":
        count(instance, observation.what);
        break;
      case "life":
        count(life, observation.what);
        if (observation.what !== "resumed") this.resting.delete(observation.node);
        break;
      case "fault":
        this.beganAtRest = this.resting.size > 0;
        break;
      case "fault-hit":
        count(fault, observation.what);
        if (this.beganAtRest) count(this.faultsAtRest, observation.what);
        break;
      default:
        break;
    }
  }
}

function count(counts: Counts, kind: string): void {
  const known = counts.get(kind);
  if (known === undefined) counts.set(kind, { number: 1 });
  else known.number++;
}

/** What a campaign should have seen, besides every kind of fault; what is missing was not tried. */
export const expectedMarks: readonly string[] = [
  ...["campaign-started", "vote-refused", "conflict-found", "unstable-truncated", "append-refused"],
  ...["stepped-down", "log-restored", "snapshot-sent", "transfer-started", "auto-leave", "read-dropped"],
]
  .map((kind) => `raft ${kind}`)
  .concat(
    ["paused", "disk-stalled", "quorum-lost", "snapshot-restored", "light-snapshot", "log-compacted"].map(
      (kind) => `member ${kind}`,
    ),
    ["member rest-started", "member rest-ended"],
    ["ended", "killed", "crashed", "paused", "wiped"].map((what) => `life ${what}`),
    ["compacted", "lease-removed", "restored", "auth-changed"].map((kind) => `store ${kind}`),
  );

/** The same of a campaign about the service registry. */
export const registryMarks: readonly string[] = [
  ...["registered", "removed", "health-changed", "protected", "flapping", "paused", "clock-ahead"],
  ...["member-lost", "member-back"],
]
  .map((kind) => `registry ${kind}`)
  .concat(
    ["died", "left", "stopped", "cut"].map((what) => `instance ${what}`),
    ["killed", "crashed", "paused"].map((what) => `life ${what}`),
    [
      "registration-refused",
      "release-asked",
      "failing-asked",
      "instance-drained",
      "follower-lost",
      "role-won",
    ],
  );
