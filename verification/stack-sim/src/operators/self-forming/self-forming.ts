/**
 * A cluster whose nodes all start with `--join`, on a platform that adds, wipes, moves and loses machines. The cluster must follow
 * without a membership command.
 */

import type { Member } from "@quorate/etcd-api";
import { setAutopilot } from "@quorate/operations/operator-requests";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { OperatorSession } from "../operator-session.ts";
import { memberOn, removedExit, wipe } from "../provisioning.ts";
import { assignAddresses, peerUrlOf, publish } from "./addresses.ts";
import { bootstrap, dayMs } from "./bootstrap.ts";
import { type CrashCause, crashUntilDemoted } from "./crash-loop.ts";
import { configuredMs, untilBalanced } from "./decisions.ts";
import { HistoryCheck } from "./history-check.ts";
import {
  type Outage,
  runOutage,
  standbysDie,
  voterDies,
  voterStops,
  voterStopsWhilePaused,
} from "./outages.ts";
import { settle } from "./settling.ts";

/** A task begins in a settled cluster. It returns false if it does not apply there. */
type Task = (session: OperatorSession, members: readonly Member[]) => Promise<boolean>;

/** More servers would only cost CPU time. */
const nodesMax = 5;

const tasks: Readonly<Record<string, Task>> = {
  async join({ round }) {
    if (!mayGrow(round)) return false;
    await startNodes(round, [spareMachine(round)]);
    return true;
  },
  async wipe(session, members) {
    const { round } = session;
    if (!toleratesLoss(members)) return false;
    const machine = await stopLeaderOrAny(session);
    await wipe(round, machine);
    await startNodes(round, [machine], { keepsAddresses: round.random.chance(500_000) });
    await expectNewId(session, machine, members);
    return true;
  },
  async move({ round }) {
    const { random, enabledMachines } = round;
    const machines = random.sample(
      enabledMachines,
      random.pick([1, 2, enabledMachines.length, enabledMachines.length]),
    );
    await stop(round, machines);
    await startNodes(round, machines);
    return true;
  },
  async "move all, wipe one and add one"(session, members) {
    const { round } = session;
    if (!toleratesLoss(members)) return false;
    const machines = round.enabledMachines;
    const wiped = round.random.pick(machines);
    const added = mayGrow(round) ? [spareMachine(round)] : [];
    await stop(round, machines);
    await wipe(round, wiped);
    await startNodes(round, [...machines, ...added]);
    await expectNewId(session, wiped, members);
    return true;
  },
  async "lose a machine"(session, members) {
    const { round, client } = session;
    if (!toleratesLoss(members) || members.length === round.testbed.machines.length) return false;
    const spare = spareMachine(round);
    const machine = await stopLeaderOrAny(session);
    await wipe(round, machine);
    await startNodes(round, [spare]);
    await untilHealed(round, "XS4", async () => {
      const listed = await round.attempt(client.cluster.members());
      if (listed.kind !== "ok") return listed.error.message;
      const lost = memberOn(machine, listed.value);
      if (lost === undefined) return null;
      if (!lost.isLearner) return `the lost member ${machine.name} still votes`;
      // By default, the autopilot would wait for a day.
      if (configuredMs(round, "dead-standby") === dayMs) await round.attempt(client.cluster.remove(lost.id));
      return `the lost standby ${machine.name} is still listed`;
    });
    return true;
  },
  "crash loop, killed": (session, members) => crashLoop(session, members, "killed"),
  "crash loop, full disk": (session, members) => crashLoop(session, members, "full"),
  "crash loop, stalled disk": (session, members) => crashLoop(session, members, "stalled"),
  "a voter dies": outageTask(voterDies),
  "a voter and the standbys die": outageTask(standbysDie),
  "a voter stops": outageTask(voterStops),
  "a voter stops while the autopilot is paused": outageTask(voterStopsWhilePaused),
  async "change the number of voters"(session, members) {
    if (members.length < 3) return false;
    // Never fewer than three: the request may arrive after a disk was wiped.
    const voters = session.round.random.between(3, members.length);
    await session.attempt(`want ${voters} voters`, setAutopilot(session.access(), { voters }));
    return true;
  },
};

export const selfFormingOperator: Workload = {
  name: "self-forming",
  percent: 50,
  needsInfrastructure: true,
  invariants: {
    XS1: "the nodes form one cluster",
    XS2: "a wiped node returns under a new ID",
    XS3: "the voters never become fewer or more than wanted",
    XS4: "the member list follows the machines",
    XS5: "a voter in a crash loop loses its vote",
    XS6: "a paused autopilot changes nothing",
    XS7: "only a failed member is demoted or removed, after its configured time",
    XS8: "votes and leadership follow zones and priorities",
    XS9: "only a stable standby gets a vote",
    XS10: "a stopping voter hands over its vote",
  },
  async prepare({ testbed }) {
    for (const { expectedExits } of testbed.machines) expectedExits.add(removedExit);
  },
  bootstrap,
  async run(round) {
    const application = round.startApplication("platform");
    const histories = new HistoryCheck(round);
    const locked = (work: (session: OperatorSession) => Promise<void>): Promise<void> =>
      round.exclusively("membership", () => OperatorSession.run(round, application, work));
    // The shortest runs only provide the cluster for `neighbours`.
    const tasksMin = round.activeMs < 1000 ? 0 : round.tasksMin;
    let isOperating = true;
    const operate = async (): Promise<void> => {
      await round.think(tasksMin === 0 ? round.activeMs + 1 : round.random.below(round.activeMs / 3));
      for (let count = 0; round.isActive || count < tasksMin; count++) {
        await locked(runTask);
        await round.think(50 + round.random.below(round.activeMs / 3));
      }
      isOperating = false;
    };
    const observe = async (): Promise<void> => {
      for (; isOperating; await round.sleep(100)) histories.poll();
    };
    await Promise.all([round.operate(operate), observe()]);
    await round.healed;
    await locked(async (session) => {
      await settle(session);
      await untilBalanced(round);
    });
    histories.poll();
  },
};

async function runTask(session: OperatorSession): Promise<void> {
  const { round } = session;
  const members = await settle(session);
  for (const _ of Object.keys(tasks)) {
    const [name, task] = round.nextOf("task", Object.entries(tasks));
    round.note(`task: ${name}`);
    if (!(await task(session, members))) continue;
    await settle(session);
    return round.mark(name);
  }
}

async function crashLoop(
  session: OperatorSession,
  members: readonly Member[],
  cause: CrashCause,
): Promise<boolean> {
  const { round } = session;
  if (!(await provideStandby(round, members))) return false;
  const settled = await settle(session);
  const voters = round.enabledMachines.filter((one) => memberOn(one, settled)?.isLearner === false);
  await crashUntilDemoted(session, round.random.pick(voters), cause);
  return true;
}

function outageTask(outage: Outage): Task {
  return async (session, members) => {
    if (!(await provideStandby(session.round, members))) return false;
    await runOutage(session, outage);
    return true;
  };
}

/** Starts a standby unless there is one. Returns false if the cluster cannot lose a voter, or has no room. */
async function provideStandby(round: Round, members: readonly Member[]): Promise<boolean> {
  if (!toleratesLoss(members)) return false;
  if (members.some(({ isLearner }) => isLearner)) return true;
  if (!mayGrow(round)) return false;
  await startNodes(round, [spareMachine(round)]);
  return true;
}

function toleratesLoss(members: readonly Member[]): boolean {
  return members.filter(({ isLearner }) => !isLearner).length >= 3;
}

function mayGrow({ enabledMachines, testbed }: Round): boolean {
  return enabledMachines.length < Math.min(nodesMax, testbed.machines.length);
}

function spareMachine({ random, testbed }: Round): ServerMachine {
  return random.pick(testbed.machines.filter(({ isEnabled }) => !isEnabled));
}

async function stop({ random }: Round, machines: readonly ServerMachine[]): Promise<void> {
  await Promise.all(
    machines.map((one) => one.stop(random.pick(["gracefully", "kill", "power-loss"] as const))),
  );
}

async function stopLeaderOrAny(session: OperatorSession): Promise<ServerMachine> {
  const { round } = session;
  const leader = round.random.chance(400_000) ? await session.leader() : null;
  const machine = leader?.machine ?? round.random.pick(round.enabledMachines);
  await stop(round, [machine]);
  return machine;
}

/** At times the name stands for the new addresses only after a delay. */
async function startNodes(
  round: Round,
  machines: readonly ServerMachine[],
  { keepsAddresses = false } = {},
): Promise<void> {
  const { random } = round;
  if (!keepsAddresses) assignAddresses(round, machines);
  round.note(`starting ${machines.map((one) => `${one.name} at ${peerUrlOf(one)}`).join(", ")}`);
  for (const machine of machines) machine.start();
  if (random.chance(300_000)) await round.sleep(random.below(1500));
  publish(round, round.enabledMachines);
}

async function expectNewId(
  session: OperatorSession,
  machine: ServerMachine,
  before: readonly Member[],
): Promise<void> {
  const former = memberOn(machine, before)?.id;
  if ((await settle(session)).some(({ id }) => id === former))
    session.round.fail("XS2", `${machine.name} was wiped, but its former ID is still a member`);
}
