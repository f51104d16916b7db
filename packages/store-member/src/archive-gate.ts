/**
 * Keeps the promises of an archive with automatic recovery, at the member that a client calls.
 *
 * 1. A write waits while the archive is too far behind: before the log, and again before its response.
 * 2. No response and no watch shows a long hold (see `long-holds.ts`) before it is archived. The client that has asked for a hold may
 *    learn of it in any of these ways, and at any member.
 */

import { callEnded } from "@quorate/budget";
import { type CancelTimer, OverloadError } from "@quorate/foundation";
import { type CallOptions, indeterminateError, type MemberClock } from "@quorate/member";
import {
  type Command,
  type KeyValue,
  type Operation,
  type OperationResponse,
  type Outcome,
  type RangeRequest,
  type RangeResponse,
  type Response,
  type Result,
  type Store,
  systemPrincipal,
  type TxnRequest,
  type TxnResponse,
  type WatchBatch,
} from "@quorate/store";
import type { StoreCallOptions } from "./auth-calls.ts";
import { findFirstInQueue, takesLongHold } from "./long-holds.ts";
import type { OpenWatch } from "./watch-pump.ts";
import { isEssentialCommand } from "./write-queue.ts";

/** What the gate needs of the archive. Both functions return infinity while the leader does not recover automatically. */
type ArchiveState = {
  /** The longest time that the acknowledged writes which the archive lacks may span. */
  readonly lagMs: number;
  /** A recovery outlasts every hold whose TTL is at most this long. */
  readonly outageLimitMs: number;
  /** The time on the member's clock before which all acknowledged writes are archived. */
  readonly savedUntilMs: () => number;
  /** The last revision that is archived. */
  readonly revision: () => number;
  /** Called when {@link ArchiveGate.wantedIndex} is no longer 0. */
  readonly wake: () => void;
};

export type ArchiveGateDeps = {
  readonly archive: ArchiveState;
  readonly store: Store;
  readonly clock: MemberClock;
  readonly requestTimeoutMs: number;
  /** Reads this member's state, with the cluster's permissions. */
  readonly range: (request: RangeRequest) => Promise<Result<RangeResponse>>;
};

/** The rest of the lag is for the writes in flight, whose outcome would be unknown if their responses waited in vain. */
const admittedShare = 0.9;
/** A write is rejected this long before its timeout, so that the client gets the definite error before it gives up. */
const responseMs = 250;

type Waiter = { readonly isReady: () => boolean; readonly settle: (isReady: boolean) => void };

/** The gate of one member. @internal */
export class ArchiveGate {
  private readonly deps: ArchiveGateDeps;
  private readonly waiters = new Set<Waiter>();
  private awaitedIndex = 0;
  /** Copies of the archive's state. The time is a lower bound. */
  private savedUntilMs = Number.NEGATIVE_INFINITY;
  private archivedRevision = 0;
  /** The revisions that have taken a long hold, and are not archived. */
  private readonly holds = new Set<number>();
  /** This process has not applied the commands up to this revision, so any key on a long lease may be a hold. */
  private loadedRevision: number;

  constructor(deps: ArchiveGateDeps) {
    this.deps = deps;
    this.loadedRevision = deps.store.revision;
    deps.store.onTxn = (request, response) => {
      if (takesLongHold(request, response, this.isLongLease)) this.holds.add(response.revision);
    };
  }

  /** The index up to which callers wait for the archive; 0 if none does. */
  get wantedIndex(): number {
    return this.waiters.size === 0 ? 0 : this.awaitedIndex;
  }

  /** Call it whenever the archive's state may have changed. */
  update(): void {
    this.savedUntilMs = Number.NEGATIVE_INFINITY;
    this.archivedRevision = this.deps.archive.revision();
    for (const revision of this.holds) if (revision <= this.archivedRevision) this.holds.delete(revision);
    for (const waiter of this.waiters) if (waiter.isReady()) waiter.settle(true);
  }

  /** A snapshot has replaced the state. */
  noteRestored(): void {
    this.loadedRevision = this.deps.store.revision;
  }

  stop(): void {
    for (const { settle } of this.waiters) settle(false);
  }

  /** Whether a hold on this lease could outlast a recovery. */
  readonly isLongLease = (id: bigint): boolean =>
    id !== 0n && (this.deps.store.leases.lease(id)?.ttlSeconds ?? 0) * 1000 > this.deps.archive.outageLimitMs;

  isArchived(revision: number): boolean {
    return revision <= this.archivedRevision;
  }

  /** Has the leader upload at once. @throws MemberError `unreachable` at the timeout */
  async untilArchived(revision: number, options: CallOptions = {}): Promise<void> {
    await this.demand(() => this.isArchived(revision), options);
  }

  /** Calls `propose` when the archive allows it. @throws OverloadError if it has not; MemberError */
  write(
    command: Command,
    options: StoreCallOptions,
    propose: (command: Command, options: StoreCallOptions) => Promise<Outcome>,
  ): Promise<Outcome> {
    if (isExempt(command, options)) return propose(command, options);
    const proposed = this.isWithin(admittedShare)
      ? propose(command, options)
      : this.admit(options).then((left) => propose(command, left));
    return proposed.then((outcome) => {
      if (!outcome.ok) return outcome;
      const hold = this.hasHolds ? this.holdOf(command, outcome.response) : 0;
      if (this.isArchived(hold) && this.isWithin(1)) return outcome;
      const isSaved = (): boolean => this.isArchived(hold) && this.isWithin(1);
      return this.demand(isSaved, options).then(() => outcome);
    });
  }

  /** Returns the result of a read when the holds that it shows are archived. @throws MemberError */
  read<Rows extends RangeResponse | TxnResponse>(
    request: RangeRequest | TxnRequest,
    result: Result<Rows>,
    options: CallOptions,
  ): Result<Rows> | Promise<Result<Rows>> {
    if (!result.ok || this.isArchived(result.response.revision)) return result;
    const { response } = result;
    const hold = this.hasHolds ? this.latestHold(response) : 0;
    const first = findFirstInQueue(request, response);
    if (hold === 0 && first === null) return result;
    // A waiter is granted by a release. If that were lost, the former holder could find its key again, and take it for a grant.
    const isGranted = async (): Promise<boolean> => {
      const found = first === null ? null : await this.deps.range(first);
      return found?.ok === true && found.response.kvs.some(({ lease }) => this.isLongLease(lease));
    };
    return isGranted()
      .then((is) => this.untilArchived(is ? response.revision : hold, options))
      .then(() => result);
  }

  /** Makes a watch keep its events back while they show a hold that is not archived. */
  watch(open: OpenWatch, onReady: () => void): OpenWatch {
    let kept: { readonly batch: WatchBatch; readonly hold: number; readonly cancel: () => void } | null =
      null;
    return {
      poll: () => {
        if (kept !== null && !this.isArchived(kept.hold)) return null;
        const batch = kept?.batch ?? open.poll();
        kept = null;
        if (!this.hasHolds || batch?.kind !== "events") return batch;
        const hold = batch.groups.findLast(({ events }) =>
          events.some(({ kv }) => this.isHold(kv)),
        )?.revision;
        if (hold === undefined) return batch;
        const cancel = this.wait(
          () => this.isArchived(hold),
          (isReady) => isReady && onReady(),
        );
        kept = { batch, hold, cancel };
        return null;
      },
      progress: () => (kept === null ? open.progress() : null),
      waitingBytes: () => open.waitingBytes(),
      cancel: () => {
        kept?.cancel();
        open.cancel();
      },
    };
  }

  private get hasHolds(): boolean {
    return this.holds.size > 0 || !this.isArchived(this.loadedRevision);
  }

  private isHold({ modRevision, lease }: KeyValue): boolean {
    if (this.isArchived(modRevision)) return false;
    return modRevision <= this.loadedRevision ? this.isLongLease(lease) : this.holds.has(modRevision);
  }

  /** The revision of the hold that a write takes, or finds when it is repeated; 0 if there is none. */
  private holdOf(command: Command, response: Response): number {
    if (command.kind !== "txn" || response.kind !== "txn") return 0;
    return takesLongHold(command, response, this.isLongLease) ? response.revision : this.latestHold(response);
  }

  /** The revision of the latest hold in a response that is not archived; 0 if there is none. */
  private latestHold(response: OperationResponse): number {
    if (response.kind === "txn")
      return response.responses.reduce((most, inner) => Math.max(most, this.latestHold(inner)), 0);
    if (response.kind !== "range") return 0;
    return response.kvs.reduce((most, kv) => (this.isHold(kv) ? Math.max(most, kv.modRevision) : most), 0);
  }

  private isWithin(shareOfLag: number): boolean {
    const { archive, clock } = this.deps;
    const neededMs = clock.now() - shareOfLag * archive.lagMs;
    return this.savedUntilMs > neededMs || (this.savedUntilMs = archive.savedUntilMs()) > neededMs;
  }

  /** Resolves to the options with the time that is left. @throws OverloadError */
  private async admit(options: StoreCallOptions): Promise<StoreCallOptions> {
    const { archive, clock, requestTimeoutMs } = this.deps;
    const { timeoutMs = requestTimeoutMs } = options;
    const startMs = clock.now();
    const waitMs = Math.max(0, Math.min(timeoutMs, requestTimeoutMs) - responseMs);
    if (!(await this.until(() => this.isWithin(admittedShare), waitMs)))
      throw new OverloadError(
        "busy",
        `the archive is behind, and automatic recovery may lose at most ${archive.lagMs} ms of writes`,
      );
    if (options.account?.isClosed === true) throw callEnded();
    return { ...options, timeoutMs: Math.max(1, timeoutMs - (clock.now() - startMs)) };
  }

  private async demand(isReady: () => boolean, { timeoutMs }: CallOptions): Promise<void> {
    if (!(await this.until(isReady, timeoutMs ?? this.deps.requestTimeoutMs)))
      throw indeterminateError("unreachable", "the result has not reached the archive in time");
  }

  /** Resolves to false at the timeout, or when the member stops. */
  private until(isReady: () => boolean, timeoutMs: number): Promise<boolean> {
    if (isReady()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const giveUp = this.wait(isReady, (result) => {
        cancelTimer();
        resolve(result);
      });
      const cancelTimer: CancelTimer = this.deps.clock.setTimer(giveUp, timeoutMs);
    });
  }

  /** Returns the function that gives up. */
  private wait(isReady: () => boolean, onEnd: (isReady: boolean) => unknown): () => void {
    const waiter: Waiter = {
      isReady,
      settle: (result) => void (this.waiters.delete(waiter) && onEnd(result)),
    };
    this.waiters.add(waiter);
    this.awaitedIndex = this.deps.store.appliedIndex;
    if (this.waiters.size === 1) this.deps.archive.wake();
    return () => waiter.settle(false);
  }
}

/**
 * The cluster's own commands go on, and so do revocations and the calls that release a lock or a registration. If one of those is lost,
 * the hold returns until its TTL ends.
 */
function isExempt(command: Command, { principal, account }: StoreCallOptions): boolean {
  if (principal === systemPrincipal || isEssentialCommand(command)) return true;
  if (account?.isEssential !== true) return false;
  return command.kind === "delete-range" || (command.kind === "txn" && !hasPut(command));
}

function hasPut(operation: Operation): boolean {
  if (operation.kind !== "txn") return operation.kind === "put";
  return operation.success.some(hasPut) || operation.failure.some(hasPut);
}
