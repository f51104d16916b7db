/**
 * The file beside a restored state that holds the member's identity until its first start. After that the log holds it.
 */

import { errorMessage } from "@quorate/foundation";
import { decodeText, encodeText } from "@quorate/foundation/bytes";
import { definiteError, type PeerSpec } from "@quorate/member";
import type { StartSettings } from "@quorate/member/node";
import { DataPaths, type Disk, DiskError, NodeDisk } from "@quorate/storage";

/** The settings that override a restored member's configuration at its first start. */
export type RestoredSettings = Required<Pick<StartSettings<unknown>, "id" | "clusterId" | "origin">> & {
  readonly join: boolean;
  readonly peers: readonly PeerSpec[];
};

const format = 1;

type RestoredFile = Omit<RestoredSettings, "clusterId" | "join"> & {
  readonly format: number;
  /** Hexadecimal. */
  readonly clusterId: string;
};

/** Where the file is. */
export function restoredPath(dataDir: string): string {
  return new DataPaths({ dataDir }).restoredFile;
}

/** Writes the identity file into the state's directory. */
export async function writeRestored(
  disk: Disk,
  dataDir: string,
  { id, clusterId, peers, origin }: RestoredSettings,
): Promise<void> {
  const content: RestoredFile = { format, id, clusterId: clusterId.toString(16), peers, origin };
  const { stateDir, restoredFile } = new DataPaths({ dataDir });
  const file = await disk.open(restoredFile, "create");
  try {
    await file.write(encodeText(`${JSON.stringify(content)}\n`), 0);
    await file.datasync();
  } finally {
    await file.close();
  }
  await disk.syncDirectory(stateDir);
}

/**
 * The start settings of a restored member that has not run yet; null for any other member.
 * @throws MemberError `refused` if the file cannot be read
 */
export async function readRestored(dataDir: string): Promise<RestoredSettings | null> {
  return readRestoredOn(new NodeDisk(), dataDir);
}

/** {@link readRestored} on the given disk. */
export async function readRestoredOn(disk: Disk, dataDir: string): Promise<RestoredSettings | null> {
  const path = restoredPath(dataDir);
  let text: string | null;
  try {
    const file = await disk.open(path, "read");
    try {
      const bytes = new Uint8Array(await file.size());
      await file.read(bytes, 0);
      text = decodeText(bytes);
    } finally {
      await file.close();
    }
  } catch (error) {
    if (error instanceof DiskError && error.code === "not-found") return null;
    throw error;
  }
  try {
    const { format: found, clusterId, id, peers, origin } = JSON.parse(text ?? "") as RestoredFile;
    if (found !== format) throw new Error(`it has format ${String(found)}, known is ${format}`);
    return { id, clusterId: BigInt(`0x${clusterId}`), peers, origin, join: false };
  } catch (cause) {
    const why = errorMessage(cause);
    throw definiteError("refused", `${path} cannot be read (${why}): restore the snapshot again`, { cause });
  }
}
