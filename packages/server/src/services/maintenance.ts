/**
 * etcdserverpb.Maintenance. MoveLeader, Defragment and Snapshot have no header.
 */

import type * as etcd from "@quorate/etcd-api";
import { AlarmType, DowngradeAction, maintenanceService } from "@quorate/etcd-api";
import type { CallContext, ResponseSink, Router } from "@quorate/rpc";
import type { Alarm } from "@quorate/store";
import { snapshotBlobs } from "@quorate/store-member/node";
import { noLeaseText } from "../health/member-health.ts";
import { etcdError, rejectionError } from "../protocol/error-table.ts";
import { effectiveQuotaBytes } from "../settings.ts";
import { type BaseCore, ofKind } from "./core.ts";
import type { LeaderGuard } from "./leader-guard.ts";
import { clusterVersion, serverVersion, storageVersion } from "./version.ts";

/** Registers the service. */
export function registerMaintenance(router: Router, core: BaseCore, guard: LeaderGuard): void {
  const { methods } = maintenanceService;
  router.unary(methods.alarm, async (request, context) => {
    const { action, memberID: memberId, alarm: type } = request;
    const command = { kind: "alarm", action, memberId, alarm: type } as const;
    const response = await core.asCaller(context, (options) => core.storeMember.execute(command, options));
    const { revision, alarms } = ofKind("alarm", response);
    return {
      header: core.header(revision),
      alarms: alarms.map((raised) => ({ memberID: raised.memberId, alarm: raised.alarm })),
    };
  });

  router.unary(methods.status, () => {
    const now = core.storeMember.status();
    return {
      header: core.header(now.revision),
      version: serverVersion,
      dbSize: now.dbSizeBytes,
      leader: BigInt(now.lead),
      raftIndex: now.commitIndex,
      raftTerm: now.term,
      raftAppliedIndex: now.appliedIndex,
      errors: statusErrorsOf(core),
      dbSizeInUse: now.dbInUseBytes,
      isLearner: now.isLearner,
      storageVersion,
      dbSizeQuota: Math.max(0, effectiveQuotaBytes(core.settings)),
      downgradeInfo: { enabled: false, targetVersion: "" },
      clusterTimeMs: clusterTimeMsOf(core),
    };
  });

  router.unary(methods.defragment, async () => {
    await core.storeMember.defragment();
    return { header: null };
  });

  // etcd hashes its whole file; here the same data give the same hash on every member: that of HashKV, now.
  router.unary(methods.hash, async () => {
    const result = await core.storeMember.hashLiveKeys(0);
    if (!result.ok) throw rejectionError(result.code);
    return { header: core.header(core.revision), hash: result.response.hash };
  });

  router.unary(methods.hashKV, async (request) => {
    const result = await core.storeMember.hashLiveKeys(request.revision);
    if (!result.ok) throw rejectionError(result.code);
    const { store } = core.storeMember;
    const { hash, hashRevision, compactRevision } = result.response;
    // As in etcd, the compacted revision itself has the hash that it had before the compaction.
    const isCompacted = hashRevision === compactRevision && compactRevision === store.compactRevision;
    const under = isCompacted ? store.formerCompactRevision : compactRevision;
    return { header: core.header(core.revision), hash, hashRevision, compactRevision: under };
  });

  router.unary(methods.moveLeader, async (request) => {
    const { member } = core.storeMember;
    if (!member.isLeader) throw etcdError("notLeader");
    if (request.targetID > BigInt(Number.MAX_SAFE_INTEGER)) throw etcdError("badLeaderTransferee");
    await member.transferLeadership(Number(request.targetID));
    return { header: null };
  });

  // Responds as the reported etcd version does, but starts no downgrade: there is no older data format. As since etcd
  // 3.6, cancelling without a downgrade succeeds.
  router.unary(methods.downgrade, ({ action, version }) => {
    const [major = 0, minor = 0] = clusterVersion.split(".").map(Number);
    const answer = { header: core.header(core.revision), version: `${major}.${minor}` };
    if (action === DowngradeAction.CANCEL) return answer;
    if (action !== DowngradeAction.VALIDATE && action !== DowngradeAction.ENABLE)
      throw etcdError("unknownMethod");
    const target = /^(\d+)\.(\d+)(?:\.\d+(?:[-+][\w.+-]+)?)?$/.exec(version);
    if (target === null) throw etcdError("wrongDowngradeFormat");
    const isNext = Number(target[1]) === major && Number(target[2]) === minor - 1;
    if (action === DowngradeAction.ENABLE || !isNext) throw etcdError("invalidDowngradeTarget");
    return answer;
  });

  router.serverStream(methods.snapshot, (_request, context, sink) =>
    guard.run(context, (guarded) => snapshot(core, guarded, sink)),
  );
}

/** The latest time that a majority of the known clocks have reached; 1 until another voter's clock is measured. */
function clusterTimeMsOf(core: BaseCore): number {
  const others = core.storeMember.member.voterClocksMs();
  const clocksMs = [core.wallNow(), ...others.filter((clockMs) => clockMs !== null)];
  if (others.length > 0 && clocksMs.length === 1) return 1;
  return Math.max(1, Math.floor(clocksMs.sort((one, other) => other - one)[clocksMs.length >> 1] ?? 0));
}

/** Describes the problems that this member knows of. */
export function statusErrorsOf(core: BaseCore): string[] {
  const { hasLeader, alarms } = core.storeMember.status();
  const errors = hasLeader ? [] : [etcdError("noLeader").message, ...notFound(core)];
  return [
    ...isolated(core),
    ...errors,
    ...alarms.map(describeAlarm),
    ...clocksOff(core),
    ...archiveTrouble(core),
  ];
}

/** The doctor takes the reason from the text after `archive: `. */
function archiveTrouble({ archive }: BaseCore): readonly string[] {
  if (archive === null) return [];
  const { isServing, problem } = archive;
  return [...(isServing ? [] : [noLeaseText]), ...(problem === null ? [] : [`archive: ${problem}`])];
}

/** Lists the unreachable members and their addresses, the first thing to check when there is no leader. */
function notFound(core: BaseCore): readonly string[] {
  return core.storeMember.member
    .status()
    .peers.flatMap(({ id, name, trouble }) => (trouble === null ? [] : [`member ${name || id} ${trouble}`]));
}

/** Lists the members that an operator isolated, including this one. */
function isolated(core: BaseCore): readonly string[] {
  const { member } = core.storeMember;
  return member.status().peers.flatMap(({ id, name, isIsolated }) => {
    if (!isIsolated) return [];
    return [`${id === member.id ? "this member" : `member ${name || id}`} is isolated by an operator`];
  });
}

/** Members whose wall clocks differ from this one's. */
function clocksOff(core: BaseCore): readonly string[] {
  return core.storeMember.member
    .status()
    .peers.flatMap(({ id, name, isClockOff, clockOffsetMs }) =>
      isClockOff && clockOffsetMs !== null
        ? [
            `clock of member ${name || id} is ${Math.abs(Math.round(clockOffsetMs))} ms ${clockOffsetMs > 0 ? "ahead" : "behind"}`,
          ]
        : [],
    );
}

function describeAlarm({ memberId, alarm: type }: Alarm): string {
  const name = type === AlarmType.NOSPACE ? "NOSPACE" : type === AlarmType.CORRUPT ? "CORRUPT" : String(type);
  return `memberID:${memberId} alarm:${name}`;
}

/**
 * The whole state; see `snapshotBlobs`. `remaining_bytes` is an estimate until it is 0 with the last blob: the size is not
 * known before all of the state was read, and clients show it as progress only.
 */
async function snapshot(
  core: BaseCore,
  context: CallContext,
  sink: ResponseSink<etcd.SnapshotResponse>,
): Promise<void> {
  const { signal } = context;
  let remainingBytes = core.storeMember.store.usedBytes();
  let blob: Uint8Array | null = null;
  const send = async (bytes: Uint8Array, left: number): Promise<void> => {
    const response = { header: null, remainingBytes: left, blob: bytes, version: storageVersion };
    if (!sink.write(response)) await sink.drained();
  };
  for await (const next of snapshotBlobs(core.storeMember.snapshot(signal), core.registrySection.read())) {
    // An incomplete snapshot must not get a valid checksum.
    if (signal.aborted) throw signal.reason;
    if (blob !== null) {
      remainingBytes = Math.max(1, remainingBytes - blob.length);
      await send(blob, next.length === 32 ? 0 : remainingBytes);
    }
    blob = next;
  }
  if (blob !== null) await send(blob, 0);
}
