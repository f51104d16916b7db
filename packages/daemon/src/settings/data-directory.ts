/**
 * Checks and creates the data directories before a start, so that a problem is reported early and in one line.
 */

import { accessSync, constants, existsSync, mkdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { isNoSpace } from "@quorate/foundation";
import { DataPaths, syncDirectory } from "@quorate/storage";
import type { FlagValues } from "../config/flag-values.ts";
import { environmentError } from "../daemon-error.ts";

/** The data directory that the flags select. */
export function dataDirOf(values: FlagValues): string {
  return values.has("data-dir") ? values.text("data-dir") : join(`${values.text("name")}.etcd`);
}

/** Whether the directories hold a member's log or a restored snapshot. */
export function hasData(dataDir: string, walDir: string | null): boolean {
  const { identityFile, restoredFile } = new DataPaths({ dataDir, walDir });
  return existsSync(identityFile) || existsSync(restoredFile);
}

/**
 * Makes the directories if they are missing. `dataFlag` and `walFlag` are what errors call them.
 * @throws DaemonError if one cannot be written, or holds data of etcd
 */
export async function prepareDirectories(
  dataDir: string,
  walDir: string | null,
  [dataFlag, walFlag]: readonly [string, string] = ["--data-dir", "--wal-dir"],
): Promise<void> {
  await prepare(dataDir, dataFlag);
  if (walDir !== null) await prepare(walDir, walFlag);
  if (existsSync(join(dataDir, "member", "snap", "db")) || existsSync(join(dataDir, "member", "wal"))) {
    throw environmentError(
      `${dataDir} holds data of etcd, which Quorate cannot use directly: choose another ${dataFlag}, and copy the keys of a running etcd with quorate import, or restore a snapshot of that etcd, or its member/snap/db, with quorate snapshot restore`,
      { cause: Object.assign(new Error("the data is etcd's"), { code: "wrong-member" }) },
    );
  }
}

async function prepare(dir: string, flag: string): Promise<void> {
  try {
    const first = mkdirSync(dir, { recursive: true, mode: 0o700 });
    // Acknowledged writes are only as durable as the names of the directories above them.
    for (
      let made = resolve(dir);
      first !== undefined && made.length >= resolve(first).length;
      made = dirname(made)
    )
      await syncDirectory(dirname(made));
    accessSync(dir, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (error) {
    throw environmentError(`${flag} ${dir} cannot be used: ${whatHappened(error)}`, { cause: error });
  }
}

function whatHappened(error: unknown): string {
  if (isNoSpace(error)) return "the disk is full; make room";
  const { code = "" } = error as NodeJS.ErrnoException;
  switch (code) {
    case "EACCES":
    case "EPERM":
      return "this user may not write there; change its owner (chown) or choose another directory";
    case "EROFS":
      return "its file system is read-only; choose another directory";
    case "ENOTDIR":
    case "EEXIST":
      return "a file is in the way; choose another directory";
    default:
      return `system error ${code}`;
  }
}
