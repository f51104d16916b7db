/**
 * Makes the data directory of a new one-member cluster of a disk machine: from a survivor's directory, or from a backup. Both are
 * an operator's input, with files of the user's machine in them, so they are read without the disk seam.
 */

import { cp, open } from "node:fs/promises";
import { join, resolve, sep } from "node:path";
import { conflictOf } from "@quorate/foundation/machine-conflict";
import { definiteError } from "@quorate/foundation/member-error";
import { diskIdentityOf } from "@quorate/machine/identity";
import {
  clusterIdOf,
  decodeEnvelope,
  entriesAfter,
  memberIdOf,
  memberLimitsDefault,
  type NewMember,
  OfflineReplica,
  type RescueReport,
  randomIncarnation,
  rescue,
} from "@quorate/member";
import { type Host, makeDirectory, readMemberIdentityOn, withNewLog } from "@quorate/member/node";
import { EntryType } from "@quorate/raft";
import { DataDirectory, DataPaths, LogStore } from "@quorate/storage";
import { readBackup } from "./backup-file.ts";
import { DiskRunner } from "./disk-runner.ts";
import { RunNotes } from "./run-notes.ts";
import type { AnySpec } from "./state-files.ts";

/** The only member of the new cluster. */
type Founder = {
  readonly name: string;
  readonly address: string;
  readonly newToken: string;
  readonly newDataDir: string;
};

/** Only reads `dataDir`: the machine and the log are opened on copies. */
export async function rescueDiskMember(
  host: Host,
  spec: AnySpec,
  settings: Founder & { readonly dataDir: string; readonly token?: string; readonly sessionsMax?: number },
): Promise<RescueReport> {
  const { disk } = host;
  const { dataDir, token = "quorate", sessionsMax = memberLimitsDefault.sessionsMax } = settings;
  if ((resolve(settings.newDataDir) + sep).startsWith(resolve(dataDir) + sep))
    throw definiteError("invalid", "newDataDir must be outside dataDir, which a rescue does not change");
  const old = new DataPaths({ dataDir });
  const stored = await readMemberIdentityOn(disk, old.logDir);
  if (stored === null)
    throw definiteError(
      "invalid",
      `${dataDir} has no data of a machine from defineDiskMachine; check dataDir`,
    );
  checkMachine(spec, (await new DataDirectory(disk, { dataDir }).readMachine()) ?? "", dataDir);
  const former = clusterIdOf(token);
  return makeDirectory(disk, settings.newDataDir, async (draftDir) => {
    const draft = new DataPaths({ dataDir: draftDir });
    const logCopy = join(draftDir, "old-log");
    const lock = await disk.lockToRead(old.logDir);
    try {
      const filter = (path: string): boolean => !/^[\\/](?:lock$|\._lock\.|(?:removed|damaged)-)/.test(path);
      for (const [from, to] of [
        [old.logDir, logCopy],
        [old.stateDir, draft.stateDir],
      ] as const)
        await cp(from, to, {
          recursive: true,
          dereference: true,
          filter: (path) => filter(path.slice(from.length)),
        });
    } finally {
      await lock.release();
    }
    await disk.syncTree(draft.stateDir);
    const source = await LogStore.open(disk, logCopy, { identity: { ...stored, clusterId: former } });
    try {
      return await found(host, spec, settings, draft, (runner, log, self) => {
        // A command that has thrown must not wait for its verdict.
        for (const entries of entriesAfter(
          Math.max(runner.appliedIndex, source.storage.firstIndex() - 1),
          source,
        ))
          for (const { type, data } of entries) {
            const envelope = type === EntryType.normal && data.length > 0 ? decodeEnvelope(data) : null;
            if (envelope?.kind === "command") runner.preview(envelope.payload);
          }
        return rescue(source, log, runner, self, sessionsMax, {
          birth: randomIncarnation(host.random),
          former,
        });
      });
    } finally {
      await source.close();
    }
  });
}

export async function restoreDiskMember(
  host: Host,
  spec: AnySpec,
  settings: Founder & { readonly backup: string },
): Promise<void> {
  const file = await open(settings.backup);
  try {
    const { clusterId, machineIdentity, chunks } = await readBackup(file, settings.backup);
    checkMachine(spec, machineIdentity, settings.backup);
    if (clusterId === clusterIdOf(settings.newToken))
      throw definiteError(
        "refused",
        "the new cluster needs another token than the backup's: with the old one, former members could reconnect with conflicting data",
      );
    await makeDirectory(host.disk, settings.newDataDir, (dataDir) =>
      found(host, spec, settings, new DataPaths({ dataDir }), async (runner, log, self) => {
        const replica = new OfflineReplica(runner);
        await replica.load(chunks, () => undefined);
        await replica.writeFirstState(log, self, randomIncarnation(host.random), runner.appliedTerm + 1);
      }),
    );
  } finally {
    await file.close();
  }
}

function checkMachine(spec: AnySpec, stored: string, path: string): void {
  const conflict = conflictOf(diskIdentityOf(spec.name), stored);
  if (conflict !== null)
    throw definiteError("wrong-cluster", `${path} holds the data of ${conflict}; check the path and machine`);
}

/** Opens the machine and a new log in `draft`, for as long as `fill` takes. */
async function found<Value>(
  host: Host,
  spec: AnySpec,
  { name, address, newToken }: Founder,
  { dataDir, stateDir, logDir }: DataPaths,
  fill: (runner: DiskRunner, log: LogStore, self: NewMember & { readonly name: string }) => Promise<Value>,
): Promise<Value> {
  const identity = { clusterId: clusterIdOf(newToken), memberId: memberIdOf(newToken, name) };
  const runner = await DiskRunner.open({ disk: host.disk, stateDir, spec }, host.clock);
  const self = { id: identity.memberId, name, addresses: [address] };
  try {
    const value = await withNewLog(host, logDir, identity, (log) => fill(runner, log, self));
    await new DataDirectory(host.disk, { dataDir }).writeMachine(diskIdentityOf(spec.name));
    return value;
  } finally {
    await runner.close();
    await RunNotes.remove(host.disk, stateDir);
  }
}
