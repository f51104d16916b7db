/**
 * Graceful restarts.
 */

import { op } from "@quorate/client";
import { LeaseKeepAliveRequest, leaseService, type Member } from "@quorate/etcd-api";
import { planStepDown } from "@quorate/operations/operator-requests";
import type { ServerMachine } from "@quorate/testkit/testbed";
import { type OperatorSession, onlyAt, operatorKey } from "../operator-session.ts";
import { memberOn } from "../provisioning.ts";

/** Restarts a server gracefully, and waits until it responds. */
export async function restart(session: OperatorSession, machine: ServerMachine): Promise<void> {
  session.round.note(`restarting ${machine.name}`);
  await machine.stop("gracefully");
  machine.start();
  while ((await session.status(machine)) === null) await session.round.sleep(100);
}

export async function rollingRestart(session: OperatorSession): Promise<void> {
  const { round } = session;
  for (const machine of round.enabledMachines) if (round.isActive) await restart(session, machine);
}

/**
 * Stops the leader gracefully, at times just after a follower, and checks that the next term has begun by then. Only a cluster
 * without faults can promise that, and only in virtual time.
 */
export async function stopLeader(session: OperatorSession): Promise<void> {
  const { round } = session;
  const machines = round.enabledMachines;
  if (machines.length < 3) return;
  const members = await session.members();
  if (members.some(({ isLearner }) => isLearner)) return;
  for (const machine of machines) await session.untilVoting(machine);
  // Connections that the faults have delayed need time to recover.
  await round.sleep(1000);
  const leader = await session.leader();
  if (leader === null) return;
  const followers = machines.filter((machine) => machine !== leader.machine);
  const stopped = [
    ...round.random.sample(followers, round.nextOf("stopped followers", [0, 1])),
    leader.machine,
  ];
  for (const machine of stopped) {
    round.note(`stopping ${machine.name}`);
    await machine.stop("gracefully");
  }
  const statuses = await Promise.all(round.enabledMachines.map((machine) => session.status(machine)));
  const isSame = statuses.every((status) => status !== null && status.raftTerm <= leader.status.raftTerm);
  if (isSame && round.testbed.isSimulated)
    round.fail("XM8", `the leader ${leader.machine.name} stopped without a successor`);
  round.mark("leader stopped");
  const [last, ...others] = round.enabledMachines;
  if (last !== undefined && others.length === 0 && members.length >= 3) await expectNoQuorum(session, last);
  if (others.length === 1 && members.length === 3 && machines.length === 3 && round.testbed.isSimulated)
    await expectQuorumKept(session, members, leader.machine);
  for (const machine of stopped) machine.start();
}

/** The last running voter may have just become the leader. It must not confirm anything. */
async function expectNoQuorum(session: OperatorSession, machine: ServerMachine): Promise<void> {
  const { round, client } = session;
  // By then it has read the last messages of the others, and a leader's lease is over.
  await round.sleep(machine.flags.has("lease-reads") ? 2500 : 100);
  const options = { ...onlyAt(machine), timeoutMs: 500, requiresLeader: false };
  const succeeds = async (call: Promise<unknown>): Promise<boolean> =>
    (await round.attempt(call)).kind === "ok";
  const checks = {
    "/health": session.passes(machine, "/health"),
    "/readyz": session.passes(machine, "/readyz"),
    "a read": succeeds(client.get(operatorKey, options)),
    "a read-only transaction": succeeds(client.txn().do(op.get(operatorKey)).commit(options)),
    "a write": succeeds(client.put(operatorKey, "value", options)),
    "the member list": succeeds(client.cluster.members(options)),
    "a lease's remaining time": succeeds(client.leaseInfo(1n, options)),
    "a renewal": isRenewalAnswered(session, machine),
    "the status of authentication": succeeds(client.auth.status(options)),
  };
  for (const [what, check] of Object.entries(checks))
    if (await check) round.fail("XM12", `${machine.name} confirmed ${what} without a quorum`);
  round.mark("no quorum");
}

async function isRenewalAnswered(
  { round, client }: OperatorSession,
  { clientUrl }: ServerMachine,
): Promise<boolean> {
  const timeout = new AbortController();
  const cancel = round.testbed.clock.setTimer(() => timeout.abort(), 500);
  const exchange = async (): Promise<boolean> => {
    const options = { endpoint: clientUrl, requiresLeader: false, signal: timeout.signal };
    const { stream } = await client.rpcDuplex(leaseService.methods.leaseKeepAlive, options);
    stream.send(LeaseKeepAliveRequest.create({ id: 1n }));
    for await (const _ of stream) return true;
    return false;
  };
  const outcome = await round.attempt(exchange()).finally(cancel);
  return outcome.kind === "ok" && outcome.value;
}

/** With one of three voters down, the running ones would be no quorum after a removal or an addition, and a step-down is unsafe. */
async function expectQuorumKept(
  session: OperatorSession,
  members: readonly Member[],
  down: ServerMachine,
): Promise<void> {
  const { round, client } = session;
  // The failure detector needs an election timeout.
  await round.sleep(3000);
  const leader = await session.leader();
  const follower = round.enabledMachines.find((machine) => machine !== leader?.machine);
  const member = follower === undefined ? undefined : memberOn(follower, members);
  if (leader === null || member === undefined) return;
  // The request must not outlast this check.
  const options = { ...onlyAt(leader.machine), timeoutMs: 30_000 };
  const changes = {
    [`removing ${member.name}`]: () => client.cluster.remove(member.id, options),
    "adding a voter": () => client.cluster.add([down.otherPeerUrl], options),
  };
  for (const [what, change] of Object.entries(changes)) {
    const outcome = await session.attempt<unknown>(what, change());
    if (outcome.kind === "ok") round.fail("XM13", `${what} succeeded while ${down.name} was down`);
  }
  const plan = await session.attempt("plan a step-down", planStepDown(session.access(leader.machine), ""));
  if (plan.kind === "ok" && (plan.value.to?.name === down.name || plan.value.reasons.length === 0))
    round.fail("XM8", `the plan of a step-down for ${plan.value.to?.name} ignores that ${down.name} is down`);
  round.mark("quorum kept");
}
