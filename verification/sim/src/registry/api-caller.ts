/**
 * A deployment script behind a load balancer. It registers, deregisters and sets maintenance on a few instances that no process
 * keeps alive, at any member, without fences and without retries. Only these calls decide what the registry must hold.
 */

import type { RegistryApi, RegistryCaller } from "@quorate/registry-server";
import type { User } from "../clients/workload.ts";
import { addressOfProcess, apNamespace } from "../observe/registry-names.ts";
import type { ClientProcess } from "./client-process.ts";
import { registrationOf } from "./registrations.ts";

const service = "static";
const instanceCount = 6;
/** The pauses between two calls for one instance: within one round of gossip, and longer. */
const gapsMs = [0, 0, 5, 40, 300, 1500];

/** The calls stop this long before the run does, so that their result can be judged. */
const quietMs = 5000;

export function makeApiCaller(process: ClientProcess): User {
  const { random, world } = process.client;
  let calls = 0;
  const callAbout = (number: number, registryApi: RegistryApi, caller: RegistryCaller): Promise<unknown> => {
    const id = `${service}-${number}`;
    switch (
      random.pick([
        "register",
        "register",
        "register",
        "deregister",
        "deregister",
        "maintenance",
        "heartbeat",
      ] as const)
    ) {
      case "register": {
        // Every second one has a TTL check, so that its owner changes the record meanwhile.
        const checks = { ttlMs: number % 2 === 0 ? 3000 : 0, lookMs: 0, removeAfterMs: null };
        const address = addressOfProcess("operator", 1000 + number);
        const registration = registrationOf({ namespace: apNamespace, service, id, address }, checks);
        // Half of them never change, as with an agent that registers periodically.
        const version = number <= instanceCount / 2 ? 0 : random.below(3);
        return registryApi.register({ ...registration, meta: { version: `${version}` } }, {}, caller);
      }
      case "deregister":
        return registryApi.deregister(apNamespace, id, { by: "a script" }, caller);
      case "maintenance":
        return registryApi.setMaintenance(
          apNamespace,
          id,
          random.chance(600_000) ? `reason ${++calls}` : null,
          caller,
        );
      case "heartbeat":
        return registryApi.report(
          [{ namespace: apNamespace, id, fence: null, check: null, status: "passing", output: null }],
          caller,
        );
    }
  };
  const run = async (): Promise<void> => {
    for (;;) {
      await process.sleep(random.below(2000));
      const number = random.between(1, instanceCount);
      for (let count = random.between(1, 4); count > 0; count--) {
        if (world.time.nowUs > 1000 * (world.plan.safetyMs - quietMs)) return;
        await process.call(process.anyMachine(), (registryApi, caller) =>
          callAbout(number, registryApi, caller),
        );
        await process.sleep(random.pick(gapsMs));
      }
    }
  };
  return { start: () => void run(), stop: () => process.gate.die() };
}
