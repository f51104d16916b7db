/**
 * V8's garbage collection settings for a member process.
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
}
