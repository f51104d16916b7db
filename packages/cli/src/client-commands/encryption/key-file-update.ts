/**
 * Adds a key to a key file. A key that is lost from the file takes its values with it, so the update is atomic and exclusive.
 */

import type { Stats } from "node:fs";
import { type FileHandle, realpath, rm, stat, writeFile } from "node:fs/promises";
import { readBounded } from "@quorate/foundation/bounded-read";
import { replaceFile } from "@quorate/storage";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";

/**
 * Puts a line in front of the keys in a file, which is created if it is missing. The file keeps its owner, its group and the group's
 * permissions, so that a member that could read it still can.
 * @throws CommandFailure: the file is unchanged then
 */
export async function prependKey(file: string, name: string, line: string): Promise<void> {
  try {
    const existing = await statIfPresent(file);
    if (existing?.isFile() === false)
      throw new CommandFailure(
        clientExitCode.io,
        `${file} is not a regular file; without --file the key is printed`,
      );
    const lock = `${existing === null ? file : await realpath(file)}.lock`;
    await takeLock(lock, file);
    try {
      await rewrite(file, name, line);
    } finally {
      await rm(lock, { force: true });
    }
  } catch (cause) {
    if (cause instanceof CommandFailure) throw cause;
    throw new CommandFailure(clientExitCode.io, `cannot add a key to ${file}: ${messageOf(cause)}`, {
      cause,
    });
  }
}

async function takeLock(lock: string, file: string): Promise<void> {
  await writeFile(lock, "", { flag: "wx", mode: 0o600 }).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    throw new CommandFailure(
      clientExitCode.failure,
      `no key was added: another new-key is changing ${file}. Try again; if none is running, remove ${lock}`,
    );
  });
}

async function rewrite(file: string, name: string, line: string): Promise<void> {
  const { readKeyFileText } = await import("@quorate/server/key-file");
  const existing = await statIfPresent(file);
  const { text, keys } = readKeyFileText(
    existing === null ? new Uint8Array(0) : await readBounded(file),
    file,
  );
  if (keys.some(({ id }) => id === name))
    throw new CommandFailure(
      clientExitCode.failure,
      `${file} already has a key named ${name}; choose another name: quorate encryption new-key NAME --file FILE`,
    );
  await replaceFile(file, async (handle) => {
    if (existing !== null) await keepAccess(handle, existing);
    await handle.writeFile(`${line}${text.includes("\r\n") ? "\r\n" : "\n"}${text}`);
  });
}

async function keepAccess(handle: FileHandle, { uid, gid, mode }: Stats): Promise<void> {
  const made = await handle.stat();
  if (made.uid !== uid || made.gid !== gid) await handle.chown(uid, gid);
  // Members reject a file that everybody may read.
  await handle.chmod(mode & 0o660);
}

function statIfPresent(path: string): Promise<Stats | null> {
  return stat(path).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  });
}
