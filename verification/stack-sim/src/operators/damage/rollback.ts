/**
 * Damage that no checksum shows: a log whose last synced sectors are zeroed, and files that are replaced by an older copy.
 */

import { DiskError } from "@quorate/storage";
import type { StoreHost } from "@quorate/store-member/node";
import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { type OperatorSession, onlyAt } from "../operator-session.ts";
import { pathsOf } from "../provisioning.ts";
import { batchesIn } from "./log-batches.ts";

/** The files of some folders of a data directory. */
type Copy = ReadonlyMap<string, ReadonlyMap<string, Uint8Array>>;

export const allFolders = ["log", "state", "registry"];

/** Rolls back a part or all of a member's data, once the others have its entries. No other fault can then excuse a loss. */
export async function rollBack(session: OperatorSession, victim: ServerMachine): Promise<void> {
  const { round } = session;
  const { random } = round;
  const folders = random.pick([allFolders, allFolders, ["log"], ["state"]]);
  const copy = await takeCopy(round, victim, folders);
  await session.write(victim);
  await round.pace(1500);
  await victim.stop(random.pick(["gracefully", "kill", "power-loss"] as const));
  await untilHealed(round, "XR1", async () => {
    const others = round.enabledMachines;
    if ((await session.write()).kind !== "ok") return "the other members take no writes";
    const reads = await Promise.all(
      others.map((one) => round.attempt(session.client.cluster.members(onlyAt(one)))),
    );
    return reads.every(({ kind }) => kind === "ok") ? null : "a member does not serve";
  });
  await putBack(round, victim, copy);
  victim.start();
}

/**
 * Has a bare majority acknowledge writes, cuts all power, and takes the writes from the victim. An intact copy must be reachable
 * afterwards, so this runs when the other faults have ended.
 */
export async function loseTail(session: OperatorSession, victim: ServerMachine): Promise<void> {
  const { round, client } = session;
  const { random, enabledMachines: machines } = round;
  const infrastructure = infrastructureOf(round.testbed);
  const { voters = [] } = infrastructure.memberOf(victim)?.status().config ?? {};
  const others = machines.filter(
    (one) => one !== victim && voters.includes(infrastructure.memberOf(one)?.id ?? 0),
  );
  const copy = random.chance(400_000) ? await takeCopy(round, victim, allFolders) : null;
  const behind = random.sample(others, Math.floor((voters.length - 1) / 2));
  await Promise.all(behind.map((one) => one.stop("kill")));
  const key = `${round.prefix}tail`;
  for (const value of ["first", "last"])
    await round.insist(() => client.put(`${key}/${value}`, value, onlyAt(victim)));
  await Promise.all(round.enabledMachines.map((one) => one.stop("power-loss")));
  await (copy === null ? zeroTail(round, victim) : putBack(round, victim, copy));
  for (const machine of [victim, ...behind]) machine.start();
  await round.sleep(random.below(800));
  for (const machine of machines) if (!machine.isEnabled) machine.start();
  if ((await round.insist(() => client.get(`${key}/last`))) === null)
    round.fail(
      "XR3",
      `a write that the disk of ${victim.name} has lost is gone, although another member had it`,
    );
}

/** Zeroes the batches of the last segment that no durable mark proves. */
async function zeroTail(round: Round, machine: ServerMachine): Promise<void> {
  const directory = pathsOf(machine).logDir;
  const files = await machine.readFiles(directory);
  const numberAt = (file: string, position: number): number =>
    Buffer.from(files.get(file)?.subarray(position, position + 4) ?? []).readUInt32LE();
  const mark = Math.max(numberAt("state-a", 56), numberAt("state-b", 56));
  const batches = batchesIn(files);
  const last = batches.at(-1);
  const first = batches
    .slice(-8)
    .find(({ file, position }) => file === last?.file && numberAt(file, position + 8) > mark);
  if (first === undefined || last === undefined) return;
  const zeros = new Uint8Array(last.end - first.position);
  infrastructureOf(round.testbed).overwrite(machine, `${directory}/${last.file}`, first.position, zeros);
  round.note(`${machine.name}: zeroed entries ${first.first} to ${last.last}`);
  round.mark("zeroed tail");
}

/** Copies a stopped member, or takes a disk snapshot of a running one. */
async function takeCopy(round: Round, machine: ServerMachine, folders: readonly string[]): Promise<Copy> {
  const isClean = round.random.chance(500_000);
  if (isClean) await machine.stop("gracefully");
  const copy = await copyFolders(machine, folders);
  if (isClean) machine.start();
  return copy;
}

export async function copyFolders(machine: ServerMachine, folders: readonly string[]): Promise<Copy> {
  const read = async (folder: string) =>
    [folder, structuredClone(await machine.readFiles(`${machine.flags.get("data-dir")}/${folder}`))] as const;
  return new Map(await Promise.all(folders.map(read)));
}

export async function writeFolders({ disk }: StoreHost, machine: ServerMachine, copy: Copy): Promise<void> {
  for (const [folder, files] of copy) {
    const directory = `${machine.flags.get("data-dir")}/${folder}`;
    await disk.removeTree(directory);
    await disk.createDirectory(directory);
    for (const [name, bytes] of files) {
      const file = await disk.open(`${directory}/${name}`, "create");
      await file.write(bytes, 0);
      await file.datasync();
      await file.close();
    }
    await disk.syncDirectory(directory);
  }
}

async function putBack(round: Round, machine: ServerMachine, copy: Copy): Promise<void> {
  const attempt = (): Promise<unknown> =>
    machine
      .runTool((host) => writeFolders(host, machine, copy))
      .catch((error: unknown) => {
        if (error instanceof DiskError) return null;
        throw error;
      });
  while ((await attempt()) === null) await round.sleep(200);
  // An empty overwrite counts the damage, so that a repair is expected.
  infrastructureOf(round.testbed).overwrite(
    machine,
    `${pathsOf(machine).logDir}/state-a`,
    0,
    new Uint8Array(0),
  );
  if (copy.has("registry")) round.wipedMachines.add(machine);
  const what = `rolled back ${[...copy.keys()].join(" and ")}`;
  round.note(`${machine.name}: ${what}`);
  round.mark(what);
}
