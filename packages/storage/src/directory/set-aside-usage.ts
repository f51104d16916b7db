/**
 * Counts the data that repairs and removals have set aside, in the account of their volume.
 */

import { type HostDisk, joinPath } from "../disk/disk.ts";
import { Volume } from "../volume.ts";

const validMs = 60_000;

/**
 * Counts the set-aside data in a directory until the returned function is called. Only a start adds any, so they are measured again
 * only if there are some and the account is asked for them. `now` is in milliseconds. Never rejects.
 * @internal
 */
export async function trackSetAside(
  disk: HostDisk,
  directory: string,
  now: () => number,
): Promise<() => void> {
  const volume = Volume.of(disk, directory);
  const measure = async (): Promise<number> => {
    const names = await disk.list(directory).catch(() => []);
    return bytesOf(
      disk,
      directory,
      names.filter((name) => /^(?:removed|damaged)-[0-9a-f]+\./.test(name)),
    );
  };
  let bytes = volume.measure().totalBytes === Infinity ? 0 : await measure();
  if (bytes === 0) return () => undefined;
  let measuredAtMs = now();
  return volume.track("set-aside data", () => {
    if (now() - measuredAtMs > validMs) {
      measuredAtMs = now();
      void measure().then((found) => (bytes = found));
    }
    return bytes;
  });
}

/** What cannot be read counts as empty. */
async function bytesOf(disk: HostDisk, directory: string, names: readonly string[]): Promise<number> {
  let bytes = 0;
  for (const name of names) {
    const path = joinPath(directory, name);
    const inner = await disk.list(path).catch(() => null);
    bytes += await (inner === null ? sizeOf(disk, path).catch(() => 0) : bytesOf(disk, path, inner));
  }
  return bytes;
}

async function sizeOf(disk: HostDisk, path: string): Promise<number> {
  const file = await disk.open(path, "read");
  try {
    return await file.size();
  } finally {
    await file.close();
  }
}
