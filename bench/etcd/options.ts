/**
 * The benchmark's command line.
 */

import { parseArgs } from "node:util";

export const { values: options } = parseArgs({
  options: {
    /** `standard`: the many-key loads. `scale`: 1 million keys against 10. `other`: single keys, watches and operations. */
    part: { type: "string", default: "standard" },
    rounds: { type: "string", default: "3" },
    /** Multiplies the number of calls in a round of the standard loads. */
    size: { type: "string", default: "1" },
    seconds: { type: "string", default: "2" },
    keys: { type: "string", default: "1000000" },
    only: { type: "string", default: "" },
    kind: { type: "string" },
    "without-compaction": { type: "boolean", default: false },
  },
});

export const rounds = Number(options.rounds);
export const seconds = Number(options.seconds);
export const keys = Number(options.keys);
