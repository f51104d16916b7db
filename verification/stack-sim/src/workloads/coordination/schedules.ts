/**
 * One schedule on every replica, with random options and a job that is at times slow or fails. Replicas also pause and
 * resume it, request extra runs, and stop it and start it again.
 */

import type { JobContext, Permit, Schedule, ScheduleOptions } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { slotsBetween, type Timetable } from "./calendar.ts";
import { HoldLedger } from "./hold-ledger.ts";
import { type PrimitiveUsers, type Replica, TaskFailure } from "./replica.ts";
import { drawJobLimits, jobCodes, type Work } from "./work.ts";
import { WorkLedger } from "./work-ledger.ts";

export class ScheduleUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly name: string;
  private readonly subject: string;
  private readonly timetable: Timetable;
  private readonly options: Required<Pick<ScheduleOptions, "delivery" | "missed" | "overlap">>;
  private readonly holds: HoldLedger;
  /** The work under the mutex that some jobs take. */
  private readonly nested: WorkLedger;
  /** The replica of each attempt. */
  private readonly attempts = new Map<string, string>();
  private readonly completed = new Set<number>();
  /**
   * The schedule begins when its first writer created it, by that replica's clock. This is the latest such time among the replicas
   * that started before the schedule was seen in the store.
   */
  private sinceMs = 0;
  private isStored = false;
  /** The slots that `runNow` has returned, and those of requested runs that have started. */
  private readonly requested = new Set<number>();
  private readonly startedRequests = new Set<number>();
  private requestCalls = 0;
  /** The calls of `resume` that may still take effect, and all that have begun. */
  private resumesInDoubt = 0;
  private resumeCalls = 0;
  /** The first slot that was not claimed when the schedule was known to be paused; null if it may be running. */
  private pausedFromMs: number | null = null;
  /** The slots of pauses that are known to have covered them, as `[from, until]`. */
  private readonly pauses: (readonly [number, number])[] = [];
  private readonly schedules = new Map<Replica, Schedule>();

  constructor(round: Round, name: string, timetable: Timetable) {
    const { random } = round;
    this.round = round;
    this.name = name;
    this.subject = `the schedule "${timetable.cron}" in ${timetable.timezone}`;
    this.timetable = timetable;
    this.options = random.chance(600_000)
      ? { delivery: "at-least-once", missed: "all", overlap: random.pick(["wait", "wait", "allow"] as const) }
      : {
          delivery: random.pick(["at-most-once", "at-most-once", "at-least-once"] as const),
          missed: random.pick(["skip", "latest", "all"] as const),
          overlap: random.pick(["skip", "wait", "allow"] as const),
        };
    const limit = this.options.overlap === "allow" ? 64 : 1;
    this.holds = new HoldLedger(round, `the schedule ${name}`, limit, { exclusion: "XP7", order: "XP2" });
    this.nested = new WorkLedger(round, `the mutex of ${name}`);
    round.note(`${name} is ${this.subject}, ${JSON.stringify(this.options)}`);
  }

  async use(replica: Replica): Promise<void> {
    const { round, name } = this;
    const { random } = round;
    if (!this.isStored) this.sinceMs = Math.max(this.sinceMs, replica.wallMs());
    this.start(replica);
    for (await replica.think(500); replica.isBusy && !this.isStored; await replica.think(500)) {
      const state = await round.attempt(replica.client.get(`${round.prefix}schedule/${name}/state`));
      if (state.kind === "ok" && state.value !== null) this.isStored = true;
    }
    const actions = [
      (schedule: Schedule) => this.requestRun(replica, schedule),
      (schedule: Schedule) => this.pauseForAWhile(replica, schedule),
      (schedule: Schedule) => this.restart(replica, schedule),
    ];
    await replica.repeat(random.pick([2_000, 6_000, 30_000]), async () => {
      const schedule = this.schedules.get(replica);
      if (schedule !== undefined) await random.pick(actions)(schedule);
    });
  }

  private start(replica: Replica): void {
    const { round, name, timetable, options } = this;
    const limits = drawJobLimits(round);
    let running = 0;
    const job = async (context: JobContext): Promise<void> => {
      if (running++ > 0 && options.overlap !== "allow" && limits.timeoutMs === undefined)
        round.fail("XP7", `${replica.name} runs two jobs of ${this.subject} at once`);
      try {
        await replica.perform(context, { kind: "job", ...limits }, (work) => this.run(work, context));
      } finally {
        running--;
      }
    };
    const schedule = replica.client.schedule(name, timetable.cron, job, {
      ...options,
      timezone: timetable.timezone,
      graceMs: 1500,
      attemptsMax: 100,
      ...limits,
      onError: (error) => replica.checkError(`schedule ${name}`, error, jobCodes(limits)),
    });
    this.schedules.set(replica, schedule);
  }

  /** An orderly stop, while the client and its lease live on. */
  private async restart(replica: Replica, schedule: Schedule): Promise<void> {
    replica.note(`stops ${this.name}`);
    this.round.mark("schedule stopped");
    await schedule.stop();
    await replica.think(this.round.random.pick([0, 1500]));
    if (!replica.hasEnded) this.start(replica);
  }

  private async requestRun(replica: Replica, schedule: Schedule): Promise<void> {
    this.requestCalls++;
    const slot = await replica.attempt(`runNow of ${this.name}`, schedule.runNow(), ["busy"]);
    if (slot.kind === "ok") this.requested.add(slot.value.getTime());
  }

  private async pauseForAWhile(replica: Replica, schedule: Schedule): Promise<void> {
    const { round, resumeCalls } = this;
    const isCertain = this.resumesInDoubt === 0;
    const paused = await replica.attempt(`pause of ${this.name}`, schedule.pause(), ["busy"]);
    const status = await replica.attempt(`status of ${this.name}`, schedule.status());
    if (paused.kind === "ok" && status.kind === "ok" && isCertain && this.resumeCalls === resumeCalls) {
      if (!status.value.isPaused) round.failUnlessRolledBack("XP18", `${this.subject} has lost its pause`);
      this.pausedFromMs ??= status.value.next?.getTime() ?? null;
      round.mark("schedule paused");
    }
    await replica.think(round.random.below(2500));
    await this.resume(replica, schedule);
  }

  private async resume(replica: Replica, schedule: Schedule): Promise<void> {
    const { pausedFromMs } = this;
    const [untilMs, calls] = [replica.wallMs(), ++this.resumeCalls];
    this.pausedFromMs = null;
    this.resumesInDoubt++;
    const { kind } = await replica.attempt(`resume of ${this.name}`, schedule.resume(), ["busy", "closed"]);
    if (kind === "ok") this.resumesInDoubt--;
    // Another call, or a clock that was set back, may have ended the pause at an earlier time.
    const isOwn = kind === "ok" && calls === this.resumeCalls && replica.wallMs() >= untilMs;
    if (isOwn && pausedFromMs !== null) this.pauses.push([pausedFromMs, untilMs]);
  }

  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { round, timetable, options, completed } = this;
    // A pause may still be on its way, so every check resumes first.
    const untilResumed = (invariant: string, problem: () => string | null): Promise<void> =>
      untilHealed(round, invariant, async () => {
        for (const [replica, schedule] of this.schedules)
          if (replica === replicas[0]) await this.resume(replica, schedule);
        return problem();
      });
    const nowMs = Math.max(...replicas.map((replica) => replica.wallMs()));
    if (options.delivery === "at-least-once" && options.missed === "all" && options.overlap !== "skip") {
      await untilResumed("XP6", () => {
        const due = slotsBetween(
          timetable,
          Math.min(this.sinceMs, ...[...completed].filter((slot) => timetable.isSlot(slot))),
          nowMs,
        );
        const missed = due.find((slot) => !completed.has(slot));
        return missed === undefined
          ? null
          : `${this.subject} has not completed ${new Date(missed).toISOString()}`;
      });
    } else if (slotsBetween(timetable, nowMs + 60_000, nowMs + 70_000).length > 1) {
      const { size } = completed;
      await untilResumed("XP3", () => (completed.size > size ? null : `${this.subject} does not run`));
    }
    // With at-most-once, a request is lost if its replica dies between the claim and the start.
    if (options.delivery === "at-most-once") return;
    await untilResumed("XP19", () => {
      const missed = [...this.requested].find((slot) => !completed.has(slot));
      return missed === undefined
        ? null
        : `${this.subject} has not completed the run that was requested at ${new Date(missed).toISOString()}`;
    });
  }

  private async run(work: Work<Replica>, context: JobContext): Promise<void> {
    const { replica } = work;
    const { round, attempts } = this;
    const { random } = round;
    const { slot, attempt } = context;
    const run = `attempt ${attempt} of ${slot.toISOString()}`;
    const fail = (invariant: string, text: string): void =>
      round.failUnlessRolledBack(invariant, `${replica.name} runs ${run} of ${this.subject}, ${text}`);
    replica.note(`runs ${run} of ${this.name}`);
    round.mark(attempt === 1 ? `${this.name} slot started` : "slot repeated");
    if (attempts.has(run)) fail("XP4", `which ${attempts.get(run)} has run`);
    if (attempt > 1 && this.options.delivery === "at-most-once") fail("XP4", "despite at-most-once");
    if (slot.getMilliseconds() !== 0) {
      round.mark("requested run started");
      if (this.startedRequests.add(slot.getTime()).size > this.requestCalls)
        fail("XP19", "without a request");
    } else {
      if (!this.timetable.isSlot(slot.getTime())) fail("XP5", "which is not a slot");
      if (attempt === 1 && slot.getTime() > replica.highestWallMs)
        fail("XP5", "before its clock has reached that time");
      if (slot.getTime() >= (this.pausedFromMs ?? Number.POSITIVE_INFINITY)) fail("XP18", "during a pause");
      const wasPaused = this.pauses.some(
        ([from, until]) => slot.getTime() >= from && slot.getTime() <= until,
      );
      if (wasPaused && this.options.missed !== "all") fail("XP18", "which a pause has covered");
    }
    attempts.set(run, replica.name);
    this.isStored = true;
    const isTroubled = round.isActive && attempt <= 2;
    await this.holds.work(work, context, isTroubled ? random.below(random.pick([20, 400, 400, 3000])) : 0);
    if (isTroubled) await (random.chance(300_000) ? this.overstayUnderMutex(work) : work.overstay());
    if (context.signal.aborted) return;
    if (isTroubled && random.chance(100_000)) throw new TaskFailure();
    this.completed.add(slot.getTime());
  }

  /** A close must leave a job the permit that it has requested. */
  private async overstayUnderMutex(job: Work<Replica>): Promise<void> {
    const { replica } = job;
    const use = (permit: Permit): Promise<void> =>
      replica.perform(permit, { kind: "mutex" }, async (work) => {
        this.round.mark("permit granted to a job");
        job.enclose(work);
        this.nested.begin(work);
        if (this.round.isActive && this.round.random.chance(200_000)) replica.beginEnd();
        await replica.think(this.round.random.below(300), permit.signal);
        await job.overstay();
      });
    const run = async (): Promise<void> => await replica.client.mutex(this.name).run(use, { waitMs: 500 });
    await replica.attempt(`the mutex of ${this.name}`, run(), ["busy", "lost"]);
  }
}
