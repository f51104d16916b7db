/**
 * Work under `withLock` and `lock`. The workload `locks` checks their queue; here their replicas close and exit during the work.
 */

import type { Lock } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import type { PrimitiveUsers, Replica } from "./replica.ts";
import { WorkLedger } from "./work-ledger.ts";

export class LockUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly works: WorkLedger;

  constructor(round: Round) {
    this.round = round;
    this.works = new WorkLedger(round, "the lock");
  }

  use(replica: Replica): Promise<void> {
    return replica.contend(2500, () => this.hold(replica));
  }

  checkHealed(replicas: readonly Replica[]): Promise<void> {
    const replica = this.round.random.pick(replicas);
    return untilHealed(this.round, "XP3", () => this.hold(replica));
  }

  /** Resolves to the message of the call's error, or to null. */
  private async hold(replica: Replica): Promise<string | null> {
    const { round } = this;
    const { client } = replica;
    const name = `${round.prefix}lock`;
    const options = { ttlSeconds: replica.ttlMs / 1000, waitMs: 10_000 };
    const isAcquired = round.random.chance(400_000);
    const use = (lock: Lock): Promise<void> =>
      replica.perform(lock, { kind: "lock", isAcquired }, async (work) => {
        round.mark(isAcquired ? "lock granted" : "withLock granted");
        this.works.begin(work);
        await replica.think(round.random.below(600), lock.signal);
        await work.overstay();
      });
    const acquire = async (): Promise<void> => {
      await using lock = await client.lock(name, options);
      await use(lock);
    };
    // The workload `locks` checks the errors.
    const outcome = await round.attempt(isAcquired ? acquire() : client.withLock(name, use, options));
    return outcome.kind === "ok" ? null : outcome.error.message;
  }
}
