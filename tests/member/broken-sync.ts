/**
 * Preloaded into a member's process (`--import`): once the file that `QUORATE_BREAK_SYNC` names is there, every fdatasync,
 * and every write that syncs itself, fails as it does on a disk that is dying. What runs above is the production code, unchanged.
 */

import { constants, existsSync, readFileSync } from "node:fs";
import { createRequire, syncBuiltinESMExports } from "node:module";

type Done = (error: NodeJS.ErrnoException | null) => void;
type Sync = (handle: number, done: Done) => void;

/** The environment variable that names the trigger file. Without it, this module does nothing. */
export const breakSyncVariable = "QUORATE_BREAK_SYNC";

const trigger = process.env[breakSyncVariable];
const fs = createRequire(import.meta.url)("node:fs") as {
  fdatasync: Sync;
  write: (handle: number, ...rest: unknown[]) => void;
};
const real = fs.fdatasync;

function syncsItself(handle: number): boolean {
  if (process.platform !== "linux") return false;
  const [, flags = "0"] = /flags:\s*(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${handle}`, "utf8")) ?? [];
  return (Number.parseInt(flags, 8) & constants.O_DSYNC) !== 0;
}

if (trigger !== undefined) {
  fs.fdatasync = (handle, done) => {
    if (!existsSync(trigger)) return real(handle, done);
    const error: NodeJS.ErrnoException = new Error("EIO: i/o error, fdatasync");
    error.code = "EIO";
    error.syscall = "fdatasync";
    setImmediate(done, error);
  };
  const { write } = fs;
  fs.write = (handle, ...rest) =>
    existsSync(trigger) && syncsItself(handle)
      ? fs.fdatasync(handle, rest.at(-1) as Done)
      : write(handle, ...rest);
  syncBuiltinESMExports();
}
