/**
 * Disks that corrupt stored data. A good copy of everything always remains, so the members must repair themselves. The other workloads
 * check that nothing acknowledged is lost and nothing wrong is read.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { OperatorSession, onlyAt } from "../operator-session.ts";
import { damageDatabase, damageLog, damageSnapshot } from "./injection.ts";
import type { Batch } from "./log-batches.ts";
import { loseTail, rollBack } from "./rollback.ts";

/** A member gives up on its disk after four repairs. */
const damagesPerMachineMax = 4;

/** The tables of the store's key index, which a member can rebuild from its own versions, and those of the versions. */
const indexTables = [11, 12];
const versionTables = [13, 14, 15];

export const damageOperator: Workload = {
  name: "damage",
  percent: 35,
  needsInfrastructure: true,
  invariants: {
    XR1: "a damaged member becomes whole and serves again",
    XR2: "one repair removes the damage",
    XR3: "a write that one disk silently loses survives while an intact copy is reachable",
  },
  async prepare({ testbed, streams }) {
    // With a short log, a damaged state needs a peer's snapshot.
    const isLogShort = streams.stream("damage setup").chance(700_000);
    for (const { flags } of testbed.machines) {
      flags.set("scrub-interval", "1s");
      if (isLogShort && !flags.has("snapshot-count")) flags.set("snapshot-count", "20");
      if (isLogShort && !flags.has("snapshot-catchup-entries")) flags.set("snapshot-catchup-entries", "10");
    }
  },
  async run(round) {
    const application = round.startApplication("disks");
    const scrubs = new Map<ServerMachine, number>();
    const ends = round.testbed.machines.map((machine) => followRepairs(round, machine, scrubs));
    await round.operate(async () => {
      await round.think(50 + round.random.below(round.activeMs / 2));
      for (let count = 0; round.isActive || count < round.tasksMin; count++) {
        await round.exclusively("membership", () =>
          OperatorSession.run(round, application, (session) => damageAndWait(session, scrubs)),
        );
        await round.think(50 + round.random.below(round.activeMs / 2));
      }
      await round.exclusively("membership", () => OperatorSession.run(round, application, loseTailOfOne));
    });
    await round.healed;
    for (const end of ends) end();
  },
};

/** Counts a machine's repairs, and records in `scrubs` when its latest scrub without a finding began. */
function followRepairs(round: Round, machine: ServerMachine, scrubs: Map<ServerMachine, number>): () => void {
  const infrastructure = infrastructureOf(round.testbed);
  let repairs = 0;
  return infrastructure.followEvents(machine, (event) => {
    if (event.kind === "scrub-finished" && event.damaged === 0)
      scrubs.set(machine, round.nowMs - event.durationMs);
    if (event.kind !== "repaired") return;
    round.noteEffect("repair");
    round.mark(`repaired, state ${event.from}`);
    if (event.fetchedEntries > 0) round.mark("entries fetched");
    const damages = infrastructure.damageCount(machine);
    if (++repairs > damages)
      round.fail("XR2", `${machine.name} needed ${repairs} repairs for ${damages} damaged places`);
  });
}

async function loseTailOfOne(session: OperatorSession): Promise<void> {
  const { round } = session;
  const infrastructure = infrastructureOf(round.testbed);
  // Connections recover from the faults.
  await round.sleep(1000);
  const candidates = round.enabledMachines.filter(
    (one) => infrastructure.damageCount(one) < damagesPerMachineMax,
  );
  if (candidates.length > 0 && (await appliedEverywhere(session, 0)) !== null)
    await loseTail(session, round.random.pick(candidates));
}

async function damageAndWait(
  session: OperatorSession,
  scrubs: ReadonlyMap<ServerMachine, number>,
): Promise<void> {
  const { round } = session;
  const { random } = round;
  const infrastructure = infrastructureOf(round.testbed);
  const hasBudget = (one: ServerMachine): boolean =>
    infrastructure.damageCount(one) + 2 <= damagesPerMachineMax;
  const candidates = random.shuffle(round.enabledMachines.filter(hasBudget));
  if (candidates.length === 0) return;
  const leader = random.chance(200_000) ? (await session.leader())?.machine : undefined;
  const victims =
    leader !== undefined && hasBudget(leader) ? [leader] : candidates.slice(0, random.pick([1, 2, 5, 5]));
  // Entries that are in no database yet must come from the other logs.
  const writes = random.pick([0, 12]);
  const applied = await appliedEverywhere(session, writes);
  if (applied === null) return;
  if (random.chance(250_000)) {
    await rollBack(session, victims[0] as ServerMachine);
    return untilWhole(session, scrubs, victims.slice(0, 1), round.nowMs);
  }
  const stopped = random.sample(victims, random.pick([0, 1, victims.length, victims.length]));
  const how = random.pick(["gracefully", "kill", "power-loss"] as const);
  await Promise.all(stopped.map((one) => one.stop(how)));
  await (victims.length === 1
    ? damageOne(round, victims[0] as ServerMachine)
    : damageSeveral(round, victims, writes === 0 ? 0 : applied - writes, applied));
  const damagedAtMs = round.nowMs;
  // The others move on, and compact their logs.
  if (stopped.length > 0) await round.think(random.below(random.pick([1, 1500])));
  for (const machine of stopped) machine.start();
  await untilWhole(session, scrubs, victims, damagedAtMs);
  round.mark(
    `${victims.length === 1 ? "one member" : "several members"}, ${stopped.length > 0 ? "stopped" : "running"}`,
  );
}

async function untilWhole(
  session: OperatorSession,
  scrubs: ReadonlyMap<ServerMachine, number>,
  victims: readonly ServerMachine[],
  damagedAtMs: number,
): Promise<void> {
  await untilHealed(session.round, "XR1", async () => {
    const unverified = victims.filter((one) => (scrubs.get(one) ?? 0) <= damagedAtMs).map(({ name }) => name);
    if (unverified.length > 0) return `no scrub has found the data of ${unverified.join(", ")} whole`;
    return (await appliedEverywhere(session, 0)) === null ? "a member does not serve" : null;
  });
}

/** Makes some writes, and returns an index that every member has applied; null unless all of them serve, and at least three vote. */
async function appliedEverywhere(session: OperatorSession, writes: number): Promise<number | null> {
  const { round, client } = session;
  for (let count = 0; count < writes; count++) if ((await session.write()).kind !== "ok") break;
  const machines = round.enabledMachines;
  const lists = await Promise.all(machines.map((one) => round.attempt(client.cluster.members(onlyAt(one)))));
  const members = machines.map((one) => infrastructureOf(round.testbed).memberOf(one)?.status());
  const isWhole = members.every(
    (one) => one !== undefined && one.config.voters.length >= 3 && one.peers.length === machines.length,
  );
  return isWhole && lists.every(({ kind }) => kind === "ok")
    ? Math.min(...members.map((one) => one?.applied ?? 0))
    : null;
}

/** Any place may be hit, because the others can elect a leader without this member. */
async function damageOne(round: Round, machine: ServerMachine): Promise<void> {
  const { random } = round;
  const log = (): Promise<unknown> => damageLog(round, machine, () => true);
  const database = (): Promise<unknown> => damageDatabase(round, machine);
  const snapshot = (): Promise<unknown> => damageSnapshot(round, machine);
  for (const damage of random.sample([log, log, database, database, snapshot], random.between(1, 2)))
    await damage();
}

/** The logs are hit at different entries between `low` and `high`, which all members have. Either one database is hit anywhere, or all are, in different tables. */
async function damageSeveral(
  round: Round,
  machines: readonly ServerMachine[],
  low: number,
  high: number,
): Promise<void> {
  const { random } = round;
  const hit: Batch[] = [];
  const isAllowed = ({ first, last }: Batch): boolean =>
    first > low && last < high && hit.every((other) => first > other.last + 1 || last + 1 < other.first);
  const hitsAllDatabases = random.chance(400_000);
  for (const [at, machine] of machines.entries()) {
    const batch = await damageLog(round, machine, isAllowed);
    if (batch !== null) hit.push(batch);
    if (hitsAllDatabases) await damageDatabase(round, machine, at === 0 ? versionTables : indexTables);
    else if (random.chance(500_000)) await (at === 0 ? damageDatabase : damageSnapshot)(round, machine);
  }
}
