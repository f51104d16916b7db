/**
 * A declared or a stored schedule that all replicas read, pause, run, cancel, change and remove through `client.schedules`. Only
 * some of them have its job.
 */

import type {
  JobContext,
  ScheduleControl,
  ScheduleHandlerOptions,
  ScheduleInfo,
  ScheduleTime,
} from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { type PrimitiveUsers, type Replica, TaskFailure } from "./replica.ts";
import { type Possible, ScheduleLedger } from "./schedule-ledger.ts";
import { drawJobLimits, jobCodes, type Work } from "./work.ts";
import { WorkLedger } from "./work-ledger.ts";

type Timing = { readonly when: ScheduleTime; readonly cron: string; isSlot(atMs: number): boolean };

/** One call of `schedule` or `schedules.handle`. */
type Declaration = {
  readonly running: { stop(): Promise<void> };
  /** Only a replica's first declaration can be recognized by its candidate key. */
  readonly isFirst: boolean;
  /** Whether it is known to have reached the store. Until then, it may count as later than a removal. */
  isKnown: boolean;
  /** It claims nothing after this revision. */
  removedAt: number;
};

/** An attempt that has started. After the revision `canceledAt`, its slot gets no further one. */
type Attempt = {
  readonly slotMs: number;
  readonly attempt: number;
  readonly token: number;
  readonly argument: unknown;
  canceledAt: number;
};

const name = "steered";
const handler = "steering";
const never = Number.POSITIVE_INFINITY;

export class SteeredScheduleUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly isStored: boolean;
  private readonly subject: string;
  private readonly options: ScheduleHandlerOptions;
  private readonly declared: Timing;
  /** The declared timing, those that replace it, and the dates so far. */
  private readonly timings: Timing[];
  private readonly ledger: ScheduleLedger;
  private readonly works: WorkLedger;
  private readonly actions: readonly ((replica: Replica) => Promise<unknown>)[];
  private readonly declarations = new Map<Replica, Declaration>();
  private readonly attempts: Attempt[] = [];
  /** For each call of `remove`, a revision by which it has taken effect. */
  private readonly removals: { revision: number }[] = [];
  /** The replicas' actions, which must end before the final checks. */
  private readonly uses: Promise<void>[] = [];
  private requestCalls = 0;
  private setCalls = 0;

  constructor(round: Round, kind: "declared" | "stored") {
    const { random } = round;
    this.round = round;
    this.isStored = kind === "stored";
    this.subject = `the ${kind} schedule`;
    this.options = {
      delivery: random.pick(["at-most-once", "at-least-once", "at-least-once"] as const),
      missed: random.pick(["skip", "latest", "all"] as const),
      overlap: random.pick(["skip", "wait", "allow"] as const),
    };
    this.works = new WorkLedger(round, this.subject, this.options.overlap === "allow" ? 64 : 1);
    this.declared = interval(random.pick([1, 1, 2]));
    const odd = "1-59/2 * * * * *";
    this.timings = [
      this.declared,
      interval(3),
      { when: odd, cron: odd, isSlot: (atMs) => atMs % 2000 === 1000 },
    ];
    const { cron } = this.declared;
    this.ledger = new ScheduleLedger(round, {
      isPaused: false,
      ...(this.isStored ? { exists: false } : { cron }),
    });
    // Each run leaves out some changes, so that the effects of the others last.
    const changes = [
      (replica: Replica) => this.pauseForAWhile(replica),
      (replica: Replica) => this.reschedule(replica),
      (replica: Replica) => this.remove(replica),
    ].filter(() => random.chance(650_000));
    this.actions = [
      ...changes,
      (replica) => this.requestRun(replica),
      (replica) => this.cancel(replica),
      (replica) => (this.isStored && random.chance(700_000) ? this.set(replica) : this.restart(replica)),
    ];
    round.note(`${name} is ${this.subject}, ${JSON.stringify(this.options)}`);
  }

  use(replica: Replica): Promise<void> {
    const use = this.steer(replica);
    this.uses.push(use);
    return use;
  }

  private async steer(replica: Replica): Promise<void> {
    const { random } = this.round;
    if (this.declarations.size === 0 || random.chance(700_000)) this.start(replica);
    if (this.isStored && this.setCalls === 0) await this.set(replica);
    await replica.repeat(random.pick([1000, 3000]), async () => {
      await random.pick(this.actions)(replica);
      if (!replica.hasEnded) await this.read(replica);
    });
  }

  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { round, attempts, subject } = this;
    const replica = round.random.pick(replicas);
    const stopAll = () =>
      Promise.all(replicas.map(async (each) => this.declarations.get(each)?.running.stop()));
    const untilRun = (invariant: string, when: string, prepare: () => Promise<unknown>): Promise<void> => {
      const { length } = attempts;
      return untilHealed(round, invariant, async () => {
        if (attempts.length > length) return null;
        const info = await this.read(replica);
        if (this.isStored && info === null) await this.set(replica);
        await prepare();
        return `${subject} does not run ${when}`;
      });
    };
    await Promise.all(this.uses);
    await stopAll();
    for (const each of replicas) this.start(each);
    await untilRun("XP3", "after a restart", () => this.requestRun(replica));
    // A replica that has missed a change would claim a slot in this time.
    await round.sleep(1500);
    await untilHealed(round, "XP52", async () =>
      (await this.remove(replica)) ? null : `${subject} cannot be removed`,
    );
    await round.sleep(1500);
    if (!this.isStored) await this.restart(round.random.pick(replicas));
    await untilRun("XP52", "when it is created again", () => Promise.resolve());
    await stopAll();
    const prefixes = this.isStored
      ? [`stored-schedule/${name}/run/`, `stored-schedule/${handler}/`]
      : [`schedule/${name}/run/`, `schedule/${name}/candidate/`];
    for (const prefix of prefixes)
      await untilHealed(round, "XP55", async () => {
        const { count } = await round.insist(() => replica.client.range({ prefix: round.prefix + prefix }));
        return count === 0 ? null : `${count} keys are left under ${prefix}`;
      });
  }

  private start(replica: Replica): void {
    const { client } = replica;
    const limits = drawJobLimits(this.round);
    const options: ScheduleHandlerOptions = {
      ...{ ...this.options, graceMs: 1500, ...limits, keepResult: true },
      onError: (error) => replica.checkError(this.subject, error, jobCodes(limits)),
    };
    const job = async (context: JobContext & { readonly argument?: unknown }): Promise<number> => {
      await replica.perform(context, { kind: "job", ...limits }, (work) =>
        this.run(work, declaration, context),
      );
      return context.fencingToken;
    };
    const running = this.isStored
      ? client.schedules.handle(handler, job, options)
      : client.schedule(name, this.declared.when, job, options);
    const isFirst = !this.declarations.has(replica);
    const declaration: Declaration = { running, isFirst, isKnown: false, removedAt: never };
    this.declarations.set(replica, declaration);
    replica.note(`starts ${name}`);
  }

  private async restart(replica: Replica): Promise<void> {
    await this.declarations.get(replica)?.running.stop();
    if (!replica.hasEnded) this.start(replica);
  }

  private async set(replica: Replica): Promise<void> {
    const { when, cron } = this.round.random.pick(this.timings);
    const argument = ++this.setCalls;
    await this.ledger.change(replica, "set", { cron, argument, exists: true }, () =>
      replica.client.schedules.set(name, when, { handler, argument }),
    );
  }

  private async reschedule(replica: Replica): Promise<void> {
    const { random } = this.round;
    // A stored date would remove its schedule in the end.
    if (!this.isStored && random.chance(200_000)) {
      const dateMs = 1000 * (Math.floor(replica.wallMs() / 1000) + random.below(3));
      const when = new Date(dateMs);
      this.timings.push({ when, cron: `@at ${when.toISOString()}`, isSlot: (atMs) => atMs === dateMs });
    }
    const { when, cron } = random.pick(this.timings.slice(-3));
    await this.ledger.change(replica, "reschedule", { cron }, () => controlOf(replica).reschedule(when));
  }

  private async requestRun(replica: Replica): Promise<void> {
    this.requestCalls++;
    await replica.attempt("runNow", controlOf(replica).runNow(), ["busy", "not-found"]);
  }

  private async pauseForAWhile(replica: Replica): Promise<void> {
    const control = controlOf(replica);
    await this.ledger.change(replica, "pause", { isPaused: true }, () => control.pause());
    await replica.think(this.round.random.below(2000));
    await this.ledger.change(replica, "resume", { isPaused: false }, () => control.resume());
  }

  private async cancel(replica: Replica): Promise<void> {
    // Most cancellations would otherwise find no run.
    await this.requestRun(replica);
    await replica.think(this.round.random.pick([0, 100, 300]));
    if (replica.hasEnded) return;
    const started = [...this.attempts];
    const { revision } = await this.ledger.change(replica, "cancel", {}, () => controlOf(replica).cancel());
    for (const attempt of started) attempt.canceledAt = Math.min(attempt.canceledAt, revision);
  }

  /** Resolves to whether the call has succeeded. */
  private async remove(replica: Replica): Promise<boolean> {
    const { round, isStored } = this;
    const control = controlOf(replica);
    const prefix = `${round.prefix}schedule/${name}/candidate/`;
    const listed = await round.attempt(replica.client.range({ prefix }));
    for (const keyValue of listed.kind === "ok" ? listed.value.keyValues : [])
      for (const [owner, declaration] of this.declarations)
        declaration.isKnown ||= declaration.isFirst && keyValue.text().includes(`"${owner.name}"`);
    const earlier = [...this.declarations.values()].filter(({ isKnown }) => isKnown && !isStored);
    const started = [...this.attempts];
    const removal = { revision: never };
    this.removals.push(removal);
    const values = { isPaused: false, ...(isStored ? { exists: false } : { cron: this.declared.cron }) };
    const { outcome, revision } = await this.ledger.change(replica, "remove", values, () => control.remove());
    removal.revision = outcome.kind === "refused" ? 0 : revision;
    for (const attempt of started) attempt.canceledAt = Math.min(attempt.canceledAt, revision);
    for (const declaration of earlier) declaration.removedAt = Math.min(declaration.removedAt, revision);
    return outcome.kind === "ok";
  }

  /** Checks `status` or `list`. Resolves to null if there is no such schedule, and to undefined after another error. */
  private async read(replica: Replica): Promise<ScheduleInfo | null | undefined> {
    const { round } = this;
    const call = round.random.chance(500_000)
      ? () => controlOf(replica).status()
      : async () => (await replica.client.schedules.list()).find((info) => info.name === name) ?? null;
    const [outcome, possible] = await this.ledger.during(() =>
      replica.attempt<ScheduleInfo | null>(`a read of ${name}`, call(), ["not-found"]),
    );
    if (outcome.kind !== "ok" && outcome.error.code !== "not-found") return undefined;
    const info = outcome.kind === "ok" ? outcome.value : null;
    const problem = this.problemOf(info, possible);
    if (problem !== null)
      round.failUnlessRolledBack("XP53", `${replica.name} reads ${this.subject} with ${problem}`);
    return info;
  }

  private problemOf(info: ScheduleInfo | null, possible: Possible): string | null {
    if (this.isStored && !possible("exists").includes(info !== null)) return `exists: ${info !== null}`;
    if (info === null) return null;
    for (const property of ["cron", "isPaused", ...(this.isStored ? (["argument"] as const) : [])] as const)
      if (!possible(property).includes(info[property]))
        return `${property}: ${JSON.stringify(info[property])}`;
    for (const run of info.runs) {
      const source = this.attempts.find(({ token }) => token === run.result);
      const isOwn = source?.slotMs === run.slot.getTime() && source.attempt === run.attempt;
      if (run.status === "succeeded" ? !isOwn : "result" in run) return `the run ${JSON.stringify(run)}`;
      if (isOwn) this.round.mark("result shown");
    }
    return null;
  }

  private async run(
    work: Work<Replica>,
    declaration: Declaration,
    { slot, attempt, fencingToken: token, signal, argument }: JobContext & { readonly argument?: unknown },
  ): Promise<void> {
    const { round, attempts } = this;
    const { random } = round;
    const { replica } = work;
    const slotMs = slot.getTime();
    const run = `attempt ${attempt} of ${slot.toISOString()} of ${this.subject} with the token ${token}`;
    const fail = (invariant: string, text: string): void =>
      round.failUnlessRolledBack(invariant, `${replica.name} runs ${run}, ${text}`);
    replica.note(`runs ${run}`);
    round.mark(`${this.subject} started`);
    this.works.begin(work, 1, () => this.removals.some(({ revision }) => revision > token));
    const possible = this.ledger.at(token);
    if (token > declaration.removedAt || (this.isStored && !possible("exists").includes(true)))
      fail("XP52", "after its removal");
    const wasSet = typeof argument === "number" && argument >= 1 && argument <= this.setCalls;
    // A slot that was due at a change keeps its times and its argument.
    const possibleAtSlot = this.ledger.sinceWall(token, slotMs);
    if (this.isStored && !(attempt === 1 ? possibleAtSlot("argument").includes(argument) : wasSet))
      fail("XP50", `with the argument ${JSON.stringify(argument)}`);
    if (attempt > 1 && this.options.delivery === "at-most-once") fail("XP4", "despite at-most-once");
    for (const other of attempts) {
      // A schedule that is created again knows its former slots, but not its requests.
      const mayBeFormer =
        slotMs % 1000 !== 0 && this.removals.some(({ revision }) => revision > Math.min(token, other.token));
      if (other.slotMs !== slotMs || (mayBeFormer && other.token !== token)) continue;
      if (other.attempt === attempt) fail("XP4", "which has run");
      if (other.argument !== argument) fail("XP50", "with another argument than its earlier attempt");
      if (token > other.canceledAt) fail("XP51", "after its cancellation");
    }
    const own = { slotMs, attempt, token, argument, canceledAt: never };
    attempts.push(own);
    declaration.isKnown = true;
    if (slotMs % 1000 !== 0) {
      const requested = new Set(attempts.map((each) => each.slotMs).filter((atMs) => atMs % 1000 !== 0));
      if (requested.size > this.requestCalls) fail("XP19", "without a request");
    } else if (attempt === 1) {
      const crons = possibleAtSlot("cron");
      if (!this.timings.some((timing) => crons.includes(timing.cron) && timing.isSlot(slotMs)))
        fail("XP50", `which is no slot of ${crons.join(" or ")}`);
      if (slotMs > replica.highestWallMs) fail("XP5", "before its clock has reached that time");
      if (!possible("isPaused").includes(false)) fail("XP18", "during a pause");
    }
    const isTroubled = round.isActive && attempt <= 2;
    if (isTroubled) await replica.think(random.below(random.pick([20, 1000, 3000])), signal);
    if (isTroubled) await work.overstay();
    if (own.canceledAt !== never)
      await untilHealed(round, "XP51", async () => (signal.aborted ? null : `${run} has not been aborted`));
    if (signal.aborted) round.mark(`run aborted as ${(signal.reason as { code: string }).code}`);
    else if (isTroubled && random.chance(300_000)) throw new TaskFailure();
  }
}

function controlOf(replica: Replica): ScheduleControl {
  return replica.client.schedules.get(name);
}

function interval(seconds: number): Timing {
  const everyMs = seconds * 1000;
  return { when: { everyMs }, cron: `@every ${seconds}s`, isSlot: (atMs) => atMs % everyMs === 0 };
}
