/**
 * The peer addresses of a self-forming cluster. As in Kubernetes, they come from a small pool, so a node often gets another's former one.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";

/** The name that stands for all nodes. */
export const joinName = "peers";

export function peerUrlOf({ flags }: ServerMachine): string {
  return flags.get("listen-peer-urls") as string;
}

/** Gives stopped machines addresses that no running server has. */
export function assignAddresses(round: Round, machines: readonly ServerMachine[]): void {
  const { testbed, random } = round;
  const taken = new Set(round.enabledMachines.map(peerUrlOf));
  const free = testbed.machines
    .map((_, at) => `http://10.0.1.${at + 1}:2380`)
    .filter((url) => !taken.has(url));
  for (const [at, url] of random.shuffle(free).slice(0, machines.length).entries()) {
    const machine = machines[at] as ServerMachine;
    infrastructureOf(testbed).assignIp(machine, new URL(url).hostname);
    machine.flags.delete("initial-advertise-peer-urls");
    machine.flags.set("listen-peer-urls", url);
  }
}

/** Makes the name stand for these machines. */
export function publish({ testbed }: Round, machines: readonly ServerMachine[]): void {
  const addresses = machines.map((machine) => new URL(peerUrlOf(machine)).host);
  infrastructureOf(testbed).publish(joinName, addresses);
}
