/**
 * A caller's state for one instance: its circuit breaker and the calls sent to it.
 */

import {
  CircuitState,
  ConsecutiveBreaker,
  CountBreaker,
  circuitBreaker,
  handleAll,
  type IBreaker,
} from "cockatiel";
import type { ServiceInstance } from "../instance.ts";

/** This many consecutive failures, … */
const failuresMax = 5;
/** … or this share of so many calls, and the instance gets none for a while. */
const failureShare = { threshold: 0.49, size: 40, minimumNumberOfCalls: 20 };

/** A target's callbacks. */
export type TargetOwner = {
  /** Whether one more instance may be left out. */
  mayEject(): boolean;
  onEject(target: Target): void;
  onRestore(target: Target): void;
};

/** The destination of calls to one incarnation of an instance. */
export class Target {
  instance: ServiceInstance;
  /** Calls in flight. */
  pending = 0;
  /** When the target was last picked, by the monotonic clock. */
  lastPickMs = Number.NEGATIVE_INFINITY;
  /** Its place in the smooth weighted order. */
  credit = 0;
  /** Until when it gets no calls; 0: it gets them. Then one call tries it. */
  ejectedUntilMs = 0;
  private readonly breaker;

  constructor(instance: ServiceInstance, owner: TargetOwner) {
    this.instance = instance;
    this.breaker = circuitBreaker(handleAll, {
      // The owner decides when to retry, by the monotonic clock, because the breaker's own timer uses the wall clock.
      halfOpenAfter: Number.NEGATIVE_INFINITY,
      breaker: new FailureCount(() => owner.mayEject()),
    });
    this.breaker.onBreak(() => owner.onEject(this));
    this.breaker.onReset(() => owner.onRestore(this));
  }

  /** Whether calls failed there so often that only one at a time may try it. */
  get isEjected(): boolean {
    return this.breaker.state !== CircuitState.Closed;
  }

  /** Whether that trial call is in flight. */
  get isOnTrial(): boolean {
    return this.breaker.state === CircuitState.HalfOpen;
  }

  /** Runs a call and records its outcome. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    this.pending += 1;
    try {
      return await this.breaker.execute(work);
    } finally {
      this.pending -= 1;
    }
  }
}

/** Opens for failures in a row, and for a share of many. */
class FailureCount implements IBreaker {
  private readonly inRow = new ConsecutiveBreaker(failuresMax);
  private readonly share = new CountBreaker(failureShare);
  private readonly mayOpen: () => boolean;

  constructor(mayOpen: () => boolean) {
    this.mayOpen = mayOpen;
  }

  get state(): unknown {
    return [this.inRow.state, this.share.state];
  }

  success(state: CircuitState): void {
    this.inRow.success();
    this.share.success(state);
  }

  failure(state: CircuitState): boolean {
    const isRow = this.inRow.failure();
    const isShare = this.share.failure(state);
    return (isRow || isShare) && this.mayOpen();
  }
}
