/**
 * The ground truth for the registry's invariants: which members were connected and since when, which were paused, which
 * processes are alive, and where their last heartbeats arrived.
 */

import type { NodeId } from "@quorate/raft";
import { type Instance, keyOf, type RegistryRecord, type Removal } from "@quorate/registry";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation } from "../observe/observation.ts";
import { onePerRun, type SharedMemory } from "./checker.ts";

/** A record that a member holds, and since when. */
export type Held = {
  readonly record: RegistryRecord;
  readonly atUs: number;
  /** The removal with which the instance went there, and when; null: it is there. */
  readonly went: { readonly removal: Removal; readonly atUs: number } | null;
  /** Since when it is protected there; null: it is not. */
  readonly protectedSinceUs: number | null;
};

/** One member. */
export type LedgerMember = {
  readonly id: NodeId;
  /** What its registry holds, by instance. */
  readonly held: Map<string, Held>;
  /** Whether it found nothing in its journal at a start: it does not even know what time it was. */
  hasForgotten: boolean;
  /** Since when its registry runs; null: it does not. */
  runsSinceUs: number | null;
  /** Since when it is awake as well. */
  awakeSinceUs: number | null;
  /** Its earlier periods awake, in this incarnation. */
  awakeBefore: { readonly fromUs: number; readonly toUs: number }[];
};

/** The process behind an instance: the latest, if several had its name. */
export type LedgerProcess = {
  readonly key: string;
  readonly number: number;
  readonly home: NodeId;
  isAlive: boolean;
  isStopped: boolean;
  /** Some members cannot reach it. */
  isCut: boolean;
  /** When one of these changed last. */
  sinceUs: number;
  /** Silence after which it is late. */
  ttlUs: number;
  /** Its last heartbeat that a member accepted, and where. */
  sign: Sign | null;
  /** Heartbeats with a lower fence are outdated. */
  reportedFence: number;
};

/** A member's own decision: a record that no member had before. */
export type Verdict = {
  readonly record: RegistryRecord;
  readonly former: RegistryRecord | null;
  /** Whether the record declares the instance silent, and whether the cause is overdue heartbeats. */
  readonly isSilence: boolean;
  readonly isLate: boolean;
};

/** A registration or a report that was taken. */
export type Sign = {
  readonly at: NodeId;
  readonly fence: number;
  readonly calledAtUs: number;
  readonly answeredAtUs: number;
};

export class RegistryLedger {
  readonly members = new MemberMap<LedgerMember>();
  readonly processes = new Map<string, LedgerProcess>();
  /** The faults on each link direction, and when the last one ended. */
  private readonly ways = new Map<string, { troubles: number; mendedAtUs: number }>();
  /** Active faults whose effect on individual links is unknown. */
  private readonly unrest = new Set<string>();
  private calmSinceUs = 0;
  /** Faults between members and clients. */
  private readonly clientFaults = new Set<string>();
  private clientsWellUs = 0;
  /** What a member held of an instance before the record that was seen last. */
  former: Held | null = null;
  /** What the record that was seen last says, if its member made it in that moment. */
  verdict: Verdict | null = null;
  /** Versions of records that were seen. */
  private readonly versions = new Set<string>();
  /** When heartbeat streams broke last, by member and instance. */
  private readonly disconnectedAtUs = new Map<string, number>();
  /** The liveness phase has begun, and instances send no more heartbeats. */
  isOver = false;

  /** Records an observation, before any checker sees it. */
  take(observation: Observation): void {
    const { node, atUs } = observation;
    switch (observation.kind) {
      case "life":
        this.takeLife(node, observation.what, atUs);
        break;
      case "ways":
        for (const [from, to] of observation.ways) this.takeWay(`${from}>${to}`, observation.on, atUs);
        break;
      case "fault":
        this.takeFault(observation, atUs);
        break;
      case "registry-began": {
        const member = this.member(node);
        member.hasForgotten ||= observation.records.length === 0;
        member.runsSinceUs = atUs;
        member.awakeSinceUs = atUs;
        member.awakeBefore = [];
        member.held.clear();
        for (const record of observation.records) member.held.set(keyOf(record), heldOf(record, atUs, null));
        break;
      }
      case "registry-kept": {
        const { held } = this.member(node);
        const { record } = observation;
        const key = keyOf(record);
        this.former = held.get(key) ?? null;
        held.set(key, heldOf(record, atUs, this.former));
        this.verdict = this.verdictOf(key, record, node, atUs);
        const process = this.processes.get(key);
        if (process !== undefined && record.kind === "instance") process.ttlUs = 1000 * ttlMsOf(record);
        break;
      }
      case "instance":
        this.takeProcess(observation);
        break;
      case "instance-registered":
      case "instance-reported":
        this.takeSign(observation);
        break;
      case "instance-disconnected":
        this.disconnectedAtUs.set(`${node} ${observation.key}`, atUs);
        break;
      case "liveness-begun":
        this.isOver = true;
        break;
      default:
        break;
    }
  }

  member(id: NodeId): LedgerMember {
    let member = this.members.get(id);
    if (member === undefined) {
      member = {
        id,
        held: new Map(),
        hasForgotten: false,
        runsSinceUs: null,
        awakeSinceUs: null,
        awakeBefore: [],
      };
      this.members.set(id, member);
    }
    return member;
  }

  /** Since when two members could talk undisturbed, both awake; null: they cannot. */
  linkedSince(one: NodeId, other: NodeId): number | null {
    const [first, second] = [this.member(one), this.member(other)];
    if (first.awakeSinceUs === null || second.awakeSinceUs === null || this.unrest.size > 0) return null;
    const awakeSinceUs = Math.max(first.awakeSinceUs, second.awakeSinceUs, this.calmSinceUs);
    const openSinceUs = this.openSince(one, other);
    return openSinceUs === null ? null : Math.max(awakeSinceUs, openSinceUs);
  }

  /** Since when the links between two members' machines have been healthy, whatever runs there; null if they are not. */
  openSince(one: NodeId, other: NodeId): number | null {
    const [there, back] = [this.ways.get(`${one}>${other}`), this.ways.get(`${other}>${one}`)];
    if ((there?.troubles ?? 0) > 0 || (back?.troubles ?? 0) > 0) return null;
    return Math.max(there?.mendedAtUs ?? 0, back?.mendedAtUs ?? 0);
  }

  /** The same, if need be through a third. */
  connectedSince(one: NodeId, other: NodeId): number | null {
    let best = this.linkedSince(one, other);
    for (const [third] of this.members) {
      const [there, back] = [this.linkedSince(one, third), this.linkedSince(third, other)];
      if (there === null || back === null) continue;
      best = Math.min(best ?? Number.POSITIVE_INFINITY, Math.max(there, back));
    }
    return best;
  }

  /** Since when every member that ever ran could talk with every other; null: not all can. */
  wholeSince(): number | null {
    let wholeUs = 0;
    for (const [one] of this.members) {
      for (const [other] of this.members) {
        const linkedUs = this.linkedSince(one, other);
        if (linkedUs === null) return null;
        wholeUs = Math.max(wholeUs, linkedUs);
      }
    }
    return wholeUs;
  }

  /** Since when nothing is wrong with a process, nor between it and the members; null: something is. */
  wellSince({ isAlive, isStopped, isCut, sinceUs }: LedgerProcess): number | null {
    if (!isAlive || isStopped || isCut || this.clientFaults.size > 0) return null;
    return Math.max(sinceUs, this.clientsWellUs);
  }

  /** How long a member has been awake since a given time, in this incarnation. */
  awakeUs({ awakeSinceUs, awakeBefore }: LedgerMember, fromUs: number, nowUs: number): number {
    let sum = awakeSinceUs === null ? 0 : nowUs - Math.max(fromUs, awakeSinceUs);
    for (const before of awakeBefore) sum += Math.max(0, before.toUs - Math.max(fromUs, before.fromUs));
    return sum;
  }

  private verdictOf(key: string, record: RegistryRecord, node: NodeId, atUs: number): Verdict | null {
    const version = `${key} ${record.fence} ${record.seq} ${record.owner} ${record.changedUs}`;
    // A member that merges two records keeps the owner of one, for whom the result is then no decision.
    const isKnown = this.versions.has(version);
    this.versions.add(version);
    if (record.owner !== node || isKnown) return null;
    const former = this.former?.record ?? null;
    const turns = (kinds?: "ttl"): boolean => {
      if (record.kind === "removal") return record.reason === "expired";
      return isSilent(record, kinds) && !(former?.kind === "instance" && isSilent(former, kinds));
    };
    return { record, former, isSilence: turns(), isLate: turns("ttl") && !this.seemsDead(key, node, atUs) };
  }

  /** Whether an instance's connection to a member broke a moment ago and that member could not probe it: it need not wait for the TTL. */
  private seemsDead(key: string, node: NodeId, atUs: number): boolean {
    const brokeAtUs = this.disconnectedAtUs.get(`${node} ${key}`);
    const home = this.processes.get(key)?.home;
    if (brokeAtUs === undefined || home === undefined || atUs - brokeAtUs > probedWithinUs) return false;
    return (this.openSince(home, node) ?? atUs) >= brokeAtUs;
  }

  private takeLife(node: NodeId, what: string, atUs: number): void {
    const member = this.member(node);
    if (what === "resumed") {
      if (member.runsSinceUs !== null) member.awakeSinceUs = atUs;
    } else if (what === "paused") {
      if (member.awakeSinceUs !== null) member.awakeBefore.push({ fromUs: member.awakeSinceUs, toUs: atUs });
      member.awakeSinceUs = null;
    } else if (what !== "running") {
      member.runsSinceUs = null;
      member.awakeSinceUs = null;
    }
  }

  private takeWay(name: string, on: boolean, atUs: number): void {
    let way = this.ways.get(name);
    if (way === undefined) {
      way = { troubles: 0, mendedAtUs: 0 };
      this.ways.set(name, way);
    }
    way.troubles += on ? 1 : -1;
    way.mendedAtUs = atUs;
  }

  private takeFault({ id, what, on }: Observation & { readonly kind: "fault" }, atUs: number): void {
    if (on && unmapped.has(what)) this.unrest.add(id);
    else if (!on && this.unrest.delete(id)) this.calmSinceUs = atUs;
    if (on && (what === "x-client-cut" || what === "x-client-delay")) this.clientFaults.add(id);
    else if (!on && this.clientFaults.delete(id)) this.clientsWellUs = atUs;
  }

  private takeProcess({
    key,
    process: number,
    home,
    what,
    atUs,
  }: Observation & { readonly kind: "instance" }): void {
    if (what === "started") {
      const began = { key, number, home, isAlive: true, isStopped: false, isCut: false, sinceUs: atUs };
      this.processes.set(key, { ...began, ttlUs: 0, sign: null, reportedFence: 0 });
      return;
    }
    const process = this.processes.get(key);
    if (process?.number !== number) return;
    if (what === "died" || what === "left") process.isAlive = false;
    else if (what === "stopped" || what === "continued") process.isStopped = what === "stopped";
    else process.isCut = what === "cut";
    process.sinceUs = atUs;
  }

  private takeSign(
    observation: Observation & { readonly kind: "instance-registered" | "instance-reported" },
  ): void {
    const { key, process: number, fence, calledAtUs, atUs: answeredAtUs, node: at } = observation;
    const process = this.processes.get(key);
    if (process?.number !== number) return;
    if (observation.kind === "instance-registered") {
      // A bug that lowers the fence must not hide the following heartbeats.
      process.reportedFence = Math.min(process.reportedFence, observation.fence);
    } else if (fence !== null) {
      // A member that resumes reads heartbeats from before the process's next registration, which say nothing about the present.
      if (fence < process.reportedFence) return;
      process.reportedFence = fence;
    }
    const isTaken = observation.kind === "instance-registered" || observation.verdict === "taken";
    process.sign = isTaken ? { at, fence: fence ?? 0, calledAtUs, answeredAtUs } : null;
  }
}

/** Whether nothing is heard of an instance: by one of its checks, or by one of a kind. */
function isSilent({ checks }: Instance, kind?: "ttl"): boolean {
  return checks.some((check) => check.isSilent && (kind === undefined || check.probe.kind === kind));
}

/** An instance's id, for people. */
export function idOf(key: string): string {
  return key.slice(key.indexOf("\n") + 1);
}

/** A moment, for people. */
export function seconds(us: number): string {
  return `${(us / 1_000_000).toFixed(3)} s`;
}

/** A record in a few words. */
export function describeRecord(record: RegistryRecord | undefined): string {
  if (record === undefined) return "nothing";
  const { kind, fence, seq, owner } = record;
  return `${kind === "removal" ? `removal (${record.reason})` : "instance"} ${fence}/${seq} of ${owner}`;
}

/** Whether an instance was removed permanently, on request. */
export function isFinal(record: RegistryRecord | undefined): boolean {
  return record?.kind === "removal" && (record.reason === "client" || record.reason === "operator");
}

function heldOf(record: RegistryRecord, atUs: number, former: Held | null): Held {
  if (record.kind === "removal")
    return { record, atUs, went: former?.went ?? { removal: record, atUs }, protectedSinceUs: null };
  const protectedSinceUs = record.protection === null ? null : (former?.protectedSinceUs ?? atUs);
  return { record, atUs, went: null, protectedSinceUs };
}

/** How long an instance may be silent, in milliseconds; 0: without limit. */
function ttlMsOf({ checks }: Instance): number {
  return Math.max(0, ...checks.map(({ probe }) => (probe.kind === "ttl" ? probe.ttlMs : 0)));
}

/**
 * The convergence bound once all members are connected, whatever happened before: the timeout of one lost request, plus two
 * anti-entropy rounds.
 */
export const agreeUs = 2_500_000;

/** While a member is missing, an update that it sent to only one of two others spreads at their next anti-entropy round. */
export function agreeInTurnUs({ members }: RegistryLedger): number {
  return agreeUs + 5_000_000 * ([...members].length - 1);
}

/** A member probes an instance twice within this time after its connection broke. */
const probedWithinUs = 4_000_000;

/** Faults that disturb communication between members without affecting a link. */
const unmapped: ReadonlySet<string> = new Set(["x-late-timers", "x-isolate"]);

/** The ledger of a run. */
export const ledgerOf = onePerRun(() => new RegistryLedger());

/** Keeps the ledger up to date for the checkers that share it. */
export const ledgerMemory: SharedMemory = {
  kinds: [
    ...(["life", "ways", "fault", "registry-began", "registry-kept"] as const),
    ...([
      "instance",
      "instance-registered",
      "instance-reported",
      "instance-disconnected",
      "liveness-begun",
    ] as const),
  ],
  take: (observation, ghost) => ledgerOf(ghost).take(observation),
};
