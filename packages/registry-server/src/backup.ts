/**
 * Writes the AP namespaces into a backup, and imports them at the first start of a restored or rescued member. The store member's
 * `registry-backup.ts` has the format.
 */

import { type MemberClock, type MemberInfo, nextIteration } from "@quorate/member";
import {
  hostMemberAttribute,
  hostMemberOf,
  keyOf,
  packRecord,
  type RegistryRecord,
  registeredAtAttribute,
} from "@quorate/registry";
import { DataPaths } from "@quorate/storage";
import { findRegistryBackup, registryBackupHead } from "@quorate/store-member";
import type { JournalSettings, OpenJournal } from "./journal.ts";
import { chunkBytes, headLine, JournalReader, lineOf } from "./journal-format.ts";

/** The registry section of a snapshot; empty if nothing is registered. */
export async function* backupChunks(
  file: OpenJournal,
  members: readonly MemberInfo[],
  clock: MemberClock,
): AsyncGenerator<Uint8Array, void, void> {
  const { records, savedMs, reservedIndex } = file.contents();
  if (!records.some(({ kind }) => kind === "instance")) return;
  yield registryBackupHead(members);
  let text = headLine + lineOf({ kind: "time", ms: savedMs, reservedIndex });
  for (const record of records) {
    if (text.length >= chunkBytes) {
      yield Buffer.from(text);
      text = "";
      await nextIteration(clock);
    }
    text += lineOf(packRecord(record));
  }
  yield Buffer.from(text);
}

/**
 * Moves a waiting backup into the journal, and returns what the registry starts with. An interrupted import is repeated.
 * @throws if the backup cannot be read or the journal cannot be written
 */
export async function importBackup(
  file: OpenJournal,
  members: readonly MemberInfo[],
  { disk, directory, onWarning }: Pick<JournalSettings, "disk" | "directory" | "onWarning">,
): Promise<OpenJournal["restored"]> {
  const backup = await findRegistryBackup(disk, directory);
  if (backup === null) return file.restored;
  const { path, names, offset } = backup;
  const reader = new JournalReader();
  await reader.read(disk, path, offset);
  const successorOf = (id: number): number | undefined => members.find(({ name }) => name === names[id])?.id;
  const imported = [...reader.entries.values()].flatMap(({ record }) => reassign(record, successorOf) ?? []);
  const records = new Map([...imported, ...file.restored.records].map((record) => [keyOf(record), record]));
  file.journal.reserveIndex(reader.reservedIndex);
  file.journal.append([...records.values()], () => records.values());
  await file.journal.sync();
  if (reader.damage === null) await disk.remove(path);
  else {
    await disk.rename(path, `${path}.damaged`);
    onWarning(
      `${path} ${reader.damage}: it is kept as ${path}.damaged, and ${imported.length} records of it are used`,
      "damaged",
    );
  }
  await disk.syncDirectory(new DataPaths({ dataDir: directory }).stateDir);
  const omitted = reader.entries.size - imported.length;
  if (omitted > 0)
    onWarning(
      `${omitted} registry records were not restored, because they are bound to the hosts of members that this cluster does not have; register those services again`,
      "omitted",
    );
  // With the backup's own time, the registry would forget the other members' records as outdated.
  return file.contents();
}

/** Gives a record to the new members of the same names. Null if no member could check it. */
function reassign(
  record: RegistryRecord,
  successorOf: (id: number) => number | undefined,
): RegistryRecord | null {
  if (record.kind !== "instance") return record;
  const host = hostMemberOf(record);
  if (host !== null && successorOf(host) === undefined) return null;
  const attributes = { ...record.attributes };
  for (const name of [hostMemberAttribute, registeredAtAttribute]) {
    const successor = successorOf(Number(attributes[name]));
    if (successor !== undefined) attributes[name] = String(successor);
  }
  return { ...record, attributes, owner: successorOf(record.owner) ?? record.owner };
}
