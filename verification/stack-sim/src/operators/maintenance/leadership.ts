/**
 * `step-down` and `move-leader`. They overlap with the work of other operators, so every call is attempted only once.
 */

import { planStepDown, stepDown } from "@quorate/operations/operator-requests";
import { type OperatorSession, onlyAt } from "../operator-session.ts";

export async function transferLeadership(session: OperatorSession): Promise<void> {
  const { round, client } = session;
  const { random } = round;
  const leader = await session.leader();
  if (leader === null) return;
  const { machine, status: before } = leader;
  const target = random.pick(round.enabledMachines.length > 0 ? round.enabledMachines : [machine]);
  const targetId = (await session.status(target))?.header?.memberId;
  if (targetId === undefined) return;
  const hexId = targetId.toString(16);
  let isLeader: boolean;
  if (random.chance(400_000)) {
    const moved = await session.attempt(
      `move the leader to ${target.name}`,
      client.maintenance.moveLeader(targetId, onlyAt(machine)),
    );
    isLeader = moved.kind === "ok";
    if ((await round.attempt(client.maintenance.moveLeader(random.pick([12_345n, 2n ** 63n])))).kind === "ok")
      round.fail("XM8", "leadership was moved to an unknown member");
  } else {
    const to = random.pick(["", hexId]);
    const plan = await session.attempt("plan a step-down", planStepDown(session.access(target), to));
    if (plan.kind === "ok" && to !== "" && plan.value.to?.id !== to)
      round.fail("XM8", `the plan of a step-down for ${to} names ${plan.value.to?.id}`);
    const outcome = await session.attempt(
      `step down for "${to}"`,
      stepDown(session.access(machine), to, random.chance(300_000)),
    );
    isLeader = outcome.kind === "ok" && outcome.value.leader.id === hexId;
  }
  if (!isLeader || targetId === before.leader) return;
  round.mark("leadership transferred");
  round.noteEffect("maintenance");
  const after = await session.status(target);
  if (after?.header?.memberId !== targetId) return;
  // The target may have lost its leadership again, but only in a still later term.
  const hasLed =
    after.raftTerm > before.raftTerm + 1 ||
    (after.raftTerm > before.raftTerm && [0n, targetId].includes(after.leader));
  if (!hasLed) {
    const now = `it knows the leader ${after.leader.toString(16)} in term ${after.raftTerm}`;
    round.failUnlessRolledBack(
      "XM8",
      `${target.name} was reported as the leader after term ${before.raftTerm}, but ${now}`,
    );
  }
}
