/**
 * The application's background work. Timers stand for the real work, and each step prints one line of JSON.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { Hold, JobContext } from "quorate/client";

/** A missed heartbeat does no harm, so this job runs at most once. */
export function sendHeartbeat({ slot }: JobContext): void {
  log("heartbeat", { slot });
}

/** This job runs at least once. A real one would give `slot` to the payment service as its idempotency key. */
export async function bill({ slot, attempt, signal }: JobContext): Promise<void> {
  log("billing-started", { slot, attempt });
  await sleep(200, undefined, { signal });
  log("billing-finished", { slot, attempt });
}

/** Runs on one replica until its signal is aborted. */
export async function consumeQueue({ signal, fencingToken, throwIfLost }: Hold): Promise<void> {
  for (;;) {
    // After a pause of the process, this loop can resume before the signal's timer has fired.
    throwIfLost();
    log("consuming", { fencingToken });
    await sleep(1000, undefined, { signal });
  }
}

function log(event: string, fields: object): void {
  console.log(JSON.stringify({ time: new Date(), event, ...fields }));
}
