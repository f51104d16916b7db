/**
 * The two ways to consume a watch: as batches of events, or as the server's responses.
 */

import type { WatchCreateRequest, WatchResponse } from "@quorate/etcd-api";
import type { Caller } from "../calls/caller.ts";
import type { ClientError } from "../client-error.ts";
import type { Subscription, WatchBatch, WatchEvent, WatchOptions } from "./subscription.ts";
import type { WatchHub } from "./watch-hub.ts";

/**
 * A watch. Iterate over it for batches, or over {@link Watch.events} for single events, with one reader at a time.
 * Leaving the loop closes it. The watch resumes after interruptions without losing or repeating events; any error that
 * it throws is final.
 */
export class Watch implements AsyncIterable<WatchBatch>, AsyncDisposable {
  private readonly hub: WatchHub;
  private readonly subscription: Subscription;
  private readonly signal: AbortSignal | undefined;
  private readonly abort = (): void => this.close();

  constructor(hub: WatchHub, options: WatchOptions) {
    this.hub = hub;
    this.subscription = hub.subscribe(options);
    this.signal = options.signal;
    if (this.signal?.aborted) this.close();
    else this.signal?.addEventListener("abort", this.abort);
  }

  /**
   * Resolves to the first watched revision once a server has confirmed the watch. No later event is missed. Rejects
   * with ClientError if the watch fails first.
   */
  get started(): Promise<number> {
    return this.subscription.started;
  }

  /** The first revision that has not been received yet; 0 before it has started without a `startRevision`. */
  get nextRevision(): number {
    return this.subscription.nextRevision;
  }

  /** An object that stays the same for as long as one stream serves the watch without a break; null while none does. @internal */
  get session(): object | null {
    return this.hub.sessionOf(this.subscription);
  }

  /** Whether the server of this session is known to report positions reliably. The first call begins to find out. @internal */
  canReportPosition(): boolean {
    return this.hub.canReportPositions();
  }

  /** Requests a `progress` batch for this watch alone. None arrives unless {@link canReportPosition}, nor while any watch lags. @internal */
  requestPosition(): void {
    this.hub.requestPosition(this.subscription);
  }

  /** Closes the watch. A loop over it ends without an error. */
  close(): void {
    this.signal?.removeEventListener("abort", this.abort);
    this.hub.unsubscribe(this.subscription);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  [Symbol.asyncIterator](): AsyncIterator<WatchBatch, undefined, undefined> {
    this.hub.noteReader(this.subscription);
    return {
      next: async () => {
        try {
          const result = await this.subscription.next();
          if (result.done === true) this.close();
          return result;
        } catch (error) {
          this.close();
          throw error;
        }
      },
      return: async () => {
        this.close();
        return { done: true, value: undefined };
      },
    };
  }

  /** Yields single events. Progress and gaps are omitted, so do not combine this with `onCompacted: "restart"`. */
  async *events(): AsyncGenerator<WatchEvent, void, undefined> {
    for await (const { events } of this) yield* events;
  }
}

/** Options of `Client.watchResponses`. */
export type WatchResponsesOptions = {
  /** Closes the watch without an error. */
  readonly signal?: AbortSignal;
  /** Called once for each interruption, with the error that ended the stream. The watch then resumes automatically. */
  readonly onInterrupted?: (error: ClientError) => void;
};

/** Implements `Client.watchResponses`. */
export async function* watchResponses(
  caller: Caller,
  hub: WatchHub,
  request: WatchCreateRequest,
  { signal = new AbortController().signal, onInterrupted = () => undefined }: WatchResponsesOptions,
): AsyncGenerator<WatchResponse, void, undefined> {
  await caller.connectOnce({ signal }).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
  if (signal.aborted) return;
  const options = { key: request.key, startRevision: request.startRevision, signal };
  const subscription = hub.subscribe(options, { request, onInterrupted });
  const close = (): void => hub.unsubscribe(subscription);
  signal.addEventListener("abort", close);
  try {
    for (;;) {
      const response = (await subscription.next()).value?.response;
      if (response === undefined) return;
      yield response;
      if (response.canceled) return;
    }
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}
