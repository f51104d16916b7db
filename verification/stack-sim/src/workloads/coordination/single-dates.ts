/**
 * One date that every replica declares again and again, and dates that replicas store for a handler and at times postpone, remove or
 * store again.
 */

import type { JobContext, ScheduleHandlerOptions } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { type PrimitiveUsers, type Replica, TaskFailure, type WallTime } from "./replica.ts";
import { drawJobLimits, jobCodes, type Work } from "./work.ts";
import { WorkLedger } from "./work-ledger.ts";

const declaredName = "date";
const handler = "dates";

export class SingleDateUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly dateMs: number;
  private readonly options: ScheduleHandlerOptions;
  private readonly running = new Map<Replica, readonly { stop(): Promise<void> }[]>();
  /** The runs that may start, those that `at-least-once` must complete, and those that it has; see {@link runOf}. */
  private readonly allowed = new Set<string>();
  private readonly owed = new Set<string>();
  private readonly completed = new Set<string>();
  private readonly attempts = new Set<string>();
  private readonly works = new Map<string, WorkLedger>();
  /** Whether a replica has reported that it declares the date too late. */
  private wasRejected = false;
  private stored = 0;
  /** When the `set` of each stored run began, and when the removals of each name ended. One in doubt never ends. */
  private readonly setAtMs = new Map<string, number>();
  private readonly removals = new Map<string, readonly { endMs: number }[]>();
  /** The stored dates that have run to their end. */
  private readonly finished: { readonly name: string; readonly dateMs: number }[] = [];

  constructor(round: Round, wall: WallTime) {
    const { random } = round;
    this.round = round;
    this.dateMs = wholeSecond(wall.originMs + round.nowMs + random.between(-1000, round.activeMs));
    this.options = {
      delivery: random.pick(["at-most-once", "at-least-once"] as const),
      graceMs: random.pick([1500, 1500, 5000]),
    };
    this.allowed.add(runOf(declaredName, this.dateMs));
    round.note(`declares ${runOf(declaredName, this.dateMs)}, ${JSON.stringify(this.options)}`);
  }

  async use(replica: Replica): Promise<void> {
    const { random } = this.round;
    await this.restart(replica);
    await replica.repeat(3000, async () => {
      await (random.chance(400_000) ? this.restart(replica) : this.store(replica));
      if (replica.isBusy && random.chance(500_000)) await this.storeAgain(replica);
    });
  }

  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { round, owed, completed } = this;
    const { client } = round.random.pick(replicas);
    const recordsOf = async (prefix: string) => {
      const { keyValues } = await round.insist(() => client.range({ prefix: round.prefix + prefix }));
      return keyValues.filter(({ key }) => new TextDecoder().decode(key).endsWith("/state"));
    };
    const prefixes = [`schedule/${declaredName}/`, `stored-schedule/${declaredName}-`];
    const declared = runOf(declaredName, this.dateMs);
    // A declaration that came too late has ended, but a replica whose clock is behind may have stored the date since, and died.
    if (this.wasRejected) await Promise.all(replicas.map((replica) => this.restart(replica)));
    await untilHealed(round, "XP54", async () => {
      const [own = [], stored = []] = await Promise.all(prefixes.map(recordsOf));
      if (own.length > 0 || !this.wasRejected) owed.add(declared);
      const missed = [...owed].find((run) => !completed.has(run) && !this.mayBeCanceled(run));
      if (missed !== undefined && this.options.delivery === "at-least-once")
        return `${missed} is not completed`;
      const kept = [...own, ...stored].find(({ lease }) => lease === 0n);
      return kept === undefined ? null : `the record ${kept.text()} does not expire`;
    });
    // The wait for the leases takes as much CPU time as a whole run.
    if (!round.random.chance(200_000)) return;
    for (const prefix of prefixes.slice(0, round.random.pick([1, 1, 2]))) {
      const deadlineMs = round.nowMs + 70_000;
      for (; (await recordsOf(prefix)).length > 0; await round.sleep(1000))
        if (round.nowMs > deadlineMs) round.fail("XP54", `a finished date is still stored under ${prefix}`);
      round.mark("finished dates expired");
      await Promise.all(replicas.map((replica) => this.restart(replica)));
      await this.storeAgain(round.random.pick(replicas));
      await round.sleep(1500);
    }
  }

  private async restart(replica: Replica): Promise<void> {
    const former = this.running.get(replica);
    await Promise.all((former ?? []).map((each) => each.stop()));
    if (replica.hasEnded || this.running.get(replica) !== former) return;
    const { client } = replica;
    const limits = drawJobLimits(this.round);
    const onError = (error: Error): void => {
      if (error.message.includes("more than graceMs in the past")) this.wasRejected = true;
      else replica.checkError("a single date", error, jobCodes(limits));
    };
    const options = { ...this.options, ...limits, onError };
    const job = (name: string, argument: unknown, context: JobContext): Promise<void> =>
      replica.perform(context, { kind: "job", ...limits }, (work) => this.run(work, name, argument, context));
    replica.note("declares the date and the handler");
    this.running.set(replica, [
      client.schedule(
        declaredName,
        new Date(this.dateMs),
        (context) => job(declaredName, declaredName, context),
        options,
      ),
      client.schedules.handle(handler, (context) => job(context.name, context.argument, context), options),
    ]);
  }

  private async store(replica: Replica): Promise<void> {
    const { random } = this.round;
    const name = `${declaredName}-${++this.stored}`;
    let dateMs = wholeSecond(replica.wallMs() + random.between(-3000, 2000));
    for (let isFirst = true; ; isFirst = false) {
      const run = runOf(name, dateMs);
      this.allowed.add(run);
      this.setAtMs.set(run, this.round.nowMs);
      const set = replica.client.schedules.set(name, new Date(dateMs), { handler, argument: name });
      if (
        (await replica.attempt(`set of ${run}`, set, isFirst ? ["busy"] : ["busy", "failed-precondition"]))
          .kind !== "ok"
      )
        return;
      this.owed.add(run);
      if (random.chance(600_000)) return;
      await replica.think(random.below(1500));
      if (!replica.isBusy) return;
      this.owed.delete(run);
      dateMs += 1000;
    }
  }

  /** Stores a date that has run once more, at times after removing it. */
  private async storeAgain(replica: Replica): Promise<void> {
    const { round, finished } = this;
    if (finished.length === 0) return;
    const { name, dateMs } = round.random.pick(finished);
    const { schedules } = replica.client;
    if (round.random.chance(600_000)) {
      const removal = { endMs: Number.POSITIVE_INFINITY };
      this.removals.set(name, [...(this.removals.get(name) ?? []), removal]);
      const { kind } = await replica.attempt(`removal of ${name}`, schedules.get(name).remove(), ["busy"]);
      if (kind === "ok") removal.endMs = round.nowMs;
    }
    if (replica.hasEnded) return;
    const set = schedules.set(name, new Date(dateMs), { handler, argument: name });
    await replica.attempt(`repeated set of ${name}`, set, ["busy", "failed-precondition"]);
    round.mark("finished date stored again");
  }

  private mayBeCanceled(run: string): boolean {
    const setAtMs = this.setAtMs.get(run) ?? 0;
    return (this.removals.get(run.split(" ")[0] ?? "") ?? []).some(({ endMs }) => setAtMs <= endMs);
  }

  private async run(
    work: Work<Replica>,
    name: string,
    argument: unknown,
    context: JobContext,
  ): Promise<void> {
    const { replica } = work;
    const { round } = this;
    const { slot, attempt, signal } = context;
    const run = runOf(name, slot.getTime());
    const id = `attempt ${attempt} of ${run}`;
    const fail = (invariant: string, text: string): void =>
      round.failUnlessRolledBack(invariant, `${replica.name} runs ${id}, ${text}`);
    replica.note(`runs ${id}`);
    round.mark(name === declaredName ? "declared date started" : "stored date started");
    if (this.attempts.has(id)) fail("XP4", "which has run");
    if (attempt > 1 && this.options.delivery === "at-most-once") fail("XP4", "despite at-most-once");
    if (!this.allowed.has(run)) fail("XP5", "which is not its date");
    if (attempt === 1 && slot.getTime() > replica.highestWallMs)
      fail("XP5", "before its clock has reached that time");
    if (argument !== name) fail("XP50", `with the argument ${JSON.stringify(argument)}`);
    const works = this.works.getOrInsertComputed(name, () => new WorkLedger(round, `the schedule ${name}`));
    works.begin(work, 1, () => this.mayBeCanceled(run));
    this.attempts.add(id);
    this.owed.add(run);
    const isTroubled = round.isActive && attempt <= 2;
    if (isTroubled) await replica.think(round.random.below(round.random.pick([20, 400, 3000])), signal);
    if (isTroubled) await work.overstay();
    if (signal.aborted) return;
    if (isTroubled && round.random.chance(200_000)) throw new TaskFailure();
    this.completed.add(run);
    if (name !== declaredName) this.finished.push({ name, dateMs: slot.getTime() });
  }
}

function runOf(name: string, atMs: number): string {
  return `${name} at ${new Date(atMs).toISOString()}`;
}

function wholeSecond(atMs: number): number {
  return 1000 * Math.ceil(atMs / 1000);
}
