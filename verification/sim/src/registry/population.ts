/**
 * The instances of a run as they really are: processes on the members' machines, and how they respond to each member's health checks.
 */

import { type Check, type Instance, keyOf, type ProbeResult } from "@quorate/registry";
import type { RandomStream } from "@quorate/testkit/random";
import { Priority } from "@quorate/testkit/virtual-time";
import { apNamespace, cpNamespace } from "../observe/registry-names.ts";
import type { Machine } from "../world/machine.ts";
import { ClientProcess, type Cluster } from "./client-process.ts";
import { type CallPlan, discoveryClient, plainClient } from "./instance-clients.ts";
import { InstanceProcess } from "./instance-process.ts";
import type { CheckPlan } from "./registrations.ts";

/** A service of a plan. */
export type ServicePlan = CheckPlan &
  CallPlan & {
    readonly instances: number;
    /**
     * Whether its processes make plain calls instead of using `discovery`. They also do if `discovery` cannot register such an
     * instance: a host-bound one, one without a TTL, or one that is not removed when its TTL expires.
     */
    readonly isPlain: boolean;
    /** Whether it is in the CP namespace. Its processes then use `discovery`, with a TTL and no HTTP check. */
    readonly isConsistent: boolean;
    /** The member on whose machine its processes run; null: any, drawn for each. */
    readonly beside: string | null;
  };

/** What a plan need not say. */
export const servicePlanDefault: ServicePlan = {
  instances: 3,
  ttlMs: 6000,
  lookMs: 0,
  removeAfterMs: 0,
  isPlain: false,
  isConsistent: false,
  isHostBound: false,
  beside: null,
  callsAny: false,
};

const refusedUs = 300;

/** All instance processes of a run. */
export class Population {
  /** The latest process of each instance, by its key. */
  readonly processes = new Map<string, InstanceProcess>();
  private readonly cluster: Cluster;
  private readonly services: Readonly<Record<string, ServicePlan>>;
  private readonly random: RandomStream;
  private readonly byTarget = new Map<string, InstanceProcess>();
  private isOver = false;

  constructor(cluster: Cluster, services: Readonly<Record<string, ServicePlan>>) {
    this.cluster = cluster;
    this.services = services;
    this.random = cluster.world.streams.stream("population");
  }

  start(): void {
    for (const [service, { instances }] of Object.entries(this.services)) {
      for (let place = 1; place <= instances; place++) this.startOne(service, `${service}-${place}`);
    }
  }

  stop(): void {
    this.isOver = true;
    for (const process of this.byTarget.values()) process.host.gate.die();
  }

  /** Starts a process for an instance, at an address that none had before. */
  startOne(service: string, id: string): void {
    if (this.isOver) return;
    const { world } = this.cluster;
    const plan = this.services[service] ?? servicePlanDefault;
    const name = { namespace: plan.isConsistent ? cpNamespace : apNamespace, service, id };
    const number = this.byTarget.size + 1;
    const drawn = this.random.pick([...world.machines.values()]);
    const former = plan.isHostBound ? this.processes.get(keyOf(name))?.host.home : undefined;
    const home = former ?? world.machines.get(plan.beside ?? "") ?? drawn;
    const host = new ClientProcess(this.cluster, "instance", number, home);
    const isPlain = plan.isPlain || plan.isHostBound || plan.ttlMs === 0 || plan.removeAfterMs !== 0;
    const client = (isPlain && !plan.isConsistent ? plainClient : discoveryClient)(host, name, plan);
    const process = new InstanceProcess(number, name, host, client);
    this.processes.set(process.key, process);
    this.byTarget.set(`${host.address}:80`, process);
    process.start(plan.isHostBound);
  }

  /** Some processes that run and are not shutting down, of a service or of any. */
  choose(service: string | null, count: number, random: RandomStream): readonly InstanceProcess[] {
    const all = [...this.processes.values()].filter(
      ({ host, name, isLeaving }) =>
        host.gate.isAlive && !isLeaving && (service === null || name.service === service),
    );
    return random.sample(all, count);
  }

  /** Runs a health check from a member. */
  look(from: Machine, instance: Instance, { probe, timeoutMs }: Check): Promise<ProbeResult> {
    const { time } = this.cluster.world;
    const gate = from.process?.gate;
    const { promise, resolve } = Promise.withResolvers<ProbeResult>();
    const answer = (afterUs: number, result: ProbeResult): void => {
      time.after(afterUs, Priority.arrival, () => gate?.enter("arrivals", () => resolve(result)));
    };
    from.see({ kind: "instance-probed", key: keyOf(instance) });
    const target = probe.kind === "tcp" ? probe.target : probe.kind === "http" ? hostOf(probe.url) : "";
    const process = this.byTarget.get(target);
    const client = process?.host.client;
    if (process === undefined || client?.isCutFrom(from) === true || client?.isCutTo(from) === true)
      answer(timeoutMs * 1000, { status: "critical", output: "no answer in time", isSilent: true });
    else if (!process.host.gate.isAlive)
      answer(refusedUs, { status: "critical", output: "connection refused", isSilent: true });
    else if (process.host.gate.isPaused && probe.kind === "http")
      answer(timeoutMs * 1000, { status: "critical", output: "no answer in time", isSilent: true });
    else answer(refusedUs, healthOf(process, probe.kind === "http"));
    return promise;
  }
}

/** The response of a process that runs. A paused one passes a TCP check, because its kernel accepts the connection. */
function healthOf(process: InstanceProcess, isAsked: boolean): ProbeResult {
  if (!isAsked) return { status: "passing", output: "connected", isSilent: false };
  process.looks++;
  const isSick = process.sickness === "sick" || (process.sickness === "restless" && process.looks % 2 === 0);
  return isSick
    ? { status: "critical", output: "500", isSilent: false }
    : { status: "passing", output: "200", isSilent: false };
}

function hostOf(url: string): string {
  return url.split("/")[2] ?? "";
}
