/**
 * Raises alarms, by request or with a small quota, checks what they forbid, and disarms them.
 */

import { op } from "@quorate/client";
import {
  AlarmAction,
  type AlarmMember,
  AlarmRequest,
  AlarmType,
  LeaseGrantRequest,
  leaseService,
  maintenanceService,
} from "@quorate/etcd-api";
import { disarmAlarms } from "@quorate/operations/alarms";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { noteCompaction } from "../../workloads/keys/retention.ts";
import { type OperatorSession, onlyAt, operatorKey } from "../operator-session.ts";
import type { LateEffects } from "./late-effects.ts";
import { restart } from "./restarts.ts";

/** No member has this ID, as if the member that raised the alarm had been removed. */
const removedId = 2n ** 63n + 5n;

export async function raiseAndDisarm(session: OperatorSession, late: LateEffects): Promise<void> {
  const { round, client } = session;
  const { random } = round;
  if (late.has("alarm")) return;
  await expectNoCorruption(session);
  const ids = [removedId, ...(await session.members()).map(({ id }) => id)];
  const types = random.pick([
    [AlarmType.NOSPACE],
    [AlarmType.NOSPACE],
    [AlarmType.CORRUPT],
    [AlarmType.NOSPACE, AlarmType.CORRUPT],
  ]);
  if (clearsNoSpace(round) && types.includes(AlarmType.NOSPACE)) return raiseAndAwait(session, late, ids);
  const all = ids.flatMap((memberID) => types.map((alarm) => ({ memberID, alarm })));
  const raised: AlarmMember[] = [];
  for (const alarm of random.sample(all, random.between(1, 3))) {
    const request = AlarmRequest.create({ action: AlarmAction.ACTIVATE, ...alarm });
    const outcome = await round.attempt(client.rpc(maintenanceService.methods.alarm, request));
    round.note(`raise ${describe([alarm])}: ${outcome.kind}`);
    if (outcome.kind === "ok") raised.push(alarm);
    if (outcome.kind === "unknown") late.set("alarm", disarmOnce);
  }
  if (raised.length > 0) await expectAlarms(session, raised, late);
  await disarm(session, late, raised);
}

/** Raises NOSPACE for a member that has room, or for one that does not exist. */
async function raiseAndAwait(
  session: OperatorSession,
  late: LateEffects,
  ids: readonly bigint[],
): Promise<void> {
  const { round, client } = session;
  const memberID = round.random.pick(ids);
  const request = AlarmRequest.create({ action: AlarmAction.ACTIVATE, memberID, alarm: AlarmType.NOSPACE });
  const outcome = await round.attempt(client.rpc(maintenanceService.methods.alarm, request));
  if (outcome.kind === "unknown") late.set("alarm", disarmOnce);
  await untilCleared(session);
}

function clearsNoSpace(round: Round): boolean {
  return round.enabledMachines.every(({ flags }) => flags.get("auto-compaction-on-quota") === "true");
}

async function untilCleared({ round, client }: OperatorSession): Promise<void> {
  await untilHealed(round, "XM9", async () => {
    const alarms = await round.insist(() => client.maintenance.alarms());
    return alarms.length === 0 ? null : `${describe(alarms)} have not been cleared, although there is room`;
  });
  round.mark("NOSPACE cleared by its member");
}

/** Restarts a member with a quota that its data exceed, and then with its usual one. */
export async function exceedQuota(session: OperatorSession, late: LateEffects): Promise<void> {
  const { round, client } = session;
  if (late.has("alarm")) return;
  const machine = round.random.pick(round.enabledMachines);
  const usual = machine.flags.get("quota-backend-bytes") ?? "0";
  // The member proposes its alarm in the background, so it may arrive at any later time.
  late.set("alarm", disarmOnce);
  // A member without room compacts all history.
  if (clearsNoSpace(round)) noteCompaction(round, Number.MAX_SAFE_INTEGER);
  machine.flags.set("quota-backend-bytes", "1");
  await restart(session, machine);
  // Writes through other members must raise the alarm too.
  const writer = round.random.pick(round.enabledMachines);
  for (let tries = 0; tries < 10; tries++) {
    const { kind } = await session.write(writer);
    if (kind === "ok" && writer === machine)
      round.fail("XM9", `${machine.name} accepted a write beyond its quota`);
    const alarms = await round.attempt(client.maintenance.alarms());
    if (alarms.kind === "ok" && alarms.value.length > 0) {
      round.mark("quota exceeded");
      break;
    }
    await round.sleep(100);
  }
  machine.flags.set("quota-backend-bytes", usual);
  await restart(session, machine);
  await (clearsNoSpace(round) ? untilCleared(session) : disarm(session, late, []));
}

/** Members repair damage without an alarm, so only this operator may raise CORRUPT. */
export async function expectNoCorruption({ round, client }: OperatorSession): Promise<void> {
  const alarms = await round.insist(() => client.maintenance.alarms());
  if (alarms.some(({ alarm }) => alarm === AlarmType.CORRUPT))
    round.failUnlessRolledBack("XM9", `an alarm has no cause: ${describe(alarms)}`);
}

async function expectAlarms(
  session: OperatorSession,
  raised: readonly AlarmMember[],
  late: LateEffects,
): Promise<void> {
  const { round, client } = session;
  const isCorrupt = raised.some(({ alarm }) => alarm === AlarmType.CORRUPT);
  round.mark(isCorrupt ? "CORRUPT raised" : "NOSPACE raised");
  const machine = round.random.pick(round.enabledMachines);
  const listed = await round.attempt(client.maintenance.alarms(onlyAt(machine)));
  if (listed.kind === "ok" && !includesAll(listed.value, raised))
    round.fail("XM9", `${describe(raised)} were raised, but ${machine.name} lists ${describe(listed.value)}`);
  const put = op.put(operatorKey, "value");
  const writes = {
    put: client.put(operatorKey, "value", onlyAt(machine)),
    transaction: client.txn().else(client.txn().do(put).nested()).commit(onlyAt(machine)),
    grant: client.rpc(leaseService.methods.leaseGrant, LeaseGrantRequest.create({ ttl: 1 }), onlyAt(machine)),
  };
  const expectRefusal = async ([what, write]: [string, Promise<unknown>]): Promise<void> => {
    if ((await round.attempt(write)).kind === "ok")
      round.fail("XM9", `a ${what} succeeded despite ${describe(raised)}`);
  };
  await Promise.all(Object.entries(writes).map(expectRefusal));
  const read = await round.attempt(client.get(operatorKey, onlyAt(machine)));
  if (isCorrupt && read.kind === "ok") round.fail("XM9", "a read succeeded despite CORRUPT");
  const deletion = await round.attempt(client.delete(`${round.prefix}absent`, onlyAt(machine)));
  if (isCorrupt && deletion.kind === "ok") round.fail("XM9", "a deletion succeeded despite CORRUPT");
  for (const outcome of isCorrupt || late.has("alarm") ? [] : [read, deletion]) {
    if (outcome.kind !== "ok" && ["no-space", "corrupt"].includes(outcome.error.code))
      round.fail("XM9", `NOSPACE allows reads and deletions, but one failed: ${outcome.error.message}`);
  }
  // A member that lags learns of the alarm from the read of its first check.
  const path = isCorrupt ? round.random.pick(["/health", "/health?exclude=NOSPACE", "/readyz"]) : "/health";
  if (!late.has("alarm") && (await session.passes(machine, path)) && (await session.passes(machine, path)))
    round.fail("XM9", `${machine.name} passes ${path} despite ${describe(raised)}`);
  await round.think(round.random.below(400));
}

/** Disarms all alarms, as the CLI or as the client does it. */
async function disarm(
  session: OperatorSession,
  late: LateEffects,
  raised: readonly AlarmMember[],
): Promise<void> {
  const { round, client } = session;
  for (let expected = raised; ; expected = []) {
    const call = round.random.chance(600_000)
      ? disarmAlarms(client).then(({ alarms }) => alarms)
      : client.maintenance.disarm();
    const outcome = await round.attempt(call);
    round.note(`disarm: ${outcome.kind === "ok" ? describe(outcome.value) : outcome.error.message}`);
    if (outcome.kind === "ok") {
      if (!includesAll(outcome.value, expected))
        round.fail("XM9", `${describe(expected)} were raised, but ${describe(outcome.value)} were disarmed`);
      break;
    }
    // A request that arrives late would disarm the next alarm.
    late.set("alarm", disarmOnce);
    await round.sleep(200);
  }
  const write = await session.write();
  const left = await round.insist(() => client.maintenance.alarms());
  if (late.has("alarm")) return;
  if (left.length > 0) round.fail("XM9", `${describe(left)} remain after all alarms were disarmed`);
  if (write.kind !== "ok" && ["no-space", "corrupt"].includes(write.error.code))
    round.fail("XM9", `a write failed after all alarms were disarmed: ${write.error.message}`);
}

async function disarmOnce({ round, client }: OperatorSession): Promise<boolean> {
  return (await round.attempt(disarmAlarms(client))).kind === "ok";
}

function includesAll(all: readonly AlarmMember[], some: readonly AlarmMember[]): boolean {
  return some.every((one) =>
    all.some(({ memberID, alarm }) => memberID === one.memberID && alarm === one.alarm),
  );
}

function describe(alarms: readonly AlarmMember[]): string {
  const texts = alarms.map(
    ({ memberID, alarm }) =>
      `${alarm === AlarmType.CORRUPT ? "CORRUPT" : "NOSPACE"} of ${memberID.toString(16)}`,
  );
  return `[${texts.join(", ")}]`;
}
