/**
 * Single membership changes. Each is repeated until the member list shows it, and every response is compared with that list.
 */

import type { Member } from "@quorate/etcd-api";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Outcome } from "../../run/round.ts";
import { quorumWaitMs } from "../../workloads/keys/restart-reads.ts";
import { missingKeyText } from "../encryption/secrets.ts";
import { type OperatorSession, onlyAt, operatorKey } from "../operator-session.ts";
import { listenAt, memberOn, readMembership, removedExit, retire, startJoiner } from "../provisioning.ts";

/** A member with the machine that runs it. */
export type PlacedMember = { readonly member: Member; readonly machine: ServerMachine };

type Change = {
  readonly what: string;
  readonly call: () => Promise<unknown>;
  readonly isDone: (members: readonly Member[]) => boolean;
  /** Whether only one of two equal requests can succeed. */
  readonly isExclusive: boolean;
  /** Whether the change may take effect without this request. */
  readonly isInDoubt?: boolean;
};

/** Makes a change, at times with two requests at once, and returns the members after it. */
async function change(
  session: OperatorSession,
  { what, call, isDone, isExclusive, isInDoubt = false }: Change,
): Promise<readonly Member[]> {
  const { round } = session;
  const outcomes: Outcome["kind"][] = isInDoubt ? ["unknown"] : [];
  for (;;) {
    const calls = round.random.chance(200_000) ? [call(), call()] : [call()];
    for (const outcome of await Promise.all(calls.map((one) => round.attempt(one)))) {
      round.note(`${what}: ${outcome.kind === "ok" ? "done" : outcome.error.message}`);
      outcomes.push(outcome.kind);
    }
    const members = await session.members();
    const successes = outcomes.filter((kind) => kind === "ok").length;
    if (isExclusive && successes > 1) round.fail("XM1", `"${what}" succeeded twice`);
    if (isDone(members)) {
      if (outcomes.every((kind) => kind === "refused"))
        round.fail("XM2", `"${what}" was rejected but took effect`);
      round.noteEffect("membership change");
      return members;
    }
    if (successes > 0)
      round.fail("XM1", `"${what}" succeeded, but the members are ${describeMembers(members)}`);
    await round.sleep(300);
  }
}

/** Adds a member without starting it. */
export async function add(
  session: OperatorSession,
  machine: ServerMachine,
  isLearner: boolean,
): Promise<PlacedMember> {
  const members = await change(session, {
    what: `add ${machine.name} as a ${isLearner ? "learner" : "voter"}`,
    call: () => session.client.cluster.add([machine.peerUrl], { isLearner }),
    isDone: (all) => memberOn(machine, all) !== undefined,
    isExclusive: true,
    isInDoubt: hasBeenAdded(session, machine),
  });
  return { member: memberOn(machine, members) as Member, machine };
}

/** Notes an addition, and returns whether there was one before, of which a delayed request may still arrive. */
export function hasBeenAdded({ round }: OperatorSession, machine: ServerMachine): boolean {
  const roundOfAddition = round.remember("machines added", () => new Map<ServerMachine, number>());
  const wasAdded = roundOfAddition.get(machine) === round.number;
  roundOfAddition.set(machine, round.number);
  return wasAdded;
}

/** Starts an added member, and reads from it until it serves: its first response must already have the cluster's data. */
export async function join(session: OperatorSession, machine: ServerMachine): Promise<void> {
  const { round, client } = session;
  const { revision } = await round.insist(() => client.range({ key: operatorKey }));
  await startJoiner(round, machine, await readMembership(round, client));
  const startMs = round.nowMs;
  // The member itself holds reads back until it has applied its addition, so only its status shows a server that has opened early.
  const checkStatus = async (): Promise<void> => {
    const served = (await session.status(machine))?.header?.revision ?? revision;
    if (served < revision && round.nowMs < startMs + quorumWaitMs)
      round.fail("XM6", `the new member ${machine.name} serves at revision ${served}, before ${revision}`);
  };
  for (let delayMs = 5; ; delayMs = Math.min(1.5 * delayMs, 300)) {
    const [outcome] = await Promise.all([
      round.attempt(client.get(operatorKey, { ...onlyAt(machine), serializable: true })),
      checkStatus(),
    ]);
    if (outcome.kind === "ok") {
      if (outcome.value === null)
        round.fail("XM6", `the new member ${machine.name} does not have ${operatorKey}`);
      return;
    }
    await round.sleep(delayMs);
  }
}

export async function promote(session: OperatorSession, { member, machine }: PlacedMember): Promise<void> {
  await change(session, {
    what: `promote ${machine.name}`,
    call: () => session.client.cluster.promote(member.id),
    isDone: (all) => all.some(({ id, isLearner }) => id === member.id && !isLearner),
    isExclusive: true,
  });
}

/** Removes a member and leaves its server as it is. */
export async function remove(session: OperatorSession, { member, machine }: PlacedMember): Promise<void> {
  machine.expectedExits.add(removedExit);
  await change(session, {
    what: `remove ${machine.name}`,
    call: () => session.client.cluster.remove(member.id),
    isDone: (all) => all.every(({ id }) => id !== member.id),
    isExclusive: true,
  });
}

/** Retires the machine of a removed member. At times the operator first restarts it by mistake. */
export async function decommission(session: OperatorSession, machine: ServerMachine): Promise<void> {
  const { round } = session;
  if (machine.isEnabled && round.random.chance(300_000)) {
    round.mark("removed member restarted");
    await machine.stop(round.random.pick(["gracefully", "kill"] as const));
    // Its data may need an encryption key that the cluster has retired since.
    machine.expectedExits.add(missingKeyText);
    await expectNoService(session, machine, "removed");
    machine.expectedExits.delete(missingKeyText);
  }
  await retire(round, machine);
}

/** Starts a server that the cluster must reject, and stops it again. */
export async function expectNoService(
  session: OperatorSession,
  machine: ServerMachine,
  why: string,
): Promise<void> {
  const { round } = session;
  round.note(`starting the ${why} member ${machine.name}`);
  machine.start();
  const untilMs = round.nowMs + (round.testbed.isSimulated ? 1000 : 5000);
  while (round.nowMs < untilMs && machine.lastExit === null) {
    await round.sleep(250);
    if ((await session.write(machine)).kind === "ok")
      round.fail("XM4", `the ${why} member ${machine.name} accepted a write`);
  }
  await machine.stop("kill");
}

/** Moves a member to the other peer URL of its machine. */
export async function move(session: OperatorSession, { member, machine }: PlacedMember): Promise<void> {
  const url = member.peerURLs.includes(machine.peerUrl) ? machine.otherPeerUrl : machine.peerUrl;
  await change(session, {
    what: `move ${machine.name}`,
    call: () => session.client.cluster.update(member.id, [url]),
    isDone: (all) => all.some(({ id, peerURLs }) => id === member.id && peerURLs.join() === url),
    isExclusive: false,
  });
  await machine.stop("gracefully");
  listenAt(machine, url);
  machine.start();
  await session.untilVoting(machine);
}

/** The members' IDs, roles and peer URLs. */
export function describeMembers(members: readonly Member[]): string {
  return members
    .map(
      ({ id, isLearner, peerURLs }) =>
        `${id.toString(16)}${isLearner ? " (learner)" : ""} at ${peerURLs.join()}`,
    )
    .join(", ");
}
