/**
 * Writes one replica's commands to the log, in the order of the calls. All commands that wait form the next batch.
 *
 * A batch enters the log at most once. Within an epoch, it always has the same key, which must not exist. And a replica knows of a later
 * epoch only when it has applied the earlier one, and so knows whether the batch is in it.
 */

import { pause, setDeadline } from "@quorate/foundation";
import {
  type Batch,
  clockSkewMsMax,
  decodeOutcomes,
  encodeBatch,
  type MachineOutcome,
  outcomeLifetimeMs,
} from "@quorate/machine";
import { onAbort } from "../../abort.ts";
import { retryDelayMs } from "../../backoff.ts";
import { withinText } from "../../calls/call-failure.ts";
import type { InnerOptions } from "../../calls/caller.ts";
import { canceledError } from "../../calls/endpoint.ts";
import { waitTimeout } from "../../calls/within.ts";
import { asUnknown, ClientError, toClientError } from "../../client-error.ts";
import { op } from "../../keys/operation.ts";
import { beginTxn, compare } from "../../keys/txn.ts";
import { ClusterClock } from "./cluster-clock.ts";
import type { LocalState } from "./local-state.ts";
import type { LogFollower } from "./log-follower.ts";
import { type MachineContext, mayPass } from "./machine-context.ts";
import { epochPrefix, machineKeys } from "./machine-layout.ts";
import type { RunningReplicas } from "./running-replicas.ts";

/** A command that is encoded, and the limits of its call. */
export type Proposal = {
  readonly name: string;
  readonly id: string | undefined;
  readonly bytes: Uint8Array;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
};

/** Returns an error to reject a command, a text to make it wait for that reason, or null to let it be written. */
export type Admission = (proposal: Proposal, state: LocalState) => ClientError | string | null;

type Call = Proposal & {
  /** Whether the command is in a batch that may be in the log. */
  isSent: boolean;
  /** Whether the list of replicas was confirmed after the call. */
  knowsReplicas: boolean;
  readonly settle: (result: MachineOutcome | ClientError) => void;
};

/** A batch that may be in the log. */
type SentBatch = {
  readonly serial: number;
  readonly calls: readonly Call[];
  /** The head's ID, epoch and version. */
  readonly era: string;
  /** The earliest time that the batch has carried. */
  stampMs: number;
  /** Whether any write of the batch may have succeeded. */
  mayBeWritten: boolean;
};

const batchBytesMax = 256 * 1024;
const batchCommandsMax = 1_000;
const callsMax = 100_000;
const pendingBytesMax = 256 * 1024 * 1024;
/** The promises, closures and timer of a call. */
const callOverheadBytes = 3_400;

/** See the top of this file. */
export class Proposer {
  private readonly context: MachineContext;
  private readonly follower: LogFollower;
  private readonly replicas: RunningReplicas;
  private readonly admit: Admission;
  private readonly clusterClock: ClusterClock;
  /** The calls that have no result, oldest first. */
  private readonly calls = new Set<Call>();
  private pendingBytes = 0;
  private sent: SentBatch | null = null;
  private serial = 0;
  private isWorking = false;
  /** What the commands wait for, if not for the store. */
  private obstacle: ClientError | null = null;
  /** Since when this replica's clock has seemed too far ahead, by the monotonic clock. */
  private doubtsClockSinceMs: number | null = null;

  constructor(context: MachineContext, follower: LogFollower, replicas: RunningReplicas, admit: Admission) {
    this.context = context;
    this.follower = follower;
    this.replicas = replicas;
    this.admit = admit;
    this.clusterClock = new ClusterClock(context);
    onAbort(context.serving, () => this.fail(this.calls, toClientError(context.serving.reason)));
  }

  get isIdle(): boolean {
    return this.calls.size === 0;
  }

  /** Resolves when this replica has applied the command. Throws ClientError. */
  propose(proposal: Proposal): Promise<MachineOutcome> {
    const { coordinator, subject } = this.context;
    const { timeoutMs, signal, bytes } = proposal;
    if (signal?.aborted) throw canceledError(signal, null);
    if (this.calls.size >= callsMax || this.pendingBytes >= pendingBytesMax)
      throw new ClientError("busy", `${this.calls.size} commands of ${subject} are waiting`, {
        isTransient: true,
      });
    // The call keeps its input too. A machine that has filled the budget must still take the command that shrinks it.
    const heapBytes = callOverheadBytes + 2 * bytes.length;
    if (this.isIdle) coordinator.budget.add(heapBytes);
    else coordinator.budget.take(heapBytes, `another command of ${subject}`);
    this.context.pendingHeapBytes += heapBytes;
    return new Promise((resolve, reject) => {
      const settle = (result: MachineOutcome | ClientError): void => {
        if (!this.calls.delete(call)) return;
        this.pendingBytes -= bytes.length;
        this.context.pendingHeapBytes -= heapBytes;
        coordinator.budget.add(-heapBytes);
        cancelTimer?.();
        forget();
        if (result instanceof ClientError) reject(call.isSent ? asUnknown(result) : result);
        else resolve(result);
        if (this.isIdle) this.context.notify();
      };
      const call: Call = { ...proposal, isSent: false, knowsReplicas: false, settle };
      const expire = (): void =>
        settle(
          this.obstacle ??
            waitTimeout(`no outcome of ${call.name} ${withinText(timeoutMs)}`, coordinator.caller.balancer),
        );
      const cancelTimer = Number.isFinite(timeoutMs)
        ? setDeadline(coordinator.clock, expire, timeoutMs)
        : null;
      const forget = onAbort(signal, () => settle(canceledError(signal ?? null, null)));
      this.calls.add(call);
      this.pendingBytes += bytes.length;
      if (!this.isWorking) void this.work();
    });
  }

  /** Called for each batch that this replica applies. */
  noteBatch(
    { proposer, serial }: Pick<Batch, "proposer" | "serial">,
    outcomes: readonly MachineOutcome[],
  ): void {
    const { sent } = this;
    if (proposer !== this.replicas.proposer || serial !== sent?.serial) return;
    this.sent = null;
    for (const [at, outcome] of outcomes.entries()) sent.calls[at]?.settle(outcome);
  }

  /** Called when the state was loaded, perhaps from a checkpoint that contains the batch in flight. */
  noteLoad({ runner: { ledger } }: LocalState): void {
    const { sent } = this;
    if (sent === null) return;
    const row = ledger.lastBatchOf(this.replicas.proposer);
    if (row?.check === sent.serial)
      this.noteBatch({ proposer: row.key, serial: row.check }, decodeOutcomes(row.outcome));
    else if (ledger.nowMs - sent.stampMs > outcomeLifetimeMs) {
      const text = "this replica has lagged for so long that the outcome of the command is forgotten";
      this.fail(sent.calls, new ClientError("timeout", text));
    }
  }

  private fail(calls: Iterable<Call>, error: ClientError): void {
    for (const call of calls) call.settle(error);
  }

  private async work(): Promise<void> {
    const { context } = this;
    const { clock, random } = context.coordinator;
    this.isWorking = true;
    for (let failures = 0; !this.isIdle;) {
      // The callers whose commands have just ended propose their next ones meanwhile.
      await context.nextIteration();
      try {
        await this.step();
        failures = 0;
      } catch (cause) {
        const error = toClientError(cause);
        const affected = this.sent?.calls ?? this.calls;
        this.withdrawUnwritten();
        if (mayPass(error)) await pause(clock, retryDelayMs(++failures, random), context.serving);
        else this.fail(affected, error);
      }
    }
    this.isWorking = false;
    this.doubtsClockSinceMs = null;
    this.obstacle = null;
  }

  private async step(): Promise<void> {
    const { follower } = this;
    const { state } = follower;
    if (state === null || !follower.isFollowing) return follower.sync();
    const era = `${state.head.id} ${state.head.epoch} ${state.head.version}`;
    if (
      this.sent !== null &&
      (this.sent.era !== era || !this.sent.calls.some((call) => this.calls.has(call)))
    )
      this.withdraw(this.sent);
    const agreedMs = this.replicas.stampMs();
    this.obstacle = this.findObstacle(state, agreedMs);
    if (agreedMs === null || this.obstacle !== null) return this.awaitNews();
    const stampMs = this.clusterClock.limit(agreedMs);
    if (stampMs === null) return this.clusterClock.check();
    this.sent ??= this.collect(state, era, stampMs);
    const { sent } = this;
    if (sent === null) return this.obstacle === null ? this.confirmReplicas() : this.awaitNews();
    const revision = await this.write(state, sent, stampMs);
    if (revision !== null) await follower.reach(revision);
    if (this.sent !== sent) return;
    this.withdrawUnwritten();
    await Promise.all([follower.sync(), this.confirmReplicas()]);
  }

  private async confirmReplicas(): Promise<void> {
    if (this.isIdle) return;
    const calls = [...this.calls];
    await this.replicas.mirror.sync(this.context.coordinator.caller.settings.requestTimeoutMs);
    for (const call of calls) call.knowsReplicas = true;
  }

  /** Waits for the next change of the state or the replicas. A clock changes without notice. */
  private async awaitNews(): Promise<void> {
    let checks = 0;
    await this.context.until(() => this.isIdle || checks++ > 0, 250);
  }

  private findObstacle(state: LocalState, stampMs: number | null): ClientError | null {
    const { context, replicas } = this;
    const busy = (reason: string): ClientError =>
      new ClientError("busy", `${context.subject} ${reason}`, { isTransient: true });
    if (stampMs !== null) this.doubtsClockSinceMs = null;
    else if (this.doubtsClockSinceMs === null) {
      this.doubtsClockSinceMs = context.coordinator.clock.now();
      replicas.publish();
    } else if (replicas.isClockAhead(this.doubtsClockSinceMs)) {
      const text = `this replica's clock is more than ${clockSkewMsMax / 1_000} s ahead of the other replicas of ${context.subject}`;
      this.fail(
        this.calls,
        new ClientError("failed-precondition", text, { remedy: "synchronize the clocks" }),
      );
    }
    if (stampMs === null) return busy("is waiting for other replicas to report their clocks");
    if (replicas.isPaused) return busy("is being migrated to a new version");
    return state.isLogFull ? busy("is waiting for its replicas to make a checkpoint") : null;
  }

  /** Takes the oldest commands, up to one that must wait. */
  private collect(state: LocalState, era: string, stampMs: number): SentBatch | null {
    const calls: Call[] = [];
    let bytes = 0;
    for (const call of this.calls) {
      bytes += call.bytes.length;
      if (calls.length === batchCommandsMax || (bytes > batchBytesMax && calls.length > 0)) break;
      const verdict = this.admit(call, state);
      if (typeof verdict === "string") {
        if (calls.length === 0)
          this.obstacle = new ClientError("version-inactive", verdict, { isTransient: true });
        break;
      }
      if (verdict === null) calls.push(call);
      // The replica that lacks the command may just have left.
      else if (verdict.code === "version-inactive" && !call.knowsReplicas) break;
      else call.settle(verdict);
    }
    for (const call of calls) call.isSent = true;
    return calls.length === 0 ? null : { serial: ++this.serial, calls, era, stampMs, mayBeWritten: false };
  }

  /** Resolves to the revision of the batch, or to null if this attempt has not written it. */
  private async write(state: LocalState, sent: SentBatch, stampMs: number): Promise<number | null> {
    const { prefix, coordinator, serving } = this.context;
    const { proposer } = this.replicas;
    const { storedHead, head } = state;
    const isFull = state.isFull || !this.context.hasMemory;
    const name = `${proposer}-${sent.serial}`;
    const key = prefix + epochPrefix(head.epoch) + name;
    const commands = sent.calls.map(({ bytes }) => bytes);
    // A pause begins with an epoch, and no longer matters once that has a checkpoint.
    const isNotPaused =
      head.epoch > head.checkpoint.epoch ? [compare.missing(prefix + machineKeys.pause)] : [];
    sent.stampMs = Math.min(sent.stampMs, stampMs);
    const { succeeded, revision } = await beginTxn(coordinator.caller)
      .if(compare.value(storedHead.key).equals(storedHead.value), compare.missing(key), ...isNotPaused)
      .do(
        op.put(key, encodeBatch({ proposer, serial: sent.serial, stampMs, isFull }, commands)),
        op.put(prefix + machineKeys.tip, name),
      )
      .commit({ signal: serving, onUnknown: () => void (sent.mayBeWritten = true) } as InnerOptions);
    if (!succeeded) return null;
    sent.mayBeWritten = true;
    coordinator.history.noteWrite(key, revision);
    return revision;
  }

  private withdrawUnwritten(): void {
    if (this.sent?.mayBeWritten === false) this.withdraw(this.sent);
  }

  /** Lets the commands of a batch join another one. The batch must be unable to enter the log, or have no caller left. */
  private withdraw(sent: SentBatch): void {
    for (const call of sent.calls) call.isSent = false;
    this.sent = null;
  }
}
