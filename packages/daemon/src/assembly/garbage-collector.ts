/**
 * V8's function `gc`, without the flag `--expose-gc` for the rest of the process.
 */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

let gc = globalThis.gc;

/** The function that collects this thread's garbage; undefined if V8 does not offer it. */
export function garbageCollector(): typeof gc {
  if (gc === undefined) {
    setFlagsFromString("--expose-gc");
    gc = runInNewContext("globalThis.gc") as typeof gc;
    setFlagsFromString("--no-expose-gc");
  }
  return gc;
}
