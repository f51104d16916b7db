/**
 * The process behind an instance, and what can happen to it.
 */

import { keyOf } from "@quorate/registry";
import type { InstanceEvent } from "../observe/observation.ts";
import type { Machine } from "../world/machine.ts";
import type { ClientProcess } from "./client-process.ts";
import type { InstanceClient, InstanceName } from "./instance-clients.ts";

/** How it responds to an HTTP check. `restless`: every second check fails. */
export type HealthBehaviour = "none" | "sick" | "restless";

/** Processes start within this time of each other. */
const startMsMax = 500;

export class InstanceProcess {
  readonly number: number;
  readonly name: InstanceName;
  readonly key: string;
  readonly host: ClientProcess;
  readonly registration: InstanceClient;
  sickness: HealthBehaviour = "none";
  /** HTTP checks that it has answered. */
  looks = 0;
  /** Whether it has begun to shut down. */
  isLeaving = false;

  constructor(number: number, name: InstanceName, host: ClientProcess, registration: InstanceClient) {
    this.number = number;
    this.name = name;
    this.key = keyOf(name);
    this.host = host;
    this.registration = registration;
  }

  start(isHostBound: boolean): void {
    const { host, key } = this;
    this.see("started");
    if (isHostBound) host.home.see({ kind: "instance-bound", key });
    host.clock.setTimer(() => this.registration.start(), host.client.random.below(startMsMax));
  }

  /** It exits without a call. Its sockets stay open, as if its host had lost power. */
  die(what: "died" | "left" = "died"): void {
    if (!this.host.gate.isAlive) return;
    this.host.gate.die();
    this.see(what);
  }

  /** Hides its instance from callers. */
  async drain(): Promise<void> {
    const { host, key, registration } = this;
    this.isLeaving = true;
    const address = registration.isFenced ? host.address : null;
    host.client.world.witness.see(0, { kind: "drain-asked", key, address });
    await registration.drain();
  }

  /** Deregisters and exits. */
  async leave(): Promise<void> {
    this.isLeaving = true;
    await this.registration.deregister();
    this.die("left");
    this.host.resetConnections();
  }

  /** SIGSTOP. */
  stop(): void {
    if (!this.host.gate.isOpen) return;
    this.host.gate.pause();
    this.see("stopped");
  }

  /** SIGCONT. */
  continue(): void {
    const { gate } = this.host;
    if (!gate.isPaused || !gate.isAlive) return;
    this.see("continued");
    this.host.resume();
  }

  /** Partitions it from some members until {@link mend}. */
  cut(machines: readonly Machine[]): void {
    this.see("cut");
    for (const machine of machines) this.host.client.cutFrom.add(machine);
  }

  mend(): void {
    this.host.client.cutFrom.clear();
    this.see("mended");
  }

  private see(what: InstanceEvent): void {
    const { key, number: process, host } = this;
    host.client.world.witness.see(0, { kind: "instance", what, key, process, home: host.home.id });
  }
}
