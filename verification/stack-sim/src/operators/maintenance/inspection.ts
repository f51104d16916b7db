/**
 * Hashes, defragmentation, compaction, status and invalid requests. They overlap with the work of other operators, so every call is
 * attempted only once.
 */

import {
  DowngradeAction,
  DowngradeRequest,
  type HashKVResponse,
  HashRequest,
  maintenanceService,
} from "@quorate/etcd-api";
import { verifyCluster } from "@quorate/operations";
import type { ServerMachine } from "@quorate/testkit/testbed";
import { noteCompaction } from "../../workloads/keys/retention.ts";
import { type OperatorSession, onlyAt, operatorKey } from "../operator-session.ts";

const { methods } = maintenanceService;

/** Hashes all members at one revision, and one of them again after defragmenting it. */
export async function compareHashes(session: OperatorSession): Promise<void> {
  const { round, client } = session;
  const revision = await currentRevision(session);
  const machines = round.enabledMachines;
  if (revision === null || machines.length === 0) return;
  const hashes = new Map<number, { readonly machine: ServerMachine; readonly response: HashKVResponse }>();
  const compare = async (machine: ServerMachine): Promise<void> => {
    const outcome = await round.attempt(client.maintenance.hashKv(revision, onlyAt(machine)));
    if (outcome.kind !== "ok") return;
    const response = outcome.value;
    if (response.hashRevision !== revision)
      round.fail("XM10", `${machine.name} hashed revision ${response.hashRevision} instead of ${revision}`);
    const first = hashes.getOrInsertComputed(response.compactRevision, () => ({ machine, response }));
    // Re-encryption changes the stored values, and with them the hash.
    if (first.response.hash !== response.hash && round.features.encryption === "off")
      round.failUnlessRolledBack(
        "XM10",
        `${first.machine.name} and ${machine.name} have different hashes at revision ${revision}`,
      );
  };
  for (const machine of machines) await compare(machine);
  const machine = round.random.pick(machines);
  if ((await round.attempt(client.maintenance.defragment(onlyAt(machine)))).kind === "ok")
    round.mark("defragmented");
  await compare(machine);
  await round.attempt(client.rpc(methods.hash, HashRequest.create(), onlyAt(machine)));
  if ((await round.attempt(client.maintenance.hashKv(2 ** 52, onlyAt(machine)))).kind === "ok")
    round.fail("XM10", `${machine.name} hashed a future revision`);
}

/** `quorate verify`. */
export async function verify(session: OperatorSession): Promise<void> {
  const { round } = session;
  if (round.enabledMachines.length === 0) return;
  const outcome = await session.attempt(
    "verify",
    verifyCluster(session.access(round.random.pick(round.enabledMachines))),
  );
  if (outcome.kind !== "ok") return;
  const { members, revision, isConsistent } = outcome.value;
  if (isConsistent) round.mark("verified");
  if (new Set(members.map(({ sha256 }) => sha256).filter((sum) => sum !== "")).size > 1)
    round.failUnlessRolledBack("XM10", `the members have different checksums at revision ${revision}`);
}

export async function compact(session: OperatorSession): Promise<void> {
  const { round, client } = session;
  const revision = ((await currentRevision(session)) ?? 0) - round.random.below(20);
  if (revision < 3) return;
  noteCompaction(round, revision);
  const outcome = await session.attempt(
    `compact ${revision}`,
    client.compact(revision, { physical: round.random.chance(500_000) }),
  );
  if (outcome.kind !== "ok") return;
  round.mark("compacted");
  round.noteEffect("maintenance");
  const impossible = {
    "a read before it": () => client.get(operatorKey, { revision: revision - 1 }),
    "the same compaction": () => client.compact(revision),
    "the compaction of a future revision": () => client.compact(2 ** 52),
  };
  for (const [what, call] of Object.entries(impossible)) {
    if ((await round.attempt<unknown>(call())).kind === "ok")
      round.failUnlessRolledBack("XM11", `after the compaction of ${revision}, ${what} succeeded`);
  }
}

/** Checks the status of all endpoints, and the downgrade requests. */
export async function readStatuses({ round, client }: OperatorSession): Promise<void> {
  const leaders = new Map<string, bigint>();
  for (const { endpoint, status } of await client.maintenance.statuses({ timeoutMs: 1000 })) {
    if (status === null) continue;
    const { header, leader, raftTerm, raftIndex, raftAppliedIndex, dbSize, errors, version } = status;
    const term = `${header?.clusterId} ${raftTerm}`;
    if (leader !== 0n && (leaders.get(term) ?? leader) !== leader)
      round.fail("XM11", `term ${raftTerm} has two leaders`);
    if (leader !== 0n) leaders.set(term, leader);
    if (raftAppliedIndex > raftIndex)
      round.fail("XM11", `${endpoint} has applied ${raftAppliedIndex} of ${raftIndex} committed entries`);
    if (dbSize < 0 || version === "")
      round.fail("XM11", `${endpoint} reports the size ${dbSize} and the version "${version}"`);
    if (leader === 0n && !errors.some((text) => text.includes("no leader")))
      round.fail("XM11", `${endpoint} has no leader, but reports [${errors.join("; ")}]`);
  }
  const downgrade = (action: DowngradeAction, version: string) =>
    round.attempt(client.rpc(methods.downgrade, DowngradeRequest.create({ action, version })));
  const cancelled = await downgrade(DowngradeAction.CANCEL, "");
  if (cancelled.kind !== "ok") return;
  const [major = 0, minor = 0] = cancelled.value.version.split(".").map(Number);
  const previous = `${major}.${minor - 1}`;
  const [action, version, isValid] = round.random.pick([
    [DowngradeAction.VALIDATE, previous, true],
    [DowngradeAction.VALIDATE, `${major}.${minor}`, false],
    [DowngradeAction.VALIDATE, "previous", false],
    [DowngradeAction.ENABLE, previous, false],
  ] as const);
  const outcome = await downgrade(action, version);
  if (isValid ? outcome.kind !== "ok" && outcome.error.code === "invalid" : outcome.kind === "ok")
    round.fail("XM11", `the downgrade request ${action} for ${version} ended as ${outcome.kind}`);
}

/** A path, a body, and the HTTP status that they must get. */
const invalidRequests: readonly (readonly [path: string, body: object | null, status: number])[] = [
  ["/nodes", {}, 405],
  ["/nodes/nobody/replace", null, 405],
  ["/nodes/nobody/replace", {}, 400],
  ["/nodes/nobody/replace", { by: "nobody" }, 404],
  ["/nodes/nobody/status", null, 404],
  ["/nodes/nobody/status", { status: "isolated" }, 404],
  ["/nodes/nobody/status", { status: "asleep" }, 400],
  ["/nodes/nobody/status", { status: "active", extra: 1 }, 400],
  ["/nodes/%ff/status", { status: "active" }, 400],
  ["/raft/stepdown", { to: "nobody" }, 404],
  ["/raft/stepdown", { to: 1 }, 400],
  ["/raft/stepdown", { force: "yes" }, 400],
  ["/raft/stepdown", [], 400],
  ["/raft/stepdown", { to: "x".repeat(5000) }, 413],
  ["/state/sha256", {}, 405],
  ["/state/sha256?revision=0", null, 400],
  [`/state/sha256?revision=${2 ** 52}`, null, 409],
  ["/debug/report", {}, 405],
];

export async function sendInvalidRequests(session: OperatorSession): Promise<void> {
  const { round } = session;
  const machine = round.random.pick(
    round.testbed.machines.filter(({ isEnabled }, at) => isEnabled || at === 0),
  );
  for (const [path, body, expected] of round.random.sample(invalidRequests, 3)) {
    const outcome = await session.attempt(
      path,
      session.access(machine).request({ endpoint: machine.clientUrl, path, body, timeoutMs: 1500 }),
    );
    if (outcome.kind !== "ok") return;
    const { status } = outcome.value;
    // Authentication comes first for some of them, and may fail during a fault.
    if (![expected, 401, 429, 503, 504].includes(status))
      round.fail("XM11", `${path} returned HTTP ${status} instead of ${expected}`);
  }
}

async function currentRevision({ round, client }: OperatorSession): Promise<number | null> {
  const outcome = await round.attempt(client.range({ key: operatorKey }));
  return outcome.kind === "ok" ? outcome.value.revision : null;
}
