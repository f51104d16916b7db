/**
 * Processes that compete for the role `primary` in the CP namespace.
 */

import type { Registration } from "@quorate/discovery";
import type { User } from "../clients/workload.ts";
import { cpNamespace } from "../observe/registry-names.ts";
import type { ClientProcess } from "./client-process.ts";
import { registrationOf } from "./registrations.ts";

const service = "store";
const role = "primary";
const ttlMs = 3000;

/**
 * Waits for the role with the production `discovery` client. Now and then it is paused for longer than its TTL, updates its
 * registration, or gives the role up and queues again.
 */
export class Contender implements User {
  private readonly process: ClientProcess;
  private readonly number: number;
  private readonly id: string;
  private readonly sharesId: boolean;
  private isLeaving = false;

  /** `sharesId`: another contender has the same ID, as a process and its replacement do. */
  constructor(process: ClientProcess, number: number, id: string, sharesId: boolean) {
    this.process = process;
    this.number = number;
    this.id = id;
    this.sharesId = sharesId;
  }

  start(): void {
    void this.run();
  }

  stop(): void {
    this.process.gate.die();
    this.see(false, 0);
  }

  private async run(): Promise<void> {
    const { process, id } = this;
    const { random } = process.client;
    await process.sleep(random.below(1000));
    const registry = process.openRegistry(cpNamespace, process.anyMachine());
    for (;;) {
      const registration = await registry.register({
        ...{ service, id, address: process.address, port: 80, role, ttlMs, inBackground: true },
        onRegistered: ({ signal, fence }) => {
          if (signal.aborted) return;
          this.see(true, fence);
          signal.addEventListener("abort", () => this.see(false, fence));
        },
      });
      await this.misbehave(registration);
      this.isLeaving = true;
      this.see(false, registration.fence);
      await registration.deregister().catch(() => undefined);
      this.isLeaving = false;
      await process.sleep(random.below(ttlMs));
    }
  }

  /** Returns when it is time to give the role up. */
  private async misbehave(registration: Registration): Promise<void> {
    const { process } = this;
    const { random } = process.client;
    for (let version = 1; ; version++) {
      await process.sleep(random.between(1000, 3 * ttlMs));
      const choice = random.below(4);
      if (choice === 0) return;
      if (choice === 1) await registration.update({ meta: { version: `${version}` } }).catch(() => undefined);
      if (choice !== 2) continue;
      // A paused process does no work. Its timers run first when it resumes, so it knows of a loss a moment later.
      const pauseMs = random.below(3 * ttlMs);
      this.see(false, registration.fence);
      process.gate.pause();
      process.client.after(1000 * pauseMs, () => process.resume());
      await process.sleep(pauseMs + 1);
      if (registration.isRegistered) this.see(true, registration.fence);
    }
  }

  private see(isActing: boolean, fence: number): void {
    const { number: contender, sharesId } = this;
    if (isActing && this.isLeaving) return;
    this.process.client.world.witness.see(0, { kind: "primary", contender, fence, isActing, sharesId });
  }
}

/** Registers without the role first and asks for it later, in the same incarnation: a standby that a script promotes. */
export function makeStandby(process: ClientProcess): User {
  const { random } = process.client;
  const name = { namespace: cpNamespace, service, id: "standby", address: process.address };
  const registration = registrationOf(name, { ttlMs: 5 * ttlMs, lookMs: 0, removeAfterMs: 0 });
  const run = async (): Promise<void> => {
    for (;;) {
      await process.call(process.anyMachine(), (registryApi, caller) =>
        registryApi.modeOf(cpNamespace) === "cp"
          ? registryApi.register(registration, {}, caller)
          : Promise.resolve(null),
      );
      for (let tries = 0; tries < 20; tries++) {
        await process.sleep(random.between(200, 1000));
        const promoted = await process.call(process.anyMachine(), (registryApi, caller) =>
          registryApi.register(registration, { role }, caller),
        );
        if (promoted !== null) break;
      }
      await process.call(process.anyMachine(), (registryApi, caller) =>
        registryApi.deregister(cpNamespace, name.id, { by: "a script" }, caller),
      );
    }
  };
  return { start: () => void run(), stop: () => process.gate.die() };
}
