/**
 * Limits how many keys one client puts into queues at once, over all names.
 */

import { type Clock, Deadline } from "@quorate/foundation";
import { onAbort } from "../abort.ts";
import { ClientError } from "../client-error.ts";
import { withinText } from "./call-failure.ts";
import { canceledError } from "./endpoint.ts";

/** Enough for efficient batches, and served within a small part of a TTL. */
const enteringMax = 256;

/**
 * Admits a limited number of queue entries at a time, and makes the others wait.
 *
 * A request's timeout and a lease's TTL run from the moment when they are sent. In a burst of thousands, both would run out in this
 * process's own queues, and so would the renewals of what it already holds. So the rest of a burst waits here, without a lease.
 */
export class EntryWindow {
  private readonly clock: Clock;
  private readonly waiting = new Set<() => void>();
  private entering = 0;
  private respondedMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Takes room if there is any. */
  tryToEnter(): boolean {
    if (this.entering >= enteringMax) return false;
    this.entering++;
    return true;
  }

  /**
   * Waits for room, and resolves to what is left of the timeout. The timeout begins anew with each response to an earlier
   * request, so only an outage uses it up. Throws ClientError `timeout`, `canceled`.
   */
  enter(timeoutMs: number, signal: AbortSignal): Promise<number> {
    const { clock } = this;
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    const leftMs = (): number =>
      Math.max(deadline.leftMs(), timeoutMs - deadline.runningMsSince(this.respondedMs));
    const admit = (): void => resolve(Number.isFinite(timeoutMs) ? leftMs() : timeoutMs);
    const fail = (error: ClientError): unknown => this.waiting.delete(admit) && reject(error);
    const check = (): void => {
      const text = `the cluster has not responded to this client's earlier requests ${withinText(timeoutMs)}`;
      if (leftMs() >= 1) deadline = new Deadline(clock, leftMs(), check);
      else fail(new ClientError("timeout", text, { isTransient: true }));
    };
    let deadline = new Deadline(clock, timeoutMs, check);
    this.waiting.add(admit);
    const forget = onAbort(signal, () => fail(canceledError(signal, null)));
    return promise.finally(() => {
      deadline.cancel();
      forget();
    });
  }

  /** Passes the room to the request that has waited longest. */
  leave(hasResponse: boolean): void {
    if (hasResponse) this.respondedMs = this.clock.now();
    const [admit] = this.waiting;
    if (admit === undefined) this.entering--;
    else if (this.waiting.delete(admit)) admit();
  }
}
