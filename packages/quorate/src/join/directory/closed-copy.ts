/**
 * The last copy of a temporary store, between `close()` and the end of the process. `await using`, `finally` and handlers of uncaught
 * exceptions close the cluster on the way to a crash, and only the exit code shows that. So the copy is deleted a little later, and is
 * put back for the restart if the process fails first.
 */

import { renameSync } from "node:fs";
import { createSystemClock } from "@quorate/foundation/system-clock";
import { decideFate, type Fate, type Situation } from "./data-fate.ts";
import { deleteDataSync } from "./deletion.ts";
import { atExit } from "./process-exit.ts";

/** The time that the rest of the application's shutdown may take. */
const keptMs = 30_000;
const clock = createSystemClock({ keepsAlive: false });
/** By the directory that the data came from. Only its latest copy may return. */
const discarders = new Map<string, () => void>();

/** `closedDir` has what remains of `dataDir`. */
export function keepUntilExit(dataDir: string, closedDir: string): void {
  const fateAt = (event: (Situation & { kind: "closed" })["event"]): Fate =>
    decideFate({ kind: "closed", event });
  discarders.get(dataDir)?.();
  const settle = (fate: Fate): void => {
    discarders.delete(dataDir);
    cancelTimer();
    cancelExit();
    try {
      deleteDataSync(fate, closedDir);
    } catch {
      // A neighbor removes what is left.
    }
  };
  const cancelTimer = clock.setTimer(() => settle(fateAt("timeout")), keptMs);
  const cancelExit = atExit({
    begin: () => undefined,
    finish(_, exitCode) {
      const fate = fateAt(exitCode === 0 ? "success" : "failure");
      try {
        if (fate.action === "keep") renameSync(closedDir, dataDir);
        settle(fate);
      } catch {
        // Another replica has started in that place.
        settle(fateAt("superseded"));
      }
    },
  });
  discarders.set(dataDir, () => settle(fateAt("superseded")));
}
