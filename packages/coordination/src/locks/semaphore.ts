/**
 * A fair, weighted semaphore.
 */

import { checkFunction, checkInteger, checkOptions, type Rules } from "@quorate/etcd-client/arguments";
import { range } from "@quorate/etcd-client/kv";
import { type LockMessage, traceAcquire } from "@quorate/foundation/operation-trace";
import type { Coordinator } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { readRequests, type SemaphoreRequest } from "../key-layout.ts";
import { type AcquireOptions, type Permit, PermitSource } from "./permit.ts";
import { runScoped } from "./scoped-work.ts";

/** Options of `semaphore`. */
export type SemaphoreOptions = {
  /**
   * The number of permits, for all replicas together. While replicas use different limits, the lowest limit among the holders
   * applies.
   */
  readonly limit: number;
  /**
   * How long permits stay taken after their replica has died. A running replica renews its permits for as long as it needs them.
   * Default: `coordination.ttlSeconds`, which is 10.
   */
  readonly ttlSeconds?: number;
};

const optionNames: Rules<SemaphoreOptions> = { limit: true, ttlSeconds: true };

/**
 * A semaphore that grants requests in the order of their arrival, so that a heavy one is not starved by light ones. A
 * client with a long or overloaded queue takes turns with the others.
 */
export class Semaphore {
  /** The semaphore's name. */
  readonly name: string;
  /** The number of permits. */
  readonly limit: number;
  private readonly coordinator: Coordinator;
  private readonly permits: PermitSource;
  private readonly message: LockMessage;

  /** Use `client.semaphore`. */
  constructor(coordinator: Coordinator, name: string, options: SemaphoreOptions) {
    const limit = checkInteger("the option limit", options?.limit, 1);
    checkOptions("semaphore", options, optionNames);
    const ttlSeconds = coordinator.ttlSeconds(options.ttlSeconds);
    this.permits = new PermitSource(coordinator, name, { kind: "semaphore", limit, ttlSeconds });
    this.name = name;
    this.limit = limit;
    this.coordinator = coordinator;
    this.message = { kind: "semaphore", names: [name] };
  }

  /**
   * Waits for permits, which you must release. Closing the client aborts their signal, and waits up to one TTL for the release. Permits are not reentrant.
   * @throws {ClientError} `busy` after `waitMs`, or `no-quorum`, `canceled`, `closed` or `invalid`.
   */
  acquire(options: AcquireOptions = {}): Promise<Permit> {
    return traceAcquire(this.message, async () => (await this.permits.take(options, null)).permit);
  }

  /**
   * Runs `work` with permits, and releases them afterwards. Rejects with the error of `work`, or as `acquire` does. Rejects with
   * `lost` if the permits were lost before `work` ended, because another holder may have run at the same time. If `work` has
   * thrown too, its error is the `cause`.
   */
  async run<Result>(
    work: (permit: Permit) => Result | Promise<Result>,
    options: AcquireOptions = {},
  ): Promise<Result> {
    checkFunction("the work of a semaphore", work);
    return runScoped(
      this.coordinator.shutdown,
      this.permits.subject,
      this.message,
      (scope) => this.permits.take(options, scope),
      work,
    );
  }

  /**
   * Lists the requests of all replicas, oldest first. Requests that still wait in this process's memory come last. Throws
   * ClientError `no-quorum`.
   */
  async requests(): Promise<readonly SemaphoreRequest[]> {
    const { caller, replica } = this.coordinator;
    try {
      const { keyValues } = await range(caller, { prefix: this.permits.prefix }, {});
      const waiting = this.permits.queue?.local.placeless() ?? [];
      return [
        ...readRequests(keyValues),
        ...waiting.map(({ weight }) => ({ replica, weight, fencingToken: 0, isHeld: false })),
      ];
    } catch (error) {
      throw explain(error, this.permits.subject);
    }
  }
}
