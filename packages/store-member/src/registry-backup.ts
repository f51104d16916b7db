/**
 * The registry's AP namespaces on their way to a new cluster. They are not part of the replicated state, so a snapshot file carries
 * them in a section of its own. A restore or a rescue puts that beside the state, and the server imports it at its first start.
 *
 * The format is one line, followed by a registry journal. The line has the members' names, because their IDs change:
 *
 *     quorate-registry-backup 1 {"8127364":"a","9912873":"b"}
 */

import { decodeText, encodeText } from "@quorate/foundation/bytes";
import { definiteError, type MemberInfo } from "@quorate/member";
import { DataPaths, type Disk, DiskError, type DiskFile } from "@quorate/storage";

const format = "quorate-registry-backup 1 ";
const chunkBytes = 256 * 1024;

type Members = readonly Pick<MemberInfo, "id" | "name">[];

/** The first line of a backup. */
export function registryBackupHead(members: Members): Uint8Array {
  const names = Object.fromEntries(members.map(({ id, name }) => [id, name]));
  return encodeText(`${format}${JSON.stringify(names)}\n`);
}

/** Puts a backup into a new data directory. The caller syncs the state's directory. */
export async function writeRegistryBackup(
  disk: Disk,
  dataDir: string,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  let file: DiskFile | null = null;
  let position = 0;
  try {
    for await (const chunk of chunks) {
      file ??= await disk.open(pathIn(dataDir), "create");
      await file.write(chunk, position);
      position += chunk.length;
    }
    await file?.datasync();
  } finally {
    await file?.close();
  }
}

/** The backup of a stopped member's journal; empty if it has none. */
export async function* registryBackupOf(
  disk: Disk,
  dataDir: string,
  members: Members,
): AsyncGenerator<Uint8Array, void, void> {
  let isFirst = true;
  for await (const chunk of chunksOf(disk, new DataPaths({ dataDir }).registryJournalFile)) {
    if (isFirst) yield registryBackupHead(members);
    isFirst = false;
    yield chunk;
  }
}

/**
 * The backup that waits to be imported, with the members' names by former ID and the journal's offset; null if there is none.
 * @throws MemberError `refused` if its first line is damaged, or of a later release
 */
export async function findRegistryBackup(
  disk: Disk,
  dataDir: string,
): Promise<{ path: string; names: Readonly<Record<string, string>>; offset: number } | null> {
  const path = pathIn(dataDir);
  for await (const chunk of chunksOf(disk, path)) {
    const offset = chunk.indexOf(0x0a) + 1;
    try {
      const head = decodeText(chunk.subarray(0, offset)) ?? "";
      if (!head.startsWith(format)) throw new Error("unknown format");
      return { path, offset, names: { ...(JSON.parse(head.slice(format.length)) as object) } };
    } catch (cause) {
      const remedy =
        "restore it with the release that made the backup, or delete the file to start without those services";
      throw definiteError(
        "refused",
        `${path} is not a registry backup that this release can read: ${remedy}`,
        { cause },
      );
    }
  }
  return null;
}

function pathIn(dataDir: string): string {
  return new DataPaths({ dataDir }).registryBackupFile;
}

/** A missing file is empty. */
async function* chunksOf(disk: Disk, path: string): AsyncGenerator<Uint8Array, void, void> {
  let file: DiskFile;
  try {
    file = await disk.open(path, "read");
  } catch (error) {
    if (error instanceof DiskError && error.code === "not-found") return;
    throw error;
  }
  try {
    const size = await file.size();
    for (let position = 0; position < size; position += chunkBytes) {
      const chunk = new Uint8Array(Math.min(chunkBytes, size - position));
      await file.read(chunk, position);
      yield chunk;
    }
  } finally {
    await file.close();
  }
}
