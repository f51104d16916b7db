/**
 * V8's garbage collection and compilation settings for a member process.
 */

import { availableParallelism } from "node:os";
import { setFlagsFromString } from "node:v8";

/** With this few cores V8's helper threads wait for each other, which costs a busy member a fifth of its time. */
const fewCores = 2;

/**
 * Call this after the server's modules have been loaded: once a flag has changed, V8 rejects all code that was cached before,
 * including that of Node's own modules. The flags are not on the command line, where one that a later Node does not know would
 * keep the member from starting.
 */
export function applyV8Settings(): void {
  if (availableParallelism() <= fewCores) setFlagsFromString("--no-parallel-scavenge");
  // Calls in flight often outlive one collection. V8 would then allocate all later ones among the old objects, where they keep
  // what they point to alive long after their response.
  setFlagsFromString("--no-allocation-site-pretenuring");
  // By default the heap grows to four times its live objects between collections, far beyond the memory budget under overload.
  setFlagsFromString("--heap-growing-percent=40");
  // A lightly loaded member takes hours to run a function a few thousand times. The cheap optimizing compiler repays its cost
  // early, and the expensive one only under a heavy load. The defaults are 400, 500 and 3,000.
  setFlagsFromString("--invocation-count-for-maglev=150");
  setFlagsFromString("--minimum-invocations-after-ic-update=50");
  setFlagsFromString("--invocation-count-for-turbofan=20000");
}
