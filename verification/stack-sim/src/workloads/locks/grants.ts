/**
 * What a healed cluster grants: its share to a replica whose tasks are impatient, and the whole TTL to each holder. The
 * scripts use a fresh name, and throw ClientError if a call fails unexpectedly, so that they can be repeated.
 */

import type { Client, Hold } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { driftShare } from "./holders.ts";

type Limits = { readonly waitMs?: number; readonly signal?: AbortSignal };
type Run = (client: Client, work: (hold: Hold) => unknown, limits?: Limits) => Promise<unknown>;

/** Draws a lock or a semaphore with one permit. */
function drawPrimitive({ random }: Round, name: string, ttlSeconds: number): Run {
  return random.chance(500_000)
    ? (client, work, limits) => client.withLock(name, work, { ttlSeconds, ...limits })
    : (client, work, limits) => client.semaphore("pool", { limit: 1, ttlSeconds }).run(work, limits);
}

/** A replica gets more requests than can be served, and each gives up soon. It takes turns with a patient replica. */
export async function checkImpatience(round: Round, name: string): Promise<void> {
  const { random } = round;
  const run = drawPrimitive(round, name, 120);
  const options = { coordination: { prefix: `${name}/` } };
  await using web = round.holder(round.startApplication("web"), options);
  await using worker = round.holder(round.startApplication("worker"), options);
  const startMs = round.nowMs;
  for (const client of [web, worker]) await run(client, () => undefined);
  // Work outlasts the requests to the store, however slow the network is.
  const workMs = 100 + Math.ceil(round.nowMs - startMs);
  const waitMs = Math.ceil(workMs * random.pick([0.4, 0.5, 1.5, 3]));
  const usesSignal = random.chance(500_000);
  const grants = { web: 0, worker: 0 };
  const errors: Error[] = [];
  const [warmUpRounds, rounds] = [6, 22];
  let elapsedRounds = 0;
  const request = async (who: keyof typeof grants, limits: Limits): Promise<void> => {
    const work = (): Promise<void> => {
      if (elapsedRounds >= warmUpRounds) grants[who]++;
      return round.sleep(workMs);
    };
    const outcome = await round.attempt(run(who === "web" ? web : worker, work, limits));
    if (outcome.kind !== "ok" && !["lock-timeout", "busy", "canceled"].includes(outcome.error.code))
      errors.push(outcome.error);
  };
  const isRunning = (): boolean => elapsedRounds < rounds && errors.length === 0;
  const loop = async (): Promise<void> => {
    while (isRunning()) await request("worker", {});
  };
  // With two patient tasks, a place reaches the front only if it lasts for a whole hold.
  const tasks = [loop(), loop()];
  for (; isRunning(); elapsedRounds += 1 / 8) {
    const abort = new AbortController();
    if (usesSignal) tasks.push(round.sleep(waitMs).then(() => abort.abort()));
    tasks.push(request("web", usesSignal ? { signal: abort.signal } : { waitMs }));
    await round.sleep(workMs / 8);
  }
  await Promise.all(tasks);
  if (errors[0] !== undefined) throw errors[0];
  round.mark("impatient tasks served");
  if (Math.min(grants.web, grants.worker) < Math.max(1, (grants.web + grants.worker) / 5))
    round.fail(
      "XL10",
      `impatient tasks got ${grants.web} grants of ${name}, and a patient one ${grants.worker}`,
    );
}

/** A holder dies at its grant, which it has waited for or which follows an earlier one. Nobody enters within the TTL. */
export async function checkWholeTtl(round: Round, name: string): Promise<void> {
  const ttlMs = 6000;
  const run = drawPrimitive(round, name, ttlMs / 1000);
  const options = { coordination: { prefix: `${name}/` } };
  const holder = round.holder(round.startApplication("holder"), options);
  await using rival = round.holder(round.startApplication("rival"), options);
  const granted = Promise.withResolvers<void>();
  const die = (): void => {
    holder.destroy();
    granted.resolve();
  };
  const request = (): void => void run(holder, die).catch(granted.reject);
  const outcome = round.attempt(granted.promise);
  // Just before a regular renewal, the most of the TTL is used up.
  const delayMs = ttlMs * 0.28;
  let freeMs = 0;
  if (round.random.chance(500_000)) {
    await run(holder, () => undefined);
    await round.sleep(delayMs);
    freeMs = round.nowMs;
    request();
  } else
    await run(rival, async () => {
      request();
      await round.sleep(delayMs);
      freeMs = round.nowMs;
    });
  await outcome;
  await granted.promise;
  await run(rival, () => {
    const heldMs = round.nowMs - freeMs;
    if (heldMs < ttlMs * (1 - driftShare) - 100)
      round.fail(
        "XL11",
        `${name} passed on ${Math.round(heldMs)} ms after a grant with a TTL of ${ttlMs} ms`,
      );
  });
  round.mark("whole TTL checked");
}
