/**
 * Marks: files that record a fact about a member. Only their existence matters; their text is informational.
 */

import { type Disk, DiskError, joinPath } from "../disk/disk.ts";
import { isolatedName } from "../layout.ts";

/** Records across restarts that a member is isolated. */
export type IsolationMark = {
  isSet(): Promise<boolean>;
  /** Resolves when it is durable. @throws DiskError */
  set(text: string): Promise<void>;
  /** Resolves when its absence is durable. @throws DiskError */
  clear(): Promise<void>;
};

/** The mark in a member's log directory. */
export function isolationMark(disk: Disk, directory: string): IsolationMark {
  return mark(disk, directory, isolatedName);
}

export function mark(disk: Disk, directory: string, name: string): IsolationMark {
  const path = joinPath(directory, name);
  return {
    isSet: async () => (await unless("not-found", disk.list(directory)))?.includes(name) ?? false,
    async set(text) {
      const file = await unless("exists", disk.open(path, "create"));
      if (file !== null) {
        try {
          // An empty file needs no block.
          await unless("full", file.write(new TextEncoder().encode(`${text}\n`), 0));
          await file.datasync();
        } finally {
          await file.close();
        }
      }
      await disk.syncDirectory(directory);
    },
    async clear() {
      await unless("not-found", disk.remove(path));
      await disk.syncDirectory(directory);
    },
  };
}

/** Null if the disk fails with this code. */
export async function unless<Value>(code: DiskError["code"], call: Promise<Value>): Promise<Value | null> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof DiskError && error.code === code) return null;
    throw error;
  }
}
