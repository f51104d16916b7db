/**
 * Isolates a member, checks that it serves nothing, even after a restart, and reinstates it.
 */

import {
  planIsolation,
  readNodes,
  rejectionIn,
  setMemberStatus,
} from "@quorate/operations/operator-requests";
import type { ServerMachine } from "@quorate/testkit/testbed";
import { type OperatorSession, onlyAt, operatorKey } from "../operator-session.ts";
import { memberOn } from "../provisioning.ts";
import type { LateEffects } from "./late-effects.ts";

/** A member closes its links 100 ms after it has accepted its isolation. Faults can pause it in between. */
const leavingMs = 200;

export async function isolateAndReinstate(session: OperatorSession, late: LateEffects): Promise<void> {
  const { round } = session;
  const { random, enabledMachines: machines } = round;
  if (late.has("isolation")) return;
  const members = await session.members();
  const machine =
    (random.chance(400_000) ? (await session.leader())?.machine : undefined) ?? random.pick(machines);
  const member = memberOn(machine, members);
  if (member === undefined || member.isLearner) return;
  await session.untilVoting(machine);
  const id = member.id.toString(16);
  const force = random.chance(250_000);
  // A voter that has not started yet may do so at any moment.
  const isNeeded = members.filter(({ isLearner }) => !isLearner).length === 1;
  const anyMember = () => session.access(random.pick(machines));
  const plan = await session.attempt(`plan to isolate ${machine.name}`, planIsolation(anyMember(), id));
  if (isNeeded && plan.kind === "ok" && plan.value.reasons.length === 0)
    round.fail("XM7", `the plan has no objection to isolating the only voter ${machine.name}`);
  const outcome = await session.attempt(
    `isolate ${machine.name}`,
    setMemberStatus(anyMember(), id, { status: "isolated", force }),
  );
  if (outcome.kind === "ok") {
    round.mark("isolated");
    round.noteEffect("isolation");
    if (isNeeded && !force) round.fail("XM7", `the only voter ${machine.name} was isolated without force`);
    await expectIsolated(session, machine, id);
  } else if (rejectionIn(outcome.error)?.code === "refused") {
    await round.sleep(leavingMs);
    if ((await reportsIsolation(session, machine, id)) === true)
      round.fail("XM2", `the rejected isolation of ${machine.name} took effect`);
    return;
  } else {
    late.set("isolation", (later) => reinstate(later, machine, machine));
  }
  while (!(await reinstate(session, machine, random.pick([machine, ...machines])))) {
    // A request that arrives late would end the next isolation.
    late.set("isolation", (later) => reinstate(later, machine, machine));
    await round.sleep(200);
  }
  if (!late.has("isolation") && (await reportsIsolation(session, machine, id)) === true)
    round.fail("XM7", `${machine.name} is still isolated after it was reinstated`);
}

async function expectIsolated(session: OperatorSession, machine: ServerMachine, id: string): Promise<void> {
  const { round, client } = session;
  await round.sleep(leavingMs);
  if (round.random.chance(700_000)) {
    round.mark("isolated member restarted");
    await machine.stop(round.random.pick(["gracefully", "kill"] as const));
    machine.start();
    await round.sleep(500);
  }
  // The second request follows any pause that has delayed the member's timer.
  for (let tries = 0; (await reportsIsolation(session, machine, id)) === null; await round.sleep(300))
    if (++tries === 5) return;
  await round.sleep(leavingMs);
  if ((await reportsIsolation(session, machine, id)) === false)
    round.fail("XM7", `${machine.name} does not report its isolation`);
  const calls = {
    write: () => client.put(operatorKey, "value", onlyAt(machine)),
    read: () => client.get(operatorKey, onlyAt(machine)),
    "serializable read": () => client.get(operatorKey, { ...onlyAt(machine), serializable: true }),
  };
  for (const [what, call] of Object.entries(calls)) {
    if ((await round.attempt<unknown>(call())).kind === "ok")
      round.fail("XM7", `the isolated member ${machine.name} served a ${what}`);
  }
  const ready = await session.attempt(
    "readyz",
    session.access(machine).request({ endpoint: machine.clientUrl, path: "/readyz" }),
  );
  if (ready.kind === "ok" && ready.value.status === 200)
    round.fail("XM7", `the isolated member ${machine.name} is ready`);
}

/** Whether a member reports itself as isolated; null if it does not respond. */
async function reportsIsolation(
  session: OperatorSession,
  machine: ServerMachine,
  id: string,
): Promise<boolean | null> {
  const nodes = await session.attempt(`ask ${machine.name}`, readNodes(session.access(machine)));
  if (nodes.kind !== "ok") return null;
  return nodes.value.some((node) => node.status === "isolated" && node.id === id);
}

/** One attempt to reinstate a machine's member through a member. True if there is nothing left to do. */
export async function reinstate(
  session: OperatorSession,
  machine: ServerMachine,
  through: ServerMachine,
): Promise<boolean> {
  if (!machine.isEnabled) return true;
  const request = setMemberStatus(session.access(through), machine.flags.get("name") as string, {
    status: "active",
  });
  return (await session.attempt(`reinstate ${machine.name} through ${through.name}`, request)).kind === "ok";
}
