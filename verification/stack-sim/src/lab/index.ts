/**
 * The public interface of `@quorate/stack-sim/lab`. See README.md.
 */

export { beginDiskFault } from "./faults/disk.ts";
export { checkRunnable, remarksOn } from "./faults/reach.ts";
export { LabError } from "./lab-error.ts";
export { type LiveRun, runLive } from "./live-run.ts";
export { splitCheckable } from "./marks.ts";
export { orNull } from "./members/live-member.ts";
export type { LocalTarget, Target } from "./members/target.ts";
export { findFaketime, WallClock } from "./members/wall-clock.ts";
export { Namespaces } from "./network/namespaces.ts";
export { splitApplicable } from "./simulated-options.ts";
