/**
 * The testbed in virtual time. Servers start from their flags through the daemon's composition root, on the simulator's machines, so the
 * simulator's faults apply to them unchanged.
 */

import type { Bucket } from "@quorate/archive";
import type { MemoryBudget } from "@quorate/budget";
import { readSettings } from "@quorate/daemon";
import { InitHandler, type Server, startSimulatedServer, supervise } from "@quorate/daemon/assembly";
import { readArguments } from "@quorate/daemon/config";
import { ChannelConnection } from "@quorate/etcd-client/channel";
import type { Clock } from "@quorate/foundation";
import type { Member, MemberEvent } from "@quorate/member";
import { type AuditRecord, auditLine } from "@quorate/server";
import {
  attachHostDisk,
  type BegunProcess,
  JournalBackend,
  type ListenToProcess,
  type Machine,
  MachineClock,
  MachineDisk,
  memberName,
  noLinkFault,
  type Plan,
  Priority,
  ProcessGate,
  type ProcessListener,
  type RandomStream,
  type RecordDamage,
  type Running,
  World,
} from "@quorate/sim";
import { DataPaths, DiskError, MemoryDisk } from "@quorate/storage";
import type { StoreHost } from "@quorate/store-member/node";
import { resumeProcess } from "@quorate/testkit/process-gate";
import {
  type Application,
  founderFlags,
  type Infrastructure,
  type ServerMachine,
  type Testbed,
} from "@quorate/testkit/testbed";
import type { Recorder } from "../run/round.ts";
import { GrpcChannel } from "./grpc-channel.ts";
import { PauseCheck } from "./pause-check.ts";
import { type BucketUser, SimulatedBuckets } from "./simulated-buckets.ts";
import { retransmitUs, TcpNetwork } from "./tcp.ts";
import { drawThresholds } from "./thresholds.ts";

/** Machines beyond the founders, for new members. */
const spareMachines = 3;
/** Small segments make logs roll over within a run. */
const segmentBytes = 64 * 1024;

/** An application with the parts that faults act on. */
export type SimulatedApplication = Application & {
  readonly gate: ProcessGate;
  readonly machineClock: MachineClock;
  readonly disk: MachineDisk;
};

export class SimulatedTestbed implements Testbed, Infrastructure {
  readonly isSimulated = true;
  readonly infrastructure: Infrastructure = this;
  readonly world: World;
  readonly tcp: TcpNetwork;
  readonly buckets: SimulatedBuckets;
  readonly clock: Clock;
  readonly machines: readonly SimulatedMachine[];
  /** The applications that are running. */
  readonly applications = new Set<SimulatedApplication>();
  readonly recorder: Recorder;
  /** Receives the servers' log lines; null if nobody reads them. */
  readonly log: ((source: string, text: string) => void) | null;
  /** The `host:port` addresses of each name. Any other name is an IP address. */
  private readonly dns = new Map<string, readonly string[]>();
  private readonly byIp = new Map<string, Machine>();
  private readonly disconnectedIps = new Set<string>();
  private readonly isolatedIps = new Set<string>();
  private readonly separatedIps = new Set<ReadonlySet<string>>();
  private readonly random: RandomStream;
  /** Each process, by its clock. */
  private readonly bucketUsers = new WeakMap<object, BucketUser>();
  private readonly trueClock: MachineClock;
  private wallErrorMs = 0;
  private processes = 0;
  private lookUpMs = 0;

  constructor(plan: Plan, recorder: Recorder, log: SimulatedTestbed["log"], listen: ListenToProcess | null) {
    const launch = ({ name }: { readonly name: string }, gate: ProcessGate): Promise<Running> =>
      (this.machines.find((one) => one.name === name) as SimulatedMachine).launch(gate);
    const world = new World(plan, { launch, probe: async () => false }, listen);
    const { time, streams } = world;
    this.world = world;
    this.recorder = recorder;
    this.log = log;
    this.random = streams.stream("tcp");
    this.tcp = new TcpNetwork(time, this.random, (from, to) => this.route(from, to));
    this.clock = {
      now: () => time.nowUs / 1000,
      setTimer(callback, delayMs) {
        const entry = time.after(delayMs * 1000, Priority.client, callback);
        return () => time.cancel(entry);
      },
      defer: (callback) => void time.after(0, Priority.client, callback),
    };
    this.buckets = new SimulatedBuckets(this.clock, streams.stream("buckets"));
    this.trueClock = new MachineClock(time, this.random, 0);
    for (let spare = 0; spare < spareMachines; spare++)
      world.add(memberName(plan.members + spare), spare % plan.members, true);
    this.machines = [...world.machines.values()].map(
      (machine, at) => new SimulatedMachine(this, machine, `10.0.0.${at + 1}`),
    );
    for (const one of this.machines) {
      this.byIp.set(one.ip, one.machine);
      for (const [flag, value] of founderFlags(one, this.machines.slice(0, plan.members)))
        one.flags.set(flag, value);
      for (const [flag, value] of Object.entries(plan.settings)) one.flags.set(flag, String(value));
    }
    world.witness.subscribe(
      (seen) => {
        if (seen.kind !== "life") return;
        const one = this.machines.find(({ machine }) => machine.id === seen.node) as SimulatedMachine;
        log?.(one.name, `${seen.what} ${seen.detail}`);
        if (seen.what === "ended") one.noteExit(seen.detail, seen.isCharged);
      },
      ["life"],
    );
  }

  startApplication(
    name: string,
    place: Partial<Pick<SimulatedApplication, "ip" | "disk">> = {},
  ): SimulatedApplication {
    const { time, streams, plan } = this.world;
    const number = ++this.processes;
    const random = streams.stream(`application ${name} ${number}`);
    const ip = place.ip ?? `10.1.${number >> 8}.${number & 0xff}`;
    const gate = new ProcessGate();
    const machineClock = new MachineClock(time, random, random.below(1_000_000));
    const disk = place.disk ?? new MachineDisk(time, random, plan.diskUs);
    const host = this.makeHost(ip, gate, machineClock, disk);
    const clock = host.clock;
    const pauses = new PauseCheck(name, clock, this.recorder);
    let port = 8000;
    const application: SimulatedApplication = {
      ...{ name, ip, host, clock, gate, machineClock, disk, directory: "home", reservePort: () => ++port },
      clientSeams: ({ keepaliveTimeMs = 10_000, keepaliveTimeoutMs = 5000 }) => ({
        clock: {
          now: () => clock.now(),
          setTimer: (callback, delayMs) => clock.setTimer(callback, delayMs),
          defer: (callback) => clock.defer(callback),
          wallNow: host.wallNow,
        },
        random: () => random.next() / 2 ** 32,
        dial: (url) =>
          pauses.observe(
            new ChannelConnection(url, {
              clock,
              openChannel(listener) {
                const { hostname, port: remotePort } = new URL(url);
                const socket = host.sockets.connect({ host: hostname, port: Number(remotePort) });
                return new GrpcChannel(socket, clock, { keepaliveTimeMs, keepaliveTimeoutMs }, listener);
              },
            }),
          ),
      }),
      pause() {
        pauses.notePause();
        gate.pause();
        return () => {
          pauses.noteResume();
          resumeProcess(gate, time);
        };
      },
      kill: () => {
        if (this.applications.delete(application)) gate.die();
      },
      isAlive: () => gate.isAlive,
    };
    this.applications.add(application);
    return application;
  }

  restartApplication(
    previous: SimulatedApplication,
    keepsFiles: boolean,
    moves = false,
  ): SimulatedApplication {
    const { name, ip, disk } = previous;
    previous.kill();
    disk.kill(() => false);
    return this.startApplication(name, { ...(!moves && { ip }), ...(keepsFiles && { disk }) });
  }

  diskAfter({ disk }: SimulatedApplication): SimulatedApplication["host"]["disk"] {
    disk.kill(() => false);
    return disk.attach(new ProcessGate());
  }

  publish(name: string, addresses: readonly string[]): void {
    this.dns.set(name, addresses);
  }

  delayLookUps(delayMs: number): void {
    this.lookUpMs = delayMs;
  }

  startOutsider(machine: SimulatedMachine, flags: ReadonlyMap<string, string>): void {
    machine.outsiderFlags = flags;
    machine.machine.brokenBy = null;
    machine.machine.start();
  }

  assignIp(machine: SimulatedMachine, ip: string): void {
    this.byIp.set(ip, machine.machine);
    this.tcp.aliases.set(ip, machine.ip);
  }

  partition(machines: readonly ServerMachine[]): () => void {
    const cut = { ...noLinkFault, isCut: true };
    const directions = this.machines.flatMap((from) =>
      this.machines
        .filter((to) => machines.includes(from) !== machines.includes(to))
        .map((to) => this.world.network.way(from.machine.id, to.machine.id)),
    );
    for (const direction of directions) direction.add(cut);
    return () => {
      for (const direction of directions) direction.remove(cut);
    };
  }

  disconnect({ ip }: Pick<Application, "ip">): () => void {
    const unblock = this.buckets.begin("outage", [ip]);
    this.disconnectedIps.add(ip);
    return () => {
      this.disconnectedIps.delete(ip);
      unblock();
    };
  }

  separate(applications: readonly Application[]): () => void {
    const side = new Set(applications.map(({ ip }) => ip));
    this.separatedIps.add(side);
    return () => void this.separatedIps.delete(side);
  }

  isolateFromApplications({ ip }: Application): () => void {
    this.isolatedIps.add(ip);
    return () => void this.isolatedIps.delete(ip);
  }

  closeConnectionsAtDeath(): void {
    this.tcp.closesAtDeath = true;
  }

  setDrift({ machineClock }: SimulatedApplication, ppm: number): void {
    machineClock.setDrift(ppm);
  }

  isPaused({ gate }: SimulatedApplication): boolean {
    return gate.isPaused;
  }

  async init(
    { init, machine: { process } }: SimulatedMachine,
    without: readonly string[],
  ): ReturnType<Infrastructure["init"]> {
    if (init === null || process === null) return null;
    const died = new AbortController();
    process.gate.onDeath(() => died.abort());
    const { outcome } = await init.order({ without, patienceMs: 5000 }, died.signal);
    return died.signal.aborted ? null : outcome;
  }

  hasData(machine: SimulatedMachine): boolean {
    return machine.hasData(machine.flags.get("data-dir") as string);
  }

  memberOf({ machine, outsiderFlags }: SimulatedMachine): Member<unknown> | null {
    return outsiderFlags !== null ? null : machine.member;
  }

  budgetOf(machine: SimulatedMachine): MemoryBudget | null {
    return this.memberOf(machine) === null ? null : (machine.server?.budget ?? null);
  }

  breakDisk({ machine: { disk } }: SimulatedMachine, fault: "full" | "stalled"): () => void {
    const full = { kind: "error", code: "full", methods: ["write"] } as const;
    const trouble = { what: fault === "full" ? full : ({ kind: "stall" } as const), perMillion: 1_000_000 };
    disk.begin(trouble);
    return () => disk.end(trouble);
  }

  resizeVolume({ machine }: SimulatedMachine, bytes: number): void {
    machine.disk.memory.quotaBytes = bytes;
  }

  fillVolume({ machine }: SimulatedMachine, leftBytes: number): void {
    const { memory } = machine.disk;
    memory.foreignBytes += Math.max(0, memory.freeBytes - leftBytes);
  }

  freeVolume({ machine }: SimulatedMachine): void {
    machine.disk.memory.foreignBytes = 0;
  }

  overwrite(machine: SimulatedMachine, path: string, position: number, bytes: Uint8Array): void {
    machine.damageCount++;
    machine.machine.disk.memory.tamper(path, { write: bytes, position });
  }

  damageDatabase(machine: SimulatedMachine, damage: RecordDamage): boolean {
    const path = new DataPaths({ dataDir: machine.flags.get("data-dir") as string }).stateFile;
    const isDamaged = orNull(() => JournalBackend.damage(machine.machine.disk.memory, path, damage)) ?? false;
    if (isDamaged) machine.damageCount++;
    return isDamaged;
  }

  damageCount(machine: SimulatedMachine): number {
    return machine.damageCount;
  }

  followEvents({ eventReaders }: SimulatedMachine, read: (event: MemberEvent) => void): () => void {
    eventReaders.add(read);
    return () => void eventReaders.delete(read);
  }

  pause({ machine }: SimulatedMachine): () => void {
    machine.pause();
    return () => machine.resume();
  }

  bucketFor({ clock }: StoreHost, url: string): Bucket {
    return this.buckets.client(url, this.bucketUsers.get(clock) as BucketUser);
  }

  headWrites({ ip }: SimulatedMachine): number {
    return this.buckets.headWrites.get(ip) ?? 0;
  }

  copyBucket(url: string): Bucket {
    return this.buckets.copy(url);
  }

  blockBuckets(machines?: readonly SimulatedMachine[]): () => void {
    return this.buckets.begin("outage", machines?.map(({ ip }) => ip) ?? null);
  }

  wallTime(): { readonly nowMs: number; readonly errorMs: number } {
    return { nowMs: this.trueClock.servedNowMs(), errorMs: this.wallErrorMs };
  }

  /** Records a time that a server has read, and returns it. */
  noteWallTime(nowMs: number): number {
    this.wallErrorMs = Math.max(this.wallErrorMs, Math.abs(nowMs - this.trueClock.servedNowMs()));
    return nowMs;
  }

  /** The seams of a new process. */
  makeHost(ip: string, gate: ProcessGate, machineClock: MachineClock, disk: MachineDisk): StoreHost {
    const clock = machineClock.attach(gate);
    const random = this.world.streams.stream(`process ${ip} ${++this.processes}`);
    this.bucketUsers.set(clock, { ip, gate });
    const respond = (addresses: readonly string[]): Promise<readonly string[]> =>
      new Promise((resolve) => {
        if (this.lookUpMs === 0) resolve(addresses);
        else clock.setTimer(() => resolve(addresses), this.lookUpMs);
      });
    return {
      ...attachHostDisk(disk, gate),
      clock,
      wallNow: () => Math.floor(machineClock.servedNowMs()),
      random: { below: (bound) => random.below(bound) },
      sockets: {
        ...this.tcp.attach({ ip, gate, clock }),
        lookUp: (name) => respond([name.replace(/\.test$/, "")]),
      },
      logOptions: { segmentBytes },
      isNetworkTrusted: true,
      resolveName: (name, port) =>
        respond(this.dns.get(name) ?? [name.includes(":") ? name : `${name}:${port}`]),
    };
  }

  private route(fromIp: string, toIp: string): number | null {
    const isIsolated = this.isolatedIps.has(fromIp) || this.isolatedIps.has(toIp);
    if (isIsolated && !this.byIp.has(fromIp) && !this.byIp.has(toIp)) return null;
    const { random, world, disconnectedIps } = this;
    if (disconnectedIps.has(fromIp) || disconnectedIps.has(toIp)) return null;
    for (const side of this.separatedIps) if (side.has(fromIp) !== side.has(toIp)) return null;
    const from = this.byIp.get(fromIp);
    const to = this.byIp.get(toIp);
    if (from?.hasPower === false || to?.hasPower === false) return null;
    if (from !== undefined && to !== undefined && from !== to) {
      const direction = world.network.way(from.id, to.id);
      return direction.isCut || direction.isClogged ? null : direction.tcpDelayUs(random, retransmitUs);
    }
    if (from !== to && ((from?.clientLink.cutsFrom ?? 0) > 0 || (to?.clientLink.cutsTo ?? 0) > 0))
      return null;
    const { minUs, meanUs } = world.plan.latency;
    return random.delayUs(minUs, meanUs) + ((from ?? to)?.clientLink.delayUs ?? 0);
  }
}

const stopped = "an operator has stopped it";

/** A server's machine. While the server is disabled, faults neither select nor start it. */
export class SimulatedMachine implements ServerMachine {
  /** Takes the orders of `quorate init` for the latest process. */
  init: InitHandler | null = null;
  readonly machine: Machine;
  readonly name: string;
  readonly ip: string;
  readonly peerUrl: string;
  readonly otherPeerUrl: string;
  readonly clientUrl: string;
  readonly consulUrl: string;
  readonly directory = "srv";
  readonly flags = new Map<string, string>();
  readonly expectedExits = new Set<RegExp>();
  readonly eventReaders = new Set<(event: MemberEvent) => void>();
  damageCount = 0;
  /** Replace `flags` while the server is not part of the cluster. */
  outsiderFlags: ReadonlyMap<string, string> | null = null;
  isEnabled = false;
  lastExit: string | null = null;
  server: Server | null = null;
  /** What the machine runs in place of a server. */
  program: ((host: StoreHost, gate: ProcessGate) => Promise<Running>) | null = null;
  /** The thresholds of the next start. */
  readonly thresholds: ReturnType<typeof drawThresholds>;
  private readonly testbed: SimulatedTestbed;
  /** Configuration files are on a disk of their own, which faults spare. Each version has its own name there. */
  private readonly provisioned = new MemoryDisk();
  private readonly files = new Map<string, string>();
  private filesWritten = 0;
  private listener: ProcessListener | null = null;
  private readonly auditReaders = new Set<(line: string) => void>();

  constructor(testbed: SimulatedTestbed, machine: Machine, ip: string) {
    this.testbed = testbed;
    this.machine = machine;
    this.name = machine.name;
    this.ip = ip;
    this.thresholds = drawThresholds(testbed.world.streams.stream(`thresholds ${this.name}`));
    this.peerUrl = `http://${ip}:2380`;
    this.otherPeerUrl = `http://${ip}:2381`;
    this.clientUrl = `http://${ip}:2379`;
    this.consulUrl = `http://${ip}:8500`;
    machine.brokenBy = stopped;
  }

  start(): void {
    this.outsiderFlags = null;
    this.isEnabled = true;
    this.lastExit = null;
    this.machine.brokenBy = null;
    this.machine.start();
  }

  async stop(how: "gracefully" | "kill" | "power-loss"): Promise<void> {
    const { machine, server } = this;
    const { process } = machine;
    this.isEnabled = false;
    machine.brokenBy = stopped;
    if (how === "gracefully" && process !== null && server !== null) {
      await new Promise<void>((resolve) => {
        process.gate.onDeath(resolve);
        // A service manager kills a process that does not stop in time.
        this.testbed.clock.setTimer(resolve, stopMsMax);
        machine.arrive(() => void server.stop().then(resolve, () => resolve()));
      });
    }
    if (how === "power-loss") machine.losePower(0);
    else if (machine.process === process) machine.kill();
  }

  reload(): void {
    const { server } = this;
    this.machine.arrive(() => void server?.reloadEncryptionKeys());
  }

  async writeFile(path: string, text: string): Promise<void> {
    await this.provisioned.createDirectory("files");
    const file = await this.provisioned.open(`files/${++this.filesWritten}`, "create");
    await file.write(new TextEncoder().encode(text), 0);
    this.files.set(path, file.path);
  }

  async readFiles(directory: string): Promise<ReadonlyMap<string, Uint8Array>> {
    const { memory } = this.machine.disk;
    const names = orNull(() => memory.names(directory)) ?? [];
    return new Map(
      names.flatMap((name) => {
        const bytes = orNull(() => memory.contents(`${directory}/${name}`));
        return bytes === null ? [] : [[name, bytes] as const];
      }),
    );
  }

  followAuditLog(read: (line: string) => void): () => void {
    this.auditReaders.add(read);
    return () => void this.auditReaders.delete(read);
  }

  async runTool<Result>(
    tool: (host: StoreHost) => Promise<Result>,
    killAfterMs?: number,
  ): Promise<{ readonly result: Result } | null> {
    const { machine, testbed } = this;
    if (machine.isUp || this.isEnabled)
      throw new Error(`stop the server on ${this.name} before running a tool there`);
    const gate = new ProcessGate();
    machine.tool = gate;
    machine.hasPower = true;
    const killed = new Promise<null>((resolve) => {
      gate.onDeath(() => resolve(null));
      if (killAfterMs !== undefined) testbed.clock.setTimer(() => resolve(null), killAfterMs);
    });
    const done = tool(this.makeHost(gate)).then((result) => ({ result }));
    try {
      return await Promise.race([done, killed]);
    } finally {
      gate.die();
      machine.tool = null;
      machine.disk.kill(() => false);
    }
  }

  /** Starts the server's process. */
  async launch(gate: ProcessGate): Promise<Running> {
    const { testbed, name } = this;
    this.server = null;
    const host = this.makeHost(gate);
    if (this.program !== null) return this.program(host, gate);
    const listener = testbed.world.listen?.(this.describeProcess(host)) ?? null;
    this.listener = listener;
    // Simulated machines have no loopback, and most clusters run without authentication.
    const flags = new Map([["anonymous-clients", "true"], ...(this.outsiderFlags ?? this.flags)]);
    const { assignments } = readArguments([...flags].map(([flag, value]) => `--${flag}=${value}`));
    const readFile = (path: string): Buffer =>
      Buffer.from(this.provisioned.contents(this.files.get(path) ?? path));
    const {
      server: settings,
      consul,
      audit,
    } = readSettings({ assignments, notices: [] }, (dataDir) => this.hasData(dataDir), readFile);
    const onAudit = (record: AuditRecord): void => {
      const line = auditLine(record, new Date(host.wallNow()));
      if (gate.isAlive) for (const read of this.auditReaders) read(line);
    };
    const archiveUrl = (this.outsiderFlags ?? this.flags).get("archive");
    const bucket = archiveUrl === undefined ? undefined : testbed.bucketFor(host, archiveUrl);
    this.init = new InitHandler(
      testbed.clock,
      settings.join === undefined
        ? settings.initialCluster.flatMap(({ peerUrls }) => peerUrls.map((url) => new URL(url).host))
        : [],
    );
    const options: Parameters<typeof startSimulatedServer>[2] = {
      init: this.init,
      exitOnFailure: false,
      log: {
        write(level, text, fields) {
          if (!gate.isAlive) return;
          testbed.log?.(name, `${level} ${text}`);
          listener?.line?.(level, text, fields);
        },
      },
      onEvent: (sourced) => {
        if (!gate.isAlive) return;
        const { kind } = sourced.event;
        if (sourced.source !== "storage") testbed.recorder.note("", `${name} ${kind}`);
        if (sourced.source === "member" && this.outsiderFlags === null) this.noteEvent(sourced.event);
        listener?.event(sourced);
      },
      onStoreEvent: (event) => {
        if (gate.isAlive) listener?.event({ source: "store", event });
      },
      ...(audit === null ? {} : { onAudit }),
    };
    let next = Promise.withResolvers<Running>();
    const first = next.promise;
    void supervise({
      start: (more) =>
        startSimulatedServer(
          host,
          { ...settings, consul },
          { ...options, ...more },
          this.thresholds.member,
          bucket,
        ),
      serve: async (server, ending) => {
        const { storeMember } = server;
        let restarting: Promise<Running> | null = null;
        if (gate.isAlive) this.server = server;
        // The machine calls `restart` when the member has failed, which is right after it has its outcome.
        void storeMember.member.outcome.then(({ kind }) => {
          if (kind !== "restart" || !this.isEnabled || !gate.isAlive) return;
          this.server = null;
          next = Promise.withResolvers();
          restarting = next.promise;
        });
        next.resolve({ member: storeMember.member, storeMember, restart: () => restarting });
        const { kind } = await ending;
        // Operators stop a static member that they have removed, and check first that it serves nothing.
        const isHeld = kind === "removed" ? !this.flags.has("join") : kind === "restart" && !this.isEnabled;
        if (isHeld) await new Promise(() => undefined);
      },
    }).then(
      (result) => ("error" in result ? next.reject(result.error) : this.exit(gate)),
      () => this.exit(gate),
    );
    return first;
  }

  /** Ends the process, after which the service manager starts another. */
  private exit(gate: ProcessGate): void {
    if (!gate.isAlive) return;
    this.testbed.clock.setTimer(() => {
      if (!gate.isAlive) return;
      this.machine.kill();
      this.testbed.world.onEnded(this.machine);
    }, 0);
  }

  private noteEvent(event: MemberEvent): void {
    const { testbed, name } = this;
    for (const read of this.eventReaders) read(event);
    if (event.kind === "rest-started" || event.kind === "rest-ended")
      testbed.recorder.mark(`member ${event.kind}`);
    if (event.kind === "repair-waiting") testbed.log?.(name, `${event.kind}: ${event.reason}`);
    if (event.kind === "membership" && event.step === "identity-conflict") {
      testbed.log?.(name, `${event.step}: ${event.message}`);
      testbed.recorder.mark("identity conflict");
    }
    if (event.kind === "repaired") testbed.log?.(name, `repaired from ${event.from}`);
    // Faults that make reads fail cause this event too.
    const isFound = event.kind === "damage-found" && (event.cause as { code?: unknown }).code === "corrupt";
    if (!isFound && event.kind !== "repair-needed" && event.kind !== "repair-started") return;
    testbed.log?.(name, `${event.kind}: ${event.message}`);
    if (this.damageCount === 0) testbed.recorder.violation("X4", `${name} reports damage: ${event.message}`);
  }

  private describeProcess({ clock, wallNow }: StoreHost): BegunProcess {
    const { name, flags } = this;
    const peers = (flags.get("initial-cluster") ?? "").split(",").map((entry) => entry.split("=http://"));
    return {
      name,
      id: this.machine.id,
      peers: Object.fromEntries(peers.map(([peer = "", address = ""]) => [peer, address])),
      joins: flags.get("initial-cluster-state") === "existing",
      nowMs: () => clock.now(),
      wallNowMs: wallNow,
      members: () => this.server?.storeMember.member.members() ?? [],
    };
  }

  private makeHost(gate: ProcessGate): StoreHost {
    const { machine, files, provisioned } = this;
    const host = this.testbed.makeHost(this.ip, gate, machine.clock, machine.disk);
    const open: StoreHost["disk"]["open"] = (path, mode) => {
      const version = files.get(path);
      return version === undefined ? host.disk.open(path, mode) : provisioned.open(version, mode);
    };
    const storageTuning = this.thresholds.storage;
    return {
      ...host,
      disk: { ...host.disk, open },
      wallNow: () => this.testbed.noteWallTime(host.wallNow()),
      observeSeams: (seams) => ({ ...seams, storageTuning }),
    };
  }

  hasData(dataDir: string): boolean {
    return orNull(() => this.machine.disk.memory.contents(new DataPaths({ dataDir }).identityFile)) !== null;
  }

  noteExit(message: string, isCausedByFault: boolean): void {
    this.lastExit = message;
    this.listener?.ended(message);
    // Unlike the simulator's own supervisor, this one restarts a server whatever its error was.
    if (this.isEnabled) this.machine.brokenBy = null;
    if (
      isCausedByFault ||
      !this.isEnabled ||
      [...this.expectedExits].some((pattern) => pattern.test(message))
    )
      return;
    this.testbed.recorder.violation("X4", `${this.name} exited: ${message}`);
  }
}

const stopMsMax = 20_000;

/** Null if the file or directory does not exist. */
function orNull<Value>(read: () => Value): Value | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof DiskError) return null;
    throw error;
  }
}
