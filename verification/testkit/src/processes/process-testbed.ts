/**
 * The testbed of real processes, sockets and disks on this machine. The servers are Quorate or etcd, which take the same flags.
 */

import { join } from "node:path";
import type { ClientOptions } from "@quorate/client";
import type { Clock } from "@quorate/foundation";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import { freePorts } from "../free-ports.ts";
import { ProcessGate } from "../process-gate.ts";
import { founderFlags, type Testbed } from "../testbed.ts";
import { removeDirectory, scratch } from "./cleanup.ts";
import { gatedClock, LiveApplication } from "./live-application.ts";
import { ProcessMachine, type ProcessMachineOptions } from "./process-machine.ts";

export type { ProcessMachine };

export type ProcessTestbedOptions = Omit<ProcessMachineOptions, "directory"> &
  Pick<ClientOptions, "tls"> & {
    /** The names of the founders. */
    readonly names: readonly string[];
    /** Default: a temporary directory, which `stop` removes. */
    readonly directory?: string;
    /** Whether the servers listen on `consulUrl`, which only Quorate can. Default false. */
    readonly hasConsul?: boolean;
    /** How many ports the applications can reserve at a time. Default 0. */
    readonly applicationPorts?: number;
  };

export class ProcessTestbed implements Testbed {
  readonly isSimulated = false;
  readonly machines: ProcessMachine[] = [];
  /** Holds the machines' directories. Tests may put their own files here. */
  readonly directory: string;
  readonly clock: Clock;
  /** The applications that are running. */
  readonly applications = new Set<LiveApplication>();
  private readonly options: ProcessTestbedOptions;
  private readonly ports: number[];
  private readonly host = makeNodeStoreHost();
  private readonly gate = new ProcessGate();
  private applicationsStarted = 0;

  private constructor(options: ProcessTestbedOptions, ports: number[]) {
    this.options = options;
    this.ports = ports;
    this.directory = options.directory ?? scratch();
    this.clock = gatedClock(this.host.clock, this.gate);
  }

  /** Prepares the founders' machines, without starting a server. */
  static async create(options: ProcessTestbedOptions): Promise<ProcessTestbed> {
    const testbed = new ProcessTestbed(options, await freePorts(options.applicationPorts ?? 0));
    for (const name of options.names) await testbed.addMachine(name);
    for (const { flags } of testbed.machines) flags.set("initial-cluster", testbed.initialCluster);
    return testbed;
  }

  /** The client URLs of all machines. */
  get endpoints(): string[] {
    return this.machines.map(({ clientUrl }) => clientUrl);
  }

  /** The same as a value of `--endpoints`: separated by commas, and without `http://`. */
  get hosts(): string {
    return this.endpoints.join(",").replaceAll("http://", "");
  }

  /** All machines, as a value of `--initial-cluster`. */
  get initialCluster(): string {
    return this.machines.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  }

  /** Adds a spare machine. Its `initial-cluster` flag lists the founders. */
  async addMachine(name: string): Promise<ProcessMachine> {
    const { options, machines, directory } = this;
    const ports = await freePorts(options.createProxy === undefined ? 4 : 6);
    const machine = new ProcessMachine(name, machines.length, ports, this.host, { ...options, directory });
    for (const [flag, value] of founderFlags(machine, machines.slice(0, options.names.length)))
      machine.flags.set(flag, value);
    if (!options.hasConsul) machine.flags.delete("listen-consul-urls");
    machines.push(machine);
    return machine;
  }

  /** Starts the servers that are not running, and waits until all are ready. */
  async serve(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.serve()));
  }

  startApplication(name: string): LiveApplication {
    const { host, ports } = this;
    const { tls } = this.options;
    const directory = join(this.directory, "applications", `${++this.applicationsStarted}`);
    const application = new LiveApplication(name, directory, {
      host,
      ports,
      tls: tls === undefined ? {} : { tls },
    });
    this.applications.add(application);
    application.gate.onDeath(() => this.applications.delete(application));
    if (!this.gate.isAlive) application.kill();
    return application;
  }

  /** Deletes the applications' files, such as backups. */
  removeApplicationFiles(): void {
    removeDirectory(join(this.directory, "applications"));
  }

  /** Kills every process and stops every timer, so that workloads that are still running never continue. */
  async stop(): Promise<void> {
    this.gate.die();
    for (const application of this.applications) application.kill();
    await Promise.all(this.machines.map((machine) => machine.close()));
    if (this.options.directory === undefined) removeDirectory(this.directory);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}
