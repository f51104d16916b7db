/**
 * Where a command writes its result: a file that is replaced atomically, standard output, or a pipe.
 */

import { once } from "node:events";
import { constants, type Stats } from "node:fs";
import { access, lstat, open, readdir, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import type { Writable } from "node:stream";

/** Appends to the output. */
export type WriteOutput = (data: Uint8Array | string) => Promise<void>;

/** Options of {@link writeOutput}. */
export type OutputOptions = {
  readonly stdout?: Writable;
  /** Permissions of a new file, before the umask. Default `0o666`. */
  readonly mode?: number;
  /** Ends the wait for a reader of standard output that has stalled. */
  readonly signal?: AbortSignal;
};

/** A temporary file that nobody has written to for so long belongs to a process that was killed. */
const abandonedMs = 24 * 3_600_000;

/** Whether a path means standard output. */
export function isStandardOutput(path: string): boolean {
  return path === "-" || path === "/dev/stdout" || path === "/dev/fd/1";
}

/**
 * Writes what `fill` produces to `path`, and returns the result of `fill`. A regular file is replaced only by a complete new one,
 * also when several commands write it at once. Standard output, pipes and devices get the bytes as they come.
 * @throws whatever `fill` throws, or an error of `node:fs`
 */
export async function writeOutput<Value>(
  path: string,
  { stdout = process.stdout, mode = 0o666, signal }: OutputOptions,
  fill: (write: WriteOutput) => Promise<Value>,
): Promise<Value> {
  if (isStandardOutput(path)) {
    return fill(async (data) => {
      if (!stdout.write(data)) await once(stdout, "drain", { signal });
    });
  }
  if (isStream(path, await stat(path).catch(() => null))) {
    const stream = await open(path, "a");
    try {
      return await fill((data) => stream.appendFile(data));
    } finally {
      await stream.close();
    }
  }
  await removeAbandoned(path);
  // Loaded late, so that the help does not wait for it.
  const { replaceFile } = await import("@quorate/storage");
  return replaceFile(path, (file) => fill((data) => file.appendFile(data)), { mode });
}

/** Writes a text as {@link writeOutput} does. */
export function writeText(path: string, text: string): Promise<void> {
  return writeOutput(path, {}, (write) => write(text));
}

/** Finds out before long work whether its result can be written. Creates nothing. @throws an error of `node:fs` */
export async function checkWritable(path: string): Promise<void> {
  const existing = await stat(path).catch(() => null);
  if (existing?.isDirectory() === true) throw new Error(`${path} is a directory`);
  // The final dot makes it fail if the parent is a file.
  await access(isStream(path, existing) ? path : `${dirname(path)}/.`, constants.W_OK);
}

/** Removes the temporary files that killed commands left beside `path`, so that a scheduled job does not fill the disk. */
export async function removeAbandoned(path: string): Promise<void> {
  const [directory, prefix] = [dirname(path), `${basename(path)}.`];
  for (const name of await readdir(directory).catch(() => [])) {
    if (!name.startsWith(prefix) || !/^[0-9a-f]{8}\.part(?:\.draft)?$/.test(name.slice(prefix.length)))
      continue;
    const found = await lstat(join(directory, name)).catch(() => null);
    if (found !== null && Date.now() - found.mtimeMs > abandonedMs)
      await rm(join(directory, name), { recursive: true, force: true }).catch(() => undefined);
  }
}

function isStream(path: string, existing: Stats | null): boolean {
  if (existing === null || existing.isDirectory()) return false;
  return !existing.isFile() || /^\/dev\/(?:stderr$|fd\/)/.test(path);
}
