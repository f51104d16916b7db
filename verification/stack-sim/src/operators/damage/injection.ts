/**
 * Flips bits and zeroes sectors in one machine's log, snapshots and database. Each function returns whether it found a place.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { pathsOf } from "../provisioning.ts";
import { type Batch, batchesIn, sectorBytes } from "./log-batches.ts";

/** Damages one of the batches that `isAllowed` accepts, and returns it; null if there is none. */
export async function damageLog(
  round: Round,
  machine: ServerMachine,
  isAllowed: (batch: Batch) => boolean,
): Promise<Batch | null> {
  const { random } = round;
  const files = await machine.readFiles(pathsOf(machine).logDir);
  const batches = batchesIn(files);
  // Recent entries are the most likely to be needed.
  const allowed = batches.filter(isAllowed).slice(-random.pick([1, 4, 20, 1000]));
  if (allowed.length === 0) return null;
  const batch = random.pick(allowed);
  const { file, position, end, first, last } = batch;
  // Zeros in the last batch look like a torn write, and other faults may hide the intact copy; see `loseTail`.
  const mayZero = batch !== batches.at(-1);
  const how = damageFile(round, machine, files, file, random.between(position, end - 1), mayZero);
  round.note(`${machine.name}: ${how}, in entries ${first} to ${last}`);
  round.mark("log");
  return batch;
}

export async function damageSnapshot(round: Round, machine: ServerMachine): Promise<boolean> {
  const files = await machine.readFiles(pathsOf(machine).logDir);
  const [file, bytes] = [...files].findLast(([name]) => name.startsWith("snapshot-")) ?? [];
  if (file === undefined || bytes === undefined || bytes.length === 0) return false;
  round.note(
    `${machine.name}: ${damageFile(round, machine, files, file, round.random.below(bytes.length), true)}`,
  );
  round.mark("snapshot");
  return true;
}

/** Damages a record of one of these tables, or of any. The second byte of a record's key is the number of its table. */
export async function damageDatabase(
  round: Round,
  machine: ServerMachine,
  tables?: readonly number[],
): Promise<boolean> {
  const { random } = round;
  const infrastructure = infrastructureOf(round.testbed);
  const damage = (): boolean =>
    infrastructure.damageDatabase(machine, (records) => {
      const allowed = records.filter(([key]) => tables?.includes(key[1] ?? 0) ?? true);
      if (allowed.length === 0) return null;
      const [key, value] = random.pick(allowed);
      const { position, bytes, how } = drawDamage(round, value, random.below(value.length), true);
      const damaged = value.slice();
      damaged.set(bytes, position);
      round.note(`${machine.name}: ${how} of the record ${Buffer.from(key).toString("hex")}`);
      return [key, damaged];
    });
  for (let tries = 0; !damage(); tries++) {
    if (tries === 3) return false;
    await round.sleep(5);
  }
  round.mark("database");
  return true;
}

function damageFile(
  round: Round,
  machine: ServerMachine,
  files: ReadonlyMap<string, Uint8Array>,
  file: string,
  at: number,
  mayZero: boolean,
): string {
  const { position, bytes, how } = drawDamage(round, files.get(file) as Uint8Array, at, mayZero);
  infrastructureOf(round.testbed).overwrite(machine, `${pathsOf(machine).logDir}/${file}`, position, bytes);
  return `${how} of ${file}`;
}

function drawDamage(
  { random }: Round,
  contents: Uint8Array,
  at: number,
  mayZero: boolean,
): { readonly position: number; readonly bytes: Uint8Array; readonly how: string } {
  if (mayZero && random.chance(400_000)) {
    const position = at - (at % sectorBytes);
    const bytes = new Uint8Array(Math.min(sectorBytes, contents.length - position));
    return { position, bytes, how: `zeroed the sector at byte ${position}` };
  }
  const bytes = Uint8Array.from(contents.subarray(at, at + 1), (byte) => byte ^ (1 << random.below(8)));
  return { position: at, bytes, how: `flipped a bit in byte ${at}` };
}
