/**
 * The first start of a self-forming cluster: the nodes start in any order, and crash or are partitioned while they agree.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { orderFounding, setExpect } from "../founding.ts";
import { assignAddresses, joinName, publish } from "./addresses.ts";

/** Longer than the other nodes wait for a silent one before they start a new ballot. */
const outageMs = 6500;

/** The default dead-standby time. */
export const dayMs = 86_400_000;

const disturbances: Readonly<
  Record<string, (round: Round, nodes: readonly ServerMachine[]) => Promise<void>>
> = {
  async none() {},
  async "two groups"(round, nodes) {
    const heal = infrastructureOf(round.testbed).partition(round.random.sample(nodes, nodes.length >> 1));
    await round.sleep(round.random.between(3000, outageMs));
    heal();
  },
  async "first founder partitioned"(round, nodes) {
    const heal = infrastructureOf(round.testbed).partition([await firstFounder(round, nodes)]);
    await round.sleep(round.random.pick([500, outageMs]));
    heal();
  },
  async "power failure after the agreement"(round, nodes) {
    const { random } = round;
    await firstFounder(round, nodes);
    const victims = random.sample(nodes, random.between(1, nodes.length));
    await round.sleep(random.below(20));
    await Promise.all(victims.map((machine) => machine.stop("power-loss")));
    for (const machine of victims) machine.start();
  },
};

/** Starts as many nodes as there are founders, and at times more. */
export async function bootstrap(round: Round, founders: readonly ServerMachine[]): Promise<void> {
  const { random, testbed } = round;
  configure(round, founders.length);
  setExpect(round, founders.length);
  const extras = random.pick(founders.length === 1 ? [0, 1, 1, 2] : [0, 0, founders.length < 5 ? 1 : 0]);
  const nodes = testbed.machines.slice(0, founders.length + extras);
  assignAddresses(round, nodes);
  publish(round, nodes);
  const [name, disturb] = random.pick(Object.entries(disturbances));
  round.note(`${nodes.length} nodes bootstrap a cluster of ${founders.length}; disturbance: ${name}`);
  for (const machine of random.shuffle(nodes)) {
    machine.start();
    await round.sleep(random.below(random.pick([1, 300])));
  }
  await Promise.all([orderFounding(round, nodes), disturb(round, nodes)]);
  round.mark(`bootstrap, ${name}`);
}

function configure({ random, testbed }: Round, expected: number): void {
  const common = {
    join: joinName,
    "autopilot-stable-time": random.pick(["200ms", "1000ms", "2000ms"]),
    "autopilot-dead-voter-time": random.pick(["1000ms", "3000ms"]),
    // Removed standbys come back without data, and with one expected founder they would be a quorum.
    "autopilot-dead-standby-time": expected > 1 && random.chance(300_000) ? "4000ms" : `${dayMs}ms`,
  };
  const [hasZones, hasPriorities] = [random.chance(500_000), random.chance(400_000)];
  for (const { flags } of testbed.machines) {
    flags.delete("initial-cluster");
    flags.delete("initial-advertise-peer-urls");
    for (const [flag, value] of Object.entries(common)) flags.set(flag, value);
    if (hasZones) flags.set("zone", random.pick(["x", "y", "z"]));
    if (hasPriorities) flags.set("leader-priority", String(random.below(3)));
  }
}

/** The first node that acts on the agreement. The others may not know yet that there is one. */
async function firstFounder(round: Round, nodes: readonly ServerMachine[]): Promise<ServerMachine> {
  const infrastructure = infrastructureOf(round.testbed);
  for (; ; await round.sleep(5)) {
    const founder = nodes.find((machine) => infrastructure.hasData(machine));
    if (founder !== undefined) return founder;
  }
}
