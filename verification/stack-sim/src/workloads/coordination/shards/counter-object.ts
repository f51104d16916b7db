/**
 * The object of one key: a counter that it keeps in memory, and writes to the ledger's database. From `open` to its disposal it is one piece of work.
 */

import type { ClientError, ShardHold } from "@quorate/client";
import { aborted } from "@quorate/foundation";
import type { Round } from "../../../run/round.ts";
import { type Replica, TaskFailure } from "../replica.ts";
import type { Terms, Work } from "../work.ts";
import type { ShardLedger } from "./shard-ledger.ts";

/** Methods of `outerKey` call `innerKey`, which hashes to the same shard. */
export const [outerKey, innerKey] = ["root", "leaf311"];
export const allKeys = [outerKey, innerKey, "a", "b", "c", "d"];

export type Addition = {
  readonly id: number;
  readonly delayMs: number;
  /** Whether the method calls `innerKey` first. */
  readonly isNested: boolean;
  /** Uses up a link's credit. */
  readonly padding: Uint8Array;
};

type Context = { readonly signal: AbortSignal };

export type Counter = AsyncDisposable & {
  /** Resolves to the new count. */
  add(addition: Addition, context: Context): Promise<number>;
  /** Yields each count in `(from, to]` when it is reached. */
  counts(range: { readonly from: number; readonly to: number }, context: Context): AsyncGenerator<number>;
};

export type CounterDeps = {
  readonly round: Round;
  readonly replica: Replica;
  readonly ledger: ShardLedger;
  readonly terms: Terms;
  /** Calls `innerKey`, and resolves to whether that has succeeded. */
  readonly callInner: (signal: AbortSignal) => Promise<boolean>;
};

/** Throws TaskFailure at times, while the round is active. */
export async function openCounter(deps: CounterDeps, hold: ShardHold): Promise<Counter> {
  const { round, replica, ledger, terms, callInner } = deps;
  const { random } = round;
  const { key, fencingToken } = hold;
  if (round.isActive && random.chance(50_000)) {
    round.mark("open fails");
    throw new TaskFailure();
  }
  const holds = ledger.holdsOf(key);
  round.mark(holds.highestToken === fencingToken ? "object opened again" : "object opened");
  const disposed = Promise.withResolvers<void>();
  const begun = Promise.withResolvers<Work<Replica>>();
  const ended = replica.perform(hold, terms, async (work) => {
    begun.resolve(work);
    await holds.work(work, hold, Number.POSITIVE_INFINITY);
    await disposed.promise;
  });
  let { additions } = ledger.claim(key, fencingToken);
  let [isRunning, isDisposed, changed] = [false, false, Promise.withResolvers<void>()];
  await replica.sleep(random.pick([0, 0, 5, 200]));
  return {
    async add({ id, delayMs, isNested }, { signal }) {
      const call = ledger.begin(id);
      if (isRunning || isDisposed)
        round.fail("XP90", `${replica.name} runs a method of ${key} beside another, or after the disposal`);
      isRunning = true;
      try {
        if (delayMs > 0) await replica.sleep(delayMs);
        if (isNested && (await callInner(signal)))
          round.mark(replica.hasEnded ? "nested call in a drain" : "nested call");
        additions = ledger.claim(key, fencingToken).additions = [...additions, id];
        changed.resolve();
        changed = Promise.withResolvers();
        // The write is done, so only the client can keep a former holder from reporting success.
        if (delayMs > 0) await replica.sleep(delayMs);
        call.isLate =
          holds.highestToken > fencingToken ||
          (hold.signal.reason as ClientError | undefined)?.code === "lost";
        if (call.isLate) round.mark("method outlives its hold");
        return additions.length;
      } finally {
        isRunning = false;
      }
    },
    async *counts({ from, to }, { signal }) {
      const canceled = aborted(signal);
      // It ends quietly at the signal, which must not look like the end of the range.
      for (let count = from; count < to && !signal.aborted;)
        if (count < additions.length) yield ++count;
        else await Promise.race([changed.promise, canceled]);
    },
    async [Symbol.asyncDispose]() {
      isDisposed = true;
      if (isRunning) round.fail("XP90", `${replica.name} disposes of ${key} during a method`);
      if (random.chance(150_000)) await (await begun.promise).overstay();
      disposed.resolve();
      await ended;
    },
  };
}
