/**
 * A recording of a simulated run, so that the user can go back in time without running it again.
 * Recording changes neither the run nor its hash.
 */

import { MessageType, type NodeId, roleName } from "@quorate/raft";
import { decodeMessage, type Envelope } from "@quorate/transport";
import type { Machine, Observation, Simulation } from "../../index.ts";
import { describeEvent, describeFault } from "./event-descriptions.ts";

type Timed = { readonly atUs: number };

/** A line of the list of events. */
export type EventLine = Timed & { readonly text: string };

/** The end of a log: the terms of its last entries. */
export type LogEnd = { readonly lastIndex: number; readonly terms: readonly number[] };

/** A member's state from a given time on. */
export type MemberFrame = Timed & {
  readonly state: ReturnType<typeof roleName> | "learner" | "removed" | "starting" | "paused" | "down";
  readonly term: number;
  readonly commit: number;
  /** The last index that is on its disk. */
  readonly durable: number;
  readonly log: LogEnd;
  /** When the member next sends heartbeats or starts an election, unless a message arrives first. */
  readonly dueUs: number;
};

/** One member over time; `turns` are the frames at which its state or term changed. */
export type Track = { readonly name: string; readonly poses: MemberFrame[]; readonly turns: MemberFrame[] };

/** A message in flight. A lost message is drawn up to the middle of its link. */
export type Flight = Timed & {
  readonly untilUs: number;
  readonly from: string;
  readonly to: string;
  readonly kind: "heartbeat" | "entries" | "vote" | "other";
  readonly isAnswer: boolean;
  readonly isLost: boolean;
};

/** A fault over time, with the links that it blocks (`a>b`) and the members that it stopped. */
export type FaultSpan = Timed & {
  readonly id: string;
  readonly kind: string;
  untilUs: number;
  readonly cuts: string[];
  readonly victims: string[];
};

const logEntriesMax = 64;
const tickUs = 10_000;
const lostFlightUs = 20_000;
const kinds: Readonly<Partial<Record<MessageType, readonly [Flight["kind"], isAnswer: boolean]>>> = {
  [MessageType.MsgHeartbeat]: ["heartbeat", false],
  [MessageType.MsgHeartbeatResp]: ["heartbeat", true],
  [MessageType.MsgApp]: ["entries", false],
  [MessageType.MsgSnap]: ["entries", false],
  [MessageType.MsgAppResp]: ["entries", true],
  [MessageType.MsgPreVote]: ["vote", false],
  [MessageType.MsgVote]: ["vote", false],
  [MessageType.MsgPreVoteResp]: ["vote", true],
  [MessageType.MsgVoteResp]: ["vote", true],
  [MessageType.MsgReadIndexResp]: ["other", true],
};
const changesLog: ReadonlySet<Observation["kind"]> = new Set(["appended", "recovered", "snapshot-installed"]);
const changesPose: ReadonlySet<Observation["kind"]> = new Set([
  ...changesLog,
  "raft",
  "sent",
  "life",
  "log-durable",
  "config",
]);

/** How many items of a chronological list exist at a given time. */
export function countUntil(list: readonly Timed[], atUs: number): number {
  let [low, high] = [0, list.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((list[middle] as Timed).atUs <= atUs) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The last item of a chronological list at a given time. */
export function lastUntil<Item extends Timed>(list: readonly Item[], atUs: number): Item | undefined {
  return list[countUntil(list, atUs) - 1];
}

export class Recording {
  readonly faults: FaultSpan[] = [];
  readonly lines: EventLine[] = [];
  /** Each moment at which something happened, with the hash of the run up to its end. */
  readonly moments: (Timed & { hash: number })[] = [];
  /** The entry that a violated invariant concerns, if any. */
  offence: { readonly member: string; readonly index: number } | null = null;
  private readonly simulation: Simulation;
  private readonly byNode = new Map<NodeId, Track>();
  private readonly flights: Flight[] = [];
  private longestFlightUs = 0;
  /** The fault that began last. It joins `faults` only if it hits a target. */
  private begun: Recording["faults"][number] | null = null;
  private isOver = false;

  constructor(simulation: Simulation) {
    this.simulation = simulation;
    const { witness, network, machines } = simulation.world;
    for (const machine of machines.values()) this.pose(machine, true);
    witness.subscribe((observation) => this.take(observation));
    network.onFlight = (envelope, arrivesAtUs) => this.takeOff(envelope, arrivesAtUs);
  }

  get tracks(): readonly Track[] {
    return [...this.byNode.values()];
  }

  /** The members that exist at a given time. */
  membersAt(atUs: number): readonly (MemberFrame & { readonly name: string })[] {
    return this.tracks.flatMap(({ name, poses }) => {
      const pose = lastUntil(poses, atUs);
      return pose === undefined ? [] : [{ ...pose, name }];
    });
  }

  flightsAt(atUs: number): readonly Flight[] {
    const { flights } = this;
    return flights
      .slice(countUntil(flights, atUs - this.longestFlightUs), countUntil(flights, atUs))
      .filter(({ untilUs }) => untilUs > atUs);
  }

  faultsAt(atUs: number): readonly FaultSpan[] {
    return this.faults.filter((span) => span.atUs <= atUs && atUs < span.untilUs);
  }

  hashAt(atUs: number): string {
    return (lastUntil(this.moments, atUs)?.hash ?? 0).toString(16);
  }

  private take(observation: Observation): void {
    if (this.isOver) return;
    const { world, referee } = this.simulation;
    const { atUs, node, kind } = observation;
    if (this.moments.at(-1)?.atUs === atUs) this.moments.pop();
    this.moments.push({ atUs, hash: world.witness.hash.value });
    const machine = world.machine(node);
    if (machine !== undefined && changesPose.has(kind)) this.pose(machine, changesLog.has(kind));
    const text = describeEvent(observation, (id) => world.nameOf(id));
    if (text !== null) this.lines.push({ atUs, text });
    this.takeFault(observation);
    if (referee.verdict === null) return;
    this.isOver = true;
    const index = entryOf(observation);
    if (index > 0) this.offence = { member: world.nameOf(node), index };
  }

  private takeFault(observation: Observation): void {
    const { world } = this.simulation;
    const { atUs } = observation;
    if (observation.kind === "fault") {
      const { id, what: kind, on } = observation;
      if (on) this.begun = { id, kind, atUs, untilUs: Number.POSITIVE_INFINITY, cuts: [], victims: [] };
      else for (const span of this.faults) if (span.id === id) span.untilUs = atUs;
      const text = describeFault(this.faults.findLast((span) => span.id === id)?.kind ?? kind, on);
      if (text !== null) this.lines.push({ atUs, text });
    }
    // A fault's effects are observed at the moment it begins.
    const span = this.begun;
    if (span?.atUs !== atUs) return;
    if (observation.kind === "fault-hit") this.faults.push(span);
    if (observation.kind === "life") span.victims.push(world.nameOf(observation.node));
    if (observation.kind === "ways" && observation.on && observation.isCut === true)
      span.cuts.push(...observation.ways.map((way) => way.map((id) => world.nameOf(id)).join(">")));
  }

  private pose(machine: Machine, hasNewLog: boolean): void {
    const { ghost, time } = this.simulation.world;
    const { id, name, view } = machine;
    const track = this.byNode.get(id) ?? { name, poses: [], turns: [] };
    this.byNode.set(id, track);
    const before = track.poses.at(-1);
    const known = ghost.nodes.get(id);
    const lastIndex = known?.log.lastIndex ?? 0;
    const length = Math.min(lastIndex, logEntriesMax);
    const termAt = (_: unknown, place: number): number => {
      const index = lastIndex - length + 1 + place;
      return known?.log.term(index) || (ghost.committed[index]?.term ?? 0);
    };
    const pose: MemberFrame = {
      atUs: time.nowUs,
      state: stateOf(machine),
      term: view?.term ?? before?.term ?? 0,
      commit: view?.commit ?? before?.commit ?? 0,
      durable: known?.durable.log.lastIndex ?? 0,
      log:
        hasNewLog || before === undefined ? { lastIndex, terms: Array.from({ length }, termAt) } : before.log,
      dueUs: time.nowUs + (view?.ticksToEvent() ?? Number.POSITIVE_INFINITY) * tickUs,
    };
    if (before?.atUs === pose.atUs) track.poses.pop();
    track.poses.push(pose);
    if (before?.state !== pose.state || before.term !== pose.term) track.turns.push(pose);
  }

  private takeOff({ kind: carrier, from, to, payload }: Envelope, arrivesAtUs: number | null): void {
    if (carrier !== "message" && carrier !== "snapshot") return;
    const { world } = this.simulation;
    const [kind, isAnswer] = kinds[decodeMessage(payload).type] ?? ["other", false];
    const atUs = world.time.nowUs;
    const untilUs = arrivesAtUs ?? atUs + lostFlightUs;
    const isLost = arrivesAtUs === null || world.network.way(from, to).isCut;
    this.longestFlightUs = Math.max(this.longestFlightUs, untilUs - atUs);
    this.flights.push({
      atUs,
      untilUs,
      from: world.nameOf(from),
      to: world.nameOf(to),
      kind,
      isAnswer,
      isLost,
    });
  }
}

function stateOf({ id, isUp, isPaused, view }: Machine): MemberFrame["state"] {
  if (!isUp) return "down";
  if (isPaused) return "paused";
  if (view === null || view.config.voters.length === 0) return "starting";
  const { voters, votersOutgoing, learners } = view.config;
  if (voters.includes(id) || votersOutgoing.includes(id)) return roleName(view.role);
  return learners.includes(id) ? "learner" : "removed";
}

/** 0: the violation concerns no entry. */
function entryOf(observation: Observation): number {
  switch (observation.kind) {
    case "applied":
      return observation.entry.index;
    case "appended":
      return observation.entries[0]?.index ?? 0;
    case "log-writing":
      return observation.write.entries[0]?.index ?? 0;
    case "recovered":
      return observation.lastIndex + 1;
    case "sent":
      return observation.message.type === MessageType.MsgAppResp ? observation.message.index : 0;
    case "raft":
      return observation.event.kind === "commit-advanced" ? observation.event.commit : 0;
    default:
      return 0;
  }
}
