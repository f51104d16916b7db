/**
 * Writes one replica's commands to the log, in the order of the calls. All commands that wait form the next entry.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { withinText } from "@quorate/etcd-client/call-failure";
import { canceledError } from "@quorate/etcd-client/endpoint";
import { asUnknown, ClientError, toClientError } from "@quorate/etcd-client/error";
import { waitTimeout } from "@quorate/etcd-client/within";
import { pause, setDeadline } from "@quorate/foundation";
import { noBytes } from "@quorate/foundation/bytes";
import { decodeOutcomes, type MachineOutcome, outcomeLifetimeMs, type TaskStep } from "@quorate/machine";
import { busyError } from "../errors.ts";
import type { AppliedEntry } from "./applied-entry.ts";
import type { ChangeReplica, EncodedCommand, PreparedEntry } from "./change-replica.ts";
import type { ClusterClock } from "./cluster-clock.ts";
import { InputReplica } from "./input-replica.ts";
import type { LocalState, LogFollower } from "./log-follower.ts";
import { type MachineContext, mayPass } from "./machine-context.ts";
import { unconvertedError } from "./machine-errors.ts";
import type { RunningReplicas } from "./running-replicas.ts";
import { Turn } from "./turn.ts";

/** A command, and the limits of its call. */
export type Proposal = EncodedCommand & {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
};

type Call = Proposal & {
  /** How many attempts with the command may be in the log. */
  doubts: number;
  /** Whether the state and the list of replicas were confirmed after the call. */
  isConfirmed: boolean;
  readonly settle: (result: MachineOutcome | ClientError) => void;
};

/** An attempt that may be in the log. */
type SentEntry = Pick<PreparedEntry, "thrown" | "ledgerMs"> & { readonly calls: readonly Call[] };

const callsMax = 100_000;
const pendingBytesMax = 256 * 1024 * 1024;
/** The promises, closures and timer of a call. */
const callOverheadBytes = 3_400;

/**
 * Queues a replica's commands, writes them to the log, and resolves each with its outcome.
 *
 * A command takes effect at most once, however often it is attempted. Each attempt is made on a state that lacks the command, and can
 * enter the log only while the log has no further entry of this proposer. The calls learn their outcomes only from the log.
 */
export class Proposer {
  private readonly context: MachineContext;
  private readonly follower: LogFollower;
  private readonly replicas: RunningReplicas;
  private readonly clusterClock: ClusterClock;
  private readonly turn: Turn;
  /** The calls that have no result, oldest first. */
  private readonly calls = new Set<Call>();
  private pendingBytes = 0;
  /** By serial number. */
  private readonly sent = new Map<number, SentEntry>();
  private serial = 0;
  private isWorking = false;
  /** Whether commands have been waiting ever since its latest entry. */
  private isBusy = false;
  /** What the commands wait for, if not for the store. */
  private obstacle: ClientError | null = null;

  constructor(
    context: MachineContext,
    follower: LogFollower,
    replicas: RunningReplicas,
    clusterClock: ClusterClock,
  ) {
    this.context = context;
    this.follower = follower;
    this.replicas = replicas;
    this.clusterClock = clusterClock;
    this.turn = new Turn(context, follower, replicas);
    onAbort(context.serving, () => this.fail(this.calls, toClientError(context.serving.reason)));
  }

  get isIdle(): boolean {
    return this.calls.size === 0;
  }

  /** Resolves when this replica has applied the command. Throws ClientError. */
  propose(proposal: Proposal): Promise<MachineOutcome> {
    const { coordinator, subject, serving } = this.context;
    const { timeoutMs, signal, bytes } = proposal;
    serving.throwIfAborted();
    if (signal?.aborted) throw canceledError(signal, null);
    if (this.calls.size >= callsMax || this.pendingBytes >= pendingBytesMax)
      throw busyError(`${this.calls.size} commands of ${subject} are waiting`);
    // The call keeps its input too.
    const heapBytes = callOverheadBytes + 2 * bytes.length;
    if (this.isIdle) coordinator.budget.add(heapBytes);
    else coordinator.budget.take(heapBytes, `another command of ${subject}`);
    return new Promise((resolve, reject) => {
      const settle = (result: MachineOutcome | ClientError): void => {
        if (!this.calls.delete(call)) return;
        this.pendingBytes -= bytes.length;
        coordinator.budget.add(-heapBytes);
        cancelTimer?.();
        forget();
        if (result instanceof ClientError) reject(call.doubts > 0 ? asUnknown(result) : result);
        else resolve(result);
        if (this.isIdle) this.context.notify();
      };
      const call: Call = { ...proposal, doubts: 0, isConfirmed: false, settle };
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

  /** Writes an entry without a command, as {@link ChangeReplica.isEntryDue} asks for. Throws ClientError. */
  async proposeNothing(): Promise<void> {
    const timeoutMs = this.context.coordinator.caller.settings.requestTimeoutMs;
    await this.propose({ name: "", id: undefined, bytes: noBytes, timeoutMs, signal: undefined });
  }

  /** Logs a step of the timers or effects. Resolves to null if it is not known to be logged, which the report of overdue tasks shows. */
  async takeStep(step: TaskStep): Promise<MachineOutcome | null> {
    const timeoutMs = this.context.coordinator.caller.settings.requestTimeoutMs;
    try {
      return await this.propose({
        name: "",
        id: undefined,
        bytes: noBytes,
        step,
        timeoutMs,
        signal: undefined,
      });
    } catch {
      return null;
    }
  }

  /** Called for each entry that this replica applies. */
  noteEntry({ proposer, serial, outcomes }: Omit<AppliedEntry, "effects">): void {
    if (this.follower.state !== null) this.clusterClock.noteState(this.follower.state);
    if (proposer !== this.replicas.proposer) return;
    const sent = this.sent.get(serial);
    this.sent.delete(serial);
    if (sent === undefined) return;
    for (const [at, outcome] of outcomes().entries()) {
      const isOwnError = outcome.kind === "threw" && sent.thrown.has(at);
      sent.calls[at]?.settle(isOwnError ? { ...outcome, cause: sent.thrown.get(at) } : outcome);
    }
  }

  /** Called when the state was loaded, perhaps from a checkpoint that contains an attempt. */
  noteLoad(state: LocalState): void {
    this.clusterClock.noteState(state);
    const { ledger } = state;
    const { proposer } = this.replicas;
    const row = ledger.lastBatchOf(proposer);
    if (row !== undefined)
      return this.noteEntry({ proposer, serial: row.check, outcomes: () => decodeOutcomes(row.outcome) });
    for (const { calls, ledgerMs } of this.sent.values()) {
      if (ledger.nowMs - ledgerMs <= outcomeLifetimeMs) continue;
      const text = "this replica has lagged for so long that the outcome of the command is forgotten";
      this.fail(calls, new ClientError("timeout", text));
    }
  }

  /** Forgets the attempts whose calls have all ended. */
  private forgetEnded(): void {
    for (const [serial, { calls }] of this.sent)
      if (!calls.some((call) => this.calls.has(call))) this.sent.delete(serial);
  }

  private fail(calls: Iterable<Call>, error: ClientError): void {
    for (const call of calls) call.settle(error);
  }

  private async work(): Promise<void> {
    const { context } = this;
    const { clock, random } = context.coordinator;
    this.isWorking = true;
    for (let failures = 0; !this.isIdle;) {
      try {
        // The callers whose commands have just ended propose their next ones meanwhile.
        await context.keys.nextIteration();
        if (!this.isIdle) await this.step();
        failures = 0;
      } catch (cause) {
        const error = toClientError(cause);
        if (mayPass(error)) await pause(clock, retryDelayMs(++failures, random), context.serving);
        else this.fail(this.calls, error);
      }
      if (this.isIdle) await this.turn.leave();
    }
    this.isWorking = this.isBusy = false;
    this.obstacle = null;
    this.forgetEnded();
    this.clusterClock.rest();
  }

  private async step(): Promise<void> {
    const { follower, replicas, turn, clusterClock } = this;
    const { state } = follower;
    if (state === null || !follower.isFollowing) return follower.sync();
    if (state instanceof InputReplica) return this.confirm(unconvertedError(this.context));
    if (state.misfit !== null) return this.confirm(state.misfit);
    // A replica that has opened the machine at the store's quota has no name yet.
    if (replicas.proposer === "") return this.awaitName();
    if (clusterClock.isCheckDue) return clusterClock.check();
    const stampMs = clusterClock.stampMs();
    this.obstacle = this.findObstacle(state, stampMs);
    if (stampMs === null || this.obstacle !== null) {
      await turn.leave();
      return this.awaitNews();
    }
    if (!turn.isDue) return turn.wait();
    return this.attempt(state, stampMs);
  }

  private async attempt(state: ChangeReplica, stampMs: number): Promise<void> {
    const { follower, replicas, turn } = this;
    const { coordinator } = this.context;
    const startMs = coordinator.clock.now();
    const [serial, position] = [++this.serial, state.position + 1];
    const calls: Call[] = [];
    const prepared = state.prepare(collect(this.calls, calls), {
      proposer: replicas.proposer,
      serial,
      stampMs,
    });
    calls.length = prepared.count;
    const { thrown, ledgerMs } = prepared;
    this.forgetEnded();
    this.sent.set(serial, { calls, thrown, ledgerMs });
    for (const call of calls) call.doubts++;
    let isInDoubt = false;
    const withdraw = (): void => {
      if (!isInDoubt && this.sent.delete(serial)) for (const call of calls) call.doubts--;
    };
    let revision: number | null;
    try {
      const write = await prepared.write;
      turn.workMs = coordinator.clock.now() - startMs;
      revision = write && (await turn.commit(write, position, this.isBusy, () => void (isInDoubt = true)));
    } catch (cause) {
      const error = toClientError(cause);
      isInDoubt ||= error.outcome === "unknown";
      withdraw();
      if (mayPass(error)) throw error;
      return this.fail(calls, error);
    }
    if (revision === null) {
      withdraw();
      return turn.join();
    }
    this.isBusy = true;
    coordinator.history.noteWrite(revision);
    if (!(await follower.reach(revision)) || this.sent.has(serial)) await follower.sync();
  }

  /** Fails calls without an entry, once the reason is known to be no older than they are. */
  private async confirm(reason: ClientError): Promise<void> {
    const { follower, replicas, context } = this;
    const confirmed = [...this.calls].filter(({ isConfirmed }) => isConfirmed);
    if (confirmed.length > 0) return this.fail(confirmed, reason);
    const waiting = [...this.calls];
    await Promise.all([
      follower.sync(),
      replicas.mirror.sync(context.coordinator.caller.settings.requestTimeoutMs),
    ]);
    for (const call of waiting) call.isConfirmed = true;
  }

  private async awaitName(): Promise<void> {
    if (this.replicas.error !== null) throw this.replicas.error;
    await this.awaitNews();
  }

  /** Waits for the next change of the state or the replicas. A clock changes without notice. */
  private async awaitNews(): Promise<void> {
    let checks = 0;
    await this.context.until(() => this.isIdle || checks++ > 0, 250);
  }

  private findObstacle(state: ChangeReplica, stampMs: number | null): ClientError | null {
    const busy = (reason: string): ClientError => busyError(`${this.context.subject} ${reason}`);
    if (stampMs === null) return busy("is waiting for other replicas to report their clocks");
    return state.isLogFull ? busy("is waiting for its replicas to make a checkpoint") : null;
  }
}

/** Yields the calls, and lists those that were asked for. A command may end a call, by aborting its signal. */
function* collect(calls: Iterable<Call>, taken: Call[]): Generator<Call, void, undefined> {
  for (const call of calls) {
    taken.push(call);
    yield call;
  }
}
