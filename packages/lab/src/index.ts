/**
 * The public interface of `@quorate/lab`. See README.md.
 */

export { checkRunnable, remarksOn } from "./faults/reach.ts";
export { LabError } from "./lab-error.ts";
export { type LiveOptions, type LiveRun, runLive } from "./live-run.ts";
export type { LocalTarget, RemoteTarget, Target } from "./members/target.ts";
