/**
 * The two ways in which a process keeps its instance registered: the production `discovery` client, and plain calls in the style of
 * Consul's clients. No method rejects.
 */

import type { Registration as KeptRegistration } from "@quorate/discovery";
import type { Registration } from "@quorate/registry";
import type { Machine } from "../world/machine.ts";
import type { ClientProcess } from "./client-process.ts";
import { type CheckPlan, healthUrlOf, probeTimeoutMs, registrationOf } from "./registrations.ts";

/** What a process does with its registration. */
export type InstanceClient = {
  /** Whether its calls carry a fence, so that they concern only its own incarnation. */
  readonly isFenced: boolean;
  /** The fence of its last registration; null: none. */
  fence(): number | null;
  start(): void;
  /** Reports the state `critical` from now on. */
  reportCritical(): void;
  /** Changes its metadata. */
  update(): Promise<void>;
  drain(): Promise<void>;
  deregister(): Promise<void>;
};

/** Which instance it is. */
export type InstanceName = Pick<Registration, "namespace" | "service" | "id">;

/** Where a process calls. */
export type CallPlan = {
  /** Whether it calls any member, as behind a load balancer; otherwise the member on its own machine comes first. */
  readonly callsAny: boolean;
  /** Whether the instance is bound to the machine of the process. */
  readonly isHostBound: boolean;
};

/** The output of the state that {@link InstanceClient.reportCritical} reports. */
const criticalOutput = "reported by the process";
const drainMs = 5000;
const retryMs = 500;
/** How often a plain client without a TTL check asks whether its instance still exists. */
const idleEveryMs = 5000;

export function discoveryClient(
  process: ClientProcess,
  { namespace, service, id }: InstanceName,
  plan: CheckPlan & CallPlan,
): InstanceClient {
  const { address } = process;
  const { ttlMs, lookMs: intervalMs } = plan;
  let registration: KeptRegistration | null = null;
  let version = 0;
  const ignore = (): void => undefined;
  const start = async (): Promise<void> => {
    const registry = process.openRegistry(namespace, plan.callsAny ? process.anyMachine() : process.home);
    const http = { kind: "http", target: healthUrlOf(address), intervalMs, timeoutMs: probeTimeoutMs };
    const checks = intervalMs === 0 ? [] : [http];
    registration = await registry.register({
      service,
      id,
      address,
      port: 80,
      ttlMs,
      checks,
      inBackground: true,
    });
  };
  return {
    isFenced: true,
    fence: () => registration?.fence || null,
    start: () => void start(),
    reportCritical: () => registration?.report("critical", criticalOutput),
    update: async () => registration?.update({ meta: { version: `${++version}` } }).catch(ignore),
    drain: async () => registration?.drain({ limitMs: drainMs }).then(ignore, ignore),
    deregister: async () => registration?.deregister().catch(ignore),
  };
}

/** Knows no fences. It registers until that succeeds, and again only when a heartbeat finds no instance. */
export function plainClient(
  process: ClientProcess,
  name: InstanceName,
  plan: CheckPlan & CallPlan,
): InstanceClient {
  const { namespace, id } = name;
  const { address, home, client } = process;
  const registration = registrationOf({ ...name, address }, plan);
  const options = plan.isHostBound ? { hostMember: home.id } : {};
  const everyMs = plan.ttlMs > 0 ? plan.ttlMs / 3 : idleEveryMs;
  const member = (): Machine => (plan.callsAny && !plan.isHostBound ? process.anyMachine() : home);
  const beat = { namespace, id, fence: null, check: null, status: "passing", output: null } as const;
  let isLeaving = false;
  const run = async (): Promise<void> => {
    for (let isRegistered = false; !isLeaving;) {
      let isAnswered: boolean;
      if (isRegistered) {
        const verdicts = await process.call(
          member(),
          (registryApi, caller) => registryApi.report([beat], caller),
          1000,
        );
        isAnswered = verdicts?.[0] === "taken";
        isRegistered = verdicts === null || isAnswered;
      } else {
        const instance = await process.call(member(), (registryApi, caller) =>
          registryApi.register(registration, options, caller),
        );
        isRegistered = instance !== null;
        isAnswered = isRegistered;
      }
      await process.sleep(
        isAnswered ? everyMs - client.random.below(Math.ceil(everyMs / 10)) : client.random.below(retryMs),
      );
    }
  };
  return {
    isFenced: false,
    fence: () => null,
    start: () => void run(),
    reportCritical: () => undefined,
    update: () => Promise.resolve(),
    drain: async () => {
      await process.call(
        member(),
        (registryApi, caller) => registryApi.drain(namespace, id, drainMs, caller),
        2 * drainMs,
      );
    },
    deregister: async () => {
      isLeaving = true;
      await process.call(member(), (registryApi, caller) =>
        registryApi.deregister(namespace, id, { by: address }, caller),
      );
    },
  };
}
