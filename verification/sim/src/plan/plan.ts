/**
 * A plan: the complete description of a run except for its random numbers, as plain data. It uses Chaos Mesh's terms where
 * they exist.
 */

import type { MemberState } from "./pairs.ts";

/** Selects the targets of a fault. */
export type Selector =
  | { readonly mode: "one" | "all" }
  | { readonly mode: "fixed"; readonly value: number }
  | { readonly mode: "fixed-percent" | "random-max-percent"; readonly value: number }
  /** By role at the moment when the fault begins. */
  | { readonly mode: "x-role"; readonly value: "leader" | "follower" | "learner" }
  /** Jepsen's selection modes. */
  | {
      readonly mode: "x-target";
      readonly value: "minority" | "majority" | "minority-third" | "majorities-ring" | "bridge" | "primaries";
    }
  | { readonly mode: "x-names"; readonly value: readonly string[] }
  /** The member that the fault waited for; see `when` of {@link Fault}. */
  | { readonly mode: "x-met" };

/** Which ways of the selected members are meant. */
export type LinkSelection = {
  /** Which direction, seen from the selected members; default: both. */
  readonly direction?: "to" | "from" | "both";
  /** To or from whom; default: all others. */
  readonly target?: Selector;
};

/** While what is written an aimed power failure comes. */
export type PowerLossMoment = "segment-border" | "writes-together";

/** The kind of a fault, with its parameters. Times in milliseconds, shares in percent. */
export type FaultKind =
  | ({
      readonly kind: "network-delay";
      readonly latencyMs: number;
      readonly jitterMs: number;
    } & LinkSelection)
  | ({ readonly kind: "network-loss"; readonly percent: number } & LinkSelection)
  | ({ readonly kind: "network-duplicate"; readonly percent: number } & LinkSelection)
  | ({ readonly kind: "network-reorder"; readonly percent: number; readonly byMs: number } & LinkSelection)
  | ({ readonly kind: "network-bandwidth"; readonly bytesPerSecond: number } & LinkSelection)
  | {
      readonly kind: "network-partition";
      /** The blocked direction, as seen from the selected members. */
      readonly direction: "to" | "from" | "both";
      /** The other side of the partition; default: all other members. */
      readonly target?: Selector;
    }
  /** Blocks single directions by member name: `a>b` drops everything from a to b. It has no use for a selector. */
  | { readonly kind: "x-link-cut"; readonly links: readonly string[] }
  | { readonly kind: "x-clog"; readonly target?: Selector }
  /** Snapshot transfers abort after this many bytes. It affects all members, whatever the selector. */
  | { readonly kind: "x-snapshot-cut"; readonly atBytes: number }
  /** Snapshot transfers take this much longer, as large ones do. It affects all members, whatever the selector. */
  | { readonly kind: "x-slow-snapshots"; readonly byMs: number }
  | { readonly kind: "pod-kill"; readonly losesPower: boolean; readonly keepsUnsyncedPercent: number }
  /**
   * Repeated power losses, each while certain writes are in flight: at a log segment boundary, or when two writes were
   * issued together.
   */
  | {
      readonly kind: "x-aimed-power-loss";
      readonly moment: PowerLossMoment;
      readonly keepsUnsyncedPercent: number;
    }
  | { readonly kind: "pod-failure" }
  | { readonly kind: "x-restart-storm"; readonly everyMs: number }
  | { readonly kind: "x-wipe-and-rejoin" }
  | { readonly kind: "x-event-loop-pause" }
  | { readonly kind: "x-late-timers"; readonly upToMs: number }
  /** Repeated event-loop stalls, as from computations, each of at most this length. */
  | { readonly kind: "x-busy-loop"; readonly everyMs: number; readonly upToMs: number }
  /** Each selected member receives this many writes per second in addition to the workload. */
  | { readonly kind: "x-write-load"; readonly perSecond: number }
  /** CPU or memory contention, which a simulated member experiences as late timers. */
  | { readonly kind: "stress-cpu"; readonly workers: number }
  | { readonly kind: "stress-memory"; readonly mebibytes: number }
  | { readonly kind: "io-latency"; readonly delayMs: number; readonly percent: number }
  | { readonly kind: "io-fault"; readonly errno: "EIO" | "ENOSPC"; readonly methods: readonly string[] }
  | { readonly kind: "x-io-stall" }
  | { readonly kind: "x-torn-write" }
  | { readonly kind: "x-lost-write" }
  | { readonly kind: "x-misdirected-write" }
  | { readonly kind: "x-fsync-lie" }
  | { readonly kind: "x-bit-rot"; readonly flips: number }
  | { readonly kind: "time-offset"; readonly offsetMs: number }
  | { readonly kind: "x-clock-drift"; readonly ppm: number }
  | { readonly kind: "x-clock-strobe"; readonly periodMs: number; readonly offsetMs: number }
  /** `add-absent` adds a voter that is never started. */
  | {
      readonly kind: "x-membership";
      readonly change: "add" | "add-absent" | "remove" | "replace" | "promote" | "update";
    }
  | { readonly kind: "x-transfer-leadership" }
  | { readonly kind: "x-isolate" }
  /** Client requests to the members, or their responses, are lost. */
  | { readonly kind: "x-client-cut"; readonly direction: "to" | "from" | "both" }
  /** Client requests and their responses take this much longer. */
  | { readonly kind: "x-client-delay"; readonly latencyMs: number }
  /** A custom fault, by its registered name. */
  | { readonly kind: "x-custom"; readonly name: string; readonly parameters: unknown };

/** One fault and its schedule. */
export type Fault = {
  readonly id: string;
  readonly atMs: number;
  /** From `atMs` on, the fault waits until a member is in this state, which may never happen. Default: it does not wait. */
  readonly when?: MemberState;
  /**
   * The duration; null: until the end of the safety phase. An instantaneous fault, such as a kill, lasts until it is
   * undone.
   */
  readonly durationMs: number | null;
  readonly selector: Selector;
} & FaultKind;

/** How the members are connected. */
export type Topology = "mesh" | "ring" | "star-of-stars";

/** What clients do. */
export type WorkloadPlan = {
  readonly kind: string;
  readonly clients: number;
  /** Mean time between a client's answers and its next call. */
  readonly thinkMs: number;
  readonly keys: number;
  readonly parameters: Readonly<Record<string, unknown>>;
};

/** What a run may come to: everything must hold; it may stop but not lie; beyond the model. See `contract.ts`. */
export type Contract = "safe" | "failstop" | "outOfModel";

/** Which assumption a plan breaks: that clocks drift apart within the margin, that a minority of disks is damaged. */
export type Beyond = "clock" | "disk";

/** The complete input of a run. The same plan gives the same run. */
export type Plan = {
  readonly format: 1;
  readonly name: string;
  /** True for a plan that was drawn from a seed or shrunk. Only such a plan may have faults that change nothing. */
  readonly generated?: boolean;
  readonly seed: number;
  readonly members: number;
  readonly topology: Topology;
  readonly latency: { readonly minUs: number; readonly meanUs: number };
  /** The latency between the healed members in the liveness phase, for permanently slow links. Default: a millisecond. */
  readonly healedLatency?: Plan["latency"];
  readonly diskUs: { readonly minUs: number; readonly meanUs: number };
  readonly settings: Readonly<Record<string, unknown>>;
  readonly workload: WorkloadPlan;
  readonly safetyMs: number;
  readonly livenessMs: number;
  readonly contract: Contract;
  /** The assumptions that an `outOfModel` plan violates; default: all. */
  readonly beyond?: readonly Beyond[];
  readonly faults: readonly Fault[];
};

/** Of a plan that says nothing about it. */
export const healedLatencyDefault: Plan["latency"] = { minUs: 1000, meanUs: 1000 };

const alphabet = "abcdefghijklmnopqrstuvwxyz";

/** Name of the member at a place of a plan: `a`, `b`, … */
export function memberName(place: number): string {
  return alphabet[place] ?? `m${place}`;
}
