/**
 * Members on small volumes, which another program or the load itself fills. No member may exit for that, as in every run.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { whileFilled } from "./other-program.ts";
import { VolumeUser, volumeInvariants } from "./volume-user.ts";

const kibibyte = 1024;
const sizes = [512, 768, 1024, 2048].map((size) => size * kibibyte);
const scenarios = { "another program": besideProgram, "filling load": fill, "rewriting load": rewrite };
const drawn = ["another program", "another program", "filling load", "rewriting load"] as const;

/** What a run has drawn before its servers start. */
type Setup = {
  readonly scenario: keyof typeof scenarios;
  readonly bytesOf: ReadonlyMap<ServerMachine, number>;
};

export const volumesWorkload: Workload = {
  name: "volumes",
  // The other workloads expect every write to find room.
  percent: 0,
  needsInfrastructure: true,
  invariants: volumeInvariants,
  async prepare({ testbed, streams, memory }) {
    const random = streams.stream("volumes");
    const scenario = random.pick(drawn);
    const common = random.chance(500_000) ? random.pick(sizes) : null;
    const bytesOf = new Map(testbed.machines.map((machine) => [machine, common ?? random.pick(sizes)]));
    for (const [machine, bytes] of bytesOf) {
      infrastructureOf(testbed).resizeVolume(machine, bytes);
      if (scenario === "rewriting load") machine.flags.set("auto-compaction-on-quota", "true");
    }
    memory.set("volumes", { scenario, bytesOf } satisfies Setup);
  },
  async run(round) {
    const { scenario, bytesOf } = round.remember<Setup>("volumes", () => {
      throw new Error("the workload was not prepared");
    });
    const bytes = round.enabledMachines.map((machine) => bytesOf.get(machine) ?? 0);
    const user = new VolumeUser(round);
    round.note(`${scenario} on volumes of ${bytes.map((one) => one / kibibyte).join(", ")} KiB`);
    round.mark(scenario);
    await round.operate(async () => {
      await scenarios[scenario](round, user, bytes);
      await untilFaultsEnd(round);
      await user.expectWrites("XF5", round.enabledMachines);
    });
    await round.healed;
    await user.verify();
  },
};

/** The program comes and goes beside a light load. Its last files stay until after the faults. */
async function besideProgram(round: Round, user: VolumeUser): Promise<void> {
  const { random, enabledMachines: machines } = round;
  const checkReserve = await user.hold();
  const write = async (_: unknown, writer: number): Promise<void> => {
    for (let count = 0; count < 40 && round.isActive; count++) {
      await user.put(`light/${writer}/${random.below(5)}`, random.pick([20, 200, 2000]));
      await round.think(random.below(Math.ceil(round.activeMs / 20)));
    }
  };
  const load = Promise.all(Array.from({ length: 2 }, write));
  // A full member's reserve ends while it follows a majority that keeps writing.
  const spent = new Set<ServerMachine>();
  for (let isLast = false; !isLast;) {
    await round.think(random.below(Math.ceil(round.activeMs / 2)));
    const full = pickMachines(round);
    const healthy = machines.filter((machine) => !full.includes(machine));
    const appetite = random.pick(["sudden", "greedy"] as const);
    const leftBytes = random.pick([0, 0, 4, 40]) * kibibyte;
    await whileFilled(round, full, { appetite, leftBytes }, async () => {
      await round.think(random.below(round.activeMs));
      if (random.chance(400_000)) await restart(round, full);
      isLast = !round.isActive;
      const isMinority = 2 * healthy.length > machines.length;
      if (isMinority) for (const machine of full) spent.add(machine);
      if (!isLast) return;
      await load;
      round.mark(isMinority ? "a minority is full" : "a majority is full");
      const able = machines.filter((machine) => !spent.has(machine));
      const candidates = able.length === 0 ? machines : able;
      await checkReserve(random.pick(isMinority ? healthy : candidates));
      if (isMinority) await user.expectWrites("XF4", healthy);
    });
  }
}

/** The load fills the volumes, and then deletes its keys. */
async function fill(round: Round, user: VolumeUser, bytes: readonly number[]): Promise<void> {
  const { random, enabledMachines: machines } = round;
  const majorityBytes = bytes.toSorted((one, other) => other - one)[Math.floor(bytes.length / 2)] ?? 0;
  const checkReserve = await user.hold();
  await user.fill(random.pick([4, 8, 16]) * kibibyte, Math.max(...bytes), random.pick([1, 2, 8]));
  if (random.chance(400_000)) await restart(round, pickMachines(round));
  await untilFaultsEnd(round);
  // A follower may have used up its reserve, or need a snapshot for which it has no room.
  const leader = await untilLeader(round);
  await checkReserve(leader);
  await user.verify(leader);
  const revision = await user.deleteFill(leader);
  if (!round.hasFlag("auto-compaction-on-quota")) await user.compact(revision, leader);
  await user.expectWrites(
    "XF5",
    machines.filter((_, at) => (bytes[at] ?? 0) >= majorityBytes),
  );
  // A member that could not store the keys cannot get past them to their deletion, so it needs as much room as the majority.
  for (const machine of machines.filter((_, at) => (bytes[at] ?? 0) < majorityBytes)) {
    round.mark("a volume is enlarged");
    infrastructureOf(round.testbed).resizeVolume(machine, Math.max(...bytes));
  }
}

function rewrite(round: Round, user: VolumeUser, bytes: readonly number[]): Promise<void> {
  const { random } = round;
  return user.rewrite(random.pick([4, 8]) * kibibyte, 3 * Math.min(...bytes), random.pick([1, 2, 4]));
}

/** One member, the leader, a majority or all. */
function pickMachines(round: Round): readonly ServerMachine[] {
  const { random, enabledMachines: machines } = round;
  const leader = leaderOf(round);
  const majority = random.sample(machines, Math.floor(machines.length / 2) + 1);
  return random.pick([[random.pick(machines)], [leader ?? random.pick(machines)], majority, machines]);
}

function leaderOf({ enabledMachines, testbed }: Round): ServerMachine | undefined {
  return enabledMachines.find((machine) => infrastructureOf(testbed).memberOf(machine)?.isLeader === true);
}

async function untilLeader(round: Round): Promise<ServerMachine> {
  await untilHealed(round, "XF3", async () => (leaderOf(round) ? null : "there is no leader"));
  return leaderOf(round) as ServerMachine;
}

async function restart(round: Round, machines: readonly ServerMachine[]): Promise<void> {
  const how = round.random.pick(["gracefully", "kill", "power-loss"] as const);
  round.note(`restarting ${machines.map(({ name }) => name).join()}: ${how}`);
  round.mark("a restart without room");
  await Promise.all(machines.map((machine) => machine.stop(how)));
  await round.sleep(round.random.below(300));
  for (const machine of machines) machine.start();
}

async function untilFaultsEnd(round: Round): Promise<void> {
  while (round.isActive) await round.think(round.activeMs);
}
