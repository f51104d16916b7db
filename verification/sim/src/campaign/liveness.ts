/**
 * The liveness phase: a random majority is healed permanently, while the faults of the other members remain. Within a bound
 * the majority must elect a leader, respond, converge, and expire leases that are not renewed (V1–V6).
 *
 * In some runs the healed members are twins: they start at the same moment, with identical disk and link latencies and no
 * other member present. Only randomness can then break their symmetry (Raft §5.2).
 */

import { resolveTiming, tickMs } from "@quorate/member";
import { type CoreView, EntryType, majoritySize, type NodeId, none, RaftError } from "@quorate/raft";
import { noLinkFault } from "@quorate/testkit/machine";
import { Priority } from "@quorate/testkit/virtual-time";
import { historyOf } from "../invariants/revision-history.ts";
import type { Verdict } from "../invariants/verdict.ts";
import { healedLatencyDefault } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

/** What a disk of a twin takes. */
const twinDiskUs = 100;
/** So many of a million runs end with twins. */
const twinsPerMillion = 150_000;
const tryMs = 3000;
/** What comes before the first election: processes start, read their logs and find each other. */
const startMs = 2000;
/** The members of a new cluster must bootstrap first, and may have to retry a peer that died meanwhile. */
const bootstrapMs = 13_000;
/** So many elections may be in vain. */
const electionsMax = 4;
/** Over slow links each takes two round trips more, and all who time out within one split the vote: so many are added. */
const slowRoundTrips = 30;
/** A member that receives only intermittently: the length of each gap, and of each period between gaps. */
const deafMs = 1000;
const hearsMs = 100;
/** So long beyond the time of elections it is looked at whether such a one disturbs the peace. */
const peaceMs = 12_000;
/** The longest wait, after the elections, for unrenewed leases to expire. */
const vigilMs = 26_000;
const shortLeaseSeconds = 5;

/** The deadline for electing a leader: a few elections at the largest adaptive timeout. */
export function electWithinMs({ profile = "default", timing }: World["settings"]): number {
  const { electionTicks, electionSpreadTicks, adaptionMax } = resolveTiming(profile, timing);
  return startMs + electionsMax * (electionTicks + electionSpreadTicks) * tickMs * adaptionMax;
}

export class LivenessPhase {
  private readonly world: World;
  private readonly random;
  private core: readonly Machine[] = [];
  private readonly answered = new Set<NodeId>();
  /** Numbers of probes: a member has one, however often it has to be tried. */
  private readonly probes = new Map<NodeId, number>();
  /** A cluster that stabilizes earlier must remain stable until this time. */
  private restsUntilUs = 0;
  /** Leases are waited for until then. */
  private waitsUntilUs = 0;
  private electWithinMs: number;
  /** Changes of the members up to this index were made before anybody could know who is healed. */
  private lastIndex = 0;

  constructor(world: World) {
    this.world = world;
    const roundTripMs = Math.ceil((2 * (world.plan.healedLatency?.meanUs ?? 0)) / 1000);
    this.electWithinMs = electWithinMs(world.settings) + slowRoundTrips * roundTripMs;
    this.random = world.streams.stream("liveness");
  }

  /** Names of the healed; for reports. */
  get names(): readonly string[] {
    return this.core.map(({ name }) => name);
  }

  /**
   * Heals a majority. Returns false if too much was permanently lost for any majority to recover; nothing is checked then.
   */
  begin(): boolean {
    const { world } = this;
    const areTwins = world.streams.stream("liveness twins").chance(twinsPerMillion);
    for (const machine of world.machines.values()) machine.disk.heal();
    world.network.heal();
    world.network.snapshotCutAtBytes = Number.POSITIVE_INFINITY;
    world.network.snapshotDelayUs = 0;
    if (areTwins) this.fellAll();
    for (const { id } of world.machines.values())
      this.lastIndex = Math.max(this.lastIndex, world.ghost.nodes.get(id)?.log.lastIndex ?? 0);
    this.allowForChangesUnderWay();
    this.core = this.chooseCore(areTwins);
    if (this.core.length === 0) {
      world.witness.see(0, { kind: "liveness-impossible" });
      return false;
    }
    if (this.core.some(({ hasBegun }) => !hasBegun)) this.electWithinMs += bootstrapMs;
    const { minUs, meanUs } = world.plan.healedLatency ?? healedLatencyDefault;
    for (const one of this.core) {
      for (const other of this.core)
        if (one !== other) world.network.way(one.id, other.id).setLatency(minUs, areTwins ? minUs : meanUs);
    }
    for (const machine of world.machines.values())
      if (!this.core.includes(machine)) this.abandon(machine, areTwins);
    for (const machine of this.core) {
      machine.resume();
      machine.start();
    }
    const core = this.core.map(({ id }) => id);
    const leaving = core.filter((id) => world.requestedRemovals.has(id));
    world.witness.see(0, { kind: "liveness-begun", core, leaving, electWithinMs: this.electWithinMs });
    for (const machine of this.core) this.probe(machine);
    const waitMs = this.electWithinMs + vigilMs;
    if (this.mayWaitForLeases() && waitMs < world.plan.livenessMs)
      this.waitsUntilUs = world.time.nowUs + waitMs * 1000;
    return true;
  }

  /** A change that was asked for may be in no log yet, and is made as long as those who are gone still count as present. */
  private allowForChangesUnderWay(): void {
    const { settings, time, witness } = this.world;
    const { electionTicks, electionSpreadTicks } = resolveTiming(
      settings.profile ?? "default",
      settings.timing,
    );
    const untilUs = time.nowUs + 2 * (electionTicks + electionSpreadTicks) * tickMs * 1000;
    witness.subscribe(
      (seen) => {
        if (seen.kind === "config" && seen.atUs <= untilUs)
          this.lastIndex = Math.max(this.lastIndex, seen.index);
      },
      ["config"],
    );
  }

  /** Where all of them end soon. */
  private mayWaitForLeases(): boolean {
    return [...historyOf(this.world.ghost).model.leases.values()].every(
      ({ ttlSeconds }) => ttlSeconds <= shortLeaseSeconds,
    );
  }

  /**
   * Chooses undamaged voters that form a majority of every configuration that may be in effect: a random majority, or all
   * voters during a membership change. A member that missed the bootstrap may need to learn that from each of the others,
   * so it is healed only together with all of them. The bootstrap itself needs every member.
   */
  private chooseCore(takesAll: boolean): readonly Machine[] {
    const { world, random } = this;
    const voters = new Set(world.halves().flat());
    const unbroken = [...world.machines.values()].filter(
      ({ id, brokenBy }) => voters.has(id) && brokenBy === null && !world.atlas.isCharged(id),
    );
    const begun = unbroken.filter(({ hasBegun }) => hasBegun);
    const isSomebodyLate = begun.length < voters.size && unbroken.length === voters.size;
    const whole = isSomebodyLate ? unbroken : begun;
    const isEnough = (machines: readonly Machine[]): boolean => {
      const there = new Set(machines.map(({ id }) => id));
      return world.atlas.haveMajorities((voter) => there.has(voter));
    };
    if (!isEnough(whole)) return [];
    if (this.isChanging() && !this.isOnlyJoint()) return this.alsoJoining(whole);
    if (takesAll || isSomebodyLate) return whole;
    const least = Math.min(whole.length, majoritySize(voters.size));
    const core = random.sample(whole, random.between(least, whole.length));
    return isEnough(core) ? core : whole;
  }

  /** Whether a change of the configuration is in some log and not in force. */
  private isChanging(): boolean {
    const { latestConfig } = this.world.ghost;
    if (latestConfig !== null && (latestConfig.votersOutgoing.length > 0 || latestConfig.learners.length > 0))
      return true;
    // Those that are down may have such entries too; only they know.
    for (const { view } of this.world.machines.values()) {
      if (view === null) return this.world.machines.size > this.world.plan.members;
      if (mayHoldChange(view)) return true;
    }
    return false;
  }

  /** Whether all that is left to change is that a joint configuration is left: majorities of its halves are enough for that. */
  private isOnlyJoint(): boolean {
    const { ghost, plan } = this.world;
    const changes = plan.faults.filter(({ kind }) => kind === "x-membership" || kind === "x-wipe-and-rejoin");
    return changes.length === 1 && (ghost.latestConfig?.votersOutgoing.length ?? 0) > 0;
  }

  private alsoJoining(whole: readonly Machine[]): readonly Machine[] {
    const { world } = this;
    const others = [...world.machines.values()].filter(
      (machine) =>
        !whole.includes(machine) && machine.brokenBy === null && !world.atlas.isCharged(machine.id),
    );
    return [...whole, ...others];
  }

  /** Everybody dies now, so that all can begin at once; before it is chosen who is whole, since losses show then. */
  private fellAll(): void {
    for (const machine of this.world.machines.values()) {
      machine.kill();
      machine.disk.setLatency(twinDiskUs, twinDiskUs);
    }
  }

  /** The others keep what is wrong with them, or get something worse. */
  private abandon(machine: Machine, isGone: boolean): void {
    const { random } = this;
    switch (isGone ? 0 : random.below(4)) {
      case 0:
        machine.hold();
        machine.kill();
        break;
      case 1:
        machine.pause();
        break;
      case 2:
        machine.resume();
        this.cutOff(machine);
        break;
      default:
        machine.resume();
    }
  }

  /** For ever dumb, or deaf, or both; or deaf but for a moment now and then. */
  private cutOff(machine: Machine): void {
    const { random } = this;
    const kind = random.pick(["dumb", "deaf", "both", "hard of hearing"] as const);
    if (kind === "dumb" || kind === "both") this.cut([machine], this.othersThan(machine));
    if (kind === "deaf" || kind === "both") this.cut(this.othersThan(machine), [machine]);
    if (kind !== "hard of hearing") return;
    // Each time it has something to say that it thought of meanwhile, such as a later term.
    this.restsUntilUs = this.world.time.nowUs + (this.electWithinMs + peaceMs) * 1000;
    this.deafen(machine);
  }

  private deafen(machine: Machine): void {
    const { time } = this.world;
    const hear = this.cut(this.othersThan(machine), [machine]);
    time.after(deafMs * 1000, Priority.fault, () => {
      hear();
      time.after(hearsMs * 1000, Priority.fault, () => this.deafen(machine));
    });
  }

  private othersThan(machine: Machine): readonly Machine[] {
    return [...this.world.machines.values()].filter((other) => other !== machine);
  }

  /** Blocks links, and returns a function that restores them. */
  private cut(from: readonly Machine[], to: readonly Machine[]): () => void {
    const fault = { ...noLinkFault, isCut: true };
    const ways = from.flatMap((one) => to.map((other) => this.world.network.way(one.id, other.id)));
    for (const way of ways) way.add(fault);
    return () => {
      for (const way of ways) way.remove(fault);
    };
  }

  /** Members of the core that belong to the cluster by now. */
  private get members(): readonly Machine[] {
    const { latestConfig } = this.world.ghost;
    if (latestConfig === null) return this.core;
    const { voters, votersOutgoing, learners } = latestConfig;
    const all = new Set([...voters, ...votersOutgoing, ...learners]);
    return this.core.filter(({ id }) => all.has(id));
  }

  /**
   * A client at each healed member writes and reads until it gets a response. The error from a removed member counts as a
   * response.
   */
  private probe(machine: Machine): void {
    const { world } = this;
    const again = (): void => void world.time.after(50_000, Priority.client, () => this.probe(machine));
    const { process } = machine;
    const probe = this.probes.get(machine.id);
    if (!this.members.includes(machine)) {
      if (probe === undefined) again();
      else this.recordResponse(machine, probe);
      return;
    }
    if (process === null || process.running === null) {
      again();
      return;
    }
    const number = probe ?? this.probes.size + 1;
    if (probe === undefined) {
      this.probes.set(machine.id, number);
      world.witness.see(machine.id, { kind: "probe-called", probe: number });
    }
    const asked = world.subject.probe(process.running, machine.name, world.time.nowUs, tryMs);
    process.gate
      .orDeath(asked, () => new Error("it died"))
      .then((ok) => (ok ? this.recordResponse(machine, number) : again()), again);
  }

  private recordResponse({ id }: Machine, probe: number): void {
    this.world.witness.see(id, { kind: "probe-answered", probe });
    this.answered.add(id);
  }

  /** Whether a change that was under way at the healing has come into force since, and left the healed without a majority. */
  get isOutvoted(): boolean {
    const { configs, latestConfig } = this.world.ghost;
    if (latestConfig === null || Math.max(...configs.keys()) > this.lastIndex) return false;
    const { voters } = latestConfig;
    return this.core.filter(({ id }) => voters.includes(id)).length < majoritySize(voters.length);
  }

  /** The healed that are learners, and are to vote when they have caught up. */
  get awaitingVote(): readonly NodeId[] {
    const waits = ({ id, member }: Machine): boolean =>
      member?.members().some((listed) => listed.id === id && listed.awaitsVote) === true;
    return this.members.filter(waits).map(({ id }) => id);
  }

  /** Whether everything has come to rest. */
  get isDone(): boolean {
    if (this.world.time.nowUs < this.restsUntilUs) return false;
    if ((this.world.ghost.latestConfig?.votersOutgoing.length ?? 0) > 0) return false;
    const { members } = this;
    if (members.some(({ id }) => !this.answered.has(id)) || this.answered.size < this.probes.size)
      return false;
    if (this.world.time.nowUs < this.waitsUntilUs && members.some(hasLeases)) return false;
    const [first] = members;
    const lead = first?.view?.lead ?? none;
    const last = first?.view?.lastIndex ?? 0;
    if (first === undefined || lead === none) return false;
    const isSame = members.every(
      ({ view }) => view !== null && view.lead === lead && view.applied === last && view.lastIndex === last,
    );
    if (!isSame || this.awaitingVote.length > 0) return false;
    return new Set(members.map(({ member }) => member?.digest()?.digest)).size === 1;
  }

  /** What is missing when the time is over. */
  findings(): Verdict {
    const { members, world } = this;
    const atUs = world.time.nowUs;
    const state = members.map((machine) => this.describe(machine)).join("; ");
    const terms = members.map(({ view }) => view?.lead ?? none);
    const silent = members.filter(({ id }) => !this.answered.has(id)).map(({ name }) => name);
    const fail = (invariant: string, what: string): Verdict => ({
      kind: "liveness",
      invariant,
      atUs,
      text: `${what} among ${this.names.join(", ")}, healed: ${state}`,
    });
    if (terms.every((lead) => lead === none)) return fail("V1", "there is no leader");
    if (new Set(terms).size > 1) return fail("V2", "the members do not agree on a leader");
    if (silent.length > 0) return fail("V3", `no response from ${silent.join(", ")}`);
    return fail("V4", "the members' states do not converge");
  }

  private describe({ name, view, isUp, failure, brokenBy }: Machine): string {
    if (view === null) return `${name} ${isUp ? "starts" : `is down (${brokenBy ?? failure ?? ""})`}`;
    const { term, lead, commit, applied, lastIndex } = view;
    return `${name} term ${term} follows ${this.world.nameOf(lead)} commit ${commit} applied ${applied} last ${lastIndex}`;
  }
}

function hasLeases({ process }: Machine): boolean {
  const storeMember = process?.running?.storeMember ?? null;
  return storeMember !== null && storeMember.store.leases.size > 0;
}

/** Whether a membership change waits in a member's log to be applied. */
export function mayHoldChange(view: CoreView): boolean {
  const { applied, lastIndex } = view;
  try {
    return view.entries(applied + 1, lastIndex + 1).some(({ type }) => type !== EntryType.normal);
  } catch (error) {
    // What has rotted on the disk, and is in no cache, may have been anything.
    if (error instanceof RaftError) return true;
    throw error;
  }
}
