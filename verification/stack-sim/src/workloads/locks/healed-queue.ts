/**
 * Scripted contention on a healed cluster, where every outcome is known in advance. Each script uses a fresh name and long leases, and
 * throws ClientError if a call fails unexpectedly, so that it can be repeated.
 */

import { type Client, ClientError, type Lease, toBytes } from "@quorate/client";
import { electionService, lockService } from "@quorate/etcd-api";
import type { Outcome } from "../../run/round.ts";
import type { Contention } from "./contention.ts";
import { hold, isService, type Recipe, recipes } from "./recipes.ts";

const ttlSeconds = 120;

type Waiter = {
  readonly recipe: Recipe;
  readonly lease: Lease;
  readonly abort: AbortController;
  readonly done: Promise<Outcome>;
  outcome: Outcome | null;
};

/** Queues waiters behind a holder. One of them gives up or is evicted, and the others must be granted in order. */
export async function checkOrder(contention: Contention, client: Client, name: string): Promise<void> {
  const { round } = contention;
  const { random } = round;
  const order: number[] = [];
  let isFree = false;
  const waiters: Waiter[] = [];
  await using stack = new AsyncDisposableStack();
  const first = stack.use(await client.lock(name, { ttlSeconds, waitMs: 0 }));
  const untilQueued = (invariant: string, count: number): Promise<void> =>
    contention.eventually(invariant, async () => {
      for (const { outcome, abort } of waiters)
        if (outcome !== null && outcome.kind !== "ok" && !abort.signal.aborted) throw outcome.error;

      const found = await client.count({ prefix: `${name}/` });
      return found === count ? null : `the queue of ${name} has ${found} keys instead of ${count}`;
    });
  for (const at of [0, 1, 2]) {
    const recipe = random.pick([...recipes, ...recipes.filter(isService)]);
    const lease = stack.use(await client.lease({ ttlSeconds }));
    const abort = stack.adopt(new AbortController(), (one) => one.abort());
    const request = { recipe, name, value: "waiter", lease, signal: abort.signal };
    const done = round.attempt(
      hold(client, request, async () => {
        order.push(at);
        if (!isFree && first.isHeld())
          round.fail("XL1", `${name} was granted by ${recipe} while it was held`);
      }),
    );
    const waiter: Waiter = {
      recipe,
      lease,
      abort,
      done: done.then((one) => (waiter.outcome = one)),
      outcome: null,
    };
    waiters.push(waiter);
    await untilQueued("XL4", at + 2);
  }
  const leaving = waiters[random.pick([0, 0, 1, 1, 2])] as Waiter;
  const isEvicted = random.chance(300_000);
  round.note(`${waiters.map(({ recipe }) => recipe).join(", ")} wait, and ${leaving.recipe} leaves`);
  if (isEvicted) await client.delete(`${name}/${leaving.lease.id.toString(16)}`);
  else {
    leaving.abort.abort();
    await untilQueued("XL6", 3);
  }
  // The services watch the waiter's own key; the client notices its loss only when the queue moves.
  if (isEvicted && isService(leaving.recipe))
    await contention.eventually("XL5", () =>
      leaving.outcome === null ? "an evicted waiter still waits" : null,
    );
  await round.sleep(100);
  isFree = true;
  const end = random.pick(["release", "delete", "revoke"] as const);
  if (end === "release") await first.release();
  else if (end === "delete") await client.delete(first.key);
  else await client.revokeLease(first.lease.id, { repeatable: true });
  await contention.eventually("XL1", () =>
    first.signal.aborted ? null : `a holder has not noticed the ${end}`,
  );
  await contention.eventually("XL5", () => {
    const stuck = waiters.find(({ outcome }) => outcome === null);
    return stuck === undefined ? null : `a waiter by ${stuck.recipe} is not granted the free ${name}`;
  });
  for (const waiter of waiters) {
    const outcome = await waiter.done;
    if (waiter !== leaving && outcome.kind !== "ok") throw outcome.error;
  }
  const expected = [0, 1, 2].filter((at) => waiters[at] !== leaving);
  if (order.join() !== expected.join())
    round.fail("XL4", `${name} was granted to the waiters [${order.join()}] instead of [${expected.join()}]`);
}

/** The corners of the services: no lease, an unknown lease, repeated calls, and calls of a former leader. */
export async function checkServices({ round }: Contention, client: Client, text: string): Promise<void> {
  const { campaign, proclaim, resign, leader } = electionService.methods;
  const { lock, unlock } = lockService.methods;
  const name = toBytes(text);
  const expect = (what: string, isTrue: boolean): void => {
    if (!isTrue) round.fail("XL9", `expected that ${what}`);
  };
  const rejects = async (what: string, call: Promise<unknown>, pattern: RegExp): Promise<void> => {
    const outcome = await round.attempt(call);
    if (outcome.kind === "ok") round.fail("XL9", `${what} succeeded`);
    else if (!pattern.test(outcome.error.serverText)) throw outcome.error;
  };
  const current = async (): Promise<string> =>
    Buffer.from((await client.rpc(leader, { name })).kv?.value ?? []).toString();
  await rejects("reading the leader of an empty election", current(), /no leader/);
  await using lease = await client.lease({ ttlSeconds });
  const run = async (value: string) => {
    const response = await client.rpc(campaign, { name, lease: lease.id, value: toBytes(value) });
    if (response.leader === null) throw new ClientError("internal", "a campaign returned no leader");
    return response.leader;
  };
  const former = await run("first");
  const again = await run("second");
  expect("a repeated campaign keeps its position", again.rev === former.rev);
  expect("a repeated campaign changes the value", (await current()) === "second");
  await client.rpc(resign, { leader: former });
  const next = await run("third");
  expect("a new campaign has a higher revision", next.rev > former.rev);
  const value = toBytes("late");
  await rejects(
    "a former leader's proclamation",
    client.rpc(proclaim, { leader: former, value }),
    /not leader/,
  );
  await rejects("a proclamation without a leader", client.rpc(proclaim, { leader: null, value }), /must be/);
  await rejects("a resignation without a leader", client.rpc(resign, { leader: null }), /must be/);
  await client.rpc(resign, { leader: former });
  expect("a former leader cannot depose its successor", (await client.leader(name))?.text() === "third");
  await rejects(
    "a lock on an unknown lease",
    client.rpc(lock, { name, lease: lease.id ^ (1n << 40n) }),
    /not found/,
  );
  await client.rpc(resign, { leader: next });
  const { key } = await client.rpc(lock, { name, lease: 0n });
  const ownLease = (await client.get(key))?.lease ?? 0n;
  expect("a lock without a lease gets one", ownLease !== 0n);
  await client.rpc(unlock, { key });
  expect("unlocking empties the queue", (await client.leader(name)) === null);
  await client.revokeLease(ownLease, { repeatable: true });
}
