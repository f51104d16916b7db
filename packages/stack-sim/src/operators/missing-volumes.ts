/**
 * A majority of the servers, or all, start without their volumes, which return later. Nobody asks for a new cluster meanwhile.
 */

import { majoritySize } from "@quorate/raft";
import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../run/round.ts";
import { OperatorSession } from "./operator-session.ts";
import { dataDirOf } from "./recovery/new-cluster.ts";

/** Longer than any wait after which servers have founded a cluster by themselves. */
const outageMs = 9000;

/** How a static member exits when another one knows it. */
const wipedExit = /its disk is empty/;

/** What the servers that keep their volumes do. Each returns a function that ends it. */
const others: Readonly<Record<string, (round: Round, machines: readonly ServerMachine[]) => () => void>> = {
  down: (_, machines) => () => start(machines),
  partitioned(round, machines) {
    const heal = infrastructureOf(round.testbed).partition(machines);
    start(machines);
    return heal;
  },
  running(_, machines) {
    start(machines);
    return () => undefined;
  },
};

export const missingVolumesOperator: Workload = {
  name: "missing-volumes",
  percent: 0,
  needsInfrastructure: true,
  invariants: { XU1: "no cluster that keeps data is founded unless a person has asked for it" },
  run: (round) =>
    round.operate(async () => {
      await round.think(round.random.below(2 * round.activeMs));
      await round.exclusively("membership", () => startWithoutVolumes(round));
    }),
};

async function startWithoutVolumes(round: Round): Promise<void> {
  const { random, enabledMachines: machines } = round;
  await OperatorSession.run(round, round.startApplication("platform"), async (session) => {
    for (const machine of machines) await session.untilVoting(machine);
  });
  // A list whose every address is empty asks for a new cluster.
  const count = random.between(majoritySize(machines.length), machines.length - 1);
  if (count >= machines.length) return;
  const empty = random.sample(machines, count);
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
  await stop(round, empty);
  for (const [{ flags, expectedExits }, dataDir] of volumes) {
    flags.set("data-dir", dataDir);
    expectedExits.delete(wipedExit);
  }
  round.note("the volumes are back");
  end();
  start(empty);
  round.mark(`the others are ${name}`);
}

/** These servers have started empty, and no cluster can admit them, so one with data has founded a cluster. */
async function expectNoFounding(
  round: Round,
  machines: readonly ServerMachine[],
  forMs: number,
): Promise<void> {
  const infrastructure = infrastructureOf(round.testbed);
  for (const endMs = round.nowMs + forMs; round.nowMs < endMs; await round.sleep(100)) {
    const founder = machines.find((machine) => infrastructure.hasData(machine));
    if (founder !== undefined)
      round.fail("XU1", `${founder.name} has founded a cluster that nobody asked for`);
  }
}

function start(machines: readonly ServerMachine[]): void {
  for (const machine of machines) machine.start();
}

async function stop({ random }: Round, machines: readonly ServerMachine[]): Promise<void> {
  await Promise.all(
    machines.map((one) => one.stop(random.pick(["gracefully", "kill", "power-loss"] as const))),
  );
}
