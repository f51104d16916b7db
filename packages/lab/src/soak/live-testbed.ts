/**
 * The testbed of the soak test: real processes, sockets, TLS and LMDB on this machine.
 */

import { rmSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "@quorate/foundation";
import { memberName, ProcessGate, type RandomStream } from "@quorate/sim";
import type { Recorder } from "@quorate/stack-sim";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import { founderFlags, type Testbed } from "@quorate/testkit/testbed";
import { FaultyLinks } from "../network/faulty-links.ts";
import { writeCertificates } from "./certificates.ts";
import { gatedClock, LiveApplication, type LiveApplicationDeps } from "./live-application.ts";
import { LiveMachine, type LiveMachineDeps } from "./live-machine.ts";
import type { PortPool } from "./port-pool.ts";
import { dialerAmong, peakResidentBytes } from "./proc-files.ts";

export type LiveTestbedOptions = Pick<LiveMachineDeps, "command" | "environment" | "directory"> & {
  /** The number of founders. */
  readonly members: number;
  readonly hasTls: boolean;
  /** Flags of every server, without dashes. */
  readonly flags: ReadonlyMap<string, string>;
};

/** Machines beyond the founders, for new members. */
const spareMachines = 3;
const sampleEveryMs = 500;

export class LiveTestbed implements Testbed {
  readonly isSimulated = false;
  readonly machines: readonly LiveMachine[];
  readonly clock: Clock;
  readonly links: FaultyLinks;
  /** The applications that are running. */
  readonly applications = new Set<LiveApplication>();
  /** The largest resident size of any server so far; 0 if the system does not report it. */
  peakMemoryBytes = 0;
  private readonly deps: LiveApplicationDeps;
  private readonly applicationsDirectory: string;
  private readonly gate = new ProcessGate();
  private readonly sampler: NodeJS.Timeout;
  private applicationsStarted = 0;

  constructor(options: LiveTestbedOptions, ports: PortPool, recorder: Recorder, random: RandomStream) {
    const { directory, members } = options;
    const host = makeNodeStoreHost();
    const certificates = options.hasTls ? writeCertificates(directory) : null;
    this.deps = { host, ports, tls: certificates === null ? {} : { tls: certificates.client } };
    this.applicationsDirectory = join(directory, "applications");
    this.clock = gatedClock(host.clock, this.gate);
    this.links = new FaultyLinks((dialer) => {
      let place: number | undefined;
      return () => (place ??= dialerAmong(this.pids, dialer));
    }, random);
    const deps = { ...options, certificates, ports, host, recorder, links: this.links };
    this.machines = Array.from(
      { length: members + spareMachines },
      (_, place) => new LiveMachine(memberName(place), place, deps),
    );
    for (const machine of this.machines) {
      const flags = [...founderFlags(machine, this.machines.slice(0, members)), ...options.flags];
      for (const [flag, value] of flags) machine.flags.set(flag, value);
    }
    this.sampler = setInterval(() => this.sampleMemory(), sampleEveryMs);
  }

  startApplication(name: string): LiveApplication {
    const directory = join(this.applicationsDirectory, `${++this.applicationsStarted}`);
    const application = new LiveApplication(name, directory, this.deps);
    this.applications.add(application);
    application.gate.onDeath(() => this.applications.delete(application));
    if (!this.gate.isAlive) application.kill();
    return application;
  }

  /** Deletes the files of a round's applications, such as backups. */
  removeApplicationFiles(): void {
    rmSync(this.applicationsDirectory, { recursive: true, force: true });
  }

  /** Kills every process and stops every timer, so that workloads that are still running never continue. */
  async close(): Promise<void> {
    this.sampleMemory();
    clearInterval(this.sampler);
    this.gate.die();
    for (const application of this.applications) application.kill();
    await Promise.all(this.machines.map((machine) => machine.close()));
    this.links.disconnect();
  }

  private get pids(): readonly (number | null)[] {
    return this.machines.map(({ process }) => process?.pid ?? null);
  }

  private sampleMemory(): void {
    for (const pid of this.pids)
      if (pid !== null) this.peakMemoryBytes = Math.max(this.peakMemoryBytes, peakResidentBytes(pid));
  }
}
