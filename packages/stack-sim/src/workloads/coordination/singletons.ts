/**
 * A singleton on every replica, whose task works, returns, fails, or is slow to stop.
 */

import type { Hold, Singleton } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { HoldLedger } from "./hold-ledger.ts";
import { type PrimitiveUsers, type Replica, TaskFailure } from "./replica.ts";

export class SingletonUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly holds: HoldLedger;
  private readonly singletons = new Map<Replica, Singleton>();

  constructor(round: Round) {
    this.round = round;
    this.holds = new HoldLedger(round, "the singleton", 1, { exclusion: "XP1", order: "XP2" });
  }

  async use(replica: Replica): Promise<void> {
    const { round } = this;
    let isRunning = false;
    const task = async (hold: Hold): Promise<void> => {
      if (isRunning) round.fail("XP1", `${replica.name} runs the singleton's task twice at once`);
      isRunning = true;
      try {
        await this.serve(replica, hold);
      } finally {
        isRunning = false;
      }
    };
    const singleton = replica.client.singleton("leader", (hold) => replica.track(task(hold)), {
      restartDelayMs: 200,
      stopTimeoutMs: 500,
      onError: (error) =>
        replica.checkError("singleton", error, replica.hasEnded ? ["lost", "timeout"] : ["lost"]),
    });
    this.singletons.set(replica, singleton);
  }

  /** A replica must hold the role, and another must take it over from a holder that is disconnected. */
  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    const holder = await this.untilActive(replicas);
    if (holder === undefined) return;
    const reconnect = holder.disconnectWithSlowClock();
    await this.untilActive(replicas.filter((replica) => replica !== holder));
    reconnect();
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

  private async serve(replica: Replica, hold: Hold): Promise<void> {
    const { round, holds } = this;
    const { random } = round;
    round.mark("singleton started");
    const kind = round.isActive ? random.pick(["works", "works", "works", "returns", "fails"]) : "works";
    await holds.work(replica, hold, kind === "works" ? Number.POSITIVE_INFINITY : random.below(1000));
    if (kind === "fails") throw new TaskFailure();
    if (kind === "returns") return;
    await replica.sleep(random.pick([0, 0, 100, 1000]));
    if (holds.highestToken === hold.fencingToken) return;
    const guarded = await round.attempt(replica.client.txn().if(hold.held).commit());
    if (guarded.kind === "ok" && guarded.value.succeeded)
      round.failUnlessRolledBack(
        "XP1",
        `the store accepts the token ${hold.fencingToken} after a later holder has started`,
      );
  }
}
