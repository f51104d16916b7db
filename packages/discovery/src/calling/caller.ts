/**
 * A call to a service: instance selection, timeout, and retry on another instance.
 *
 * Retries draw on a budget that calls replenish, so a failing service does not get twice the load of a healthy one.
 */

import { ClientError, type Random, waitDeadlineClock } from "@quorate/client";
import { backoffMs, type Clock, pause, timerMsMax } from "@quorate/foundation";
import type { ServiceInstance } from "../instance.ts";
import type { Chooser } from "./chooser.ts";
import { wasNeverSent } from "./outcome.ts";
import type { Target } from "./target.ts";

/** Options of a call. */
export type CallOptions<T = unknown> = {
  /**
   * Allows a retry after any failure. The earlier attempt may still take effect after the call has returned, so set it for a write only if
   * that cannot undo a later one. Default: true for a `fetch` with GET, HEAD, OPTIONS or TRACE. Other calls are retried only if the instance
   * certainly never received them.
   */
  readonly isIdempotent?: boolean;
  /** Timeout of each attempt; default: the service's. Infinity: no limit. */
  readonly timeoutMs?: number;
  /** Maximum number of attempts; default 3. */
  readonly triesMax?: number;
  /** Cancels the call. */
  readonly signal?: AbortSignal;
  /**
   * Selects the errors that count against the instance and permit a retry. Others are rethrown. Default: all errors.
   */
  readonly isFault?: (error: unknown) => boolean;
  /**
   * Selects the responses that count as failures, such as 503. If all attempts fail, the last response is returned.
   * Default: none.
   */
  readonly isFailure?: (answer: T) => boolean;
};

/** The work of a call against one instance. The signal is aborted on timeout or cancellation. */
export type Work<T> = (instance: ServiceInstance, signal: AbortSignal) => T | Promise<T>;

/** The dependencies of a {@link ServiceCaller}. */
export type CallerDeps = {
  readonly service: string;
  readonly chooser: Chooser;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly random: Random;
};

const triesMaxDefault = 3;
/** The retry budget grows by this much with each call … */
const budgetShare = 0.2;
/** … up to this limit, which serves infrequent callers. */
const budgetMax = 10;
const retryBackoff = { firstMs: 25, maxMs: 250, jitter: 1 };

/** The result of an attempt: a value, or an error that is not the instance's fault. */
type AttemptResult<T> = { readonly value: T } | { readonly thrown: unknown };

/** A response that counts as a failure. */
class FailedResponse extends Error {
  readonly answer: unknown;

  constructor(answer: unknown) {
    super("the response counts as a failure");
    this.answer = answer;
  }
}

/** Makes the calls to one service. */
export class ServiceCaller {
  private readonly deps: CallerDeps;
  private budget = budgetMax;

  constructor(deps: CallerDeps) {
    this.deps = deps;
  }

  /** Throws the last attempt's error, or ClientError `unavailable` (no instance), `timeout` or `canceled`. */
  async call<T>(work: Work<T>, options: CallOptions<T>): Promise<T> {
    const { triesMax = triesMaxDefault, signal, isIdempotent = false } = options;
    const { clock, random } = this.deps;
    const tried = new Set<Target>();
    this.budget = Math.min(budgetMax, this.budget + budgetShare);
    for (let tries = 1; ; tries += 1) {
      let result: AttemptResult<T>;
      try {
        result = await this.try(work, options, tried);
      } catch (error) {
        // The first retry of a call that no instance has received adds no load.
        const cost = tries === 1 && wasNeverSent(error) ? 0 : 1;
        const isAllowed =
          signal?.aborted !== true && tried.size > 0 && tries < triesMax && this.budget >= cost;
        if (isAllowed && (isIdempotent || wasNeverSent(error))) {
          this.budget -= cost;
          const waitMs = backoffMs(tries, retryBackoff, random);
          await pause(clock, waitMs, signal ?? new AbortController().signal);
          continue;
        }
        if (error instanceof FailedResponse) return error.answer as T;
        throw error;
      }
      if ("thrown" in result) throw result.thrown;
      return result.value;
    }
  }

  private async try<T>(
    work: Work<T>,
    options: CallOptions<T>,
    tried: Set<Target>,
  ): Promise<AttemptResult<T>> {
    const { signal, isFault = () => true, isFailure = () => false } = options;
    if (signal?.aborted === true) throw canceled(signal);
    const target = this.deps.chooser.pick(tried);
    if (target === null) throw nobodyToCall(this.deps.service);
    tried.add(target);
    const { instance } = target;
    const timeoutMs = options.timeoutMs ?? this.deps.timeoutMs;
    return target.run(async () => {
      // The signal is not aborted on return, because a response body may still be read.
      const attempt = new AbortController();
      const interrupted = Promise.withResolvers<never>();
      const interrupt = (reason?: unknown): void => {
        interrupted.reject(reason);
        attempt.abort(reason);
      };
      const cancel = (): void => interrupt(signal?.reason);
      const cancelTimer = waitDeadlineClock(this.deps.clock).setTimer(
        () => interrupt(),
        Math.min(timeoutMs, timerMsMax),
      );
      signal?.addEventListener("abort", cancel);
      try {
        const value = await Promise.race([
          interrupted.promise,
          (async () => work(instance, attempt.signal))(),
        ]);
        if (isFailure(value)) throw new FailedResponse(value);
        return { value };
      } catch (error) {
        if (signal?.aborted === true) return { thrown: canceled(signal) };
        if (attempt.signal.aborted) throw tooLate(instance, timeoutMs);
        if (error instanceof FailedResponse || isFault(error)) throw error;
        return { thrown: error };
      } finally {
        cancelTimer();
        signal?.removeEventListener("abort", cancel);
      }
    });
  }
}

function canceled(signal: AbortSignal): ClientError {
  return new ClientError("canceled", "canceled by the caller", { outcome: "unknown", cause: signal.reason });
}

function tooLate({ id, host }: ServiceInstance, timeoutMs: number): ClientError {
  const text = `${id} (${host}) did not respond within ${Math.max(0, timeoutMs)} ms`;
  return new ClientError("timeout", text, { outcome: "unknown", isTransient: true });
}

/** The error for a service without an available instance. */
export function nobodyToCall(service: string): ClientError {
  return new ClientError("unavailable", `no instance of ${service} is offered`, { isTransient: true });
}
