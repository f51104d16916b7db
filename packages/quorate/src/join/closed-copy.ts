/**
 * The last copy of a temporary store, between `close()` and the end of the process. `await using`, `finally` and handlers of uncaught
 * exceptions close the cluster on the way to a crash, and only the exit code shows that. So the copy is deleted a little later, and is
 * put back for the restart if the process fails first.
 */

import { renameSync } from "node:fs";
import { createSystemClock } from "@quorate/foundation/system-clock";
import { atExit } from "./process-exit.ts";
import { removeTree } from "./temporary-directory.ts";

/** The time that the rest of the application's shutdown may take. */
const keptMs = 30_000;
const clock = createSystemClock({ keepsAlive: false });
/** By the directory that the data came from. Only its latest copy may return. */
const discarders = new Map<string, () => void>();

/**
 * `closedDir` has what remains of `dataDir`. If all peers are local, a process that runs out of work is taken for a test, whose runner sets
 * the exit code after any failure.
 */
export function keepUntilExit(dataDir: string, closedDir: string, isLocal: boolean): void {
  discarders.get(dataDir)?.();
  const discard = (): void => {
    discarders.delete(dataDir);
    cancelTimer();
    cancelExit();
    process.off("beforeExit", discard);
    try {
      removeTree(closedDir);
    } catch {
      // A neighbor removes what is left.
    }
  };
  const cancelTimer = clock.setTimer(discard, keptMs);
  const cancelExit = atExit({
    begin: () => undefined,
    finish(_, exitCode) {
      try {
        // This fails if another replica has started in that place.
        if (exitCode !== 0) renameSync(closedDir, dataDir);
      } finally {
        discard();
      }
    },
  });
  if (isLocal) process.once("beforeExit", discard);
  discarders.set(dataDir, discard);
}
