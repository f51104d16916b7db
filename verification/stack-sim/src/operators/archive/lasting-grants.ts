/**
 * Takes locks that outlast a recovery, and IDs, and checks that no later incarnation grants them again.
 */

import type { Client } from "@quorate/client";
import type { Round } from "../../run/round.ts";

/** Longer than any run. */
const holdMs = 3_600_000;

export class LastingGrants {
  private readonly round: Round;
  private readonly client: Client;
  private readonly ids = new Set<number>();
  private readonly held: string[] = [];
  private count = 0;

  constructor(round: Round) {
    this.round = round;
    this.client = round.client(round.startApplication("holder"), "app", {
      requestTimeoutMs: 1000,
      coordination: { prefix: `${round.prefix}grants/` },
    });
  }

  async keepTaking(signal: AbortSignal): Promise<void> {
    const { round } = this;
    for (; !signal.aborted; await round.sleep(round.random.below(600)))
      await (round.random.chance(500_000) ? this.takeLock() : this.takeId());
  }

  /** Call it when the cluster serves. */
  async check(): Promise<void> {
    const { round, client } = this;
    for (const name of this.held.splice(0)) {
      const mutex = client.mutex(name);
      if ((await round.insist(() => mutex.tryAcquire({ owner: "second", holdMs }))) !== null)
        round.fail("XV12", `${name} has a second holder`);
      await round.insist(() => mutex.release({ owner: "first" }));
    }
    const highest = Math.max(0, ...this.ids);
    const value = await round.insist(() => client.counter("ids").get());
    if (value < highest)
      round.fail("XV12", `the counter is at ${value}, after it has given the ID ${highest}`);
  }

  private async takeLock(): Promise<void> {
    const name = `lock-${++this.count}`;
    const outcome = await this.round.attempt(this.client.mutex(name).tryAcquire({ owner: "first", holdMs }));
    if (outcome.kind === "ok" && outcome.value !== null) this.held.push(name);
  }

  private async takeId(): Promise<void> {
    const { round, ids } = this;
    const counter = this.client.counter("ids");
    const outcome = await round.attempt(counter.next({ batchSize: 1 }));
    if (outcome.kind === "ok") {
      if (ids.has(outcome.value)) round.fail("XV12", `the ID ${outcome.value} is given twice`);
      ids.add(outcome.value);
    } else if (outcome.error.code === "failed-precondition")
      await round.attempt(counter.raise(Math.max(0, ...ids)));
  }
}
