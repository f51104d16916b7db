/**
 * MachineMember: a running member of a typed machine.
 */

import { pause } from "@quorate/foundation";
import { definiteError, MemberError } from "@quorate/foundation/member-error";
import { trace } from "@quorate/foundation/operation-trace";
import {
  decodeEntry,
  findIdProblem,
  type MachineOutcome,
  type MachineRunner,
  reviveError,
  runQuery,
} from "@quorate/machine";
import type { CommandInput, CommandResult } from "@quorate/machine/define";
import {
  type CallOptions,
  type Member,
  type MemberClock,
  type ReadOptions,
  untilAborted,
} from "@quorate/member";
import { ClockCheck } from "../clock-check.ts";
import { OutcomeReporter } from "../outcome-reporter.ts";
import { CommandCheck } from "./command-check.ts";
import { CommandClock } from "./command-clock.ts";
import { CommandGate } from "./command-gate.ts";
import { VersionSwitch } from "./version-switch.ts";

/** Options of a typed machine's `propose`. */
export type ProposeOptions = CallOptions & {
  /**
   * Identifies the command, in up to 200 characters. For ten minutes, a repeat at any member returns the first outcome and changes
   * nothing. A repeat with another command or input is rejected. Default: each call is a new command.
   */
  readonly id?: string | undefined;
};

/** A command's input, which may be omitted if it takes none, and the options of the call. */
export type ProposeArguments<Command, Options = ProposeOptions> =
  undefined extends CommandInput<Command>
    ? [input?: CommandInput<Command>, options?: Options]
    : [input: CommandInput<Command>, options?: Options];

/** A session of a typed machine. Its commands are retried until their outcome is known, and take effect once. */
export type MachineSession<Commands> = AsyncDisposable & {
  /**
   * Like {@link MachineMember.propose}. If a repeated command had thrown, `cause` is an `Error` with the name, message and data of the first.
   * @throws MemberError also `session-expired`
   */
  propose<Name extends keyof Commands & string>(
    name: Name,
    ...rest: ProposeArguments<Commands[Name], Pick<CallOptions, "timeoutMs">>
  ): Promise<CommandResult<Commands[Name]>>;
  /** Closes the session. Later commands are rejected. */
  close(): Promise<void>;
};

const waitPollMs = 100;

/** A running member of a machine from `defineMachine`, created by `startMember({ machine })`. */
export class MachineMember<State, Commands> {
  /** Status, leadership and membership changes. Its commands and application requests are reserved for the machine. */
  readonly member: Member<unknown>;
  private readonly typed: Member<MachineOutcome>;
  private readonly runner: MachineRunner;
  private readonly clock: MemberClock;
  private readonly gate: CommandGate;
  private readonly versionSwitch: VersionSwitch;
  private readonly commandClock: CommandClock;
  private readonly check: CommandCheck;
  private readonly reporter: OutcomeReporter;
  private waitingReads = 0;
  /** The commands with an ID that have found room, and have no outcome yet. */
  private pendingIds = 0;

  /** Use `startMember`. @internal */
  constructor(
    member: Member<MachineOutcome>,
    runner: MachineRunner,
    clock: MemberClock,
    wallNow: () => number,
  ) {
    this.member = member;
    this.typed = member;
    this.runner = runner;
    this.clock = clock;
    this.gate = new CommandGate(clock, member.limits.proposalsMax);
    this.versionSwitch = new VersionSwitch(member, runner, clock, this.gate);
    this.reporter = new OutcomeReporter(member, runner, clock);
    this.check = new CommandCheck(member, runner, clock, this.versionSwitch, this.reporter);
    const clockCheck = new ClockCheck(member, { clock, wallNow }, (request) =>
      this.versionSwitch.respond(request),
    );
    this.commandClock = new CommandClock(member, clock, clockCheck);
    this.versionSwitch.schedule();
  }

  /** The active version of the machine, as far as this member has applied the log. */
  get version(): number {
    return this.runner.activeVersion;
  }

  /**
   * Runs a command on every member, under the active version, and resolves with a copy of its result.
   * @throws MemberError `command-failed` if the command threw, with that error as `cause`; `version-inactive` if only a version that is
   * not active yet has it, or a running member lacks it; `refused` while the voters' outcomes differ; `invalid`; and the errors of `Member.propose`, whose `definite` shows whether a retry is safe
   */
  propose<Name extends keyof Commands & string>(
    name: Name,
    ...[input, options = {}]: ProposeArguments<Commands[Name]>
  ): Promise<CommandResult<Commands[Name]>> {
    return this.call(name, () =>
      this.send(name, input, options, (entry, left) => this.typed.proposeFor(undefined, entry, left)),
    );
  }

  /**
   * Runs a synchronous query on the state, linearizably by default, and resolves with a copy of its result. Changes to the state are
   * undone. Until this member's version is active, the query waits for a migrated copy, which only a `timeoutMs` in the options limits.
   * @throws what the query or that migration throws; MemberError
   */
  read<Value>(query: (state: State) => Value, options: ReadOptions = {}): Promise<Value> {
    if (typeof query !== "function")
      return Promise.reject(
        definiteError("invalid", "read takes a function of the state, such as (state) => state.count"),
      );
    if (this.runner.needsMigration(this.runner.machine)) return this.readMigrated(query, options);
    return this.member.read(() => {
      this.reporter.checkAgreement();
      return this.runner.query(query);
    }, options);
  }

  /** Opens a session, whose commands take effect exactly once. */
  async openSession(options: CallOptions = {}): Promise<MachineSession<Commands>> {
    const session = await this.typed.openSession(options);
    return {
      propose: (name, ...[input, callOptions = {}]) =>
        this.call(name, () =>
          this.send(name, input, callOptions, (entry, left) => session.enqueue(entry, left)),
        ),
      close: () => session.close(),
      // A session that cannot be closed is evicted later.
      [Symbol.asyncDispose]: () => session.close().catch(() => undefined),
    };
  }

  /**
   * Resolves when this member's version is active. The default timeout is `requestTimeoutMs`.
   * @throws MemberError `version-inactive`, whose `reasons` name the members that lack the version or the migration that fails;
   * `aborted`, `stopped`, `no-quorum`, …
   */
  async waitForVersion({
    timeoutMs = this.member.limits.requestTimeoutMs,
    signal,
  }: CallOptions = {}): Promise<void> {
    const { clock, runner } = this;
    const deadlineMs = clock.now() + timeoutMs;
    while (this.version < runner.machine.version) {
      const isLast = clock.now() >= deadlineMs;
      try {
        await this.requireSwitch(`version ${runner.machine.version} of the machine is not active`, signal);
      } catch (error) {
        const mayPass = error instanceof MemberError && error.code !== "aborted" && this.member.isRunning;
        if (isLast || !mayPass) throw error;
        await pause(clock, waitPollMs);
      }
    }
  }

  /** Stops the member; see `Member.stop`. Safe to call twice. */
  async stop(): Promise<void> {
    await this.member.finishCommands();
    // Without the snapshot, the next start replays the switch.
    if (this.member.isRunning) await this.versionSwitch.saveSwitch().catch(() => undefined);
    const stopped = this.member.stop();
    this.gate.resume();
    await stopped;
  }

  /** Calls {@link stop}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private call<Result>(name: string, send: () => Promise<Result>): Promise<Result> {
    return this.typed.calls.run(() => {
      const isKnown = Object.hasOwn(this.runner.machine.commands, name);
      return trace("command", { name: isKnown ? name : undefined }, send);
    });
  }

  private async readMigrated<Value>(query: (state: State) => Value, options: ReadOptions): Promise<Value> {
    const { clock, member, runner } = this;
    const { timeoutMs = Number.POSITIVE_INFINITY, signal } = options;
    const deadlineMs = clock.now() + timeoutMs;
    await member.read(() => this.reporter.checkAgreement(), options);
    if (!runner.needsMigration(runner.machine)) return runner.query(query);
    if (this.waitingReads >= member.limits.readsMax)
      throw definiteError("too-many-requests", `${this.waitingReads} reads are waiting for a migrated state`);
    const { promise: late, reject } = Promise.withResolvers<never>();
    const expire = (): void =>
      reject(definiteError("timeout", "the read timed out while the state was migrated"));
    const cancel = Number.isFinite(deadlineMs) ? clock.setTimer(expire, deadlineMs - clock.now()) : null;
    this.waitingReads++;
    try {
      const migrated = () => Promise.race([this.versionSwitch.migrations.migrate(runner.machine), late]);
      return runQuery((await untilAborted(migrated, signal)).finish().state.value, query);
    } finally {
      this.waitingReads--;
      cancel?.();
    }
  }

  private async send<Result>(
    name: string,
    input: unknown,
    { id, ...options }: ProposeOptions,
    propose: (entry: Uint8Array, options: CallOptions) => Promise<MachineOutcome>,
    needsTime = false,
    /** The time that the command has waited for. */
    checkedMs?: number,
  ): Promise<Result> {
    const { runner } = this;
    const { commands, version } = runner.machine;
    if (!Object.hasOwn(commands, name))
      throw definiteError(
        "invalid",
        `the machine has no command ${name}; it has ${Object.keys(commands).join(", ")}`,
      );
    this.reporter.checkAgreement();
    const problem = id === undefined ? null : findIdProblem(id);
    if (problem !== null) throw definiteError("invalid", problem);
    // A machine gets a time only after a command has needed it.
    const isStamped = runner.ledger.nowMs > 0 || needsTime || id !== undefined;
    const stampMs = (isStamped ? checkedMs : undefined) ?? this.commandClock.stampMs(isStamped);
    const entry = runner.encode({ kind: "command", name, input, id, stampMs: stampMs ?? undefined }, true);
    if (stampMs === null)
      return this.commandClock.wait(options, async (found, left) => {
        if (typeof found === "number")
          return this.send(name, inputOf(entry), { ...left, id }, propose, needsTime, found);
        if (!isStamped && !left.signal?.aborted) return this.send(name, inputOf(entry), left, propose);
        throw found;
      });
    if (id !== undefined && !runner.ledger.hasRoom(id, stampMs ?? 0, this.pendingIds))
      throw definiteError(
        "too-many-requests",
        "the machine has no room for more IDs until earlier ones expire",
      );
    const inactive = `the command ${name} needs version ${version} of the machine, which is not active`;
    if (!runner.has(name)) {
      await this.requireSwitch(inactive, options.signal).catch((error: unknown) => {
        // A switch to an intermediate version may be enough.
        if (runner.has(name)) return;
        // Whatever became of the switch, the command was not proposed.
        throw error instanceof MemberError && !error.definite
          ? definiteError(error.code, error.message, { cause: error })
          : error;
      });
    }
    let outcome: MachineOutcome;
    if (id !== undefined) this.pendingIds++;
    try {
      outcome = await this.check.pass(name, options, (checked) =>
        this.gate.pass(checked, (left) => propose(entry, left)),
      );
    } finally {
      if (id !== undefined) this.pendingIds--;
    }
    if (outcome.kind === "returned") return outcome.value as Result;
    if (outcome.kind === "unknown") throw definiteError("version-inactive", inactive);
    if (outcome.kind === "rejected") {
      if (outcome.reason !== "needs-time")
        throw definiteError(
          "invalid",
          `the id "${id}" was used for another command or input; give each command its own id`,
        );
      return this.send(name, inputOf(entry), options, propose, true);
    }
    throw definiteError("command-failed", `the command ${name} failed: ${outcome.message}`, {
      cause: "cause" in outcome ? outcome.cause : reviveError(outcome.message, outcome.error),
    });
  }

  private async requireSwitch(problem: string, signal: AbortSignal | undefined): Promise<void> {
    const reasons = await untilAborted(() => this.versionSwitch.trySwitch(), signal);
    if (reasons.length > 0)
      throw definiteError("version-inactive", `${problem}: ${reasons.join("; ")}`, { reasons });
  }
}

/** A copy of the input as it was at the call. */
function inputOf(entry: Uint8Array): unknown {
  const { request } = decodeEntry(entry);
  return "input" in request ? request.input : undefined;
}
