/**
 * A process that uses the registry. It has its own clock, can be paused and killed, and is partitioned together with the machine
 * that it runs on.
 */

import { openRegistry, type Registry, type RegistryOptions } from "@quorate/discovery";
import { ChannelConnection } from "@quorate/etcd-client/channel";
import type { Clock } from "@quorate/foundation";
import type { RegistryApi, RegistryCaller } from "@quorate/registry-server";
import { MachineClock } from "@quorate/testkit/machine";
import { ProcessGate, resumeProcess } from "@quorate/testkit/process-gate";
import { Client, NotConnected } from "../clients/client.ts";
import { addressOfProcess, cpNamespace, type ProcessKind } from "../observe/registry-names.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { type Dialer, DirectChannel } from "./direct-channel.ts";
import { failRunIfBug, type HostedRegistry } from "./hosted-registry.ts";

/** The members of a run, as clients find them. */
export type Cluster = {
  readonly world: World;
  readonly registryAt: (machine: Machine) => HostedRegistry | null;
};

export class ClientProcess implements Dialer {
  readonly client: Client;
  readonly address: string;
  readonly gate = new ProcessGate();
  readonly clock: Clock;
  /** The machine that it calls first. */
  readonly home: Machine;
  readonly registryAt: Cluster["registryAt"];
  private channels: DirectChannel[] = [];

  /** `home` null: it runs elsewhere, and reaches both sides of a partition. */
  constructor({ world, registryAt }: Cluster, kind: ProcessKind, number: number, home: Machine | null) {
    this.client = new Client(world, number, kind, home);
    this.address = addressOfProcess(kind, number);
    this.home = home ?? this.client.place;
    this.registryAt = registryAt;
    this.clock = new MachineClock(world.time, this.client.random, 0).attach(this.gate);
  }

  /** Opens the production `discovery` client. It starts at `first`, and has all members as endpoints. */
  openRegistry(
    namespace: string,
    first: Machine,
    onEvent: RegistryOptions["onEvent"] = () => undefined,
  ): Registry {
    const { world, random } = this.client;
    const others = [...world.machines.values()].filter((machine) => machine !== first);
    const machines = new Map([first, ...others].map((machine) => [`http://${machine.name}:2379`, machine]));
    let isOpen = false;
    const registry = openRegistry({
      endpoints: [...machines.keys()],
      namespace,
      mode: namespace === cpNamespace ? "cp" : "ap",
      name: this.address,
      cacheDir: null,
      clock: this.clock,
      // The client draws its first endpoint while it is opened.
      random: () => (isOpen ? random.below(2 ** 30) / 2 ** 30 : 0),
      dial: (url) =>
        new ChannelConnection(url, {
          clock: this.clock,
          openChannel: (listener) => {
            const channel = new DirectChannel(this, machines.get(url) ?? first, listener);
            this.channels = [...this.channels.filter(({ acceptsCalls }) => acceptsCalls), channel];
            return channel;
          },
        }),
      onEvent,
    });
    isOpen = true;
    return registry;
  }

  /**
   * Calls a member's `RegistryApi`, as the Consul front end does for an HTTP request. Resolves with null after an error or
   * a timeout.
   */
  call<Value>(
    machine: Machine,
    run: (registryApi: RegistryApi, caller: RegistryCaller) => Promise<Value>,
    timeoutMs = 2000,
  ): Promise<Value | null> {
    const calling = this.client.callMember(async () => {
      const registry = this.registryAt(machine);
      if (registry === null) throw new NotConnected(`${machine.name} has no registry yet`);
      const running = run(registry.registryApi, await registry.admit(this.address));
      void running.catch(failRunIfBug);
      return running;
    }, machine);
    return new Promise((resolve) => {
      const cancel = this.clock.setTimer(() => resolve(null), timeoutMs);
      const settle = (value: Value | null): void =>
        this.gate.enter("arrivals", () => {
          cancel();
          resolve(value);
        });
      calling.then(settle, () => settle(null));
    });
  }

  /** Never resolves if the process dies first. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.clock.setTimer(resolve, ms));
  }

  /** One of the members that can still run. */
  anyMachine(): Machine {
    const all = [...this.client.world.machines.values()].filter(({ brokenBy }) => brokenBy === null);
    return all.length === 0 ? this.home : this.client.random.pick(all);
  }

  /** SIGCONT. */
  resume(): void {
    resumeProcess(this.gate, this.client.world.time);
  }

  /** Closes all sockets, as a proxy does that restarts, or the kernel after the process has died. */
  resetConnections(): void {
    for (const channel of this.channels) channel.close();
  }
}
