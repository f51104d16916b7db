/**
 * Named faults for the registry: events of instances and their processes, and operators' actions at members.
 */

import { AlarmAction, AlarmType, systemPrincipal } from "@quorate/store";
import type { RandomStream } from "@quorate/testkit/random";
import { Priority } from "@quorate/testkit/virtual-time";
import { Client } from "../clients/client.ts";
import type { CustomFault, CustomFaults } from "../faults/fault-driver.ts";
import type { Undo } from "../faults/network-faults.ts";
import { manualAlarmMemberId } from "../invariants/maintenance.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { ClientProcess } from "./client-process.ts";
import { eraseJournal } from "./hosted-registry.ts";
import type { InstanceProcess } from "./instance-process.ts";
import type { Population } from "./population.ts";

/** Whom a fault hits: so many instances, of a service or of any. */
export type Victims = { readonly service?: string; readonly count?: number };

/** What the faults of one run act on. */
export type RegistryStage = {
  readonly population: Population;
  /** A process on a machine that gives orders to its member. */
  readonly operatorAt: (machine: Machine) => ClientProcess;
};

const nothing: Undo = () => undefined;
/** A heartbeat that was in flight when its instance left arrives within this time. */
const lateUs = 2_000_000;

/** The faults of registry runs; `stage` returns what the run has by the time they begin. */
export function registryFaults(stage: () => RegistryStage): CustomFaults {
  return { ...instanceFaults(stage), ...memberFaults };
}

/** The names of the faults whose parameters are {@link Victims}, and of those that have none. */
export function registryFaultNames(): Readonly<Record<"ofInstances" | "ofMembers", readonly string[]>> {
  const noStage = (): never => {
    throw new RangeError("these faults belong to no run");
  };
  return { ofInstances: Object.keys(instanceFaults(noStage)), ofMembers: Object.keys(memberFaults) };
}

function instanceFaults(stage: () => RegistryStage): CustomFaults {
  const onEach =
    (
      begin: (process: InstanceProcess, machines: readonly Machine[], random: RandomStream) => Undo,
    ): CustomFault =>
    ({ machines, parameters, random }) => {
      const { service, count = 1 } = (parameters ?? {}) as Victims;
      const victims = stage().population.choose(service ?? null, count, random);
      if (victims.length === 0) return null;
      const undos = victims.map((process) => begin(process, machines, random));
      return () => {
        for (const undo of undos) undo();
      };
    };
  const atMember = (act: (operator: ClientProcess, process: InstanceProcess) => unknown): CustomFault =>
    onEach((process, [machine]) => {
      if (machine !== undefined) act(stage().operatorAt(machine), process);
      return nothing;
    });
  /** Another process takes over its instance's ID. */
  const replace = ({ name }: InstanceProcess): void => stage().population.startOne(name.service, name.id);
  /** The process is killed unless it has exited by now. */
  const restart = (process: InstanceProcess): void => {
    process.die();
    replace(process);
  };
  const sicken = (sickness: InstanceProcess["sickness"]): CustomFault =>
    onEach((process) => {
      process.sickness = sickness;
      return () => {
        process.sickness = "none";
      };
    });
  return {
    /** Processes die with their hosts; others replace them when the fault ends. */
    "instances-killed": onEach((process) => {
      process.die();
      return () => restart(process);
    }),
    /** The same, but their sockets are closed. */
    "instances-crashed": onEach((process) => {
      process.die();
      process.host.resetConnections();
      return () => restart(process);
    }),
    /** Their connections break, and they go on. */
    "connections-reset": onEach((process) => {
      process.host.resetConnections();
      return nothing;
    }),
    /** SIGSTOP, and SIGCONT. */
    "instances-stopped": onEach((process) => {
      process.stop();
      return () => process.continue();
    }),
    /** They are partitioned from the selected members. */
    "instances-cut": onEach((process, machines) => {
      process.cut(machines);
      return () => process.mend();
    }),
    /** Their HTTP checks fail. */
    "instances-sick": sicken("sick"),
    /** Every second HTTP check fails. */
    "instances-restless": sicken("restless"),
    /** They deregister and exit; a heartbeat that was in flight arrives after that, at any member. */
    "instances-leaving": onEach((process, _machines, random) => {
      const { host, name, registration } = process;
      whenAwake(process, async () => {
        await process.leave();
        const beat = {
          ...name,
          fence: registration.fence(),
          check: null,
          status: "passing",
          output: null,
        } as const;
        const operator = stage().operatorAt(host.anyMachine());
        await operator.sleep(random.below(lateUs) / 1000);
        await operator.call(operator.home, (registryApi, caller) => registryApi.report([beat], caller));
      });
      return () => restart(process);
    }),
    /** They drain, deregister and exit: a rolling restart. */
    "instances-drained": onEach((process) => {
      whenAwake(process, () => process.drain().then(() => process.leave()));
      return () => restart(process);
    }),
    /** A successor with the same ID starts first; the old process is told to shut down a moment later. */
    "instances-replaced": onEach((process, _machines, random) => {
      if (!process.registration.isFenced) return nothing;
      process.isLeaving = true;
      replace(process);
      process.host.clock.setTimer(() => void process.drain().then(() => process.leave()), random.below(1000));
      return () => process.die();
    }),
    /** They change their metadata: while they serve, while they report `critical`, or while they drain. */
    "instances-updated": onEach((process, _machines, random) => {
      const { registration, host } = process;
      const before = random.pick(["serving", "critical", "draining"] as const);
      process.isLeaving = before !== "serving";
      whenAwake(process, async () => {
        if (before === "critical") registration.reportCritical();
        if (before === "draining") await process.drain();
        await host.sleep(random.below(1000));
        await registration.update();
      });
      return before === "serving" ? nothing : () => restart(process);
    }),
    /** An operator removes them, whatever their processes do. */
    "instances-removed": atMember((operator, { name: { namespace, id } }) =>
      operator.call(operator.home, (registryApi, caller) =>
        registryApi.deregister(namespace, id, { reason: "operator", by: "an operator" }, caller),
      ),
    ),
    /** An operator releases protected instances. */
    "service-released": atMember((operator, { name: { namespace, service } }) =>
      operator.call(operator.home, (registryApi) => {
        operator.home.see({ kind: "release-asked", service });
        return registryApi.node.release(namespace, service);
      }),
    ),
  };
}

const memberFaults: CustomFaults = {
  /** The machines' journals are lost, with the processes that wrote them. */
  "journal-lost": ({ machines }) => {
    for (const machine of machines) {
      machine.hold();
      machine.losePower(0);
      eraseJournal(machine);
    }
    return () => {
      for (const machine of machines) machine.release();
    };
  },
  "crash-after-acknowledgement": ({ world, random }) => crashAfterAcknowledgement(world, random),
  "corrupt-alarm": ({ world, random }) => raiseAlarm(world, random),
};

function whenAwake({ host }: InstanceProcess, run: () => Promise<void>): void {
  host.gate.enter("timers", () => void run());
}

/** The next member that acknowledges an operation is killed at once, or loses power, or all members do. */
function crashAfterAcknowledgement(world: World, random: RandomStream): Undo {
  let isArmed = true;
  const crash = (machine: Machine): void => {
    machine.hold();
    if (random.chance(300_000)) machine.kill();
    else machine.losePower(random.pick([0, 0, 50]));
    world.time.after(1000 * random.between(5, 2000), Priority.fault, () => machine.release());
  };
  world.witness.subscribe(
    (observation) => {
      if (!isArmed || observation.kind !== "registry-operation" || observation.phase !== "acknowledged")
        return;
      isArmed = false;
      const isAll = random.chance(300_000);
      const machines = [...world.machines.values()].filter(({ id }) => isAll || id === observation.node);
      world.time.after(0, Priority.fault, () => machines.forEach(crash));
    },
    ["registry-operation"],
  );
  return () => {
    isArmed = false;
  };
}

/** The store's CORRUPT alarm is on while the fault lasts. */
function raiseAlarm(world: World, random: RandomStream): Undo {
  const client = new Client(world, random.below(1_000_000), "alarm");
  const set = (action: number): Promise<boolean> => {
    client.leave();
    const command = {
      kind: "alarm",
      action,
      memberId: manualAlarmMemberId,
      alarm: AlarmType.corrupt,
    } as const;
    return client
      .call((storeMember) => storeMember.execute(command, { principal: systemPrincipal, timeoutMs: 1000 }))
      .then(
        ({ ok }) => ok,
        () => false,
      );
  };
  // Disarmed again and again, because an activation that timed out may still be applied.
  const disarm = (): void => {
    void set(AlarmAction.deactivate).then((isDone) => client.after(isDone ? 2_000_000 : 100_000, disarm));
  };
  void set(AlarmAction.activate);
  return disarm;
}
