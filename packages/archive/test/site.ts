/** Whole servers in virtual time that share a bucket in memory. `SEEDS=A-B` runs every scenario with other seeds. */

import assert from "node:assert/strict";
import { posix } from "node:path";
import { test } from "node:test";
import { type Client, type ClientOptions, createClient } from "@quorate/client";
import { readSettings } from "@quorate/daemon";
import { InitHandler, type Server, startSimulatedServer, supervise } from "@quorate/daemon/assembly";
import { readArguments } from "@quorate/daemon/config";
import { toError } from "@quorate/foundation";
import type { ReplicaRole, SourcedEvent } from "@quorate/member";
import { exportArchive, type RestoreArchiveOptions, restoreArchive } from "@quorate/operations";
import { accessOn, operationHostOn } from "@quorate/operations/on-host";
import { MachineClock, MachineDisk, ProcessGate } from "@quorate/sim";
import type { SimulatedTestbed } from "@quorate/stack-sim";
import { rangeRequest, type Store } from "@quorate/store";
import type { StoreHost } from "@quorate/store-member/node";
import { seededTest, VirtualScenario } from "@quorate/testkit/fixtures/virtual-scenario";
import { type BucketLink, lostRequest, MemoryBucket } from "@quorate/testkit/memory-bucket";
import { resumeProcess } from "@quorate/testkit/process-gate";
import { founderFlags } from "@quorate/testkit/testbed";
import { bytesOf, textOf } from "@quorate/testkit/text";
import type { Head } from "../src/format/head.ts";
import { Objects } from "../src/format/objects.ts";
import { parseKey, type RecordName } from "../src/format/records.ts";
import {
  type ArchiveAccess,
  ArchiveReader,
  type ArchiveSettings,
  type Bucket,
  type ReplayOptions,
  type Target,
} from "../src/index.ts";

export const url = "s3://memory";
/** A signal that is never aborted. */
export const { signal } = new AbortController();
/** Settings with automatic recovery. */
export const automatic = { autoRecover: true, outageLimitMs: 4000 };

/** A bucket that rejects every request, and one that never responds. */
export const unreachable: BucketLink = () => Promise.reject(lostRequest());
export const hanging: BucketLink = () => new Promise(() => undefined);

const temporaryRole: ReplicaRole = {
  ...{ isTemporary: true, asClient: "full" },
  serve: (tunnel) => void tunnel.destroy(),
  actAsClient: async () => null,
  knownMembers: () => [],
};

export function scenario(title: string, run: (site: Site) => Promise<void>): void {
  seededTest(title, (seed) => new Site(seed).run(run));
}

/** A scenario whose title has no seed, so that tests/guarantees/checks.json can name it. */
export function guarantee(title: string, run: (site: Site) => Promise<void>): void {
  test(title, () => new Site(Number(process.env["SEED"] ?? 1)).run(run));
}

/** Puts a key, and waits until it is archived. */
export async function archiveKey({ client }: Machine, key: string): Promise<number> {
  return client.maintenance.waitForArchive((await client.put(key, "v")).revision);
}

/** All keys of a store, as `key=value`. */
export function keysOf(store: Store): readonly string[] {
  const result = store.range(rangeRequest({ key: bytesOf("\0"), rangeEnd: bytesOf("\0") }));
  assert.ok(result.ok);
  return result.response.kvs.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`);
}

function accessOf({ secret, encrypt }: Omit<ArchiveSettings, "url">): ArchiveAccess {
  return secret === undefined ? { url } : { url, secret, encrypt };
}

export class Site {
  readonly seed: number;
  readonly testbed: SimulatedTestbed;
  readonly bucket = new MemoryBucket();
  readonly virtual: VirtualScenario;
  readonly lines: string[];
  readonly sleep: VirtualScenario["sleep"];
  readonly until: VirtualScenario["until"];
  /** The operator's machine. */
  readonly host: StoreHost;
  /** The settings of machines that are added from now on. */
  archive: Omit<ArchiveSettings, "url"> = { lagMs: 1000 };
  private machines = 0;
  private scratchDirs = 0;

  constructor(seed: number) {
    const speeds = { latency: { minUs: 200, meanUs: 500 }, diskUs: { minUs: 100, meanUs: 500 } };
    this.seed = seed;
    this.virtual = new VirtualScenario(seed, { plan: () => speeds });
    ({ testbed: this.testbed, lines: this.lines, sleep: this.sleep, until: this.until } = this.virtual);
    this.host = this.testbed.startApplication("operator").host;
  }

  get nowMs(): number {
    return this.testbed.clock.now();
  }

  /** The archive's format, on a client without faults. */
  get objects(): Objects {
    return new Objects(
      this.host,
      this.bucket.client(),
      [this.archive.secret ?? []].flat(),
      this.archive.encrypt === false,
    );
  }

  get head(): Head {
    const { bytes } = this.bucket.objects.get("head") ?? assert.fail("there is no head");
    return JSON.parse(textOf(this.objects.decode("head", bytes))) as Head;
  }

  /** The records in the bucket, whether or not the head leads to them. */
  records(kind?: RecordName["kind"]): readonly RecordName[] {
    const all = [...this.bucket.objects.keys()].sort().flatMap((key) => parseKey(key) ?? []);
    return all.filter((record) => kind === undefined || record.kind === kind);
  }

  /** A machine whose server runs alone, unless its flags are changed. */
  add(name: string): Machine {
    return new Machine(this, name, `10.2.0.${++this.machines}`);
  }

  /** Machines whose servers find each other by name. */
  addGroup(names: string): readonly Machine[] {
    const machines = Array.from(names, (name) => this.add(name));
    const addresses = machines.map(({ ip }) => `${ip}:2380`);
    this.testbed.publish(names, addresses);
    for (const { flags } of machines) {
      for (const flag of ["initial-cluster", "initial-advertise-peer-urls"]) flags.delete(flag);
      flags.set("join", names).set("bootstrap-expect", "3").set("autopilot-stable-time", "1s");
    }
    return machines;
  }

  /** A temporary replica that needs no other. */
  addTemporary(name: string): Machine {
    const [machine = assert.fail()] = this.addGroup(name);
    machine.flags.set("bootstrap-expect", "1");
    machine.isTemporary = true;
    return machine;
  }

  /** Starts a single member, and waits for its first snapshot. */
  async startAlone(name = "a"): Promise<Machine> {
    const machine = this.add(name);
    await machine.start();
    await machine.client.maintenance.waitForArchive();
    return machine;
  }

  /** Starts three members, and waits for their first snapshot. The leader comes first. */
  async startThree(names = "abc"): Promise<readonly [Machine, Machine, Machine]> {
    const machines = this.addGroup(names);
    await Promise.all(machines.map((machine) => machine.start()));
    const leader = await this.leaderOf(machines);
    if (leader.archive !== null) await leader.client.maintenance.waitForArchive();
    return [leader, ...machines.filter((one) => one !== leader)] as [Machine, Machine, Machine];
  }

  async leaderOf(machines: readonly Machine[]): Promise<Machine> {
    const find = (): Machine | undefined =>
      machines.find(({ server }) => server?.storeMember.member.isLeader);
    await this.until(() => find() !== undefined);
    return find() as Machine;
  }

  open(bucket: Bucket = this.bucket.client()): Promise<ArchiveReader> {
    return ArchiveReader.open(this.host, accessOf(this.archive), signal, bucket);
  }

  /** Rebuilds a moment. */
  async replay(target: Target = null, onDamage?: ReplayOptions["onDamage"], bucket?: Bucket) {
    const reader = await this.open(bucket);
    return reader.withStore(
      `scratch-${++this.scratchDirs}`,
      { target, signal, onDamage },
      async ({ store, revision, digests }) => ({
        revision,
        digests,
        keys: keysOf(store),
      }),
    );
  }

  /** A link on which every request takes a few milliseconds. */
  readonly direct: BucketLink = async (_request, apply) => {
    await this.sleep(3);
    const value = apply();
    await this.sleep(2);
    return value;
  };

  /** The number of log lines that match. */
  logged(pattern: RegExp): number {
    return this.lines.filter((line) => pattern.test(line)).length;
  }

  run(scenario: (site: Site) => Promise<void>): Promise<void> {
    const script = this.sleep(0).then(() => scenario(this));
    return this.virtual.run(script, 1_800_000);
  }
}

export class Machine {
  readonly name: string;
  readonly ip: string;
  /** The flags of the next start. */
  readonly flags: Map<string, string>;
  /** Null turns the archive off. */
  archive: Omit<ArchiveSettings, "url"> | null;
  /** Whether settings without a secret get `encrypt: false`. */
  asksForPlain = true;
  url = url;
  isTemporary = false;
  /** Whether it has reported at a stop that its data must be kept. */
  hasLastCopy = false;
  /** When it acts as a client, if it is temporary. */
  replica: ReplicaRole = temporaryRole;
  /** Whether its latest process has ended by itself. */
  hasEnded = false;
  tuning: Parameters<typeof startSimulatedServer>[3] = {};
  /** Carries this machine's requests to the bucket. */
  link: BucketLink;
  /** The bucket of its next start, if that is not the site's. Both have the same name. */
  otherBucket: MemoryBucket | null = null;
  /** Null unless it has started. */
  server: Server | null = null;
  readonly clock: MachineClock;
  private readonly site: Site;
  private readonly disk: MachineDisk;
  private gate = new ProcessGate();
  private ownClient: Client | null = null;
  private init: InitHandler | undefined;

  constructor(site: Site, name: string, ip: string) {
    const { time, streams, plan } = site.testbed.world;
    const random = streams.stream(`machine ${ip}`);
    this.site = site;
    this.name = name;
    this.ip = ip;
    this.archive = site.archive;
    this.link = site.direct;
    this.clock = new MachineClock(time, random, random.below(1_000_000));
    this.disk = new MachineDisk(time, random, plan.diskUs);
    const urls = { peerUrl: `http://${ip}:2380`, clientUrl: `http://${ip}:2379`, consulUrl: "" };
    this.flags = founderFlags({ name, directory: `/${ip}`, ...urls }, [{ name, ...urls }]);
    this.flags.set("anonymous-clients", "true").delete("listen-consul-urls");
  }

  get dataDir(): string {
    return this.flags.get("data-dir") as string;
  }

  get running(): Server {
    return this.server ?? assert.fail(`${this.name} is not running`);
  }

  get keys(): readonly string[] {
    return keysOf(this.running.storeMember.store);
  }

  /** A client of this machine's server only. */
  get client(): Client {
    this.ownClient ??= this.connect();
    return this.ownClient;
  }

  /** Whether the log directory belongs to a member. */
  get hasData(): boolean {
    return this.has("log", /^identity$/);
  }

  connect(options: Partial<ClientOptions> = {}): Client {
    const seams = this.site.testbed.startApplication("client").clientSeams({});
    return createClient({ endpoints: [`http://${this.ip}:2379`], dialTimeoutMs: 500, ...seams, ...options });
  }

  /** Whether the server acknowledges a write. */
  accepts(key: string): Promise<boolean> {
    return this.client.put(key, "v", { timeoutMs: 1000 }).then(
      () => true,
      () => false,
    );
  }

  /** The response to a health check. */
  async probe(path: string): Promise<{ readonly status: number; readonly text: string }> {
    const application = this.site.testbed.startApplication("probe");
    const endpoint = `http://${this.ip}:2379`;
    const access = accessOn(application.host, { endpoints: [endpoint], ...application.clientSeams({}) });
    const { status, body } = await access.request({ endpoint, path, timeoutMs: 1000 });
    return { status, text: textOf(body) };
  }

  /** Resolves when the server serves. Like the daemon, the process starts another one for a recovery. */
  async start(): Promise<void> {
    this.gate = new ProcessGate();
    this.ownClient = null;
    this.hasEnded = false;
    await this.serve(this.gate);
  }

  /** Starts a static member, and runs `quorate init --without` there for the other machine. */
  async startWithout({ ip }: Machine): Promise<void> {
    const without = [`${ip}:2380`];
    this.init = new InitHandler(this.site.testbed.clock, without);
    await Promise.all([this.start(), this.init.order({ without, patienceMs: 5000 })]);
  }

  async stop(): Promise<void> {
    await this.running.stop();
    this.kill();
  }

  kill(): void {
    this.server = null;
    this.gate.die();
    this.disk.kill(() => false);
  }

  /**
   * Makes the disk durable, and cuts the power before the first change at whose path `isDue` returns true. The returned function cancels
   * that. `keepsPercent` of the changes that were not synced survive.
   */
  losePowerAt(isDue: (path: string) => boolean, keepsPercent: number, onLoss: () => void): () => void {
    const { memory } = this.disk;
    const { onOperation } = memory;
    const cancel = (): void => void (memory.onOperation = onOperation);
    memory.crash({ keepUnsynced: () => "all", keepNames: () => () => true });
    memory.onOperation = ({ kind, path }) => {
      if (["list", "size", "read", "close", "lock"].includes(kind)) return null;
      const creates = kind === "open" || kind === "create-directory";
      if ((creates && this.namesNow(posix.dirname(path)).includes(posix.basename(path))) || !isDue(path))
        return null;
      memory.onOperation = () => ({ kind: "stall" });
      queueMicrotask(() => {
        cancel();
        this.server = null;
        this.gate.die();
        this.disk.losePower(keepsPercent, () => false);
        onLoss();
      });
      return { kind: "stall" };
    };
    return cancel;
  }

  /** Whether a directory has a name that matches. Unlike {@link names}, it does not disturb a running process. */
  has(directory: string, name: RegExp): boolean {
    return this.namesNow(posix.join(this.dataDir, directory)).some((one) => name.test(one));
  }

  /** Stalls the process until the returned function is called. */
  pause(): () => void {
    const { gate } = this;
    gate.pause();
    return () => resumeProcess(gate, this.site.testbed.world.time);
  }

  /** Stalls the disk until the returned function is called. */
  stallDisk(): () => void {
    const trouble = { what: { kind: "stall" }, perMillion: 1_000_000 } as const;
    this.disk.begin(trouble);
    return () => this.disk.end(trouble);
  }

  /** Restores the archive into this machine's data directory. */
  restore(options: Partial<RestoreArchiveOptions> = {}) {
    const { name, dataDir, ip } = this;
    const host = this.toolHost();
    return restoreArchive(accessOf(this.archive ?? {}), {
      name,
      dataDir,
      addresses: [`${ip}:2380`],
      host,
      ...options,
    });
  }

  /** Restores the archive for nodes without disks. */
  handOver(options: Pick<RestoreArchiveOptions, "to" | "ignoreResponding" | "signal"> = {}) {
    return restoreArchive(url, { ...options, dataDir: null, host: this.toolHost() });
  }

  /** Writes the latest moment to a file on this machine. */
  async export() {
    await this.writeFile("/tmp/export", new Uint8Array());
    return exportArchive(url, "/tmp/export", { host: this.toolHost() });
  }

  wipe(): Promise<void> {
    return this.hostOf(new ProcessGate()).disk.removeTree(this.dataDir);
  }

  /** The names in a directory; none if there is no such directory. */
  names(directory: string): Promise<readonly string[]> {
    return this.hostOf(new ProcessGate())
      .disk.list(directory)
      .catch(() => []);
  }

  async writeFile(path: string, bytes: Uint8Array): Promise<void> {
    const { disk } = this.hostOf(new ProcessGate());
    await disk.createDirectory(path.slice(0, path.lastIndexOf("/")));
    await disk.removeTree(path);
    const file = await disk.open(path, "create");
    await file.write(bytes, 0);
    await file.close();
  }

  /** Copies the data directory of a stopped server. */
  async copyFrom(source: Machine, path = ""): Promise<void> {
    const from = `${source.dataDir}${path}`;
    const names = await source.names(from);
    for (const name of names) await this.copyFrom(source, `${path}/${name}`);
    if (names.length === 0) await this.writeFile(`${this.dataDir}${path}`, source.disk.memory.contents(from));
  }

  private namesNow(directory: string): readonly string[] {
    try {
      return this.disk.memory.names(directory);
    } catch {
      return [];
    }
  }

  private toolHost() {
    const gate = new ProcessGate();
    if (!this.gate.isAlive) this.gate = gate;
    return operationHostOn(this.hostOf(gate), this.bucketOf(gate));
  }

  private hostOf(gate: ProcessGate): StoreHost {
    return this.site.testbed.makeHost(this.ip, gate, this.clock, this.disk);
  }

  /** Responses wait while the process is paused, and never reach a dead one. */
  private bucketOf(gate: ProcessGate): Bucket {
    return (this.otherBucket ?? this.site.bucket).client(async (request, apply) => {
      const response = this.link(request, apply);
      await response.catch(() => undefined);
      await new Promise<void>((resolve) => gate.enter("arrivals", resolve));
      return response;
    });
  }

  private async serve(gate: ProcessGate, host = this.hostOf(gate)): Promise<void> {
    const { site, name, archive } = this;
    const { assignments } = readArguments([...this.flags].map(([flag, value]) => `--${flag}=${value}`));
    const readFile = (path: string): Buffer => Buffer.from(this.disk.memory.contents(path));
    const { server: settings } = readSettings({ assignments, notices: [] }, () => this.hasData, readFile);
    const write = (level: string, text: string, fields: Record<string, unknown> = {}): void => {
      this.hasLastCopy ||= fields["lastCopy"] === true;
      if (gate.isAlive && level !== "debug") site.virtual.log(name, text);
    };
    const plain = this.asksForPlain && archive?.secret === undefined && { encrypt: false };
    const started = Promise.withResolvers<void>();
    const onEvent = ({ event }: SourcedEvent): void => {
      if (event.kind === "join-waiting") write("info", event.reason);
    };
    void supervise({
      start: (options) =>
        startSimulatedServer(
          host,
          archive === null ? settings : { ...settings, archive: { url: this.url, ...plain, ...archive } },
          {
            ...options,
            ...(this.isTemporary && { replica: this.replica }),
            init: this.init,
            log: { write },
            onEvent,
            messageEvents: false,
          },
          this.tuning,
          this.bucketOf(gate),
        ),
      serve: async (server, ending) => {
        this.server = server;
        started.resolve();
        await Promise.race([server.failed, ending]);
        if (gate.isAlive) this.server = null;
      },
    }).then(async (result) => {
      this.hasEnded ||= gate.isAlive;
      if (!("error" in result)) return;
      if (result.kind === "failed") await result.server.stop().catch(() => undefined);
      write("error", `exited: ${toError(result.error).message}`);
      started.reject(result.error);
    });
    return started.promise;
  }
}
