/**
 * One schedule on every replica, with random options and a job that is at times slow or fails.
 */

import type { JobContext, ScheduleOptions } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { slotsBetween, type Timetable } from "./calendar.ts";
import { HoldLedger } from "./hold-ledger.ts";
import { type PrimitiveUsers, type Replica, TaskFailure } from "./replica.ts";

export class ScheduleUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly name: string;
  private readonly subject: string;
  private readonly timetable: Timetable;
  private readonly options: Required<Pick<ScheduleOptions, "delivery" | "missed" | "overlap">>;
  private readonly holds: HoldLedger;
  /** The replica of each attempt. */
  private readonly attempts = new Map<string, string>();
  private readonly completed = new Set<number>();
  /**
   * The schedule begins when its first writer created it, by that replica's clock. This is the latest such time among the replicas
   * that started before the schedule was seen in the store.
   */
  private sinceMs = 0;
  private isStored = false;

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
    round.note(`${name} is ${this.subject}, ${JSON.stringify(this.options)}`);
  }

  async use(replica: Replica): Promise<void> {
    const { round, name, timetable, options } = this;
    let running = 0;
    const job = async (context: JobContext): Promise<void> => {
      if (running++ > 0 && options.overlap !== "allow")
        round.fail("XP7", `${replica.name} runs two jobs of ${this.subject} at once`);
      try {
        await this.run(replica, context);
      } finally {
        running--;
      }
    };
    if (!this.isStored) this.sinceMs = Math.max(this.sinceMs, replica.wallMs());
    replica.client.schedule(name, timetable.cron, (context) => replica.track(job(context)), {
      ...options,
      timezone: timetable.timezone,
      graceMs: 1500,
      attemptsMax: 100,
      stopTimeoutMs: 500,
      onError: (error) => replica.checkError(`schedule ${name}`, error, ["lost"]),
    });
    for (await replica.think(500); replica.isBusy && !this.isStored; await replica.think(500)) {
      const state = await round.attempt(replica.client.get(`${round.prefix}schedule/${name}/state`));
      if (state.kind === "ok" && state.value !== null) this.isStored = true;
    }
  }

  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { round, timetable, options, completed } = this;
    const nowMs = Math.max(...replicas.map((replica) => replica.wallMs()));
    if (options.delivery === "at-least-once" && options.missed === "all" && options.overlap !== "skip") {
      await untilHealed(round, "XP6", async () => {
        const due = slotsBetween(timetable, Math.min(this.sinceMs, ...completed), nowMs);
        const missed = due.find((slot) => !completed.has(slot));
        return missed === undefined
          ? null
          : `${this.subject} has not completed ${new Date(missed).toISOString()}`;
      });
    } else if (slotsBetween(timetable, nowMs + 60_000, nowMs + 70_000).length > 1) {
      const { size } = completed;
      await untilHealed(round, "XP3", async () =>
        completed.size > size ? null : `${this.subject} does not run`,
      );
    }
  }

  private async run(replica: Replica, context: JobContext): Promise<void> {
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
    if (!this.timetable.isSlot(slot.getTime())) fail("XP5", "which is not a slot");
    if (attempt === 1 && slot.getTime() > replica.highestWallMs)
      fail("XP5", "before its clock has reached that time");
    attempts.set(run, replica.name);
    this.isStored = true;
    const isTroubled = round.isActive && attempt <= 2;
    await this.holds.work(replica, context, isTroubled ? random.below(random.pick([20, 400, 400, 3000])) : 0);
    if (context.signal.aborted) return replica.sleep(random.pick([0, 0, 1500]));
    if (isTroubled && random.chance(100_000)) throw new TaskFailure();
    this.completed.add(slot.getTime());
  }
}
