/**
 * An operator who saves snapshots, and proves each by restoring it. Scheduled backups, exports and imports have their own files.
 */

import { inspectSnapshot, OperationError, saveSnapshot } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import type { Application } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { transferKeys } from "./key-transfer.ts";
import { checkScheduledBackups, scheduleBackups } from "./scheduled-backups.ts";
import {
  contentsOf,
  convertForEtcd,
  orOperationError,
  readBytes,
  type SnapshotContents,
  writeBytes,
} from "./snapshot-contents.ts";
import { differenceToCluster, WriteLedger, writeKeys } from "./write-ledger.ts";

export const backupsOperator: Workload = {
  name: "backups",
  percent: 35,
  invariants: {
    XB1: "a backup has the keys of its revision",
    XB2: "a backup has all earlier writes",
    XB3: "a broken backup never passes for one",
    XB4: "scheduled backups are made and retained",
    XB5: "exports and imports report the truth",
  },
  prepare: async (context) => scheduleBackups(context),
  async run(round) {
    const ledger = new WriteLedger(`${round.prefix}keys/`);
    const application = round.startApplication("operator");
    const { disk } = application.host;
    await disk.createDirectory(application.directory);
    await Promise.all([
      writeKeys(round, ledger, round.signal),
      saveRepeatedly(round, application, ledger),
      transferKeys(round, application),
    ]);
    await round.healed;
    await checkScheduledBackups(round, application, ledger);
    const client = round.client(application);
    await round.insist(() => client.delete({ prefix: round.prefix }));
    await disk.removeTree(application.directory);
  },
};

async function saveRepeatedly(round: Round, application: Application, ledger: WriteLedger): Promise<void> {
  const { random } = round;
  const { host } = application;
  for (let number = 1; round.isActive; number++) {
    await round.think(random.below(round.activeMs * 0.8), application);
    const directory = `${application.directory}/snapshots-${number}`;
    const path = `${directory}/snapshot.db`;
    await host.disk.createDirectory(directory);
    const acknowledged = ledger.acknowledged;
    const saves = Array.from({ length: random.pick([1, 1, 2]) }, () => save(round, application, path));
    const saved = (await Promise.all(saves)).filter((one) => one !== null);
    const names = (await host.disk.list(directory)).join();
    if (names !== (saved.length === 0 ? "" : "snapshot.db"))
      round.fail("XB3", `${saved.length} saves succeeded, and left these files: ${names}`);
    if (saved.length === 0) continue;
    round.mark(saved.length === 1 ? "saved" : "saved twice at once");
    round.noteEffect("backup");
    const bytes = await readBytes(host.disk, path);
    if (!saved.some((one) => one.bytes === bytes.length))
      round.fail("XB1", `the snapshot has ${bytes.length} bytes, which no save reported`);
    const contents = await contentsOf(host, path);
    const { revision } = contents;
    if (revision < acknowledged && !saved.some(({ isLeaderless }) => isLeaderless))
      round.failUnlessRolledBack(
        "XB2",
        `a snapshot of revision ${revision} was saved without a warning, after revision ${acknowledged} was acknowledged`,
      );
    await checkSnapshot(round, application, path, contents, ledger);
    await checkConversion(round, application, path, contents);
    await checkDamageIsFound(round, application, `${path}.damaged`, bytes);
    await host.disk.removeTree(directory);
  }
}

/** Saves from any machine, which may lag or be down, and sometimes interrupts the save. Null if it failed. */
async function save(round: Round, application: Application, path: string) {
  const { random, enabledMachines, testbed } = round;
  const { clientUrl } = random.pick(enabledMachines.length > 0 ? enabledMachines : testbed.machines);
  const client = round.client(application, "root", { endpoints: [clientUrl] });
  const interrupt = new AbortController();
  const how = random.pick(["timer", "progress", "not", "not", "not", "not"] as const);
  const cancel = application.clock.setTimer(
    () => interrupt.abort(),
    how === "timer" ? random.below(30) : 10_000,
  );
  const result = await orOperationError(
    saveSnapshot(client, path, {
      host: operationHostOn(application.host),
      signal: interrupt.signal,
      onProgress: () => (how === "progress" ? interrupt.abort() : undefined),
    }),
  );
  cancel();
  await client.close();
  round.note(
    `snapshot of ${clientUrl}: ${result instanceof Error ? result.message : JSON.stringify(result)}`,
  );
  if (!(result instanceof OperationError)) return result;
  // Faults break connections, but never change or silently truncate what a member sends.
  if (result.code === "failed") round.fail("XB1", `a member sent a broken snapshot: ${result.message}`);
  round.mark(`save ${result.code}`);
  return null;
}

/** Compares a snapshot with its summary, with the ledger, and with all keys of the cluster at that revision. */
async function checkSnapshot(
  round: Round,
  application: Application,
  path: string,
  { revision, keys }: SnapshotContents,
  ledger: WriteLedger,
): Promise<void> {
  const summary = await inspectSnapshot(path, { host: operationHostOn(application.host) });
  if (summary.kind !== "quorate" || summary.revision !== revision || summary.totalKeys !== keys.length)
    round.fail(
      "XB1",
      `a snapshot of revision ${revision} with ${keys.length} keys is described as ${JSON.stringify(summary)}`,
    );
  const difference = ledger.differenceTo(keys, revision);
  if (difference !== null)
    round.failUnlessRolledBack("XB1", `in the snapshot of revision ${revision}, ${difference}`);
  const client = round.client(application, "root");
  const other = await differenceToCluster(round, client, keys, revision);
  await client.close();
  if (other !== null) round.failUnlessRolledBack("XB1", `the snapshot of revision ${revision} ${other}`);
}

/** Converts a snapshot to etcd's format and restores that, as a snapshot or as a copy of etcd's `db`, which has no checksum. */
async function checkConversion(
  round: Round,
  application: Application,
  path: string,
  contents: SnapshotContents,
): Promise<void> {
  const { host } = application;
  const converted = `${path}.etcd`;
  const revision = await convertForEtcd(host, path, converted);
  if (revision === null) {
    if (round.features.encryption === "off") round.fail("XB1", "a snapshot is said to have encrypted values");
    return;
  }
  round.mark("converted");
  const bytes = await readBytes(host.disk, converted);
  const isCopy = round.random.below(2) === 0;
  const source = isCopy ? `${path}.copy` : converted;
  if (isCopy) await writeBytes(host.disk, source, bytes.subarray(0, -32));
  const summary = await inspectSnapshot(source, { host: operationHostOn(host) });
  const back = await contentsOf(host, source, isCopy);
  if (
    summary.kind !== "etcd" ||
    revision !== contents.revision ||
    JSON.stringify(back) !== JSON.stringify(contents)
  )
    round.fail(
      "XB1",
      `the snapshot of revision ${contents.revision} has other contents in etcd's format, and revision ${back.revision}`,
    );
  await checkDamageIsFound(round, application, `${converted}.damaged`, bytes);
}

/** Neither a truncated snapshot nor one with a flipped bit can be restored, and the attempt leaves nothing. */
async function checkDamageIsFound(
  round: Round,
  { host }: Application,
  path: string,
  whole: Uint8Array,
): Promise<void> {
  const { random } = round;
  const at = random.pick([
    random.below(whole.length),
    random.below(64),
    whole.length - random.between(1, 40),
  ]);
  const isTruncated = random.below(2) === 0;
  const bytes = whole.slice(0, isTruncated ? at : whole.length);
  if (!isTruncated) bytes[at] = (whole[at] as number) ^ (1 << random.below(8));
  await writeBytes(host.disk, path, bytes);
  const what = `a snapshot that is ${isTruncated ? "truncated" : "changed"} at byte ${at} of ${whole.length}`;
  if (!((await orOperationError(contentsOf(host, path))) instanceof OperationError))
    round.fail("XB3", `${what} was restored`);
  if ((await host.disk.list(path.slice(0, path.lastIndexOf("/")))).some((name) => name.endsWith(".restored")))
    round.fail("XB3", `the failed restore of ${what} left a directory`);
  // A copy of etcd's `db` has no checksum, so only Quorate's format can be verified by itself.
  if (path.includes(".etcd")) return;
  if (
    !(
      (await orOperationError(inspectSnapshot(path, { host: operationHostOn(host) }))) instanceof
      OperationError
    )
  )
    round.fail("XB3", `${what} passes inspection`);
}
