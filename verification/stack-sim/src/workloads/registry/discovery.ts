/**
 * Users of the discovery library. Instances start, change, stall, leave and die, while subscribers follow and call them.
 */

import { Agent } from "node:http";
import { ClientError } from "@quorate/client";
import type { Registration, Registry, Service, ServiceInstance } from "@quorate/discovery";
import type { RegisteredInstance } from "@quorate/etcd-api";
import type { Application } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { checkCalls, checkDeath, checkLifecycle } from "./calling-script.ts";
import { eventually, type Problem, Script } from "./checks.ts";
import { serve } from "./instance-server.ts";
import { Namespace } from "./namespace.ts";

const service = "web";
const healths = ["passing", "warning", "critical"] as const;
type Health = (typeof healths)[number];
const statusOf = { passing: 200, warning: 429, critical: 503 } as const;

export const discoveryWorkload: Workload = {
  name: "discovery",
  percent: 35,
  invariants: {
    XG1: "every member lists what was acknowledged",
    XG2: "a removed instance never comes back",
    XG3: "a dead instance is not offered for long",
    XG4: "a subscriber's list converges",
    XG7: "fences only rise",
    XG8: "a registration behaves as documented",
    XG9: "calls are balanced and repeated safely",
  },
  async run(round) {
    const namespace = new Namespace(round, round.random.pick(["ap", "ap", "cp"] as const));
    const fleet = new Fleet(round, namespace);
    if (await namespace.create()) await fleet.run();
    await round.healed;
    if (!round.isRolledBack) await fleet.converge();
    await fleet.close();
    if (!round.isRolledBack) {
      await namespace.settle();
      await Promise.all([
        Script.run(round, "XG9", "calls", (script) => checkCalls(script, namespace)),
        Script.run(round, "XG8", "lifecycle", (script) => checkLifecycle(script, namespace)),
        Script.run(round, "XG3", "death", (script) => checkDeath(script, namespace)),
      ]);
    }
    await namespace.remove();
  },
};

/** A process with one instance, and what the registry should show of it. */
type Instance = {
  readonly application: Application;
  readonly registry: Registry;
  readonly registration: Registration;
  readonly port: number;
  /** `probed` is null without an HTTP check. */
  readonly health: { reported: Health; probed: Health | null };
  /** An instance is updated once, because wall clocks would decide between two updates on different sides of a partition. */
  update: "none" | "done" | "maybe";
  end: "left" | "killed" | null;
};

type Subscriber = { readonly name: string; readonly handle: Service; latest: readonly ServiceInstance[] };

class Fleet {
  private readonly round: Round;
  private readonly namespace: Namespace;
  /** The latest process with each ID. */
  private readonly instances = new Map<string, Instance>();
  private readonly subscribers: Subscriber[] = [];
  private readonly registries = new Set<Registry>();
  private readonly iterations: Promise<void>[] = [];
  /** The paths of the calls that have arrived. */
  private readonly received = new Set<string>();

  constructor(round: Round, namespace: Namespace) {
    this.round = round;
    this.namespace = namespace;
  }

  async run(): Promise<void> {
    await Promise.all([...["a", "b", "c"].map((slot) => this.supervise(slot)), this.subscribe("caller")]);
  }

  async converge(): Promise<void> {
    if (!(await this.namespace.converge((listed) => this.findProblem(listed), service))) return;
    await eventually(this.round, async () => {
      const listed = await this.round.insist(() => this.namespace.root.list(service));
      const expected = [...listed]
        .map(([id, { fence, health, offered }]) => [id, fence, health, offered])
        .join("; ");
      for (const { name, handle, latest } of this.subscribers)
        for (const list of [handle.instances(), latest]) {
          const shown = list
            .map(({ id, fence, health, isOffered }) => [id, fence, health, isOffered])
            .join("; ");
          if (shown !== expected)
            return { invariant: "XG4", text: `${name} has [${shown}], and the registry [${expected}]` };
        }
      return null;
    });
  }

  async close(): Promise<void> {
    await Promise.all([...this.registries].map((registry) => registry.close()));
    await Promise.all(this.iterations);
  }

  private findProblem(listed: ReadonlyMap<string, RegisteredInstance>): Problem | null {
    for (const [id, { registration, port, health, update, end }] of this.instances) {
      const shown = listed.get(id);
      if (end !== null) {
        if (shown === undefined) continue;
        const text = `${id} is listed (${shown.health}, offered: ${shown.offered}), although its process has ended`;
        return { invariant: end === "left" ? "XG2" : "XG3", text };
      }
      const problem = (text: string): Problem => ({
        invariant: "XG1",
        text: `the live instance ${id} ${text}`,
      });
      if (shown === undefined) return problem("is not listed");
      if (!registration.isRegistered) return problem("does not know that it is registered");
      if (shown.fence !== registration.fence || shown.registration?.port !== port)
        return problem(`has the fence ${shown.fence}, not ${registration.fence}`);
      const isUpdated = shown.registration.tags.includes("updated");
      const isCertain = update === "none" || (update === "done" && this.round.wipedMachines.size === 0);
      if (isCertain && isUpdated !== (update === "done")) return problem("has the wrong tags");
      const worst = healths.findLast((one) => one === health.reported || one === health.probed);
      if (shown.flappingChanges === 0 && (shown.health !== worst || shown.offered === (worst === "critical")))
        return problem(`is ${shown.health} (offered: ${shown.offered}), not ${worst}`);
    }
    return null;
  }

  private open(application: Application): Registry {
    const hidesRegistry = this.namespace.mode === "cp" && this.round.random.below(2) === 0;
    const registry = this.namespace.open(application, {}, { hidesRegistry });
    this.round.note(`${application.name} starts${hidesRegistry ? " with plain keys" : ""}`);
    this.registries.add(registry);
    return registry;
  }

  /** Runs one process after another. A successor may have the ID of its predecessor. */
  private async supervise(slot: string): Promise<void> {
    const { round } = this;
    for (let number = 1; round.isActive; number += round.random.below(2)) {
      const instance = await this.start(`${slot}${number}`);
      while (instance.end === null) {
        await round.think(round.random.between(300, 2500));
        if (!round.isActive) return;
        await this.act(instance);
      }
      await round.pace(2000);
    }
  }

  private async start(id: string): Promise<Instance> {
    const { round, namespace } = this;
    const application = round.startApplication(id);
    const kind = namespace.mode === "ap" ? round.random.pick(["none", "tcp", "http"]) : "none";
    const health: Instance["health"] = { reported: "passing", probed: kind === "http" ? "passing" : null };
    const { address, port, url } = await serve(application, (path) => {
      if (path === "/") return { status: statusOf[health.probed ?? "passing"] };
      if (this.received.has(path)) round.fail("XG9", `the call POST ${path} was made twice`);
      this.received.add(path);
      return { status: health.reported === "warning" ? 503 : 204 };
    });
    const registry = this.open(application);
    let highest = 0;
    const registration = await registry.register({
      ...{ service, id, address, port, ttlMs: round.random.pick([2000, 3000]), inBackground: true },
      checks:
        kind === "none"
          ? []
          : [{ kind, target: kind === "tcp" ? `${address}:${port}` : url, intervalMs: 1000 }],
      onRegistered: ({ fence }) => {
        round.note(`${id} is registered`);
        if (fence <= highest && !round.reissuesRevisions)
          round.fail("XG7", `${id} was registered again with the fence ${fence}, after ${highest}`);
        highest = fence;
      },
      onLost: ({ message }) => {
        round.note(message);
        round.mark("registration lost");
      },
    });
    const instance: Instance = {
      application,
      registry,
      registration,
      port,
      health,
      update: "none",
      end: null,
    };
    this.instances.set(id, instance);
    return instance;
  }

  private async act(instance: Instance): Promise<void> {
    const { round } = this;
    const { application, registry, registration, health } = instance;
    const action = round.random.pick([
      "report",
      "probe",
      "update",
      "update",
      "pause",
      "leave",
      "kill",
    ] as const);
    round.note(`${registration.id}: ${action}`);
    if (action === "report") {
      health.reported = round.random.pick(healths);
      registration.report(health.reported, "set by the workload");
    } else if (action === "probe") {
      if (health.probed !== null) health.probed = round.random.pick(healths);
    } else if (action === "update") {
      if (instance.update !== "none") return;
      const { kind } = await round.attempt(registration.update({ tags: ["updated"] }));
      instance.update = kind === "ok" ? "done" : "maybe";
    } else if (action === "pause") {
      const resume = application.pause();
      await round.pace(5000);
      resume();
    } else {
      if (action === "leave") await registry.leave({ drainMs: 500 });
      instance.end = action === "leave" ? "left" : "killed";
      this.registries.delete(registry);
      application.kill();
    }
  }

  /** Follows the service, and makes calls that must not be repeated. */
  private async subscribe(name: string): Promise<void> {
    const { round } = this;
    const application = round.startApplication(name);
    const balance = round.random.pick(["weighted", "least-pending"] as const);
    const handle = this.open(application).service(service, { balance, listTimeoutMs: 1000 });
    const subscriber: Subscriber = { name, handle, latest: [] };
    this.subscribers.push(subscriber);
    this.iterations.push(
      (async () => {
        for await (const list of handle) subscriber.latest = list;
      })(),
    );
    const agent = new Agent();
    agent.createConnection = ({ host, port }) =>
      application.host.sockets.connect({ host: host ?? "", port: Number(port) });
    for (let number = 1; round.isActive; number++) {
      const path = `/${name}/${number}`;
      const status = await handle.fetch(path, { method: "POST", agent }).then(
        (response) => response.status,
        (error: unknown) => {
          if (error instanceof ClientError || (error instanceof Error && "code" in error)) return null;
          throw error;
        },
      );
      if (status !== null && !this.received.has(path))
        round.fail("XG9", `POST ${path} returned ${status}, but no instance received it`);
      if (status === 204) round.mark("call served");
      await round.pace(1500, application);
    }
  }
}
