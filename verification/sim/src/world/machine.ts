/**
 * One machine: its persistent clocks and disks, and its process, which can be killed, paused and restarted. The process
 * runs the production member and store.
 */

import { toError } from "@quorate/foundation";
import {
  clusterIdOf,
  type LogPlace,
  type Member,
  type MemberLog,
  memberIdOf,
  type SourcedEvent,
} from "@quorate/member";
import type { CoreView, NodeId, Random } from "@quorate/raft";
import { LogStore, StorageError, type Volume } from "@quorate/storage";
import type { SimNetwork } from "@quorate/testkit/machine";
import { MachineClock, StateDisk } from "@quorate/testkit/machine";
import { ProcessGate, resumeProcess } from "@quorate/testkit/process-gate";
import type { RandomStream, RandomStreams } from "@quorate/testkit/random";
import { Priority, type VirtualTime } from "@quorate/testkit/virtual-time";
import type { MemoryTransport } from "@quorate/transport";
import type { Ghost } from "../observe/ghost.ts";
import type { LifecycleEvent, Seen } from "../observe/observation.ts";
import { viewMember, watchEvents, watchLog, watchTransport } from "../observe/watched-member.ts";
import type { Witness } from "../observe/witness.ts";
import type { Plan } from "../plan/plan.ts";
import { drawStorageTuning } from "../plan/settings.ts";
import type { FaultAtlas } from "./fault-atlas.ts";
import { type DiskScript, MachineDisk } from "./machine-disk.ts";
import type {
  LogSettings,
  MachineOwnSettings,
  MachineSettings,
  Running,
  ServerSubject,
  Subject,
  SubjectSettings,
} from "./subject.ts";

/** Where a machine's disk has the log. */
export const logDirectory = "log";
const token = "quorate";
/** After so many writes a member has all but forgotten how long earlier ones took. */
const measuredWrites = 48;
/** One in so many starts finds an interrupted migration. */
const migrationOdds = 8;
/** How much later than one founder the others may store their first state. */
const storingUs = 1_000_000;

/** What a scripted test decides about a machine, in place of the seed. Its clock begins at the world's time. */
export type MachineScript = DiskScript & {
  readonly id: NodeId;
  /** Whether a commit that is in progress when the process dies takes effect. */
  landsCommit(): boolean;
  /** The account of the log's volume, for a process that starts. */
  logVolume(): Volume | null;
};

/** How a machine begins. */
type MachineRole = {
  readonly name: string;
  /** Where it stands in the topology. */
  readonly place: number;
  /** Whether it was added to a running cluster. */
  readonly joins: boolean;
  /** @internal */
  readonly script: MachineScript | null;
};

/** A process that runs, or starts. */
export type Process = {
  readonly gate: ProcessGate;
  /** Null for a whole server, which uses sockets. */
  readonly transport: MemoryTransport | null;
  readonly listener: ProcessListener | null;
  /** Null until it takes part. */
  running: Running | null;
  view: CoreView | null;
  /** Why it exits by itself. @internal */
  error?: Error;
};

/** Receives all events of a member's process, as its logger does. */
export type ProcessListener = {
  /** An event of the member, its Raft core, its links or its store. */
  readonly event: (told: { readonly source: string; readonly event: { readonly kind: string } }) => void;
  /** The process exited unexpectedly. */
  readonly ended: (message: string) => void;
  /** A line that a whole server writes to its log. */
  readonly line?: (
    level: "debug" | "info" | "warn" | "error",
    message: string,
    fields?: Readonly<Record<string, unknown>>,
  ) => void;
};

/** A process that is starting. */
export type BegunProcess = {
  readonly name: string;
  readonly id: NodeId;
  /** The `host:port` of each configured peer. */
  readonly peers: Readonly<Record<string, string>>;
  /** Whether the member joins an existing cluster. */
  readonly joins: boolean;
  /** The machine's monotonic and wall clocks. */
  readonly nowMs: () => number;
  readonly wallNowMs: () => number;
  /** The members that a whole server knows. Their IDs differ from those of their machines. */
  readonly members?: () => readonly { readonly id: NodeId; readonly name: string }[];
};

/** Called for every process that starts. Must neither change anything nor throw. */
export type ListenToProcess = (process: BegunProcess) => ProcessListener;

/** What is wrong with the way between all clients and one machine. */
type ClientLink = {
  /** The number of faults that block its requests, and its responses. */
  cutsTo: number;
  cutsFrom: number;
  delayUs: number;
};

/** What a machine needs of the world that it is in. */
type Environment = {
  readonly plan: Pick<Plan, "diskUs" | "faults">;
  readonly time: VirtualTime;
  readonly streams: RandomStreams;
  readonly network: SimNetwork;
  readonly witness: Witness;
  readonly ghost: Ghost;
  readonly atlas: FaultAtlas;
  /** What its member replicates. */
  readonly subject: Subject | ServerSubject;
  readonly settings: Omit<MachineSettings, keyof MachineOwnSettings>;
  readonly logSettings: LogSettings;
  /** Null: the transport's default. */
  readonly pingMs: number | null;
  /** Null: nobody listens. */
  readonly listen: ListenToProcess | null;
  /** `host:port` of the members that it is told of. */
  peersOf(machine: Machine): Record<string, string>;
  /** Its member takes part. */
  onRunning(machine: Machine): void;
  /** Its process ended by itself. */
  onEnded(machine: Machine): void;
};

/** A machine, whether a process runs on it or not. */
export class Machine {
  readonly name: string;
  readonly id: NodeId;
  readonly place: number;
  /** Whether it was added to a running cluster. */
  readonly joins: boolean;
  readonly clock: MachineClock;
  disk: MachineDisk;
  state: StateDisk;
  readonly clientLink: ClientLink = { cutsTo: 0, cutsFrom: 0, delayUs: 0 };
  process: Process | null = null;
  /** An offline tool that uses the disk while no member runs. A power failure ends it. */
  tool: ProcessGate | null = null;
  /** False from a loss of power until a process starts. @internal */
  hasPower = true;
  /** Why it will never run again; null: it may. */
  brokenBy: string | null = null;
  /** Whether it has taken part: a new member does so only when enough others say that they never heard of it. */
  hasBegun = false;
  /** Faults that keep it down. */
  private holds = 0;
  private startedAtUs = 0;
  private endedAtUs = -1;
  private readonly world: Environment;
  private readonly random: RandomStream;
  private readonly script: MachineScript | null;
  private life = 0;
  private hasDiscarded = false;
  private firstRanAtUs = 0;
  private errorsAtStart = 0;
  private lastFailure: string | null = null;

  constructor(world: Environment, role: MachineRole) {
    const { name, place, joins, script } = role;
    this.world = world;
    this.name = name;
    this.place = place;
    this.joins = joins;
    this.script = script;
    this.id = script?.id ?? memberIdOf(token, name);
    const { time, streams } = world;
    this.random = streams.stream(`life ${name}`);
    const clockRandom = streams.stream(`clock ${name}`);
    this.clock = new MachineClock(time, clockRandom, script === null ? clockRandom.below(1_000_000) : 0);
    [this.disk, this.state] = this.emptyDisks();
    world.network.place(this.id, place);
  }

  private emptyDisks(): [MachineDisk, StateDisk] {
    const { time, streams, plan } = this.world;
    const stateRandom = streams.stream(`state ${this.name}`);
    // Scripts aim their faults at separate syncs.
    const hasDurableWrites = this.script === null && usesDurableWrites(streams);
    const disk = new MachineDisk(time, streams.stream(`disk ${this.name}`), plan.diskUs, hasDurableWrites);
    disk.script = this.script;
    return [
      disk,
      new StateDisk((callback, slowByUs, isEmpty = false) => {
        const usualUs = stateRandom.delayUs(plan.diskUs.minUs, plan.diskUs.meanUs) * 2;
        // A restore pauses with an empty commit after each step, which only passes through LMDB's thread (seed 2101817).
        const emptyUs = 300;
        time.after((isEmpty ? emptyUs : usualUs) + slowByUs, Priority.disk, callback);
      }),
    ];
  }

  // --- what is there

  get isUp(): boolean {
    return this.process !== null;
  }

  /** Whether a fault keeps it down. @internal */
  get isHeld(): boolean {
    return this.holds > 0 && !this.isUp;
  }

  /** Whether a process has run for some time since `atUs`. @internal */
  ranAfter(atUs: number): boolean {
    return this.endedAtUs > atUs || (this.isUp && Math.max(atUs, this.startedAtUs) < this.world.time.nowUs);
  }

  get isPaused(): boolean {
    return this.process?.gate.isPaused ?? false;
  }

  /** The member, if its process takes part; it may be stopped at the moment. */
  get member(): Member<unknown> | null {
    return this.process?.running?.member ?? null;
  }

  /** A look into the running core. */
  get view(): CoreView | null {
    return this.process?.view ?? null;
  }

  see(seen: Seen): void {
    this.world.witness.see(this.id, seen);
  }

  private seeLife(what: LifecycleEvent, detail = "", isCharged = true): void {
    this.see({ kind: "life", what, detail, isCharged });
  }

  // --- life

  /** Starts a process, unless one runs, or something keeps it down. */
  start(): void {
    if (this.isUp || this.holds > 0 || this.brokenBy !== null) return;
    const { world } = this;
    this.life++;
    this.startedAtUs = world.time.nowUs;
    this.hasPower = true;
    this.errorsAtStart = this.disk.errors;
    const gate = new ProcessGate();
    const { subject } = world;
    if ("launch" in subject) {
      const process: Process = { gate, transport: null, listener: null, running: null, view: null };
      this.process = process;
      this.seeLife("started");
      this.supervise(process, subject.launch(this, gate));
      return;
    }
    const clock = this.clock.attach(gate);
    const wallNow = (): number => this.clock.wallNowMs();
    const transport = world.network.attach({
      self: this.id,
      incarnation: this.life,
      clock,
      wallNow: () => this.clock.servedNowMs(),
      // Links that are pinged rarely may be silent for longer.
      ...(world.pingMs === null
        ? {}
        : { limits: { heartbeatMs: world.pingMs, silenceMs: 15 * world.pingMs } }),
    });
    const listener = world.listen?.(this.describeProcess()) ?? null;
    const process: Process = { gate, transport, listener, running: null, view: null };
    this.process = process;
    this.seeLife("started");
    const see = (seen: Seen): void => {
      if (gate.isAlive) this.see(seen);
    };
    const tell = watchEvents(see, () => process.view);
    const random = world.streams.stream(`member ${this.name} ${this.life}`);
    let writes = 0;
    const settings: SubjectSettings = {
      ...world.settings,
      name: this.name,
      token,
      peers: world.peersOf(this),
      join: this.joins,
      messageEvents: false,
      onEvent: (event) => {
        tell(event);
        this.seeReplicated(event);
        if (event.event.kind === "disk-write" && ++writes % measuredWrites === 0)
          see({ kind: "links-measured", slowestMs: slowestLinkMs(transport) });
        if (gate.isAlive) listener?.event(event);
      },
    };
    const storage = world.streams.stream(`storage ${this.name} ${this.life}`);
    const storageTuning = drawStorageTuning(storage);
    const starting = subject.start(settings, {
      clock,
      wallNow,
      random: { below: (bound) => random.below(bound) } satisfies Random,
      transport: watchTransport(transport, see),
      logPlace: this.logPlace(gate, see),
      storageTuning,
      attachBackend: () => {
        if (storage.below(migrationOdds) === 0)
          this.state.interruptMigration(storageTuning, storage.below(8));
        return this.state.attach(gate);
      },
      onStoreEvent: (event) => {
        if (event.kind !== "flushed") see({ kind: "store", event });
        if (gate.isAlive) listener?.event({ source: "store", event });
      },
      onMember: (member) => this.takesPart(process, member),
      see,
      monotonicNowMs: () => this.clock.now(),
    });
    this.supervise(process, starting);
  }

  private supervise(process: Process, starting: Promise<Running>): void {
    starting.then(
      (running) => this.begun(process, running),
      (error: unknown) => this.ended(process, error),
    );
  }

  private describeProcess(): BegunProcess {
    const { name, id, joins, clock } = this;
    const peers = this.world.peersOf(this);
    return { name, id, joins, peers, nowMs: () => clock.now(), wallNowMs: () => clock.servedNowMs() };
  }

  private takesPart(process: Process, member: Member<unknown>): void {
    if (this.process !== process || process.view !== null) return;
    if (!this.hasBegun) this.firstRanAtUs = this.world.time.nowUs;
    this.hasBegun = true;
    process.view = viewMember(member);
  }

  private begun(process: Process, running: Running): void {
    if (this.process !== process) return;
    const { member } = running;
    process.running = running;
    this.takesPart(process, member);
    this.seeLife("running");
    this.seeDigest(member, "start");
    void member.failed.then((error) => this.failed(process, error));
    this.world.onRunning(this);
  }

  private failed(process: Process, error: unknown): void {
    const restarting = this.process === process ? process.running?.restart?.() : null;
    if (!restarting) return this.ended(process, error);
    process.running = null;
    process.view = null;
    return this.supervise(process, restarting);
  }

  /** Where states of members can be compared as a whole: when snapshots are made, and taken over. */
  private seeReplicated({ source, event }: SourcedEvent): void {
    if (source !== "member") return;
    if (event.kind !== "snapshot-begun" && event.kind !== "snapshot-restored") return;
    if (this.process?.gate.isAlive === true && this.member !== null)
      this.seeDigest(this.member, event.kind === "snapshot-begun" ? "made" : "restored");
  }

  private seeDigest(member: Member<unknown>, by: "start" | "made" | "restored"): void {
    const replicated = member.digest();
    if (replicated === null) return;
    const { applied: index, digest } = replicated;
    this.see({ kind: "replicated", index, digest, by, incarnation: member.logAccess.incarnation() ?? 0 });
  }

  /** It ended by itself: the process exits, and something starts it again if that can help. */
  private ended(process: Process, cause: unknown): void {
    if (this.process !== process) return;
    const error = toError(cause);
    process.error = error;
    const isUnused = hasCode(toError(error.cause), "other-incarnation") && this.mayDiscard(process);
    const isCharged =
      isUnused ||
      this.disk.errors > this.errorsAtStart ||
      this.world.atlas.isCharged(this.id) ||
      (hasCode(error, "removed") && this.world.ghost.wasRemoved(this.id));
    this.world.time.after(0, Priority.fault, () => {
      if (this.process !== process) return;
      this.end(() => this.disk.kill((loss) => this.world.atlas.judge(this.id, loss)));
      this.lastFailure = error.message;
      if (isHopeless(error)) this.brokenBy = error.message;
      this.seeLife("ended", error.message, isCharged);
      if (isUnused) {
        this.hasDiscarded = true;
        this.wipe();
      }
      process.listener?.ended(error.message);
      this.world.onEnded(this);
    });
  }

  /**
   * Whether the machine deletes a founder's first state, as a server does when the others have bootstrapped again without it. Only faults
   * during the bootstrap lead to that, and only once.
   */
  private mayDiscard({ transport }: Process): boolean {
    const { plan, ghost } = this.world;
    const { log, durable } = ghost.nodes.get(this.id) ?? {};
    const isEmpty = log?.lastIndex === 1 && durable?.log.lastIndex === 1;
    const hadFault = plan.faults.some(({ atMs }) => atMs * 1000 < this.firstRanAtUs + storingUs);
    return transport !== null && isEmpty && hadFault && !this.hasDiscarded;
  }

  /** The process is killed; what it wrote stays. */
  kill(): void {
    if (!this.isUp) return;
    this.end(() => this.disk.kill((loss) => this.world.atlas.judge(this.id, loss)));
    this.seeLife("killed");
  }

  /** The power fails; so many percent of what was not synced stays, or parts of it. */
  losePower(keepsPercent: number): void {
    const wasUp = this.isUp;
    this.hasPower = false;
    this.end(() => this.disk.losePower(keepsPercent, (loss) => this.world.atlas.judge(this.id, loss)));
    if (wasUp) this.seeLife("crashed");
  }

  /** Keeps it down until {@link release} was called as often. */
  hold(): void {
    this.holds++;
  }

  release(): void {
    this.holds--;
    if (this.holds === 0) this.start();
  }

  /** The machine is gone for good, with everything on it. */
  destroy(): void {
    this.kill();
    this.brokenBy = "it was wiped";
    this.seeLife("wiped");
  }

  /** Replaces the disks of a machine that is down with empty ones. @internal */
  wipe(): void {
    [this.disk, this.state] = this.emptyDisks();
    this.hasBegun = false;
    this.seeLife("wiped");
  }

  private end(endDisk: () => void): void {
    const { process } = this;
    this.process = null;
    process?.gate.die();
    this.tool?.die();
    endDisk();
    // Whether a commit in progress took effect is unknown until the next start.
    this.state.die(this.script?.landsCommit() ?? this.random.chance(500_000));
    if (process === null) return;
    this.endedAtUs = this.world.time.nowUs;
    void process.transport?.close();
    this.world.network.dropConnections(this.id);
  }

  // --- SIGSTOP and SIGCONT

  pause(): void {
    if (this.process === null || this.process.gate.isPaused) return;
    this.process.gate.pause();
    this.seeLife("paused");
  }

  resume(): void {
    const { process } = this;
    if (process === null || !process.gate.isPaused) return;
    this.seeLife("resumed");
    resumeProcess(process.gate, this.world.time);
  }

  /** Hands something that comes from outside to the process; false if there is none. */
  arrive(callback: () => void): boolean {
    if (this.process === null) return false;
    this.process.gate.enter("arrivals", callback);
    return true;
  }

  /** Why it ended by itself last time. */
  get failure(): string | null {
    return this.lastFailure;
  }

  // --- log

  private logPlace(gate: ProcessGate, see: (seen: Seen) => void): LogPlace {
    const volume = this.script?.logVolume();
    const place = LogStore.place(this.disk.attach(gate), logDirectory, {
      identity: { clusterId: clusterIdOf(token), memberId: this.id },
      ...this.world.logSettings,
      ...(volume && { volume }),
      now: () => this.clock.now(),
      events: (event) => {
        if (event.kind === "segment-begun") see({ kind: "log-rolled", segment: event.id });
      },
    });
    const watch = (log: LogStore): MemberLog => {
      this.disk.logOpened();
      return watchLog(log, {
        see,
        orDeath: (call) => gate.orDeath(call, () => new Error(`${this.name} died`)),
        isCharged: () => this.world.atlas.isCharged(this.id),
        mayLack: () => this.world.atlas.mayLack(this.id),
        isOnPlatter: () => this.disk.isLogWhole,
        isSnapshotOnPlatter: (metadata) => this.disk.isSnapshotWhole(metadata),
        onWriting: (lastIndex) => {
          this.disk.writingIndex = lastIndex;
        },
      });
    };
    return {
      async open() {
        const log = await place.open();
        return log === null ? null : watch(log);
      },
      create: async () => watch(await place.create()),
    };
  }
}

/** One draw for all machines of a run: most runs write as on Linux (O_DSYNC), the others as on macOS and Windows. */
export function usesDurableWrites(streams: RandomStreams): boolean {
  return streams.stream("durable writes").chance(750_000);
}

function slowestLinkMs(transport: MemoryTransport): number {
  const links = [...transport.peers()].map((peer) => transport.stats(peer));
  return Math.max(0, ...links.map((link) => (link?.srttMs ?? 0) + 4 * (link?.rttvarMs ?? 0)));
}

/** Whether starting again cannot help: what was acknowledged is lost, or the member was removed. */
function isHopeless(error: Error): boolean {
  if (error instanceof StorageError) return error.code === "corrupt";
  return hasCode(error, "refused");
}

function hasCode(error: Error, code: string): boolean {
  return "code" in error && error.code === code;
}
