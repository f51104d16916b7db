/**
 * The options of `quorate sim`, and the command line that reproduces them.
 */

import { shellWord } from "@quorate/foundation";
import { packagedBuild } from "@quorate/foundation/packaged-build";

/** Options as the parser gives them. */
export type SimOptions = {
  readonly seed?: number;
  /** Both included. */
  readonly seeds?: readonly [number, number];
  readonly minutes?: number;
  readonly scenario?: string;
  /** A seed, a scenario or a file to view in a browser. */
  readonly open?: string;
  readonly list?: boolean;
  readonly electionStudy?: boolean;
  /** The user's own modules; see `experiment.ts`. */
  readonly stateMachine?: string;
  /** What runs that machine: `cluster.machine`, or by default `startMember`. */
  readonly host?: "cluster" | "member";
  readonly workload?: string;
  readonly plugin?: readonly string[];
  readonly members?: number;
  /** Processes; default: one per core, at most 8, and one for one seed. */
  readonly jobs?: number;
  /** A run of a campaign that has not ended after so many seconds of real time is a crash. */
  readonly runTimeout: number;
  /** The situation that plans focus on, `none`, `core`, `stack` or `coordination`. By default each seed draws its own. */
  readonly flavour?: string;
  /** Where reports are written; default: nowhere. */
  readonly report?: string;
  /** Where the members' logs are written; default: nowhere. */
  readonly logs?: string;
  /** False with `--no-faults`. */
  readonly faults: boolean;
  /** Whether the trace of a whole-stack run is printed. */
  readonly trace?: boolean;
  readonly twice?: boolean;
  readonly search?: boolean;
  readonly keepGoing?: boolean;
  /** False with `--no-shrink`. */
  readonly shrink: boolean;
  readonly shrinkRuns: number;
  readonly out: string;
  readonly coverage?: boolean;
  /** The file that lists the unexecuted lines. */
  readonly uncovered?: string;
  readonly kills: number;
};

/** Whether executed lines are counted, which needs the sources. */
export function countsLines({ coverage }: SimOptions): boolean {
  return coverage === true && packagedBuild === null;
}

/** The command line, as it would be typed again. */
export function commandText(): string {
  return ["quorate", ...process.argv.slice(2).map(shellWord)].join(" ");
}

/** The flags that name the same modules again, each with a blank before it. */
export function moduleFlags({ stateMachine, host, workload, plugin = [] }: SimOptions): string {
  return [
    ...(stateMachine === undefined ? [] : ["--state-machine", stateMachine]),
    ...(host === undefined ? [] : ["--host", host]),
    ...(workload === undefined ? [] : ["--workload", workload]),
    ...plugin.flatMap((path) => ["--plugin", path]),
  ]
    .map((word) => ` ${shellWord(word)}`)
    .join("");
}

/** The flags that are needed to reproduce a run with these options. */
export function replayFlags(options: SimOptions): string {
  const { members, faults, flavour, search } = options;
  return [
    members === undefined ? "" : ` --members ${members}`,
    faults ? "" : " --no-faults",
    flavour === undefined ? "" : ` --flavour ${flavour}`,
    search === true ? " --search" : "",
    moduleFlags(options),
  ].join("");
}

/** The flavours in which every seed runs the whole stack. */
export const wholeStackFlavours: readonly string[] = ["stack", "coordination", "own-members"];

export function isWholeStack(flavour: string | undefined): boolean {
  return flavour !== undefined && wholeStackFlavours.includes(flavour);
}
