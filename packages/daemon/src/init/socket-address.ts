/**
 * The address of a socket in a data directory. A socket's path is short on every system, so a long folder is reached through a
 * descriptor on Linux, and otherwise through a symbolic link.
 */

import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

/** Valid until `close`. */
export type SocketAddress = {
  /** Restores the link if the temporary directory was cleaned. @throws Error if it cannot */
  readonly path: () => string;
  readonly close: () => void;
};

const pathBytesMax = 100;

/** @throws Error if the folder is missing */
export function openAddress(folder: string, name: "socket" | "init"): SocketAddress {
  const close = (): void => undefined;
  if (process.platform === "win32") {
    const pipe = `\\\\.\\pipe\\quorate-${name === "init" ? "init-" : ""}${hashOf(fs.realpathSync.native(folder))}`;
    return { path: () => pipe, close };
  }
  if (fits(join(folder, name))) return { path: () => join(folder, name), close };
  if (process.platform !== "linux" || !fs.existsSync("/proc/self/fd"))
    return { path: () => linkedPath(resolve(folder), name), close };
  const descriptor = fs.openSync(folder, "r");
  return { path: () => `/proc/self/fd/${descriptor}/${name}`, close: () => fs.closeSync(descriptor) };
}

/** All processes of a user share one link to a folder, so none removes it while the folder exists. */
function linkedPath(folder: string, name: string): string {
  const user = process.geteuid?.();
  const [linksName, linkName] = [`quorate-links-${user}`, hashOf(folder).slice(0, 20)];
  const links = join(fits(join(tmpdir(), linksName, linkName, name)) ? tmpdir() : "/tmp", linksName);
  fs.mkdirSync(links, { recursive: true, mode: 0o700 });
  const stats = fs.lstatSync(links);
  if (!stats.isDirectory() || stats.uid !== user || (stats.mode & 0o077) !== 0)
    throw new Error(
      `${links} is not a private folder of this user; remove it, or use a shorter data directory`,
    );
  const link = join(links, linkName);
  if (fs.existsSync(link)) return join(link, name);
  for (const other of fs.readdirSync(links))
    if (!fs.existsSync(join(links, other))) removeLink(join(links, other));
  try {
    fs.symlinkSync(folder, link);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  }
  return join(link, name);
}

function fits(path: string): boolean {
  return Buffer.byteLength(path) <= pathBytesMax;
}

function hashOf(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

/** In some releases of Node, `rmSync` skips a link whose target is gone. */
function removeLink(link: string): void {
  try {
    fs.unlinkSync(link);
  } catch {
    // Another process has removed it.
  }
}
