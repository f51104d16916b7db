/**
 * DiskMember: a running member of a disk machine. It starts the member again whenever that ends for a repair or was removed.
 */

import { pause, toError } from "@quorate/foundation";
import { rejectionInsideCommand } from "@quorate/foundation/command-scope";
import { definiteError, indeterminateError, MemberError } from "@quorate/foundation/member-error";
import { trace } from "@quorate/foundation/operation-trace";
import { describeUnknownOptions, type OptionNames } from "@quorate/foundation/options";
import { outcomeLifetimeMs } from "@quorate/machine";
import { type CallOptions, type Member, type ReadOptions, untilAborted } from "@quorate/member";
import type { Host } from "@quorate/member/node";
import type { ClockCheck } from "../clock-check.ts";
import type { OutcomeReporter } from "../outcome-reporter.ts";
import { type BackupSource, writeBackup } from "./backup-file.ts";
import { dropped } from "./command-runs.ts";
import type { DiskRunner, Ticket } from "./disk-runner.ts";
import { type Call, type DiskOutcome, encodeProposal, Proposer, resultOf } from "./id-table.ts";

/** One start of the member, with its open machine. @internal */
export type DiskRun = {
  readonly member: Member<Ticket>;
  readonly runner: DiskRunner;
  readonly clocks: ClockCheck;
  readonly reporter: OutcomeReporter;
};

/** @internal */
export type DiskMemberDeps = BackupSource & {
  readonly host: Host;
  /** Whether a removed member can join again, with a new ID. */
  readonly rejoins: boolean;
  readonly start: (signal: AbortSignal) => Promise<DiskRun>;
};

const retryable: ReadonlySet<string> = new Set([
  "timeout",
  "no-leader",
  "superseded",
  "transferring",
  "unreachable",
]);
const retryMs = 10;
/** An attempt is taken for lost after this time. */
const attemptMsMax = 2000;

/** A running member of a machine from `defineDiskMachine`, created by `startMember({ machine })`. */
export class DiskMember<State, Command, Result> {
  /** Resolves with the cause if this member stops because of a failure that it cannot repair. */
  readonly failed: Promise<Error>;
  private readonly deps: DiskMemberDeps;
  private readonly proposer: Proposer;
  private readonly stopping = new AbortController();
  private readonly calls = new Set<Promise<unknown>>();
  private readonly ended: Promise<void>;
  private run: DiskRun;

  /** Use `startMember`. @internal */
  constructor(run: DiskRun, deps: DiskMemberDeps) {
    this.run = run;
    this.deps = deps;
    this.proposer = new Proposer(deps.host.random);
    const { promise: failed, resolve } = Promise.withResolvers<Error>();
    this.failed = failed;
    this.ended = this.supervise(resolve);
    this.ended.catch((error: unknown) => this.stopping.signal.aborted || resolve(toError(error)));
  }

  /**
   * Status, leadership and membership changes. Its commands and application requests are reserved for the machine. It is another object
   * after a repair or a rejoin, so do not keep it.
   */
  get member(): Member<unknown> {
    return this.run.member;
  }

  /**
   * Runs a command on every member, once, and resolves with a copy of its result. The call retries until its timeout. A later call with
   * the same `id`, at any member and within ten minutes, returns the first result and does not run the command again.
   * @throws MemberError `command-failed` if `apply` threw on every voter, with that error as `cause`; `invalid`, also if the `id` was used
   * for another command; `refused` if this member's clock is far off, or the voters' outcomes differ; `failed` if the result is not plain
   * data; and the errors of `Member.propose`. Unless the error is `definite`, retry only with an `id`.
   */
  propose(command: Command, options: CallOptions & { readonly id?: string } = {}): Promise<Result> {
    return rejectionInsideCommand() ?? trace("command", {}, () => this.send(command, options));
  }

  private async send(command: Command, options: CallOptions & { readonly id?: string }): Promise<Result> {
    checkOptions("propose", options, { id: true, timeoutMs: true, signal: true });
    const call = this.proposer.begin(command, options.id);
    const outcome = this.track(() => this.limited(options, false, (leftMs) => this.insist(call, leftMs)));
    return resultOf(await outcome.finally(() => this.proposer.end(call))) as Result;
  }

  /**
   * Runs a query on the state, linearizably by default. Commands wait until it has finished. It must not change the state, call this
   * member, or keep the state for later.
   * @throws what the query throws; MemberError
   */
  async read<Value>(query: (state: State) => Value, options: ReadOptions = {}): Promise<Awaited<Value>> {
    if (typeof query !== "function") throw definiteError("invalid", "read takes a function of the state");
    checkOptions("read", options, { consistency: true, timeoutMs: true, signal: true });
    if (!["linearizable", "lease", "stale", undefined].includes(options.consistency))
      throw definiteError("invalid", "read needs linearizable, lease or stale as consistency");
    const { member, runner } = this.run;
    return await this.track(() =>
      this.limited(options, true, async (leftMs) => {
        await member.read(() => this.checkServing(), options);
        let hasBegun = false;
        try {
          return await runner.query((state) => {
            hasBegun = true;
            return leftMs() > 0 ? query(state as State) : Promise.reject(timeout(true));
          });
        } catch (cause) {
          if (hasBegun || cause instanceof MemberError) throw cause;
          throw definiteError("failed", `this member failed: ${toError(cause).message}`, { cause });
        }
      }),
    );
  }

  /**
   * Writes a backup to `file`, for `restoreMember`. It has every command that was acknowledged before the call. Commands continue
   * meanwhile. The file appears, or replaces an older one, only after a trial has restored it, which needs room for a copy of the state.
   * @throws MemberError, `failed` if the file does not restore; the errors of the machine's `snapshot` and of `node:fs`
   */
  backup(file: string): Promise<void> {
    const { member, runner } = this.run;
    return this.track(async () => {
      await member.read(() => this.checkServing());
      await writeBackup(file, runner, this.deps);
    });
  }

  /** Finishes the calls in flight, stops the member, commits, and closes the machine. Safe to call twice. */
  stop(): Promise<void> {
    this.stopping.abort();
    return this.ended;
  }

  /** Calls {@link stop}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private async supervise(reportFailure: (error: Error) => void): Promise<void> {
    const { signal } = this.stopping;
    const stopped = new Promise<null>((resolve) => signal.addEventListener("abort", () => resolve(null)));
    for (;;) {
      const { member, runner } = this.run;
      const outcome = await Promise.race([stopped, member.outcome]);
      if (outcome?.kind === "failed") reportFailure(outcome.error);
      const restarts = outcome?.kind === "restart" || (outcome?.kind === "removed" && this.deps.rejoins);
      if (!restarts) await stopped;
      // A backup has no timeout of its own.
      const cancel = this.deps.host.clock.setTimer(
        () => runner.stopWaiting(),
        member.limits.requestTimeoutMs,
      );
      await Promise.allSettled(this.calls).then(cancel);
      try {
        await member.stop();
      } finally {
        // Damaged files may fail to close.
        await runner.close().catch((error: unknown) => outcome ?? Promise.reject(toError(error)));
      }
      try {
        if (!signal.aborted) this.run = await this.deps.start(signal);
      } catch (error) {
        if (!signal.aborted) reportFailure(toError(error));
      }
      if (this.run.member === member) return;
    }
  }

  /** Calls must not pile up behind a command that waits for a missing voter. @throws MemberError, definite */
  private checkServing(): void {
    const { runner, reporter } = this.run;
    const { wait } = runner.runs;
    reporter.checkAgreement();
    if (wait === null || runner.runs.hasVerdict(wait.index)) return;
    if (this.deps.host.clock.now() - wait.sinceMs <= attemptMsMax) return;
    const silent = this.member
      .status()
      .peers.filter(({ id, role }) => role !== "learner" || runner.runs.hasProposedFrom(id, wait.index))
      .filter(({ health }) => health !== "alive" && health !== "self")
      .map(({ id, name }) => `${name || "a former member"} (ID ${id})`);
    throw definiteError(
      "unreachable",
      `the command of entry ${wait.index} has thrown, and cannot be rejected while a member that may have run it is missing; start the missing voters or learners, or pass their IDs to removeMember()${silent.length === 0 ? "" : `: ${silent.join(", ")}`}`,
    );
  }

  /** `stop` waits for the call. */
  private async track<Value>(start: () => Promise<Value>): Promise<Value> {
    if (this.stopping.signal.aborted)
      throw definiteError("stopped", "this member is stopping or has stopped");
    const call = start();
    this.calls.add(call);
    try {
      return await call;
    } finally {
      this.calls.delete(call);
    }
  }

  /** The member's own timeouts do not cover the time in the machine's queue. */
  private async limited<Value>(
    { timeoutMs = this.member.limits.requestTimeoutMs, signal }: CallOptions,
    isRead: boolean,
    work: (leftMs: () => number) => Promise<Value>,
  ): Promise<Value> {
    const { clock } = this.deps.host;
    // A retry must still find the row of its first attempt.
    const limitMs = Math.min(timeoutMs, outcomeLifetimeMs / 2);
    const deadlineMs = clock.now() + limitMs;
    const { promise: late, reject } = Promise.withResolvers<never>();
    const cancel = clock.setTimer(() => reject(timeout(isRead)), limitMs + 2 * retryMs);
    const leftMs = (): number => (signal?.aborted === true ? 0 : deadlineMs - clock.now());
    try {
      return await untilAborted(() => Promise.race([work(leftMs), late]), signal);
    } finally {
      cancel();
    }
  }

  private async insist(call: Call, leftMs: () => number): Promise<Exclude<DiskOutcome, MemberError>> {
    let stampMs: number | null = null;
    // After an attempt with an unknown outcome, no later rejection proves that the command never takes effect.
    let mayHaveHappened = false;
    for (;;) {
      const { member, runner, clocks, reporter } = this.run;
      try {
        stampMs ??= await clocks.stamp();
        // A command that precedes the first mark could not be rejected, so its throw would stop every member.
        const refusal = await reporter.begin();
        if (refusal !== null) throw refusal;
        this.checkServing();
        if (leftMs() <= 0) throw timeout(true);
        if (call.serial === 0 && !runner.hasRoom(call.key, stampMs))
          throw definiteError(
            "too-many-requests",
            "the IDs of the last ten minutes fill their table; try again later, or return smaller results",
          );
        const entry = encodeProposal(call, stampMs, mayHaveHappened);
        const { outcomes, at } = await member.propose(entry, { timeoutMs: Math.min(leftMs(), attemptMsMax) });
        const all = await outcomes.catch((cause: unknown) => {
          throw cause === dropped
            ? dropped
            : indeterminateError("failed", `this member failed: ${toError(cause).message}`, { cause });
        });
        const outcome = all[at];
        if (outcome === undefined || outcome instanceof MemberError) throw outcome ?? timeout(false);
        return outcome;
      } catch (error) {
        if (!(error instanceof MemberError)) throw error;
        mayHaveHappened ||= !error.definite;
        if (!retryable.has(error.code) || leftMs() <= 2 * retryMs || !member.isRunning)
          throw mayHaveHappened ? indeterminateError(error.code, error.message, { cause: error }) : error;
        await pause(this.deps.host.clock, retryMs);
      }
    }
  }
}

/** An ignored option could be a misspelt `id`, and the command would then run twice. */
function checkOptions<Options extends CallOptions>(
  method: string,
  options: Options,
  names: OptionNames<Options>,
): void {
  const invalid = (problem: string) => definiteError("invalid", `${method} ${problem}`);
  if (Object.prototype.toString.call(options) !== "[object Object]")
    throw invalid(`takes its options as an object: { ${Object.keys(names).join(", ")} }`);
  const [unknown] = describeUnknownOptions(options, names);
  if (unknown !== undefined) throw invalid(`has no option ${unknown}`);
  const { timeoutMs = 0, signal } = options;
  if (typeof timeoutMs !== "number" || !(timeoutMs >= 0))
    throw invalid("needs a timeoutMs of 0 or more milliseconds");
  if (signal !== undefined && typeof signal?.addEventListener !== "function")
    throw invalid("needs an AbortSignal as signal");
}

function timeout(isDefinite: boolean): MemberError {
  return new MemberError(
    "timeout",
    isDefinite,
    "the call timed out; the cluster or the machine's methods are too slow",
  );
}
