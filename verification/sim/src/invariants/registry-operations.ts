/**
 * What an acknowledgement in an AP namespace promises (G13 to G15).
 */

import type { NodeId } from "@quorate/raft";
import { type Instance, keyOf, type RegistryRecord } from "@quorate/registry";
import type { Observation, RegistryChange } from "../observe/observation.ts";
import { type Checker, onePerRun, type SharedMemory } from "./checker.ts";
import {
  agreeUs,
  describeRecord,
  idOf,
  isFinal,
  ledgerMemory,
  ledgerOf,
  seconds,
} from "./registry-ledger.ts";

/** A registration, a deregistration or a change of maintenance. */
type Operation = {
  readonly node: NodeId;
  readonly key: string;
  readonly change: RegistryChange;
  readonly calledAtUs: number;
  /** The position, in its member's history of the instance, of the last record before the call; -1: none. */
  readonly heldAt: number;
  /** Whether the member still held that record: it may have lost it in a crash since. */
  readonly wasHeld: boolean;
  /** Registrations and deregistrations whose member held the record of this one when they were called. */
  readonly successors: Operation[];
  /** Infinity while it runs. */
  endedAtUs: number;
  /** `unknown`: it may have taken effect. `none`: it did not. */
  outcome: "acknowledged" | "unknown" | "none";
  /** The first record of its member that shows the change, and its position in that history. */
  result: { readonly record: RegistryRecord; readonly at: number } | null;
};

/** All operations of a run, and every record that each member ever held. */
class OperationHistory {
  readonly byKey = new Map<string, Operation[]>();
  /** The operation that the present observation acknowledges. */
  acknowledged: Operation | null = null;
  private readonly running = new Map<string, Operation>();
  private readonly records = new Map<string, RegistryRecord[]>();
  /** By member: the instances of which it has taken a record since it started. */
  private readonly fresh = new Map<NodeId, Set<string>>();
  private lowestOffsetUs = Number.POSITIVE_INFINITY;
  private highestOffsetUs = Number.NEGATIVE_INFINITY;

  /** How far apart the wall clocks were at most when operations began or ended. */
  get skewUs(): number {
    return this.highestOffsetUs - this.lowestOffsetUs;
  }

  recordsOf(node: NodeId, key: string): RegistryRecord[] {
    const name = `${node} ${key}`;
    const known = this.records.get(name) ?? [];
    this.records.set(name, known);
    return known;
  }

  take(observation: Observation): void {
    const { node, atUs } = observation;
    switch (observation.kind) {
      case "registry-kept":
        this.recordsOf(node, keyOf(observation.record)).push(observation.record);
        this.fresh.set(node, (this.fresh.get(node) ?? new Set<string>()).add(keyOf(observation.record)));
        break;
      case "registry-operation":
        this.takeOperation(observation);
        break;
      case "life":
        if (["killed", "crashed", "ended"].includes(observation.what)) this.endAll(node, atUs);
        break;
      case "registry-journal-lost":
        for (const operation of [...this.byKey.values()].flat())
          if (operation.node === node && operation.outcome === "acknowledged") operation.outcome = "unknown";
        break;
      default:
        break;
    }
  }

  private takeOperation(observation: Observation & { readonly kind: "registry-operation" }): void {
    const { node, atUs, key, change, phase, wallUs } = observation;
    const name = `${node} ${observation.operation}`;
    const records = this.recordsOf(node, key);
    this.acknowledged = null;
    this.lowestOffsetUs = Math.min(this.lowestOffsetUs, wallUs - atUs);
    this.highestOffsetUs = Math.max(this.highestOffsetUs, wallUs - atUs);
    if (phase === "called") {
      const wasHeld = this.fresh.get(node)?.has(key) === true;
      const begun = {
        wasHeld,
        node,
        key,
        change,
        calledAtUs: atUs,
        heldAt: records.length - 1,
        successors: [],
      };
      const operation: Operation = {
        ...begun,
        endedAtUs: Number.POSITIVE_INFINITY,
        outcome: "unknown",
        result: null,
      };
      this.running.set(name, operation);
      this.byKey.set(key, [...(this.byKey.get(key) ?? []), operation]);
      return;
    }
    const operation = this.running.get(name);
    if (operation === undefined) return;
    this.running.delete(name);
    operation.endedAtUs = atUs;
    if (phase === "unknown-instance") operation.outcome = "none";
    if (phase !== "acknowledged") return;
    operation.outcome = "acknowledged";
    const from = operation.heldAt + (operation.wasHeld ? 0 : 1);
    const at = records.findIndex((record, place) => place >= from && shows(record, change));
    const record = records[at];
    if (record !== undefined) operation.result = { record, at };
    this.acknowledged = operation;
    if (change.what !== "maintenance" && operation.wasHeld) this.notePredecessors(operation);
  }

  private notePredecessors(operation: Operation): void {
    const held = this.recordsOf(operation.node, operation.key)[operation.heldAt];
    for (const earlier of this.byKey.get(operation.key) ?? []) {
      if (earlier.outcome !== "acknowledged" || earlier.change.what === "maintenance") continue;
      // Its member applied it at once.
      const made = this.recordsOf(earlier.node, earlier.key)[earlier.heldAt + 1];
      if (made !== undefined && isSameRecord(made, held)) earlier.successors.push(operation);
    }
  }

  private endAll(node: NodeId, atUs: number): void {
    this.fresh.delete(node);
    for (const [name, operation] of this.running) {
      if (operation.node !== node) continue;
      operation.endedAtUs = atUs;
      this.running.delete(name);
    }
  }
}

const historyOf = onePerRun(() => new OperationHistory());

const historyMemory: SharedMemory = {
  kinds: ["registry-kept", "registry-operation", "life", "registry-journal-lost"],
  take: (observation, ghost) => historyOf(ghost).take(observation),
};

/** Whether a record, or its absence, is what a change requested. */
function shows(record: RegistryRecord | undefined, change: RegistryChange): boolean {
  if (record?.kind !== "instance") return change.what === "deregister";
  if (change.what === "maintenance") return record.maintenance === change.reason;
  return (
    change.what === "register" && record.address === change.address && versionOf(record) === change.version
  );
}

function versionOf({ meta }: Instance): string {
  return meta["version"] ?? "";
}

function isSameRecord(one: RegistryRecord, other: RegistryRecord | undefined): boolean {
  return describeRecord(one) === describeRecord(other) && one.changedUs === other?.changedUs;
}

function describe({ node, key, change, calledAtUs }: Operation): string {
  const detail =
    change.what === "register"
      ? ` version "${change.version}"`
      : change.what === "maintenance"
        ? ` (${change.reason ?? "off"})`
        : "";
  return `${change.what} ${idOf(key)}${detail} at ${node} at ${seconds(calledAtUs)}`;
}

/** G13: after a crash or a power loss, a member's journal has everything that the member acknowledged, or something later. */
export function journalKeepsChangesChecker(): Checker {
  return {
    id: "G13",
    title: "acknowledged changes are durable",
    shares: [historyMemory],
    kinds: ["registry-began"],
    see(observation, ghost) {
      if (observation.kind !== "registry-began") return null;
      const { node } = observation;
      const history = historyOf(ghost);
      const restored = new Map(observation.records.map((record) => [keyOf(record), record]));
      for (const operation of [...history.byKey.values()].flat()) {
        const { key, result, outcome } = operation;
        if (operation.node !== node || outcome !== "acknowledged" || result === null) continue;
        const since = history.recordsOf(node, key).slice(result.at);
        if (!since.some((record) => isSameRecord(record, restored.get(key))))
          return `${describe(operation)} was acknowledged, but the journal has ${describeRecord(restored.get(key))} instead of ${describeRecord(result.record)}`;
      }
      return null;
    },
  };
}

/** G14: when a member acknowledges a change, every member with a healthy link to it has that change or a later one. */
export function changesReachPeersChecker(): Checker {
  return {
    id: "G14",
    title: "reachable members have every change",
    shares: [ledgerMemory, historyMemory],
    kinds: ["registry-operation"],
    see({ node }, ghost) {
      const ledger = ledgerOf(ghost);
      const { acknowledged: operation } = historyOf(ghost);
      if (operation === null || ledger.isOver) return null;
      // Another operation replaced it before it got back from the instance's owner.
      if (operation.result === null) return null;
      const { record } = operation.result;
      for (const [id, { held }] of ledger.members) {
        const linkedUs = id === node ? null : ledger.linkedSince(node, id);
        if (linkedUs === null || operation.calledAtUs - linkedUs < agreeUs) continue;
        const its = held.get(operation.key)?.record;
        if (its === undefined || (isOlder(its, record) && !shows(its, operation.change)))
          return `${describe(operation)} was acknowledged as ${describeRecord(record)}, but ${id} has ${describeRecord(its)}`;
      }
      return null;
    },
  };
}

function isOlder(record: RegistryRecord, other: RegistryRecord): boolean {
  if (record.fence !== other.fence) return record.fence < other.fence;
  return !isFinal(record) && (isFinal(other) || record.seq < other.seq);
}

/** Time for members to agree, and for one of them to repeat a change that lost to an earlier one. */
const settleUs = agreeUs + 1_000_000;
/** Wall clocks may be read to the millisecond. */
const resolutionUs = 2000;

/**
 * G15: once all members are connected again, each instance is as its last operation left it. An operation cannot be the
 * last if an acknowledged one began after it had finished, by more than the clock skew or at a member that had its record.
 * Heartbeats do not change this. Only instances without a process are checked, because they never expire or register
 * automatically.
 */
export function lastOperationWinsChecker(): Checker {
  return {
    id: "G15",
    title: "the later operation wins",
    shares: [ledgerMemory, historyMemory],
    kinds: ["registry-shown"],
    see(observation, ghost) {
      const ledger = ledgerOf(ghost);
      if (observation.kind !== "registry-shown" || ledger.isOver) return null;
      const { node, atUs, instances } = observation;
      if (atUs - (ledger.wholeSince() ?? atUs) < settleUs) return null;
      const history = historyOf(ghost);
      for (const [key, all] of history.byKey) {
        if (ledger.processes.has(key)) continue;
        const operations = all.filter(({ outcome }) => outcome !== "none");
        if (operations.some(({ endedAtUs }) => atUs - endedAtUs < settleUs)) continue;
        const shown = instances.find((instance) => keyOf(instance) === key);
        const broken = brokenPromise(operations, shown, history.skewUs + resolutionUs);
        if (broken === undefined) continue;
        const state =
          shown === undefined
            ? "nothing"
            : `version "${versionOf(shown)}" with maintenance ${shown.maintenance ?? "off"}`;
        return `${describe(broken)} was the last acknowledged operation, but ${node} shows ${state}`;
      }
      return null;
    },
  };
}

/** The last acknowledged operation, if no order of the operations explains what is shown. */
function brokenPromise(
  operations: readonly Operation[],
  shown: Instance | undefined,
  marginUs: number,
): Operation | undefined {
  const judge = (
    some: readonly Operation[],
    explains: (operation: Operation) => boolean,
  ): Operation | undefined => {
    const last = some.findLast(({ outcome }) => outcome === "acknowledged");
    const fromUs = (last?.calledAtUs ?? 0) - marginUs;
    const mayBeLast = ({ endedAtUs, successors }: Operation): boolean =>
      endedAtUs >= fromUs && !successors.some(({ outcome }) => outcome === "acknowledged");
    return operations.some((one) => mayBeLast(one) && explains(one)) ? undefined : last;
  };
  const isMaintenance = ({ change }: Operation): boolean => change.what === "maintenance";
  // A member that missed a later operation accepts maintenance for the instance as it knows it, and that is the latest operation then.
  const ofRegistrations = judge(
    operations.filter((operation) => !isMaintenance(operation)),
    (operation) => shows(shown, operation.change) || (isMaintenance(operation) && shown !== undefined),
  );
  if (ofRegistrations !== undefined || shown === undefined) return ofRegistrations;
  // A registration keeps the maintenance that its member knows of.
  return judge(
    operations.filter(isMaintenance),
    (operation) => !isMaintenance(operation) || shows(shown, operation.change),
  );
}
