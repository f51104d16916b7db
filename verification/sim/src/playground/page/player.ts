/**
 * The playback state: the current run, time and speed. Operations that need the simulation run one at a time, through a
 * queue.
 */

import type { Plan, Scenario } from "../../index.ts";
import { countUntil, lastUntil } from "./recording.ts";
import { Run, type UntimedFault } from "./run.ts";
import { freePlan, type Tour } from "./tours.ts";

/** One branch of the run's history. */
export type Branch = { readonly title: string; readonly run: Run; readonly tour: Tour | null; atUs: number };

const branchesMax = 8;
/** How much is simulated between two checks for user input. */
const strideUs = 250_000;

export class Player {
  branch: Branch = { title: "", run: new Run(freePlan), tour: null, atUs: 0 };
  branches: readonly Branch[] = [];
  isPlaying = false;
  /** Virtual time divided by real time. */
  speed = 0.05;
  /** The selected member, which the buttons act on. */
  chosen = "a";
  /** The members that the next partition separates from the others. */
  group: readonly string[] = [];
  /** Feedback on the user's last action. */
  notice = "";
  private readonly onChange: () => void;
  private readonly confirm: (warning: string) => boolean;
  /** Whether the user has acted or forked since the run was opened. */
  private isChanged = false;
  private queue: Promise<void> = Promise.resolve();
  private waiting = 0;

  /** `confirm` asks the user before any of their work is discarded. */
  constructor(onChange: () => void, confirm: (warning: string) => boolean) {
    this.onChange = onChange;
    this.confirm = confirm;
  }

  get run(): Run {
    return this.branch.run;
  }

  get atUs(): number {
    return this.branch.atUs;
  }

  /** Whether the run has finished, and its last moment is shown. */
  get isAtEnd(): boolean {
    return this.run.verdict !== null && this.atUs === this.run.reachedUs;
  }

  /** The tour's caption for this moment. A run that a violation ends early ends with the last caption. */
  get caption(): string | undefined {
    return lastUntil(this.branch.tour?.captions ?? [], this.isAtEnd ? Number.POSITIVE_INFINITY : this.atUs)
      ?.text;
  }

  /** Makes a change that needs no simulation. */
  set(
    changes: Partial<Pick<Player, "branch" | "isPlaying" | "speed" | "chosen" | "group" | "notice">>,
  ): void {
    Object.assign(this, changes);
    this.onChange();
  }

  /** Whether another run may replace this one. Asks the user if they have changed it. */
  mayOpen(): boolean {
    return !this.isChanged || this.confirm("Opening another run discards your actions and forks. Continue?");
  }

  /** Starts a new run of a plan, at a given time. */
  open(plan: Plan, atUs: number, tour: Tour | null = null, scenario: Scenario | null = null): Promise<void> {
    const branch = { title: "original", run: new Run(plan, scenario), tour, atUs: 0 };
    this.branches = [branch];
    this.isChanged = false;
    this.set({ branch, isPlaying: false, notice: "", chosen: "a", group: [] });
    return this.seek(atUs);
  }

  seek(atUs: number): Promise<void> {
    return this.inTurn(() => this.goTo(atUs));
  }

  /** Pauses or continues. A finished run starts again. */
  toggle(): void {
    if (this.isAtEnd) this.branch.atUs = 0;
    this.set({ isPlaying: !this.isPlaying });
  }

  /** Real time has passed. A simulation that cannot keep up is shown more slowly. */
  async pass(realMs: number): Promise<void> {
    if (!this.isPlaying || this.waiting > 0) return;
    const stopUs = this.branch.tour?.captions.at(-1)?.atUs ?? 0;
    const atUs = this.atUs + Math.ceil(realMs * 1000 * this.speed);
    const stops = this.atUs < stopUs && atUs >= stopUs;
    if (stops) this.isPlaying = false;
    await this.seek(stops ? stopUs : atUs);
  }

  /** To the next moment at which something happens, or the one before. */
  step(direction: 1 | -1): void {
    this.isPlaying = false;
    void this.inTurn(async () => {
      const { run, atUs } = this;
      const { moments } = run.recording;
      const place = direction === 1 ? countUntil(moments, atUs) : countUntil(moments, atUs - 1) - 1;
      while (place >= moments.length && run.verdict === null && run.reachedUs < atUs + 4 * strideUs)
        await run.reach(run.reachedUs + 1000);
      await this.goTo(moments[place]?.atUs ?? (direction === 1 ? run.reachedUs : 0));
    });
  }

  fork(): void {
    void this.inTurn(async () => {
      await this.forkHere();
    });
  }

  /** Does nothing if the fault is already in effect: a button can be pressed again before it is redrawn. */
  act(action: UntimedFault): void {
    void this.inTurn(async () => {
      if (action.durationMs === null && this.run.equivalentsAt(this.atUs, action).length > 0) return;
      await this.meddle((run) => run.act(action));
    });
  }

  heal(...ids: readonly string[]): void {
    void this.inTurn(async () => {
      const lasting = this.run.lastingAt(this.atUs).filter(({ id }) => ids.includes(id));
      if (lasting.length === 0) return;
      await this.meddle(async (run) => {
        for (const { id } of lasting) await run.heal(id);
      });
    });
  }

  /** An action in the past, or on a tour, creates a fork and leaves the original run unchanged. */
  private async meddle(change: (run: Run) => Promise<void>): Promise<void> {
    if (!this.run.isOpenAt(this.atUs)) return;
    const needsFork =
      this.atUs < this.run.reachedUs - 1000 || this.run.verdict !== null || this.branch.tour !== null;
    if (needsFork && !(await this.forkHere())) return;
    const { branch } = this;
    this.isChanged = true;
    await change(branch.run);
    branch.atUs = branch.run.reachedUs;
  }

  /** False if the fork would replace the oldest one, and the user declines. */
  private async forkHere(): Promise<boolean> {
    const { atUs, run, branches } = this;
    const isFull = branches.length >= branchesMax;
    const warning = `The page keeps ${branchesMax} branches. A new fork discards the oldest, the ${branches[1]?.title}. Continue?`;
    if (isFull && !this.confirm(warning)) return false;
    const title = `fork at ${(atUs / 1e6).toFixed(3)} s`;
    this.branch = { title, run: run.forkAt(atUs), tour: null, atUs: 0 };
    this.branches = [...(isFull ? branches.toSpliced(1, 1) : branches), this.branch];
    this.isChanged = true;
    await this.goTo(atUs);
    return true;
  }

  private async goTo(atUs: number): Promise<void> {
    const { branch } = this;
    const { run } = branch;
    do {
      await run.reach(Math.min(atUs, run.reachedUs + strideUs));
      branch.atUs = Math.min(atUs, run.reachedUs);
      this.onChange();
    } while (branch.atUs < atUs && run.verdict === null && branch === this.branch);
    if (run.verdict !== null && branch.atUs === run.reachedUs) this.isPlaying = false;
  }

  private inTurn(work: () => Promise<void>): Promise<void> {
    this.waiting++;
    this.queue = this.queue
      .then(work)
      .catch((error: unknown) => this.set({ notice: String(error), isPlaying: false }))
      .then(() => {
        this.waiting--;
        this.onChange();
      });
    return this.queue;
  }
}
