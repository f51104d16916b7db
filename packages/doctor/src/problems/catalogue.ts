/**
 * The catalogue of known problems.
 */

import { anyOf, bothEnds } from "../patterns.ts";
import { archiveProblems } from "./archive.ts";
import { etcdStartupProblems } from "./etcd-startup.ts";
import { etcdStorageProblems } from "./etcd-storage.ts";
import { lifeCycleProblems } from "./life-cycle.ts";
import { limitProblems } from "./limits.ts";
import { machineProblems } from "./machine.ts";
import type { Problem } from "./problem.ts";
import { quorateProblems } from "./quorate.ts";
import { volumeProblems } from "./volumes.ts";

/** An error of the operating system comes first, because it explains whichever operation it made fail. */
export const catalogue: ReadonlyMap<string, Problem> = new Map(
  Object.entries({
    ...machineProblems,
    ...limitProblems,
    ...volumeProblems,
    ...etcdStorageProblems,
    ...etcdStartupProblems,
    ...quorateProblems,
    ...archiveProblems,
    ...Object.fromEntries(lifeCycleProblems),
  }),
);

const anyProblem = anyOf([...catalogue.values()].flatMap(({ pattern }) => pattern ?? []));

/** The key of the problem that an error text states; empty if there is none. `isFatal`: a process exited on it. */
export function problemIn(error: string, isFatal: boolean): string {
  const text = bothEnds(error);
  if (!anyProblem.test(text)) return "";
  for (const [key, { pattern, isFatalOnly }] of catalogue)
    if ((isFatal || isFatalOnly !== true) && pattern?.test(text)) return key;
  return "";
}
