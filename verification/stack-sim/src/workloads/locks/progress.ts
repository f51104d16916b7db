/**
 * Short and long queues, tries and an orderly restart on a healed cluster, for a lock or a semaphore. The script uses a fresh name,
 * and throws ClientError if a call fails unexpectedly, so that it can be repeated.
 */

import { type Client, ClientError, type Hold } from "@quorate/client";
import type { Contention } from "./contention.ts";

type Held = Hold & { release(): Promise<void> };

const ttlSeconds = 120;
/** How long `close()` tries to remove a waiter's key: the client's `releaseTimeoutMs`, less the error of timers. */
const closeLimitMs = 1_950;

/** A short queue is served in order, a crowded one takes turns with others, and whatever nobody holds is granted to a try. */
export async function checkProgress(contention: Contention, name: string): Promise<void> {
  const { round } = contention;
  const { random } = round;
  const isLock = random.chance(500_000);
  const limit = isLock ? 1 : random.pick([1, 3, 20]);
  const prefix = isLock ? `${name}/` : `${name}/semaphore/pool/`;
  await using stack = new AsyncDisposableStack();
  const [busy, rare] = ["busy", "rare"].map((replica) =>
    stack.use(round.holder(round.startApplication(replica), { coordination: { prefix: `${name}/` } })),
  ) as [Client, Client];
  const acquire = (client: Client, waitMs = Number.POSITIVE_INFINITY): Promise<Held> =>
    isLock
      ? client.lock(name, { ttlSeconds, waitMs })
      : client.semaphore("pool", { limit, ttlSeconds }).acquire({ waitMs });
  const times = <Value>(length: number, call: () => Promise<Value>): Promise<Value[]> =>
    Promise.all(Array.from({ length }, call));
  const pass = async (client: Client): Promise<number> => {
    const held = await acquire(client);
    await held.release();
    return held.fencingToken;
  };
  const untilKeys = (invariant: string, count: number): Promise<void> =>
    contention.eventually(invariant, async () => {
      const found = await rare.count({ prefix });
      return found === count ? null : `the queue of ${name} has ${found} keys instead of ${count}`;
    });
  const tryOnce = async (client: Client): Promise<Held[]> => {
    const outcome = await round.attempt(acquire(client, 0));
    if (outcome.kind === "ok") return [outcome.value];
    if (outcome.error.code === (isLock ? "lock-timeout" : "busy")) return [];
    throw outcome.error;
  };
  const tryAll = async (clients: readonly Client[], when: string): Promise<Held[]> => {
    const held = (await Promise.all(clients.map((client) => times(limit + 2, () => tryOnce(client))))).flat(
      2,
    );
    if (held.length !== limit)
      round.fail("XL5", `${when}, tries got ${held.length} of the ${limit} free permits of ${name}`);
    return held;
  };

  const blockers = await times(limit, () => acquire(busy));
  const requests = [];
  for (const client of [busy, busy, rare, busy, rare]) {
    requests.push(round.attempt(pass(client)));
    await untilKeys("XL4", limit + requests.length);
  }
  await Promise.all(blockers.map((held) => held.release()));
  const tokens = (await Promise.all(requests)).map((outcome) => {
    if (outcome.kind !== "ok") throw outcome.error;
    return outcome.value;
  });
  if (tokens.some((token, index) => token < (tokens[index - 1] ?? 0)))
    round.fail("XL4", `requests for ${name} got the tokens ${tokens.join(", ")}, in this order`);
  await untilKeys("XL6", 0);

  const first = await times(limit, () => acquire(busy));
  const backlog = round.attempt(times(limit + random.between(33, 45), () => pass(busy)));
  const single = round.attempt(pass(rare));
  await untilKeys("XL4", limit + 1);
  await Promise.all(first.map((held) => held.release()));
  const [many, one] = await Promise.all([backlog, single]);
  if (many.kind !== "ok") throw many.error;
  if (one.kind !== "ok") throw one.error;
  if (many.value.some((token) => token < one.value))
    round.fail("XL4", `a replica waited behind another's long queue for ${name}`);
  await untilKeys("XL6", 0);

  await Promise.all((await tryAll([busy, rare], "after a long queue")).map((held) => held.release()));
  await untilKeys("XL6", 0);

  const kept = await times(limit, () => acquire(rare));
  const waits = times(limit + 33, () => round.attempt(acquire(busy)));
  await untilKeys("XL4", 2 * limit);
  const closingMs = round.nowMs;
  await busy.close();
  // Real members can stall without an injected fault. The remaining keys then last until their TTL ends.
  const isLate = !round.testbed.isSimulated && round.nowMs - closingMs >= closeLimitMs;
  if (isLate && (await rare.count({ prefix })) > limit)
    throw new ClientError("timeout", "the close of a replica timed out", { isTransient: true });
  await waits;
  await Promise.all(kept.map((held) => held.release()));
  // After such a stall, a release continues in the background.
  if (!round.testbed.isSimulated) await untilKeys("XL6", 0);
  await Promise.all((await tryAll([rare], "after a replica has closed")).map((held) => held.release()));
}
