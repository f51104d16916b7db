/**
 * State that all `sim` modes share: the progress line, the totals, interruption and the final report.
 */

import { accessSync, constants, existsSync, mkdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { sameRequestMs } from "@quorate/daemon/stop-request";
import {
  exitCodes,
  type FinalVerdict,
  junitText,
  type ReportInput,
  RunRecordStore,
  registryMarks,
  reportJson,
  reportPage,
  worstVerdict,
} from "@quorate/sim";
import { failure } from "@quorate/terminal/command-error";
import { writeText } from "@quorate/terminal/file-arguments";
import { ProgressLine } from "@quorate/terminal/progress";
import { encodeLines } from "@quorate/terminal/terminal-text";
import { CampaignTally } from "./campaign-tally.ts";
import { commit } from "./commit.ts";
import type { SimTask } from "./experiment.ts";
import { commandText, isWholeStack } from "./sim-options.ts";

/** The state of one command, from its construction until {@link end}. */
export class SimSession {
  readonly progress = new ProgressLine(process.stderr, process.env);
  readonly tally: CampaignTally;
  readonly recordStore: RunRecordStore;
  private readonly task: SimTask;
  private readonly interruption: Interruption;
  private readonly startedAt = new Date();
  private readonly startedMs = performance.now();

  /** `keepsAll`: every run gets a chart. Rejects an unwritable report directory before the runs start. */
  constructor(task: SimTask, keepsAll = false) {
    const { options, experiment } = task;
    if (options.report !== undefined) prepareReport(options.report);
    this.interruption = new Interruption();
    this.task = task;
    const expected = options.flavour === "registry" ? registryMarks : experiment.expectedMarks;
    // Only core-only runs observe situations and pairs.
    this.tally = isWholeStack(options.flavour)
      ? new CampaignTally([], [])
      : new CampaignTally(expected, experiment.pairs);
    this.recordStore = new RunRecordStore(keepsAll);
  }

  get passedMs(): number {
    return performance.now() - this.startedMs;
  }

  /** Aborted when the user interrupts the command. */
  get signal(): AbortSignal {
    return this.interruption.signal;
  }

  /** The tally in one line. */
  get summary(): string {
    return `${this.signal.aborted ? "interrupted: " : ""}${this.tally.summary(this.passedMs)}`;
  }

  /** The exit code for the runs so far. */
  get exitCode(): number {
    return this.interruption.exitCode(this.tally.verdicts.keys());
  }

  /** Writes the report if one was requested, and returns the line that announces it. */
  async report(title: string, jobs: number): Promise<readonly string[]> {
    const { options, experiment } = this.task;
    if (options.report === undefined) return [];
    const line = await writeReport(options.report, {
      title,
      command: commandText(),
      commit: commit(),
      startedAt: this.startedAt.toISOString(),
      wallMs: this.passedMs,
      jobs,
      isInterrupted: this.signal.aborted,
      records: this.recordStore.records,
      coverage: this.tally.marks,
      titles: experiment.titles,
    });
    return [line];
  }

  end(): void {
    this.interruption.end();
  }
}

export function print(lines: readonly string[]): void {
  for (const line of lines) process.stdout.write(encodeLines(`${line}\n`, process.stdout.isTTY));
}

const signalNumbers = { SIGINT: 2, SIGTERM: 15 } as const;

/**
 * Handles Ctrl-C until {@link end}: the first one stops a campaign with its summary, and the second exits immediately.
 */
export class Interruption {
  private readonly controller = new AbortController();
  private readonly listeners = new Map<keyof typeof signalNumbers, () => void>();
  private receivedAtMs = 0;
  private received: keyof typeof signalNumbers | null = null;

  constructor() {
    for (const name of ["SIGINT", "SIGTERM"] as const) {
      const listener = (): void => this.take(name);
      this.listeners.set(name, listener);
      process.on(name, listener);
    }
  }

  /** Aborted by the first signal. */
  get signal(): AbortSignal {
    return this.controller.signal;
  }

  /** The exit code for the worst of these verdicts. That of an interruption is 128 plus the signal's number, as in shells. */
  exitCode(kinds: Iterable<FinalVerdict["kind"]>): number {
    const { received } = this;
    const worst = worstVerdict(kinds, received !== null);
    return worst === "interrupted" && received !== null ? 128 + signalNumbers[received] : exitCodes[worst];
  }

  /** Stops listening. */
  end(): void {
    for (const [name, listener] of this.listeners) process.off(name, listener);
  }

  private take(name: keyof typeof signalNumbers): void {
    if (this.received !== null && performance.now() - this.receivedAtMs < sameRequestMs) return;
    if (this.received !== null) process.exit(128 + signalNumbers[name]);
    this.received = name;
    this.receivedAtMs = performance.now();
    this.controller.abort();
  }
}

const files: readonly (readonly [name: string, write: (input: ReportInput) => string])[] = [
  ["report.html", reportPage],
  ["report.json", reportJson],
  ["junit.xml", junitText],
];

/** Removes an earlier report, so that a command which is rejected or killed does not leave it behind as its own. */
export function removeReport(directory: string): void {
  try {
    for (const path of files.map(([name]) => join(directory, name)))
      if (existsSync(path) && statSync(path).isFile()) rmSync(path);
  } catch (error) {
    throw reportFailure(directory, error);
  }
}

/** `--report DIR`: makes sure that reports can be written there, before hours are spent on them. */
export function prepareReport(directory: string): void {
  try {
    mkdirSync(directory, { recursive: true });
    accessSync(directory, constants.W_OK);
    for (const path of files.map(([name]) => join(directory, name)))
      if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true)
        throw new Error(`${path} is a directory`);
  } catch (error) {
    throw reportFailure(directory, error);
  }
}

/** Writes the reports, and returns the line that announces them. */
export async function writeReport(directory: string, input: ReportInput): Promise<string> {
  for (const [name, write] of files) {
    await writeText(join(directory, name), write(input)).catch((error: unknown) => {
      throw reportFailure(directory, error);
    });
  }
  return `report: ${join(directory, "report.html")}, report.json, junit.xml`;
}

function reportFailure(directory: string, cause: unknown): Error {
  const { message } = cause as Error;
  return failure(`the report cannot be written to ${directory}: ${message}; choose another --report`, {
    cause,
  });
}
