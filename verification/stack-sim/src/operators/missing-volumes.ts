/**
 * A majority of the servers, or all, start without their volumes, which return later. Nobody asks for a new cluster meanwhile.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../run/round.ts";
import { expectNoFounding, foundingInvariants, orderFounding, setExpect } from "./founding.ts";
import { OperatorSession } from "./operator-session.ts";
import { deployMisplaced } from "./orchestrator/misplaced-pods.ts";
import { addressOf, dataDirOf } from "./recovery/new-cluster.ts";
import { joinName, publish } from "./self-forming/addresses.ts";

/** Longer than any wait after which servers have founded a cluster by themselves. */
const outageMs = 9000;

/** How a static member exits when another one knows it. */
const wipedExit = /its disk is empty/;

/** How the servers that keep their volumes are silent. Each returns a function that ends it. */
const others: Readonly<Record<string, (round: Round, machines: readonly ServerMachine[]) => () => void>> = {
  down: (_, machines) => () => start(machines),
  partitioned(round, machines) {
    const heal = infrastructureOf(round.testbed).partition(machines);
    start(machines);
    return heal;
  },
};

export const missingVolumesOperator: Workload = {
  name: "missing-volumes",
  percent: 0,
  needsInfrastructure: true,
  invariants: foundingInvariants,
  bootstrap,
  async run(round) {
    await round.operate(async () => {
      await round.think(round.random.below(2 * round.activeMs));
      await round.exclusively("membership", () => startWithoutVolumes(round));
    });
    await round.healed;
    const place = round.nextOf("pods", [null, "volumes", null, "archive"] as const);
    if (place !== null) await deployMisplaced(round, place, outageMs);
  },
};

/** The servers find each other by a name, or have a static list, of which one member may be passed over and start later. */
async function bootstrap(round: Round, founders: readonly ServerMachine[]): Promise<void> {
  const { random, testbed } = round;
  if (random.chance(500_000)) {
    for (const { flags } of testbed.machines) {
      flags.delete("initial-cluster");
      flags.delete("initial-advertise-peer-urls");
      flags.set("join", joinName);
    }
    // Of five servers, three empty ones are then enough founders.
    setExpect(round, Math.min(3, founders.length));
    publish(round, founders);
  }
  const late = round.hasFlag("join")
    ? []
    : random.sample(founders, random.below(Math.min(2, founders.length - 1)));
  const first = founders.filter((machine) => !late.includes(machine));
  start(first);
  await orderFounding(round, first, late.map(addressOf));
  start(late);
}

async function startWithoutVolumes(round: Round): Promise<void> {
  const { random, enabledMachines: machines } = round;
  await OperatorSession.run(round, round.startApplication("platform"), async (session) => {
    for (const machine of machines) await session.untilVoting(machine);
  });
  // With other flags, servers that are all empty are asked to found a cluster.
  const countMax = machines.length - (round.hasFlag("expect") ? 0 : 1);
  const majority = Math.floor(machines.length / 2) + 1;
  if (countMax < majority) return;
  const empty = random.sample(machines, random.between(majority, countMax));
  const [name, keep] = round.nextOf("others", Object.entries(others));
  round.note(
    `${empty.map((one) => one.name).join(", ")} start without their volumes; the others are ${name}`,
  );
  await stop(round, machines);
  const volumes = new Map(empty.map((machine) => [machine, dataDirOf(machine)]));
  for (const { flags, directory, expectedExits } of empty) {
    flags.set("data-dir", `${directory}/unmounted-${round.number}`);
    expectedExits.add(wipedExit);
  }
  const end = keep(
    round,
    machines.filter((one) => !empty.includes(one)),
  );
  start(empty);
  await expectNoFounding(round, empty, outageMs);
  // Beside standbys, the others may be a majority of the voters, and would admit the empty servers.
  const hasStandbys = round.hasFlag("join") && machines.length > 3;
  const returnFirst = !hasStandbys && random.chance(500_000);
  if (returnFirst) {
    round.note("the others are back");
    end();
    await expectNoFounding(round, empty, outageMs / 2);
  }
  await stop(round, empty);
  for (const [{ flags, expectedExits }, dataDir] of volumes) {
    flags.set("data-dir", dataDir);
    expectedExits.delete(wipedExit);
  }
  round.note("the volumes are back");
  if (!returnFirst) end();
  start(empty);
  round.mark(empty.length === machines.length ? "all are missing" : `the others are ${name}`);
}

function start(machines: readonly ServerMachine[]): void {
  for (const machine of machines) machine.start();
}

async function stop({ random }: Round, machines: readonly ServerMachine[]): Promise<void> {
  await Promise.all(
    machines.map((one) => one.stop(random.pick(["gracefully", "kill", "power-loss"] as const))),
  );
}
