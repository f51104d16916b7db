/**
 * An operator who changes the membership. Every task ends with as many voters as it began with, and with its spare machines wiped.
 */

import type { Member } from "@quorate/etcd-api";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { OperatorSession, onlyAt, operatorKey } from "../operator-session.ts";
import { memberOn, spareMachines, wipe } from "../provisioning.ts";
import { removedByOperator } from "../self-forming/history-check.ts";
import { settle } from "../self-forming/settling.ts";
import {
  add,
  decommission,
  describeMembers,
  expectNoService,
  join,
  move,
  type PlacedMember,
  promote,
  remove,
} from "./member-changes.ts";
import { replace, replaceAtTakenUrl } from "./replacement.ts";

/** The cluster at the start of a task. All of its members vote. */
type Site = {
  readonly session: OperatorSession;
  readonly voters: readonly PlacedMember[];
  /** In random order. */
  readonly spares: readonly [ServerMachine, ...ServerMachine[]];
  /** The members that have moved in this round. A delayed request could undo a second move. */
  readonly moved: Set<bigint>;
};

/** How a server exits when it finds that it has lost its data. */
const wipedExit = /its data is lost/;

const tasks: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  async "add, then remove"(site) {
    const added = await addVoter(site);
    await removeVoter(site, [...site.voters, added]);
  },
  async "remove, then add"(site) {
    if (site.voters.length < 3) return;
    await removeVoter(site, site.voters);
    await addVoter(site);
  },
  async "add and never start"({ session, spares }) {
    const { round } = session;
    const added = await add(session, spares[0], round.random.chance(500_000));
    await expectRejection(session, "promoting a member that never started", () =>
      session.client.cluster.promote(added.member.id),
    );
    await round.pace(1000);
    await round.insist(() => session.client.put(operatorKey, "value"));
    await remove(session, added);
    await decommission(session, added.machine);
  },
  async "replace a running member"({ session, voters, spares }) {
    await replace(session, await pickLeaderOrAny(session, voters), spares[0]);
  },
  async "replace a dead member"({ session, voters, spares }) {
    if (voters.length < 3) return;
    const { round } = session;
    const old = await pickLeaderOrAny(session, voters);
    const { machine, member } = old;
    // Only a member that has taken part can be known to have lost something. A moved founder's flags name another member,
    // and those of a sole founder, as after a rescue, tell it to start a new cluster without asking anyone.
    const isWiped =
      round.random.chance(500_000) &&
      member.peerURLs.includes(machine.peerUrl) &&
      machine.flags.get("initial-cluster")?.includes(",") === true &&
      (await session.write(machine)).kind === "ok";
    await machine.stop("kill");
    if (isWiped) {
      round.mark("wiped member restarted");
      await wipe(round, machine);
      machine.expectedExits.add(wipedExit);
      await expectNoService(session, machine, "wiped");
      machine.expectedExits.delete(wipedExit);
    }
    await replace(session, old, spares[0]);
  },
  async move({ session, voters, moved }) {
    const placed = await pickLeaderOrAny(session, voters);
    if (moved.has(placed.member.id)) return;
    moved.add(placed.member.id);
    await move(session, placed);
  },
};

export const membershipOperator: Workload = {
  name: "membership",
  percent: 40,
  invariants: {
    XM1: "a membership change is as reported",
    XM2: "a rejected change changes nothing",
    XM3: "a replacement keeps the number of voters",
    XM4: "a removed or wiped member never serves",
    XM5: "members agree on the member list",
    XM6: "a new member serves only with data",
  },
  async prepare({ testbed }) {
    // Replacing a learner takes a second one.
    for (const { flags } of testbed.machines) flags.set("max-learners", "2");
  },
  async run(round) {
    const application = round.startApplication("operator");
    const moved = new Set<bigint>();
    const locked = (task: (session: OperatorSession) => Promise<void>): Promise<void> =>
      round.exclusively("membership", () => OperatorSession.run(round, application, task));
    await round.operate(async () => {
      await round.pace(3000);
      for (let count = 0; round.isActive || count < round.tasksMin; count++) {
        await locked((session) =>
          round.hasFlag("join") ? removeBesideAutopilot(session) : runTask(session, moved),
        );
        await round.think(50 + round.random.below(round.activeMs / 2));
      }
      await locked(removeStrays);
    });
    await round.healed;
    if (!round.hasFlag("join")) await OperatorSession.run(round, application, compareLists);
  },
};

/** Removes a running member of a self-forming cluster. It must set its data aside, and return under a new ID. */
async function removeBesideAutopilot(session: OperatorSession): Promise<void> {
  const { round } = session;
  const members = await settle(session);
  if (members.filter(({ isLearner }) => !isLearner).length < 3) return;
  const placed = await pickLeaderOrAny(session, place(round, members));
  round.wipedMachines.add(placed.machine);
  removedByOperator(round).add(Number(placed.member.id));
  await remove(session, placed);
  if ((await settle(session)).some(({ id }) => id === placed.member.id))
    round.fail("XM4", `${placed.machine.name} has returned with its removed ID`);
  round.mark("removed beside the autopilot");
}

async function runTask(session: OperatorSession, moved: Set<bigint>): Promise<void> {
  const { round, client } = session;
  await removeStrays(session);
  await round.insist(() => client.put(operatorKey, "value"));
  const before = await placedMembers(session);
  // A member that is listed as a voter may still be waiting for its vote.
  if (before.some(({ member }) => member.isLearner)) return;
  for (const { machine } of before) await session.untilVoting(machine);
  const free = [
    ...spareMachines(
      round,
      before.map(({ member }) => member),
    ),
  ];
  const [first] = free.splice(round.random.below(Math.max(1, free.length)), 1);
  if (first === undefined) return;
  const site: Site = { session, voters: before, spares: [first, ...free], moved };
  await makeMistakes(site);
  const [name, task] = round.nextOf("task", Object.entries(tasks));
  round.note(`task: ${name}`);
  await task(site);
  round.mark(name);
  const after = (await placedMembers(session)).map(({ member }) => member);
  if (after.length !== before.length || after.some(({ isLearner }) => isLearner))
    round.fail(
      "XM3",
      `"${name}" began with ${before.length} voters and ended with ${describeMembers(after)}`,
    );
}

async function addVoter({ session, spares: [first, second] }: Site): Promise<PlacedMember> {
  const { round } = session;
  let added = await add(session, first, round.random.chance(500_000));
  await join(session, first);
  if (added.member.isLearner) {
    if ((await session.write(first)).kind === "ok")
      round.fail("XM1", `the learner ${first.name} accepted a write`);
    if (second !== undefined && round.random.chance(300_000)) {
      round.mark("learner replaced");
      added = await replace(session, added, second);
    }
    await promote(session, added);
  }
  await session.untilVoting(added.machine);
  return added;
}

async function removeVoter({ session }: Site, voters: readonly PlacedMember[]): Promise<void> {
  const placed = await pickLeaderOrAny(session, voters);
  await remove(session, placed);
  await decommission(session, placed.machine);
  await expectRejection(session, "removing a member twice", () =>
    session.client.cluster.remove(placed.member.id),
  );
}

/** Makes requests that the cluster must reject, and checks that the members stay the same. */
async function makeMistakes({ session, voters }: Site): Promise<void> {
  const { round, client } = session;
  const { random } = round;
  const { cluster } = client;
  const one = random.pick(voters);
  const other = random.pick(voters.length === 1 ? voters : voters.filter((each) => each !== one));
  const { id, peerURLs } = one.member;
  const unknownId = random.pick([0n, 12_345n, 2n ** 63n]);
  const badUrls = random.pick([
    [],
    ["no-scheme:1"],
    ["http://host"],
    ["http://host:0"],
    ["http://host:1/path"],
  ]);
  const mistakes: Readonly<Record<string, () => Promise<unknown>>> = {
    "adding a member at a taken URL": () => cluster.add(peerURLs, { isLearner: random.chance(500_000) }),
    "adding a member at an invalid URL": () => cluster.add(badUrls),
    "moving a member to an invalid URL": () => cluster.update(id, badUrls),
    "moving an unknown member": () => cluster.update(unknownId, [one.machine.otherPeerUrl]),
    "promoting a voter": () => cluster.promote(id),
    "promoting an unknown member": () => cluster.promote(unknownId),
    "removing an unknown member": () => cluster.remove(unknownId),
    ...(one === other
      ? {}
      : { "moving a member to a taken URL": () => cluster.update(id, other.member.peerURLs) }),
  };
  for (const [what, call] of random.sample(Object.entries(mistakes), 2))
    await expectRejection(session, what, call);
  if (random.chance(500_000)) await replaceAtTakenUrl(session, one, other);
  const [before, after] = [voters, await placedMembers(session)].map((all) =>
    describeMembers(all.map(({ member }) => member)),
  );
  if (before !== after) round.fail("XM2", `rejected requests changed the members from ${before} to ${after}`);
}

async function expectRejection(
  { round }: OperatorSession,
  what: string,
  call: () => Promise<unknown>,
): Promise<void> {
  const outcome = await round.attempt(call());
  round.note(`${what}: ${outcome.kind === "ok" ? "done" : outcome.error.message}`);
  if (outcome.kind === "ok") round.fail("XM1", `${what} succeeded`);
}

async function pickLeaderOrAny(
  session: OperatorSession,
  members: readonly PlacedMember[],
): Promise<PlacedMember> {
  const { random } = session.round;
  const leader = random.chance(400_000) ? await session.leader() : null;
  return members.find(({ machine }) => machine === leader?.machine) ?? random.pick(members);
}

function place(round: Round, members: readonly Member[]): readonly PlacedMember[] {
  return members.flatMap((member) =>
    round.testbed.machines
      .filter((machine) => memberOn(machine, [member]) !== undefined)
      .map((machine) => ({ member, machine })),
  );
}

/** A stray is a member that a delayed request has added after the operator gave up on it. */
function isStray({ member, machine }: PlacedMember): boolean {
  return member.name === "" && !machine.isEnabled;
}

async function placedMembers(session: OperatorSession): Promise<readonly PlacedMember[]> {
  return place(session.round, await session.members()).filter((placed) => !isStray(placed));
}

async function removeStrays(session: OperatorSession): Promise<void> {
  for (const stray of place(session.round, await session.members()).filter(isStray)) {
    await remove(session, stray);
    await decommission(session, stray.machine);
  }
}

/** Every server is a member, and lists the same members with the names and client URLs that they have published. */
async function compareLists({ round, client }: OperatorSession): Promise<void> {
  const machines = round.enabledMachines;
  const expected = machines
    .map(({ flags, clientUrl }) => `${flags.get("name")} ${flags.get("listen-peer-urls")} ${clientUrl}`)
    .toSorted()
    .join(", ");
  for (const machine of machines) {
    let listed = "";
    // A member publishes its name in the background.
    for (let tries = 0; tries < 20 && listed !== expected; tries++) {
      if (tries > 0) await round.sleep(500);
      const members = await round.insist(() => client.cluster.members(onlyAt(machine)));
      listed = members
        .filter(({ name }) => name !== "")
        .map(({ name, peerURLs, clientURLs }) => `${name} ${peerURLs.join()} ${clientURLs.join()}`)
        .toSorted()
        .join(", ");
    }
    if (listed !== expected) round.fail("XM5", `${machine.name} lists ${listed} instead of ${expected}`);
  }
}
