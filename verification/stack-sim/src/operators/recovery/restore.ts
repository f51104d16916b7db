/**
 * Recovery from a snapshot, which is restored on every member of a new cluster.
 */

import { OperationError, restoreSnapshot, saveSnapshot } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import type { Application } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { addressOf, type Recovery, type Scene, startFounder } from "./new-cluster.ts";
import { createDataDirectory, removeTree } from "./offline-tools.ts";
import { contentsOf, convertForEtcd, orOperationError, readBytes, writeBytes } from "./snapshot-contents.ts";

/** A snapshot that the operator keeps elsewhere. */
export type Backup = { readonly bytes: Uint8Array; readonly revision: number };

/** Saves a current snapshot, in Quorate's format or converted to etcd's, retrying until a member delivers one. */
export async function takeBackup(round: Round, application: Application): Promise<Backup> {
  const { host, directory } = application;
  const path = `${directory}/snapshot.db`;
  await host.disk.createDirectory(directory);
  for (;;) {
    const client = round.client(application, "root", {
      endpoints: [round.random.pick(round.enabledMachines).clientUrl],
    });
    const saved = await orOperationError(saveSnapshot(client, path, { host: operationHostOn(host) }));
    await client.close();
    if (!(saved instanceof OperationError) && !saved.isLeaderless) break;
    await round.sleep(200);
  }
  const { revision } = await contentsOf(host, path);
  const isForEtcd = round.features.encryption === "off" && round.random.below(3) === 0;
  if (isForEtcd) await convertForEtcd(host, path, `${path}.etcd`);
  const bytes = await readBytes(host.disk, isForEtcd ? `${path}.etcd` : path);
  await host.disk.removeTree(directory);
  return { bytes, revision };
}

/** Restores on the old machines, or on any others. In a cluster of three or more, the last member may start late. */
export async function restore(scene: Scene, { bytes, revision }: Backup): Promise<Recovery> {
  const { round, oldMachines, token, bump } = scene;
  const { random } = round;
  const founders =
    random.below(3) === 0 && !round.hasFlag("join")
      ? random.sample(round.testbed.machines, random.pick([1, 3]))
      : oldMachines;
  const members = founders.map((one) => ({ name: one.name, addresses: [addressOf(one)] }));
  const starts: (() => Promise<void>)[] = [];
  for (const machine of founders) {
    const { name, directory } = machine;
    const [file, dataDir] = [`${directory}/snapshot.db`, `${directory}/data-${scene.label}`];
    const report = await createDataDirectory(round, machine, dataDir, async (host, signal) => {
      await host.disk.createDirectory(directory);
      await host.disk.removeTree(file);
      await writeBytes(host.disk, file, bytes);
      return restoreSnapshot(file, {
        host: operationHostOn(host),
        signal,
        dataDir,
        name,
        members,
        token,
        ...(bump === null ? {} : { bumpRevision: bump }),
      });
    });
    if (report !== null && report.revision !== revision + (bump ?? 0))
      round.fail(
        "XB7",
        `a restore of revision ${revision} with a bump of ${bump} reports revision ${report.revision}`,
      );
    await removeTree(round, machine, file);
    starts.push(() => startFounder(scene, machine, dataDir, founders));
  }
  const startRest = founders.length > 2 && random.below(2) === 0 ? starts.pop() : undefined;
  for (const start of starts) await start();
  return {
    ...{ revision, certainUpTo: revision, isComplete: false },
    founders: founders.slice(0, starts.length),
    ...(startRest === undefined ? {} : { startRest }),
  };
}
