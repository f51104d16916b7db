/**
 * A singleton on every replica, whose task works, returns, fails, or is slow to stop. The replicas also ask for its holder, and stop it and start it again.
 */

import type { Hold, Singleton, SingletonHolder } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { HoldLedger } from "./hold-ledger.ts";
import { type PrimitiveUsers, type Replica, TaskFailure } from "./replica.ts";
import { drawStopTimeout, type Work } from "./work.ts";

export class SingletonUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly holds: HoldLedger;
  private readonly singletons = new Map<Replica, Singleton>();
  /** The replicas' actions, which must end before the final checks. */
  private readonly uses: Promise<void>[] = [];
  /** The replica of each token whose task has started. */
  private readonly started = new Map<number, Replica>();
  /** The results of `holder()`, and who got them. */
  private readonly reports: (SingletonHolder & { readonly caller: Replica })[] = [];

  constructor(round: Round) {
    this.round = round;
    this.holds = new HoldLedger(round, "the singleton", 1, { exclusion: "XP1", order: "XP2" });
  }

  use(replica: Replica): Promise<void> {
    const use = this.steer(replica);
    this.uses.push(use);
    return use;
  }

  private async steer(replica: Replica): Promise<void> {
    const { round } = this;
    this.start(replica);
    await this.askHolder(replica);
    await replica.repeat(1500, () =>
      round.random.chance(this.singletons.get(replica)?.isActive === true ? 350_000 : 50_000)
        ? this.restart(replica)
        : this.askHolder(replica),
    );
  }

  private async restart(replica: Replica): Promise<void> {
    replica.note("stops the singleton");
    this.round.mark("singleton stopped");
    await this.singletons.get(replica)?.stop();
    if (!replica.hasEnded) this.start(replica);
  }

  private start(replica: Replica): void {
    const { round } = this;
    const limits = drawStopTimeout(round);
    let isRunning = false;
    const task = async (hold: Hold): Promise<void> => {
      if (isRunning) round.fail("XP1", `${replica.name} runs the singleton's task twice at once`);
      isRunning = true;
      try {
        await replica.perform(hold, { kind: "singleton", ...limits }, (work) => this.serve(work, hold));
      } finally {
        isRunning = false;
      }
    };
    const singleton = replica.client.singleton("leader", task, {
      restartDelayMs: 200,
      ...limits,
      onError: (error) =>
        replica.checkError(
          "singleton",
          error,
          limits.stopTimeoutMs !== undefined ? ["lost", "timeout"] : ["lost"],
        ),
    });
    this.singletons.set(replica, singleton);
  }

  /** A replica must hold the role, and another must take it over from a holder that is disconnected. */
  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    await Promise.all(this.uses);
    const holder = await this.untilActive(replicas);
    if (holder === undefined) return;
    for (const replica of replicas)
      await untilHealed(this.round, "XP40", async () =>
        (await this.askHolder(replica)) ? null : `${replica.name} does not learn who holds the singleton`,
      );
    const reconnect = holder.disconnectWithSlowClock();
    await this.untilActive(replicas.filter((replica) => replica !== holder));
    reconnect();
  }

  /** Calls `holder()`, and checks its result. Resolves to whether there was one. */
  private async askHolder(caller: Replica): Promise<boolean> {
    const { round, singletons } = this;
    const singleton = singletons.get(caller) as Singleton;
    const { highestToken } = this.holds;
    const timeout = new AbortController();
    const cancel = round.testbed.clock.setTimer(() => timeout.abort(), 3000);
    const outcome = await caller.attempt("holder", singleton.holder({ signal: timeout.signal }), [
      "canceled",
    ]);
    cancel();
    if (outcome.kind !== "ok") return false;
    const { replica, fencingToken } = outcome.value;
    const fail = (problem: string): void =>
      round.failUnlessRolledBack(
        "XP40",
        `holder() on ${caller.name} names ${replica} with the token ${fencingToken}, but ${problem}`,
      );
    round.mark(replica === caller.name ? "holder is the caller" : "holder is another replica");
    this.reports.push({ replica, fencingToken, caller });
    if (fencingToken < highestToken) fail(`the token ${highestToken} was granted before the call`);
    const owner = this.started.get(fencingToken);
    if (owner !== undefined && owner.name !== replica) fail(`that token is ${owner.name}'s`);
    const [, latest] = [...this.started].at(-1) ?? [];
    if (
      fencingToken > this.holds.highestToken &&
      latest?.isPaused === false &&
      singletons.get(latest)?.isActive
    )
      fail(`${latest.name} is still active`);
    return true;
  }

  /** Checks the earlier results of `holder()` against a task that starts. */
  private checkStart(replica: Replica, token: number): void {
    this.started.set(token, replica);
    for (const { caller, ...report } of this.reports)
      if (report.fencingToken === token && (report.replica !== replica.name || caller === replica))
        this.round.failUnlessRolledBack(
          "XP40",
          `holder() on ${caller.name} named ${report.replica} with the token ${token}, before ${replica.name} became active with it`,
        );
  }

  private async untilActive(replicas: readonly Replica[]): Promise<Replica | undefined> {
    let holder: Replica | undefined;
    await untilHealed(this.round, "XP3", async () => {
      holder = replicas.find((replica) => this.singletons.get(replica)?.isActive);
      return holder === undefined
        ? `none of ${replicas.map(({ name }) => name).join(", ")} runs the singleton`
        : null;
    });
    return holder;
  }

  private async serve(work: Work<Replica>, hold: Hold): Promise<void> {
    const { replica } = work;
    const { round, holds } = this;
    const { random } = round;
    round.mark("singleton started");
    this.checkStart(replica, hold.fencingToken);
    const kind = round.isActive ? random.pick(["works", "works", "works", "returns", "fails"]) : "works";
    await holds.work(work, hold, kind === "works" ? Number.POSITIVE_INFINITY : random.below(1000));
    await work.overstay();
    if (kind === "fails") throw new TaskFailure();
    if (kind === "returns") return;
    if (holds.highestToken === hold.fencingToken) return;
    const guarded = await round.attempt(replica.client.txn().if(hold.held).commit());
    if (guarded.kind === "ok" && guarded.value.succeeded)
      round.failUnlessRolledBack(
        "XP1",
        `the store accepts the token ${hold.fencingToken} after a later holder has started`,
      );
  }
}
