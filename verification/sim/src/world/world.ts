/**
 * The world of one run: the machines, network and time, built from a plan and its seed.
 */

import type { NodeId } from "@quorate/raft";
import { SimNetwork } from "@quorate/testkit/machine";
import { type RandomStream, RandomStreams } from "@quorate/testkit/random";
import { Priority, VirtualTime } from "@quorate/testkit/virtual-time";
import { Ghost } from "../observe/ghost.ts";
import { Situations } from "../observe/situations.ts";
import { Witness } from "../observe/witness.ts";
import { isBeyond } from "../plan/contract.ts";
import { memberName, type Plan } from "../plan/plan.ts";
import { FaultAtlas } from "./fault-atlas.ts";
import { type ListenToProcess, Machine, type MachineScript } from "./machine.ts";
import type { LogSettings, MachineOwnSettings, MachineSettings, ServerSubject, Subject } from "./subject.ts";

const segmentBytesDefault = 64 * 1024;
const sessionsMaxDefault = 10_000;

/** The whole state of a simulated run. Faults and users of plugins get it to act on. */
export class World {
  /** The members that a fault has asked to remove or replace. @internal */
  readonly requestedRemovals = new Set<NodeId>();
  readonly plan: Plan;
  readonly subject: Subject | ServerSubject;
  readonly time = new VirtualTime();
  readonly streams: RandomStreams;
  readonly random: RandomStream;
  readonly witness: Witness;
  readonly ghost: Ghost;
  readonly situations: Situations;
  readonly atlas: FaultAtlas;
  readonly network: SimNetwork;
  readonly settings: Omit<MachineSettings, keyof MachineOwnSettings>;
  readonly logSettings: LogSettings;
  /** The size of a log segment, as in `logSettings`. */
  readonly segmentBytes: number;
  readonly pingMs: number | null;
  /** Sessions that members keep. */
  readonly sessionsMax: number;
  readonly listen: ListenToProcess | null;
  /** Everything that ever was, by name. */
  readonly machines = new Map<string, Machine>();
  /** Whether a machine that ended by itself is started again. */
  restartsAfterMs: number | null = 300;
  /** Told when a member takes part. */
  onRunning: (machine: Machine) => void = () => undefined;
  private readonly byId = new Map<NodeId, Machine>();
  /** The most recently requested machine, which is usually requested again. */
  private recent: Machine | undefined;

  constructor(plan: Plan, subject: Subject | ServerSubject, listen: ListenToProcess | null = null) {
    this.listen = listen;
    this.plan = plan;
    this.subject = subject;
    this.streams = new RandomStreams(plan.seed);
    this.random = this.streams.stream("world");
    this.witness = new Witness(() => this.time.nowUs);
    this.ghost = new Ghost((node) => this.machine(node)?.view ?? null);
    this.atlas = new FaultAtlas(
      this.ghost,
      () => this.halves(),
      () => this.waiting(),
      isBeyond(plan, "disk"),
    );
    this.network = new SimNetwork(this.time, this.streams, {
      topology: plan.topology,
      places: plan.members,
      latency: plan.latency,
      gateOf: (node) => this.machine(node)?.process?.gate ?? null,
    });
    const {
      segmentBytes = segmentBytesDefault,
      log,
      pingMs = null,
      ...settings
    } = plan.settings as MachineSettings;
    this.settings = settings;
    this.segmentBytes = segmentBytes;
    this.logSettings = { ...log, segmentBytes };
    this.pingMs = pingMs;
    this.sessionsMax = settings.limits?.sessionsMax ?? sessionsMaxDefault;
    this.situations = new Situations(this.witness, this.sessionsMax);
    for (let place = 0; place < plan.members; place++) this.add(memberName(place), place, false);
  }

  /** Adds a machine. One that joins must also be added to the cluster's membership. */
  add(name: string, place: number, joins: boolean): Machine {
    return this.register(new Machine(this, { name, place, joins, script: null }));
  }

  /** Adds a machine that a test controls. @internal */
  addScripted(name: string, script: MachineScript): Machine {
    return this.register(new Machine(this, { name, place: 0, joins: false, script }));
  }

  private register(machine: Machine): Machine {
    this.machines.set(machine.name, machine);
    this.byId.set(machine.id, machine);
    this.recent = machine;
    return machine;
  }

  /** Starts all members, a little apart. */
  start(): void {
    for (const machine of this.machines.values())
      this.time.after(this.random.below(20_000), Priority.fault, () => machine.start());
  }

  machine(id: NodeId): Machine | undefined {
    if (this.recent?.id !== id) this.recent = this.byId.get(id);
    return this.recent;
  }

  /** Name of a member, for people. */
  nameOf(id: NodeId): string {
    return this.byId.get(id)?.name ?? (id === 0 ? "" : String(id));
  }

  /** `host:port` of the members that a machine is told of: those of the beginning, or, if it joins, those that vote now. */
  peersOf({ name, joins }: Machine): Record<string, string> {
    const voters = new Set(this.voters());
    const named = [...this.machines.values()].filter((machine) =>
      joins ? machine.name === name || voters.has(machine.id) : !machine.joins,
    );
    return Object.fromEntries(named.map((machine) => [machine.name, addressOf(machine.name)]));
  }

  /** Voters of the latest configuration, or those that the cluster begins with. */
  voters(): readonly NodeId[] {
    const { latestConfig } = this.ghost;
    if (latestConfig === null)
      return [...this.machines.values()].slice(0, this.plan.members).map(({ id }) => id);
    return [...new Set([...latestConfig.voters, ...latestConfig.votersOutgoing])];
  }

  /**
   * Every half of every configuration that is in force somewhere, as far as its voters go by it: majorities of all of them
   * may be needed before everybody has the latest.
   */
  halves(): readonly (readonly NodeId[])[] {
    const voters = this.voters();
    const acting = voters.filter((id) => !this.atlas.isCharged(id));
    const configs = acting
      .map((id) => this.ghost.nodes.get(id)?.config ?? null)
      .concat(this.ghost.latestConfig);
    const halves = configs.flatMap((config) =>
      config === null ? [] : [config.voters, config.votersOutgoing],
    );
    return [voters, ...halves].filter((half) => half.length > 0);
  }

  /** Those that do not vote, but may come to: learners, and newcomers that no configuration has had yet. */
  waiting(): readonly NodeId[] {
    const { latestConfig, configs } = this.ghost;
    const known = new Set<NodeId>();
    for (const { voters, votersOutgoing, learners } of configs.values())
      for (const id of [...voters, ...votersOutgoing, ...learners]) known.add(id);
    const newcomers = [...this.machines.values()].filter(({ id, joins }) => joins && !known.has(id));
    return [...(latestConfig?.learners ?? []), ...newcomers.map(({ id }) => id)];
  }

  /** A process ended by itself. */
  onEnded(machine: Machine): void {
    if (this.restartsAfterMs === null) return;
    this.time.after(this.restartsAfterMs * 1000, Priority.fault, () => machine.start());
  }
}

/** Where a machine is reached. */
export function addressOf(name: string): string {
  return `${name}:7000`;
}
