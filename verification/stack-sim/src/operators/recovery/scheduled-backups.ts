/**
 * Backups that servers make by themselves, with `--backup-dir`.
 */

import { OperationError } from "@quorate/operations";
import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import type { Round, RunContext } from "../../run/round.ts";
import { contentsOf, orOperationError, writeBytes } from "./snapshot-contents.ts";
import type { WriteLedger } from "./write-ledger.ts";

const intervalMs = 3000;
const keptCount = 2;
/** How long a healed server may take for a backup and the removal of old ones. */
const patienceMs = 5 * intervalMs;

/** Enables scheduled backups on one of the first machines, in most runs. */
export function scheduleBackups({ testbed, streams }: RunContext): void {
  const random = streams.stream("scheduled backups");
  if (testbed.isSimulated && random.below(5) === 0) return;
  const { flags, directory } = random.pick(testbed.machines.slice(0, random.pick([1, 1, 2])));
  flags.set("backup-dir", `${directory}/backups`);
  flags.set("backup-interval", `${testbed.isSimulated ? 1000 : intervalMs}ms`);
  flags.set("backup-retention", random.pick([`${keptCount}`, `${keptCount},1s`, "5s"]));
}

/** On a healed cluster: every file with a backup's name restores, a current one appears, and then the old ones go. */
export async function checkScheduledBackups(
  round: Round,
  application: Application,
  ledger: WriteLedger,
): Promise<void> {
  const machine = round.testbed.machines.find(({ flags }) => flags.has("backup-dir"));
  if (machine === undefined) return;
  const checked = new Set<string>();
  const isCounted = machine.flags.get("backup-retention") !== "5s";
  const deadlineMs = round.nowMs + patienceMs;
  for (;;) {
    const backups = await backupsOn(machine);
    for (const backup of backups.filter(({ name }) => !checked.has(name))) {
      checked.add(backup.name);
      await checkBackup(round, application, backup, ledger);
    }
    if (!machine.isEnabled || round.isRolledBack) return;
    if (
      machine.flags.get("backup-retention") === `${keptCount}` &&
      backups.length < Math.min(keptCount, checked.size)
    )
      round.fail(
        "XB4",
        `${machine.name} has kept ${backups.length} of ${checked.size} backups instead of ${keptCount}`,
      );
    const isCurrent = backups.some(({ revision }) => revision >= ledger.acknowledged);
    if (isCurrent && (!isCounted || backups.length <= keptCount)) return;
    if (round.nowMs > deadlineMs) {
      const names = backups.map(({ name }) => name).join(", ");
      round.fail(
        "XB4",
        `${patienceMs / 1000} s after revision ${ledger.acknowledged}, ${machine.name} has these backups: ${names}`,
      );
      return;
    }
    await round.sleep(500);
  }
}

type Backup = { readonly name: string; readonly revision: number; readonly bytes: Uint8Array };

async function backupsOn(machine: ServerMachine): Promise<readonly Backup[]> {
  const files = await machine.readFiles(machine.flags.get("backup-dir") as string);
  return [...files].flatMap(([name, bytes]) => {
    const revision = /-revision-(\d+)\.db$/.exec(name)?.[1];
    return revision === undefined ? [] : [{ name, bytes, revision: Number(revision) }];
  });
}

async function checkBackup(
  round: Round,
  { host, directory }: Application,
  { name, revision, bytes }: Backup,
  ledger: WriteLedger,
): Promise<void> {
  const path = `${directory}/${name}`;
  await writeBytes(host.disk, path, bytes);
  const contents = await orOperationError(contentsOf(host, path));
  round.mark("scheduled backup restored");
  if (contents instanceof OperationError)
    return round.fail("XB3", `${name} cannot be restored: ${contents.message}`);
  if (contents.revision !== revision) round.fail("XB1", `${name} has revision ${contents.revision}`);
  // After an earlier round has reissued revisions, an old backup may have a higher revision than this round's writes.
  if (round.number > 1 && !contents.keys.some(({ key }) => key.startsWith(ledger.prefix))) return;
  const difference = ledger.differenceTo(contents.keys, revision);
  if (difference !== null) round.failUnlessRolledBack("XB1", `in ${name}, ${difference}`);
}
