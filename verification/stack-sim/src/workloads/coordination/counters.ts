/**
 * Two counters that replicas add to, and one from which they take unique numbers.
 */

import type { Round } from "../../run/round.ts";
import { AdditionLedger } from "./addition-ledger.ts";
import type { PrimitiveUsers, Replica } from "./replica.ts";

export class CounterUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly totals: Readonly<Record<"even" | "odd", AdditionLedger>>;
  /** The replica that got each number. */
  private readonly numbers = new Map<number, string>();
  private needsRaise: boolean;

  constructor(round: Round) {
    this.round = round;
    this.needsRaise = round.countersNeedRaise;
    this.totals = {
      even: new AdditionLedger(round, 'the counter "even"', "XP12"),
      odd: new AdditionLedger(round, 'the counter "odd"', "XP12"),
    };
  }

  use(replica: Replica): Promise<void> {
    const { round, numbers } = this;
    const { random } = round;
    const counters = { even: replica.client.counter("even"), odd: replica.client.counter("odd") };
    const ids = replica.client.counter("ids");
    let latest = 0;
    const add = async (): Promise<void> => {
      const amount = random.between(1, 5);
      // Those that do not wait arise in one task, and share a call.
      const waitMs = random.pick([0, 0, 3]);
      if (waitMs > 0) await replica.think(waitMs);
      const name = amount % 2 === 0 ? "even" : "odd";
      const counter = counters[name];
      await this.totals[name].add(amount, () => replica.attempt("counter", counter.add(amount), ["busy"]));
    };
    const next = async (): Promise<void> => {
      if (this.needsRaise) {
        if ((await replica.attempt("counter", ids.raise(0), ["busy"])).kind !== "ok") return;
        this.needsRaise = false;
      }
      const outcome = await replica.attempt("counter", ids.next({ batchSize: random.between(1, 6) }), [
        "busy",
      ]);
      if (outcome.kind !== "ok") return;
      const { value } = outcome;
      if (numbers.has(value) || value <= latest) {
        const reason = numbers.has(value) ? `which ${numbers.get(value)} has` : `after ${latest}`;
        round.failUnlessRolledBack("XP12", `${replica.name} got the number ${value}, ${reason}`);
      }
      numbers.set(value, replica.name);
      latest = value;
    };
    return replica.repeat(800, () =>
      Promise.all(Array.from({ length: random.between(1, 4) }, random.pick([add, next]))),
    );
  }

  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { client } = this.round.random.pick(replicas);
    for (const [name, total] of Object.entries(this.totals))
      await total.read(() => this.round.insist(() => client.counter(name).get()));
  }
}
