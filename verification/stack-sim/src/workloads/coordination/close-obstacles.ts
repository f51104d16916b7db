/**
 * Work that only `close()` can end: loops over watches, and a job that waits for a lock which other code holds until its signal. It
 * begins just before a close, with names of its own replica, so that it holds up no other user.
 */

import type { Hold } from "@quorate/client";
import { aborted } from "@quorate/foundation";
import type { Round } from "../../run/round.ts";
import type { PrimitiveUsers, Replica } from "./replica.ts";
import type { Work } from "./work.ts";
import { WorkLedger } from "./work-ledger.ts";

type Body = (signal: AbortSignal) => Promise<unknown>;

/** Under faults the work may not begin, and the close then goes ahead. */
const setUpMsMax = 2000;

export class CloseObstacles implements PrimitiveUsers {
  private readonly round: Round;

  constructor(round: Round) {
    this.round = round;
  }

  async use(replica: Replica): Promise<void> {
    const { round } = this;
    if (round.random.chance(400_000)) replica.beforeClose = () => new Obstacles(round, replica).setUp();
  }

  async checkHealed(): Promise<void> {
    // Each close is checked as it happens.
  }
}

/** The obstacles of one close. */
class Obstacles {
  private readonly round: Round;
  private readonly replica: Replica;
  private readonly isEtcdLock: boolean;
  private readonly ledgers = new Map<string, WorkLedger>();
  private readonly ready = new AbortController();

  constructor(round: Round, replica: Replica) {
    this.round = round;
    this.replica = replica;
    this.isEtcdLock = round.random.chance(300_000);
  }

  async setUp(): Promise<void> {
    const { round, replica } = this;
    if (replica.hasEnded) return;
    const kind = round.nextOf("obstacle of a close", ["watch", "lock", "nested locks"] as const);
    replica.note(`prepares a close beside: ${kind}`);
    if (kind === "watch") this.startSingleton();
    else void this.startJob(kind === "nested locks");
    await replica.think(setUpMsMax, this.ready.signal);
    if (this.ready.signal.aborted) round.mark(`close() beside ${kind}`);
  }

  private startSingleton(): void {
    const { replica } = this;
    const task = (hold: Hold): Promise<void> =>
      replica.perform(hold, { kind: "singleton" }, async (work) => {
        work.dependsOnClose = true;
        this.ready.abort();
        await this.round.attempt(this.iterate());
      });
    replica.client.singleton(`watcher-${replica.name}`, task, {
      onError: (error) => replica.checkError("the watching singleton", error, ["lost"]),
    });
  }

  /** The job holds "own", and waits for "wanted". With `isNested`, the holder of "wanted" waits for "own". */
  private async startJob(isNested: boolean): Promise<void> {
    const { round, replica } = this;
    const { random } = round;
    const [started, owned, taken] = [new AbortController(), new AbortController(), new AbortController()];
    // The continuations of these promises belong to no job, like the worker of a queue.
    const queued = Promise.withResolvers<() => void>();
    void queued.promise.then((task) => task());
    const enqueue = (task: () => Promise<void>): Promise<void> =>
      new Promise((resolve) => queued.resolve(() => resolve(task())));
    const holdWanted = async (): Promise<void> => {
      if (isNested || random.chance(700_000)) await replica.think(setUpMsMax, started.signal);
      await this.hold("wanted", null, async (signal) => {
        taken.abort();
        if (!isNested) return random.chance(500_000) ? aborted(signal) : round.attempt(this.iterate());
        await replica.think(setUpMsMax, owned.signal);
        return this.hold("own", null, async () => undefined);
      });
    };
    const job = (hold: Hold): Promise<void> =>
      replica.perform(hold, { kind: "job" }, async (work) => {
        const { signal } = hold;
        work.dependsOnClose = true;
        started.abort();
        const watch = replica.client.watch({ key: `${round.prefix}unwritten` });
        let isNeeded = true;
        const watching = round.attempt(Array.fromAsync(watch)).then(({ kind }) => {
          if (kind === "ok" && isNeeded && !signal.aborted) this.failJob("has ended a job's watch");
        });
        const holdOwn = (): Promise<void> =>
          this.hold("own", { work, signal }, async () => {
            owned.abort();
            await replica.think(setUpMsMax, taken.signal);
            this.ready.abort();
            await this.hold("wanted", { work, signal }, async () => undefined);
          });
        await (random.chance(500_000) ? holdOwn() : enqueue(holdOwn));
        isNeeded = false;
        watch.close();
        await watching;
      });
    const schedule = replica.client.schedule(`obstacle-${replica.name}`, "@manual", job, {
      onError: (error) => replica.checkError("the waiting job", error, ["lost", "skipped"]),
    });
    await Promise.all([round.attempt(schedule.runNow()), holdWanted()]);
  }

  /** Runs work under a lock, for a job or for other code. */
  private async hold(
    name: string,
    job: { readonly work: Work; readonly signal: AbortSignal } | null,
    body: Body,
  ): Promise<void> {
    const { round, replica, isEtcdLock } = this;
    const { client } = replica;
    const ledger = this.ledgers.get(name) ?? new WorkLedger(round, `the lock "${name}" of ${replica.name}`);
    this.ledgers.set(name, ledger);
    const use = (hold: Hold): Promise<unknown> =>
      replica.perform(hold, { kind: isEtcdLock ? "lock" : "mutex" }, (work) => {
        work.dependsOnClose = true;
        job?.work.enclose(work);
        ledger.begin(work);
        return body(hold.signal);
      });
    const options = job === null ? {} : { signal: job.signal };
    const run = async (): Promise<unknown> =>
      isEtcdLock
        ? client.withLock(`${round.prefix}${name}-${replica.name}`, use, {
            ...options,
            ttlSeconds: replica.ttlMs / 1000,
          })
        : client.mutex(`${name}-${replica.name}`).run(use, options);
    const outcome = await round.attempt(run());
    if (outcome.kind !== "ok" && outcome.error.code === "closed" && job?.signal.aborted === false)
      this.failJob(`has rejected a job's request for "${name}"`);
  }

  /** Takes no signal, like the loops in the manual. */
  private async iterate(): Promise<void> {
    const { round, replica } = this;
    const key = `${round.prefix}unwritten`;
    await Array.fromAsync<unknown>(
      round.random.chance(700_000) ? replica.client.watch({ key }).events() : replica.client.observe(key),
    );
  }

  private failJob(problem: string): void {
    this.round.failUnlessRolledBack("XP62", `close() on ${this.replica.name} ${problem}`);
  }
}
