/**
 * Sends the additions of a client's counters to `quorate.counters.Counters`. Those that arise together share a call, and so a log entry.
 */

import { type Addition, type AdditionResult, countersService } from "@quorate/etcd-api";
import type { Caller } from "@quorate/etcd-client/caller";
import { ClientError, toClientError } from "@quorate/etcd-client/error";
import { revisionOf } from "@quorate/etcd-client/operation";
import { additionsMax } from "@quorate/foundation";

/** The result of an addition, and the revision of its call. Null if the call was rejected without effect, and a comparison may do better. */
type Sent = { readonly result: AdditionResult; readonly revision: number } | null;
type Queued = Addition & { readonly sent: PromiseWithResolvers<Sent> };

/** How long additions wait for an earlier call, which may be stuck. */
const waitMsMax = 10;
/** How long a server is assumed to lack the service. It may be upgraded. */
const missingMs = 60_000;

/** Collects additions to counters, and sends those that wait in one call. Each counter has one addition here at most. */
export class AdditionBatcher {
  private readonly caller: Caller;
  private queue: Queued[] = [];
  private inFlight = 0;
  private cancelWait: (() => void) | null = null;
  private missingUntilMs = Number.NEGATIVE_INFINITY;

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /** False for etcd, once it has rejected a call. */
  get isAvailable(): boolean {
    return this.caller.settings.clock.now() >= this.missingUntilMs;
  }

  /** Adds to a key. A call with an unknown outcome is never repeated. Throws ClientError. */
  add(key: Uint8Array, amount: number): Promise<Sent> {
    const sent = Promise.withResolvers<Sent>();
    if (this.queue.push({ key, amount, sent }) > 1) return sent.promise;
    if (this.inFlight > 0)
      this.cancelWait = this.caller.settings.clock.setTimer(() => this.flush(), waitMsMax);
    // Not queueMicrotask, which fake timers replace.
    else void Promise.resolve().then(() => this.flush());
    return sent.promise;
  }

  private flush(): void {
    const { queue } = this;
    this.queue = [];
    this.cancelWait?.();
    this.cancelWait = null;
    for (let at = 0; at < queue.length; at += additionsMax)
      void this.send(queue.slice(at, at + additionsMax));
  }

  private async send(additions: readonly Queued[]): Promise<void> {
    const { caller } = this;
    this.inFlight++;
    try {
      const { header, results } = await caller.unary(countersService.methods.add, { additions });
      if (results.length !== additions.length)
        throw new ClientError("internal", `${results.length} results for ${additions.length} additions`, {
          outcome: "unknown",
        });
      const revision = revisionOf(header);
      for (const [at, result] of results.entries()) additions[at]?.sent.resolve({ result, revision });
    } catch (cause) {
      const error = toClientError(cause);
      if (error.code === "unimplemented") this.missingUntilMs = caller.settings.clock.now() + missingMs;
      // The reason may concern only one of the counters.
      const mayCompare = error.outcome === "refused" && !error.isTransient;
      for (const { sent } of additions)
        if (mayCompare) sent.resolve(null);
        else sent.reject(error);
    }
    this.inFlight--;
    this.flush();
  }
}
