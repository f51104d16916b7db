/**
 * Requests of different weights for one semaphore. Some wait without limit, some briefly, and some are canceled. Now and
 * then a replica makes many at once.
 */

import type { Permit } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { HoldLedger } from "./hold-ledger.ts";
import type { PrimitiveUsers, Replica } from "./replica.ts";

export class SemaphoreUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly limit: number;
  private readonly holds: HoldLedger;

  constructor(round: Round) {
    this.round = round;
    this.limit = round.random.pick([1, 2, 3, 4, 1, 2, 3, 20]);
    this.holds = new HoldLedger(round, "the semaphore", this.limit, { exclusion: "XP8", order: "XP9" });
  }

  async use(replica: Replica): Promise<void> {
    const tasks = this.round.random.pick([1, 1, 2]);
    const { random } = this.round;
    const burst = (): Promise<unknown> => {
      const length = random.chance(80_000) ? random.between(5, 40) : 1;
      return Promise.all(Array.from({ length }, () => this.request(replica, length > 1)));
    };
    await Promise.all(Array.from({ length: tasks }, () => replica.contend(1500 * tasks, burst)));
  }

  /** All permits must return, whoever has died with them. */
  checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { round, limit, holds } = this;
    const replica = round.random.pick(replicas);
    const semaphore = replica.client.semaphore("pool", { limit });
    return untilHealed(round, "XP3", async () => {
      const all = semaphore.run(
        (permit) =>
          replica.perform(permit, { kind: "semaphore" }, (work) => holds.work(work, permit, 0, limit)),
        {
          weight: limit,
          waitMs: 10_000,
        },
      );
      const outcome = await replica.attempt("semaphore", all, ["busy", "lost"]);
      return outcome.kind === "ok" ? null : outcome.error.message;
    });
  }

  private async request(replica: Replica, isBrief: boolean): Promise<void> {
    const { round, limit, holds } = this;
    const { random } = round;
    const semaphore = replica.client.semaphore("pool", { limit });
    const weight = random.pick([1, random.between(1, limit)]);
    const waitMs = random.pick([0, 500, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]);
    const canceling = new AbortController();
    if (random.chance(150_000)) void replica.sleep(random.pick([2, 20, 500])).then(() => canceling.abort());
    const options = { weight, waitMs, signal: canceling.signal };
    const { highestToken } = holds;
    const isAcquired = random.chance(500_000);
    const use = (permit: Permit): Promise<void> => {
      round.mark("permit granted");
      if (permit.fencingToken <= highestToken)
        round.failUnlessRolledBack(
          "XP2",
          `a permit has the token ${permit.fencingToken}, but was requested after ${highestToken} was granted`,
        );
      return replica.perform(permit, { kind: "semaphore", isAcquired }, async (work) => {
        const durationMs = round.isActive ? random.below(isBrief ? 30 : random.pick([300, 2500])) : 0;
        await holds.work(work, permit, durationMs, weight);
        await work.overstay();
      });
    };
    const codes = Number.isFinite(waitMs) ? (["canceled", "busy"] as const) : (["canceled"] as const);
    if (!isAcquired) {
      await replica.attempt("semaphore", semaphore.run(use, options), [...codes, "lost"]);
      return;
    }
    const acquired = await replica.attempt("semaphore", semaphore.acquire(options), codes);
    if (acquired.kind !== "ok") return;
    await using permit = acquired.value;
    await use(permit);
  }
}
