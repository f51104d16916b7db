/**
 * Registers `quorate sim`.
 */

import { type Command, InvalidArgumentError } from "commander";
import type { SimOptions } from "./sim-options.ts";

const help = `
A run is a cluster in virtual time: production code on simulated clocks, disks and
networks. The seed determines the faults, and all invariants are checked throughout.
The same seed always produces the same run.

Even seeds run the whole stack: real servers, clients and operator tools, mostly with
one feature at a time. Odd seeds run only the core, and check its internal invariants.
--flavour stack and --flavour core choose one kind, and --flavour coordination runs the
whole stack with only the client's coordination primitives. Only core-only runs are
measured for --report. --open plays core-only runs of the store; for any other run, it
names the command that shows it.

A failure report names the invariant, the member and the virtual time. The failure is
then shrunk, and the smallest plan that still fails is saved as a scenario file.
Ctrl-C stops a campaign and prints the summary so far.

Scenario files are JSON or YAML. --list shows the built-in scenarios.

Examples:
  $ quorate sim --seed 7                     one run, with details
  $ quorate sim --seeds 1..2000              a campaign
  $ quorate sim --seed 8 --trace             a whole-stack run, step by step
  $ quorate sim --minutes 10                 different seeds each time
  $ quorate sim --seeds 1..500 --keep-going --report ./report
  $ quorate sim --scenario diverging-follower
  $ quorate sim --scenario ./failure-seed-7.json
  $ quorate sim --open 7                     step through it in the browser
  $ quorate sim --state-machine ./mine.ts --host cluster --seeds 1..100
  $ quorate sim --election-study             how long elections take

Exit codes (the worst of all runs):
  0 all passed          1 a file cannot be read or written
  2 a member crashed (or the command is wrong)
  3 no progress         4 an invariant was violated
  5 not deterministic   6 inconclusive, or a scenario's expectation failed
  130 interrupted before any failure`;

export function registerSim(program: Command): void {
  program
    .commandsGroup("Simulation:")
    .command("sim")
    .summary("run simulated clusters under faults, in virtual time")
    .description(
      `Runs clusters in virtual time, with faults generated from seeds or scripted in scenarios, and checks the
results.`,
    )
    .usage("--seed N | --seeds A..B | --minutes M | --scenario NAME|FILE | --list | --election-study")
    .optionsGroup("What to run:")
    .option("--seed <n>", "run one seed, twice", wholeNumber)
    .option("--seeds <range>", "run the seeds from A to B", seedRange)
    .option("--minutes <m>", "run seeds for this long", positive)
    .option("--scenario <name>", "a scenario name or file; - for standard input")
    .option("--open <run>", "view a seed, a scenario or a file in the browser")
    .option("--list", "list the built-in scenarios")
    .option("--election-study", "kill leaders and measure elections; accepts --seed")
    .optionsGroup("What is tested (default: Quorate's store):")
    .option("--state-machine <file>", "a module that exports your own state machine")
    .option(
      "--host <name>",
      "what runs your machine: cluster for cluster.machine, or member for startMember (default: member)",
      hostName,
    )
    .option("--workload <file>", "a module that defines the clients' workload (default: the machine's own)")
    .option("--plugin <file>", "a module with faults, checks and users; may be repeated", collect)
    .optionsGroup("How to run:")
    .option("--jobs <n>", "worker processes of a campaign (default: one per core, at most 8)", jobCount)
    .option("--run-timeout <s>", "wall-clock time limit for each run of a campaign", positive, 300)
    .option("--members <n>", "number of members in every run (default: derived from the seed)", memberCount)
    .option("--no-faults", "inject no faults")
    .option(
      "--flavour <name>",
      "the kind of run: stack, coordination, own-members, core, the name of one situation, or none (default: random)",
    )
    .option("--twice", "run every seed twice to check determinism (default: one seed in 21)")
    .option("--search", "check every core-only history for linearizability (default: one history in 15)")
    .option("--keep-going", "continue after a failure")
    .option("--no-shrink", "do not shrink failures")
    .option("--shrink-runs <n>", "maximum number of runs to shrink a failure", wholeNumber, 400)
    .option("--out <dir>", "directory for the scenario files and HTML pages of failures", ".")
    .optionsGroup("Reports:")
    .option("--logs <dir>", "write each member's log to a file, for quorate doctor")
    .option("--trace", "print what the users and servers of one whole-stack run do")
    .option("--report <dir>", "measure runs, and write report.html, report.json and junit.xml")
    .option("--coverage", "report the events that occurred and, in a checkout, the lines executed")
    .option("--uncovered <file>", "with --coverage, list each source file's unexecuted lines in this file")
    .optionsGroup("The election study:")
    .option("--kills <n>", "number of leaders to kill in the election study", wholeNumber, 100)
    .addHelpText("after", help)
    .action(async (options: SimOptions) => {
      const { runSim } = await import("./run-sim.ts");
      process.exitCode = await runSim(options);
    });
}

/** For an option that may be repeated. */
export function collect(path: string, before: readonly string[] = []): readonly string[] {
  return [...before, path];
}

/** For `--seed`. */
export function wholeNumber(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError("It must be a whole number.");
  return Number(text);
}

function hostName(text: string): string {
  if (text !== "cluster" && text !== "member")
    throw new InvalidArgumentError("It must be cluster or member.");
  return text;
}

function jobCount(text: string): number {
  if (!/^[1-9]\d?$/.test(text)) throw new InvalidArgumentError("It must be a number from 1 to 99.");
  return Number(text);
}

/** For `--members`. */
export function memberCount(text: string): number {
  if (!/^[1-9]$/.test(text)) throw new InvalidArgumentError("It must be a number from 1 to 9.");
  return Number(text);
}

function positive(text: string): number {
  const number = Number(text);
  if (!Number.isFinite(number) || number <= 0) throw new InvalidArgumentError("It must be a number above 0.");
  return number;
}

function seedRange(text: string): readonly [number, number] {
  const [, first, last] = /^(\d{1,15})\.\.(\d{1,15})$/.exec(text) ?? [];
  if (first === undefined || last === undefined || Number(first) > Number(last))
    throw new InvalidArgumentError("It must be a range such as 1..2000.");
  return [Number(first), Number(last)];
}
