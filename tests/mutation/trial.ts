/**
 * Tries one mutant: applies it to the scratch copy and runs the simulator there in a child process.
 */

import { spawnSync } from "node:child_process";
import { join, resolve } from "node:path";
import type { Finding, HuntOptions, PlanSize, Replay, ShrinkOutcome } from "./hunt.ts";
import { type Mutant, MutantError, mutate } from "./mutant.ts";
import type { ScratchCopy } from "./scratch-copy.ts";

/** The limits of a hunt, in seeds and in seconds of CPU time. */
export type Budget = Pick<HuntOptions, "seconds" | "countsKills" | "workloads"> & { readonly seeds: number };

/** What came of one mutant. */
export type Trial = {
  readonly mutant: Mutant;
  /** Null: nothing that counts found it. */
  readonly killedBy: string | null;
  readonly hasPassed: boolean;
  /** The first seed that killed it; 0: none did. */
  readonly seed: number;
  readonly seeds: number;
  /** The failures that count, each with its seed. */
  readonly kills: readonly string[];
  /** Processor time of the hunt. */
  readonly seconds: number;
  readonly remark: string;
};

/** What a hunt may take beyond its budget, for the last seed, and so many times as long if others need the machine too. */
const graceSeconds = 30;
const graceTimes = 6;
const nothing: Finding = { by: null, seed: 0, seeds: 0, seconds: 0, kills: [], others: [], text: "" };

/** Tries one mutant. It passes if it is killed at a seed at which the unchanged code is innocent. */
export function tryMutant(scratch: ScratchCopy, mutant: Mutant, budget: Budget): Trial {
  const { expected, flavour, seeds } = mutant;
  const options = { ...budget, flavour, expected };
  let found = nothing;
  try {
    found = scratch.withChanged(
      mutant.file,
      (text) => mutate(mutant, text),
      () => hunt(scratch, { ...options, ...(seeds ?? { from: 1, count: budget.seeds }) }),
    );
  } catch (error) {
    if (!(error instanceof MutantError)) throw error;
    found = { ...nothing, others: [error.message] };
  }
  const { by: killedBy, seed, kills, seconds } = found;
  const trial = { mutant, killedBy, seed, seeds: found.seeds, kills, seconds };
  if (found.by === null) {
    const others = found.others.length === 0 ? "" : `also: ${found.others.slice(0, 3).join(", ")}`;
    return { ...trial, hasPassed: false, remark: others };
  }
  const innocent = hunt(scratch, { ...options, from: found.seed, count: 1 });
  if (innocent.seeds !== 1 || innocent.by !== null) {
    const remark = `seed ${found.seed} also fails on the unchanged code: ${innocent.text}`;
    return { ...trial, hasPassed: false, remark };
  }
  return { ...trial, hasPassed: true, remark: `seed ${found.seed}: ${found.text}` };
}

function hunt(scratch: ScratchCopy, options: HuntOptions): Finding {
  const answer = ask(scratch, ["hunt", JSON.stringify(options)], options.seconds * graceTimes + graceSeconds);
  return typeof answer === "string" ? { ...nothing, others: [answer] } : (answer as Finding);
}

/** Runs the simulator in the scratch copy as it is now; gives its answer, or a text that says why there is none. */
function ask({ directory }: ScratchCopy, words: readonly string[], secondsMax: number): unknown {
  const main = join(directory, "tests/mutation/main.ts");
  const { stdout, stderr, status } = spawnSync(process.execPath, [main, ...words], {
    cwd: directory,
    encoding: "utf8",
    timeout: secondsMax * 1000,
  });
  if (status === 0) return JSON.parse(stdout);
  return status === null ? "a run did not finish" : `the simulator itself failed: ${firstLines(stderr)}`;
}

function firstLines(text: string): string {
  return text.trim().split("\n").slice(0, 8).join(" | ");
}

// --- shrinking what killed one

/** How a finding is shrunk. */
type ShrinkTrialOptions = {
  /** The seed that killed the mutant. */
  readonly seed: number;
  readonly runsMax: number;
  /** Where the scenario goes. */
  readonly file: string;
};

/** What came of it. */
export type ShrinkTrial = {
  readonly outcome: ShrinkOutcome;
  /** Of the scenario file in a process of its own, with the bug and without. */
  readonly onMutant: Replay;
  readonly onUnchanged: Replay;
};

/** Nobody waits longer for one mutant. */
const shrinkSecondsMax = 280;

/** Shrinks one; throws if a process fails. */
export function shrinkMutant(
  scratch: ScratchCopy,
  mutant: Mutant,
  { seed, runsMax, file }: ShrinkTrialOptions,
): ShrinkTrial {
  const path = resolve(file);
  const replay = (): Replay => call(scratch, ["replay", path]) as Replay;
  const withBug = scratch.withChanged(
    mutant.file,
    (text) => mutate(mutant, text),
    () => ({
      outcome: call(scratch, [
        "shrink",
        JSON.stringify({ seed, flavour: mutant.flavour, runsMax, path }),
      ]) as ShrinkOutcome,
      onMutant: replay(),
    }),
  );
  return { ...withBug, onUnchanged: replay() };
}

/** Whether what was written fails with the bug, as the whole did, and passes without it. */
export function isFaithful({ outcome, onMutant, onUnchanged }: ShrinkTrial): boolean {
  return outcome.failure !== null && onMutant.failure === outcome.failure && onUnchanged.text === "pass";
}

/** For people, in lines. */
export function shrinkLines(trial: ShrinkTrial): readonly string[] {
  const { before, after, runs, isMinimal, failure } = trial.outcome;
  const change = (name: string, of: (size: PlanSize) => number): string =>
    `${name} ${of(before)} → ${of(after)}`;
  const sizes = [
    change("faults", ({ faults }) => faults),
    change("clients", ({ clients }) => clients),
    change("members", ({ members }) => members),
    change("ms", ({ lengthMs }) => lengthMs),
    change("settings", ({ settings }) => settings),
  ];
  const end = isMinimal ? "minimal" : "stopped early";
  return [
    `shrunk: ${sizes.join(", ")}; ${runs} runs, ${end}`,
    `replayed: ${trial.onMutant.failure ?? trial.onMutant.text} with the bug (before: ${failure ?? "pass"}), ${trial.onUnchanged.text} without`,
  ];
}

function call(scratch: ScratchCopy, words: readonly string[]): unknown {
  const answer = ask(scratch, words, shrinkSecondsMax);
  if (typeof answer === "string") throw new Error(`${words[0] ?? ""}: ${answer}`);
  return answer;
}
