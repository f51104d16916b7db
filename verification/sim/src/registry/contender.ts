/**
 * Processes that compete for the role `primary` in the CP namespace.
 */

import type { Registration } from "@quorate/discovery";
import { keyOf } from "@quorate/registry";
import type { User } from "../clients/workload.ts";
import { addressOfProcess, cpNamespace } from "../observe/registry-names.ts";
import type { ClientProcess } from "./client-process.ts";
import { registrationOf } from "./registrations.ts";

const service = "store";
const role = "primary";
const ttlMs = 3000;
/** The longest work after a request to leave: several TTLs, and more than the limit for instances without a role. */
const finishMsMax = 15_000;

/**
 * Waits for the role with the production `discovery` client. Now and then it is paused for longer than its TTL, updates its
 * registration, or leaves, with work that may take long to finish, and queues again.
 */
export class Contender implements User {
  private readonly process: ClientProcess;
  private readonly number: number;
  private readonly identity: number;
  /** Whether its work is finishing, and so no longer ends with the signal. */
  private isLeaving = false;

  /** Contenders with the same `identity` register the same ID, address and port. */
  constructor(process: ClientProcess, number: number, identity: number) {
    this.process = process;
    this.number = number;
    this.identity = identity;
  }

  start(): void {
    void this.run();
  }

  stop(): void {
    this.process.gate.die();
    this.see(false, 0);
  }

  private async run(): Promise<void> {
    const { process, identity } = this;
    const [id, address] = [`contender-${identity}`, addressOfProcess("contender", identity)];
    const { random } = process.client;
    await process.sleep(random.below(1000));
    for (;;) {
      const registry = process.openRegistry(cpNamespace, process.anyMachine());
      const registration = await registry.register({
        ...{ service, id, address, port: 80, role, ttlMs, inBackground: true },
        onRegistered: ({ signal, fence }) => {
          if (signal.aborted) return;
          this.see(true, fence);
          signal.addEventListener("abort", () => {
            if (!this.isLeaving) this.see(false, fence);
          });
        },
      });
      await this.misbehave(registration);
      this.isLeaving = true;
      const finished = this.finish(registration, random.pick([0, ttlMs, finishMsMax]));
      const key = keyOf({ namespace: cpNamespace, id });
      process.client.world.witness.see(0, { kind: "drain-asked", key, address });
      await registry.leave({ drainMs: 100, finish: () => finished });
      await finished;
      this.isLeaving = false;
      await process.sleep(random.below(ttlMs));
    }
  }

  /** Works on for up to `limitMs`, whatever the signal says, unless the role's TTL passes. */
  private async finish(registration: Registration, limitMs: number): Promise<void> {
    const { clock, client } = this.process;
    const endMs = clock.now() + (registration.isRegistered ? client.random.between(0, limitMs) : 0);
    for (;;) {
      const leftMs = Math.min(endMs - clock.now(), registration.expiresInMs);
      if (leftMs < 1) break;
      await this.process.sleep(leftMs);
    }
    this.see(false, registration.fence);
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
    const { number: contender } = this;
    this.process.client.world.witness.see(0, { kind: "primary", contender, fence, isActing });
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
