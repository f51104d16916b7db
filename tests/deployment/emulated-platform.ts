/**
 * Preloaded into a process on Linux, this makes Node behave as it does on the platform that `EMULATED_PLATFORM` names, `win32` or
 * `darwin`, in the ways listed in docs/platforms.md. Quorate's own code runs unchanged. Dependencies and Node itself still see
 * Linux, because their native code is for Linux. So LMDB, SQLite, sockets and the console are not tested for those platforms.
 *
 * To pass, code must use `syncDirectory`, `renameFile` and `replaceFile` of `@quorate/storage`, and close a file before it replaces it.
 */

import { ChildProcess } from "node:child_process";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { Server } from "node:net";
import { basename, resolve } from "node:path";

/** The environment of a process that runs as on that platform. */
export function emulate(platform: "win32" | "darwin"): Record<string, string> {
  return { EMULATED_PLATFORM: platform, NODE_OPTIONS: `--import=${import.meta.url}` };
}

type Call = (...args: unknown[]) => unknown;
/** Returns the code of the error that a call with these arguments fails with, or null. */
type Rule = (...args: unknown[]) => string | null;

const { fstatSync, readdirSync, readFileSync, readlinkSync, statSync } = fs;

function systemError(code: string, syscall: string): Error {
  return Object.assign(new Error(`${code}: emulated, ${syscall}`), { code, syscall });
}

function wrap(
  owner: object,
  name: string,
  wrapper: (real: Call, args: unknown[], self: unknown) => unknown,
): void {
  const methods = owner as Record<string, Call | undefined>;
  const real = methods[name];
  if (real === undefined) return;
  methods[name] = function (this: unknown, ...args: unknown[]) {
    return wrapper(real.bind(this), args, this);
  };
}

/** Applies a rule to the synchronous, callback and promise forms of a function of `node:fs`. */
function inject(name: string, rule: Rule): void {
  const failing = (fail: (error: Error, args: unknown[]) => unknown) => (real: Call, args: unknown[]) => {
    const code = rule(...args);
    return code === null ? real(...args) : fail(systemError(code, name), args);
  };
  wrap(
    fs,
    `${name}Sync`,
    failing((error) => {
      throw error;
    }),
  );
  wrap(
    fs,
    name,
    failing((error, args) => setImmediate(args.at(-1) as Call, error)),
  );
  wrap(
    fs.promises,
    name,
    failing((reason) => Promise.reject(reason)),
  );
}

/** The files that this process has open at or below a path. */
function openAt(path: unknown): string[] {
  const prefix = resolve(String(path));
  return readdirSync("/proc/self/fd").flatMap((descriptor) => {
    try {
      const file = readlinkSync(`/proc/self/fd/${descriptor}`);
      return file === prefix || file.startsWith(`${prefix}/`) ? [file] : [];
    } catch {
      return [];
    }
  });
}

/** Node lets others rename and delete what it has open. LMDB and SQLite do not. */
function isPinned(path: unknown): boolean {
  return openAt(path).some((file) => /\.mdb[^/]*$|\/lock$/.test(file));
}

/** FlushFileBuffers needs a handle that can write, which that of a directory never is. */
function flushRule(descriptor: unknown): string | null {
  const flags = /^flags:\s+(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${String(descriptor)}`, "utf8"));
  const isReadOnly = (Number.parseInt(flags?.[1] ?? "", 8) & 3) === 0;
  return isReadOnly || fstatSync(Number(descriptor)).isDirectory() ? "EPERM" : null;
}

const scanned = new Set<string>();
/** A virus scanner has each file open at the first attempt to rename or delete it. */
function scannerRule(path: unknown): string | null {
  if (scanned.has(String(path))) return null;
  scanned.add(String(path));
  return "EBUSY";
}

function nameRule(path: unknown): string | null {
  return typeof path === "string" && /[<>:"|?*]|[ .]$/.test(basename(resolve(path))) ? "ENOENT" : null;
}

async function emulateWindows(): Promise<void> {
  const handle = await fs.promises.open(import.meta.filename);
  await handle.close();
  for (const name of ["sync", "datasync"]) {
    inject(`f${name}`, flushRule);
    wrap(Object.getPrototypeOf(handle) as object, name, (real, _args, self) => {
      const code = flushRule((self as typeof handle).fd);
      return code === null ? real() : Promise.reject(systemError(code, name));
    });
  }
  inject("rename", (from, to) => {
    const isDirectory = (path: unknown): boolean =>
      statSync(String(path), { throwIfNoEntry: false })?.isDirectory() === true;
    if (openAt(to).length > 0 || isDirectory(to) || (isDirectory(from) && openAt(from).length > 0))
      return "EPERM";
    return isPinned(from) ? "EBUSY" : (nameRule(to) ?? scannerRule(from));
  });
  for (const name of ["unlink", "rm"]) inject(name, (path) => (isPinned(path) ? "EBUSY" : null));
  for (const name of ["open", "mkdir", "writeFile"]) inject(name, nameRule);
  // There are no permission bits: every writable file shows as 0o666.
  wrap(fs.promises, "stat", async (real, args) => {
    const stats = (await real(...args)) as fs.Stats;
    return typeof stats.mode === "number" ? Object.assign(stats, { mode: stats.mode | 0o666 }) : stats;
  });
  wrap(process, "execve", () => {
    throw systemError("ERR_FEATURE_UNAVAILABLE_ON_PLATFORM", "execve");
  });
  wrap(ChildProcess.prototype, "kill", (real) => real("SIGKILL"));
  wrap(Server.prototype, "listen", (real, args, self) => {
    if (typeof args[0] !== "object" || args[0] === null || !("path" in args[0])) return real(...args);
    // An abstract socket stands for a named pipe, which has no file either.
    const path = String(args[0].path);
    if (path.startsWith("\\\\.\\pipe\\")) return real({ ...args[0], path: `\0${path}` }, ...args.slice(1));
    setImmediate(() => (self as Server).emit("error", systemError("EACCES", "listen")));
    return self;
  });
}

const emulated = process.env["EMULATED_PLATFORM"];
if (emulated !== undefined) {
  Object.defineProperty(process, "platform", {
    get() {
      const caller = new Error("caller").stack?.split("\n")[2] ?? "";
      // The bundled program of the tests is in node_modules/.cache; Prometheus's client chooses by the platform whether to read /proc.
      return /node:|node_modules\/(?!\.cache|@prometheus-io)/.test(caller) ? "linux" : emulated;
    },
  });
  for (const name of ["readFile", "readdir"])
    inject(name, (path) => (String(path).startsWith("/proc/") ? "ENOENT" : null));
  if (emulated === "win32") await emulateWindows();
  syncBuiltinESMExports();
}
