/**
 * A run about the service registry. Each member replicates the store and hosts the production registry beside it; processes register,
 * follow services and compete for a role.
 */

import { type Directory, type Instance, registryLimitsDefault } from "@quorate/registry";
import { Priority } from "@quorate/testkit/virtual-time";
import { storeMemberOf } from "../clients/client.ts";
import { storeSubject } from "../clients/store-subject.ts";
import type { RunSubject, RunWorkload, User } from "../clients/workload.ts";
import { apNamespace, cpNamespace, type ProcessKind } from "../observe/registry-names.ts";
import type { WorkloadPlan } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";
import type { Running } from "../world/subject.ts";
import type { World } from "../world/world.ts";
import { makeApiCaller } from "./api-caller.ts";
import { ClientProcess, type Cluster } from "./client-process.ts";
import { Contender, makeStandby } from "./contender.ts";
import { makeFollower } from "./follower.ts";
import { type HostedRegistry, hostRegistry, type RegistryOptions } from "./hosted-registry.ts";
import { Population, type ServicePlan, servicePlanDefault } from "./population.ts";
import { type RegistryStage, registryFaults } from "./registry-faults.ts";

/** The parameters of a plan's workload; its `clients` are the processes that follow services. */
export type RegistryParameters = {
  readonly services?: Readonly<Record<string, Partial<ServicePlan>>>;
  readonly registry?: RegistryOptions;
  /** Processes that want the same role in the CP namespace. From the third on they share one ID. */
  readonly contenders?: number;
  /** Whether a standby wants that role too. */
  readonly hasStandby?: boolean;
  /** Scripts that register and deregister instances at any member. */
  readonly callers?: number;
  /** Whether an operator asks that the AP namespace be offered failing instances. */
  readonly offersFailing?: boolean;
};

type HostSeams = Parameters<RunSubject["start"]>[1];

/** How often the members' directories are read. */
const pollUs = 250_000;

/** Makes the subject of one run. */
export function makeRegistrySubject(): RunSubject {
  let scene: RegistryScene | null = null;
  const there = (): RegistryScene => {
    if (scene === null) throw new RangeError("the workload must be created before the members start");
    return scene;
  };
  return {
    async start(settings, seams) {
      const running = await storeSubject.start(settings, seams);
      await there().host(settings.name, running, seams);
      return running;
    },
    makeWorkload(world, plan) {
      scene = new RegistryScene(world, plan);
      return scene;
    },
    probe: (running, ...rest) => storeSubject.probe(running, ...rest),
    faults: registryFaults(() => there()),
  };
}

/** One run: the members' registries and all their clients. */
class RegistryScene implements RunWorkload, Cluster, RegistryStage {
  readonly world: World;
  readonly population: Population;
  readonly users: User[];
  readonly calls = [];
  readonly search = "not searched";
  private readonly options: RegistryOptions;
  private readonly registries = new Map<Machine, HostedRegistry>();
  private readonly followed: readonly string[];
  private operators = 0;
  /** The revision from which the CP namespace exists; null: not yet. */
  private cpRevision: number | null = null;
  private isOver = false;

  constructor(world: World, plan: WorkloadPlan) {
    const parameters = plan.parameters as RegistryParameters;
    const {
      services = { web: {} },
      registry = {},
      contenders = 0,
      hasStandby = false,
      callers = 0,
    } = parameters;
    this.world = world;
    this.options = registry;
    const complete = Object.entries(services).map(
      ([name, service]) => [name, { ...servicePlanDefault, ...service }] as const,
    );
    this.population = new Population(this, Object.fromEntries(complete));
    this.followed = complete.flatMap(([name, { isConsistent }]) => (isConsistent ? [] : [name]));
    const machines = [...world.machines.values()];
    const homeOf = (number: number): Machine => machines[(number - 1) % machines.length] as Machine;
    const processOf = (kind: ProcessKind, number: number): ClientProcess =>
      new ClientProcess(this, kind, number, homeOf(number));
    this.users = [this.population, { start: () => this.poll(), stop: () => (this.isOver = true) }];
    for (let number = 1; number <= plan.clients; number++)
      this.users.push(makeFollower(processOf("follower", number), number, this.followedBy(number)));
    for (let number = 1; number <= contenders; number++) {
      // From three contenders on, the last two have the same ID, address and port, as a process and its successor do.
      const identity = Math.min(number, Math.max(2, contenders - 1));
      this.users.push(new Contender(processOf("contender", number), number, identity));
    }
    if (hasStandby) this.users.push(makeStandby(processOf("contender", contenders + 1)));
    for (let number = 1; number <= callers; number++) this.users.push(makeApiCaller(this.operatorAt(null)));
    if (contenders > 0 || hasStandby || this.followed.length < complete.length)
      this.users.push({ start: () => void this.createCpNamespace(), stop: () => undefined });
    if (parameters.offersFailing === true)
      this.users.push({ start: () => void this.askForFailing(), stop: () => undefined });
    // Wall clocks start right; faults set them wrong.
    for (const { clock } of machines) clock.setWall();
  }

  readonly registryAt = (machine: Machine): HostedRegistry | null => {
    const registry = this.registries.get(machine);
    return registry?.gate.isAlive === true ? registry : null;
  };

  operatorAt(machine: Machine | null): ClientProcess {
    return new ClientProcess(this, "operator", ++this.operators, machine);
  }

  /** Starts the registry of a member that has just started. */
  async host(name: string, running: Running, { clock, wallNow, see }: HostSeams): Promise<void> {
    const { world, options, population } = this;
    const machine = world.machines.get(name);
    const gate = machine?.process?.gate;
    if (machine === undefined || gate?.isAlive !== true) return;
    const registry = await hostRegistry({
      ...{ machine, gate, clock, wallNow, see, options },
      storeMember: storeMemberOf(running),
      nowUs: () => world.time.nowUs,
      random: world.streams.stream(`registry ${name} ${world.time.nowUs}`),
      prober: (instance, check) => population.look(machine, instance, check),
      followedBy: (follower) => this.followedBy(follower),
    });
    this.registries.set(machine, registry);
  }

  /** Everything is judged when it happens. */
  check(): null {
    return null;
  }

  private followedBy(follower: number): string {
    return this.followed[(follower - 1) % this.followed.length] ?? "nothing";
  }

  private async createCpNamespace(): Promise<void> {
    const operator = this.operatorAt(null);
    while (this.cpRevision === null && !this.isOver) {
      await operator.sleep(100);
      const machine = operator.anyMachine();
      this.cpRevision = await operator.call(machine, async (registryApi, caller) => {
        await registryApi.setMode(cpNamespace, "cp", caller);
        // A process that was killed meanwhile has no revision.
        return revisionAt(machine) || null;
      });
    }
  }

  private async askForFailing(): Promise<void> {
    const operator = this.operatorAt(null);
    operator.anyMachine().see({ kind: "failing-asked" });
    for (let isDone: boolean | null = null; isDone === null && !this.isOver;) {
      await operator.sleep(100);
      isDone = await operator.call(operator.anyMachine(), async (registryApi, caller) => {
        await registryApi.configure(apNamespace, "failing", "offer", caller);
        return true;
      });
    }
  }

  /** Reports what each member shows to its clients, again and again. */
  private poll(): void {
    if (this.isOver) return;
    const { removalsMax } = { ...registryLimitsDefault, ...this.options.limits };
    for (const machine of this.world.machines.values()) {
      const registryApi = this.registryAt(machine)?.registryApi;
      if (registryApi === undefined || machine.isPaused) continue;
      const { directory, counts: held } = registryApi.node;
      machine.see({
        kind: "registry-shown",
        instances: instancesIn(directory, apNamespace),
        held,
        removalsMax,
      });
      if (revisionAt(machine) < (this.cpRevision ?? Number.POSITIVE_INFINITY)) continue;
      const isKnown = registryApi.modeOf(cpNamespace) === "cp";
      machine.see({ kind: "cp-namespace-shown", isKnown, instances: instancesIn(directory, cpNamespace) });
    }
    this.world.time.after(pollUs, Priority.client, () => this.poll());
  }
}

function revisionAt({ process }: Machine): number {
  return process?.running?.storeMember?.store.revision ?? 0;
}

function instancesIn(directory: Directory, namespace: string): readonly Instance[] {
  return directory.services(namespace).flatMap((service) => directory.instances(namespace, service));
}
