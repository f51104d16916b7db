/**
 * A state machine of the application's own. A command runs on the replica that proposes it, and all replicas apply its changes from a log
 * in the store.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { checkFunction, checkInteger, checkOptions, type Rules, rule } from "@quorate/etcd-client/arguments";
import { withinText } from "@quorate/etcd-client/call-failure";
import { ClientError, problemOf, toClientError } from "@quorate/etcd-client/error";
import { within } from "@quorate/etcd-client/within";
import { isInCommand } from "@quorate/foundation/command-scope";
import { trace } from "@quorate/foundation/operation-trace";
import {
  encodeCommand,
  findIdProblem,
  idRetentionMsDefault,
  type MachineOutcome,
  MachineRunner,
  messageOf,
  queryWithFields,
} from "@quorate/machine";
import type {
  CommandInput,
  CommandResult,
  DeclaredEffects,
  Machine,
  MachineVersion,
} from "@quorate/machine/define";
import { type Coordinator, checkErrorListener, type ErrorListener } from "../coordinator.ts";
import { explain } from "../errors.ts";
import type { AppliedEntry } from "./applied-entry.ts";
import { ChangeReplica } from "./change-replica.ts";
import { ClusterClock } from "./cluster-clock.ts";
import { HeadWriter } from "./head-writer.ts";
import { reportIds } from "./id-report.ts";
import { type LocalState, LogFollower } from "./log-follower.ts";
import { migratesToOf } from "./machine-code.ts";
import { MachineContext } from "./machine-context.ts";
import { inactiveError, outcomeError } from "./machine-errors.ts";
import { stopCauseOf } from "./machine-keys.ts";
import { shapeOf } from "./machine-layout.ts";
import { Maintainer } from "./maintainer.ts";
import { Proposer } from "./proposer.ts";
import { RunningReplicas } from "./running-replicas.ts";
import type { EffectHandler } from "./tasks/effect-delivery.ts";
import { TaskRunner } from "./tasks/task-runner.ts";

/** Handlers for the effects that the commands' contexts declare. If they declare none, each handler states its input's type. */
type EffectHandlers<Effects> = [keyof Effects] extends [never]
  ? Readonly<Record<string, EffectHandler>>
  : { readonly [Name in keyof Effects]?: EffectHandler<Effects[Name]> };

/** Options of `machine`. */
export type SharedMachineOptions<Commands = unknown> = {
  /**
   * The handlers of the effects that commands `emit`, by name. Some replica with the handler gets each effect, at least once and in any order.
   * The second argument has an `id` for idempotency, and a `signal` that is aborted after 30 s. A handler that throws or takes longer is
   * called again, after a second at first and an hour at most. Each runs up to 16 times at once. Default: none, so other replicas deliver them.
   */
  readonly effects?: EffectHandlers<DeclaredEffects<Commands>> | undefined;
  /**
   * For how long a repeat of an `id` that this replica has proposed is recognized, from ten minutes to 30 days. Every replica keeps each ID
   * and its result in memory for that time. Default: 600,000.
   */
  readonly idRetentionMs?: number | undefined;
  /**
   * Receives the reason why this replica does not serve the machine, the errors of its background work, and those of listeners, timers and effects.
   * Default: the client's `onEvent`, or else a process warning.
   */
  readonly onError?: ErrorListener;
};

/** The limits of a call of a shared machine. */
export type MachineCallOptions = {
  /** How long the call may take, including its retries. `Infinity` sets no limit. Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Cancels the call. A command may still take effect. Default: none. */
  readonly signal?: AbortSignal | undefined;
};

/** Options of a shared machine's `propose`. */
export type MachineProposeOptions = MachineCallOptions & {
  /**
   * Identifies the command, in up to 200 characters. For at least `idRetentionMs`, a repeat at any replica returns the first outcome and changes
   * nothing. A repeat with another command or input is rejected. Default: each call is a new command.
   */
  readonly id?: string | undefined;
};

/** Options of a shared machine's `read`. */
export type MachineReadOptions = MachineCallOptions & {
  /** `stale` reads this replica's state without asking the cluster, so it may miss recent commands. Default: `"linearizable"`. */
  readonly consistency?: "linearizable" | "stale" | undefined;
};

/**
 * A command that has taken effect, with its input, its result and its context. If `command` is null, any part of the state may have
 * changed: it was loaded again after a restore, a migration or a long interruption, or another replica has run a command that this code lacks.
 */
export type MachineChange<Commands> =
  | {
      [Name in keyof Commands & string]: {
        readonly command: Name;
        readonly input: CommandInput<Commands[Name]>;
        readonly result: CommandResult<Commands[Name]>;
        readonly index: number;
        readonly nowMs: number;
      };
    }[keyof Commands & string]
  | {
      readonly command: null;
      readonly input?: undefined;
      readonly result?: undefined;
      readonly index: number;
      readonly nowMs: number;
    };

type OpenCopy = SharedMachine<unknown, unknown>;

const commandBytesMax = 1024 * 1024;
const idRetentionMsMax = 30 * 24 * 3_600_000;
const callRules: Rules<MachineCallOptions> = { timeoutMs: rule.number, signal: rule.signal };
const proposeRules: Rules<MachineProposeOptions> = { ...callRules, id: true };
const readRules: Rules<MachineReadOptions> = {
  ...callRules,
  consistency: rule.choice(["linearizable", "stale"], /^$/),
};

/**
 * A replicated state machine from `defineMachine`. Every replica that has opened it has the same state, whatever its code. Its calls throw
 * ClientError `closed`, `no-quorum`, or `machine-stopped` if this replica's code lacks the active version or its heap is too small.
 */
export class SharedMachine<State, Commands> implements AsyncDisposable {
  /** The machine's name. */
  readonly name: string;
  private readonly context: MachineContext;
  private readonly follower: LogFollower;
  private readonly replicas: RunningReplicas;
  private readonly proposer: Proposer;
  private readonly maintainer: Maintainer;
  private readonly tasks: TaskRunner;
  private readonly listeners = new Set<(change: MachineChange<Commands>) => unknown>();
  /** The message of the latest misfit that was reported; null until the machine is open. */
  private reported: string | null = null;
  private closed: Promise<void> | null = null;
  /** The version of the later copy that has closed this one, or 0. */
  private replacedBy = 0;

  /** Use `client.machine`. */
  static async open<State, Commands>(
    coordinator: Coordinator,
    name: string,
    definition: Machine<State, Commands>,
    options: SharedMachineOptions<Commands>,
  ): Promise<SharedMachine<State, Commands>> {
    checkOptions("machine", options, { onError: true, effects: checkHandlers, idRetentionMs: true });
    checkInteger(
      "idRetentionMs",
      options.idRetentionMs ?? idRetentionMsDefault,
      idRetentionMsDefault,
      idRetentionMsMax,
    );
    checkErrorListener(options.onError);
    asInvalid(() => new MachineRunner(definition));
    const closing = SharedMachine.closeOutdated(coordinator, name, definition);
    if (closing.length > 0) await Promise.all(closing);
    const machine = new SharedMachine<State, Commands>(coordinator, name, definition, options);
    const { context } = machine;
    try {
      await machine.load();
    } catch (error) {
      // Older code must open even a machine of format 1, or a rollback would keep the replica's member from starting.
      if (!isOlderCode(error, context)) {
        await machine.close();
        throw explain(error, context.subject);
      }
    }
    machine.register();
    machine.tasks.start();
    void reportIds(context, machine.follower, machine.replicas);
    machine.reported = "";
    machine.reportMisfit();
    onAbort(context.serving, () => context.lifetime.aborted || context.report(context.serving.reason));
    return machine;
  }

  /** The application may still use its earlier copies, so only those are closed that would prevent the migration of this definition. */
  private static closeOutdated(
    coordinator: Coordinator,
    name: string,
    definition: MachineVersion,
  ): Promise<void>[] {
    return (openCopies(coordinator).get(name) ?? [])
      .filter(({ context }) => context.code.migratesTo < migratesToOf(definition))
      .map((copy) => {
        copy.replacedBy = definition.version;
        return copy.close();
      });
  }

  private constructor(
    coordinator: Coordinator,
    name: string,
    definition: Machine<State, Commands>,
    options: SharedMachineOptions<Commands>,
  ) {
    const context = new MachineContext(coordinator, name, definition, options);
    const remove = coordinator.shutdown.add("rest", { subject: context.subject, stop: () => this.close() });
    const headWriter = new HeadWriter(context);
    const replicas = new RunningReplicas(context);
    const follower = new LogFollower(context, {
      onEntry: (entry) => this.noteEntry(entry),
      onLoad: (state) => this.noteLoad(state),
      create: () => headWriter.create(),
    });
    const clusterClock = new ClusterClock(context, replicas);
    const proposer = new Proposer(context, follower, replicas, clusterClock);
    this.name = name;
    this.context = context;
    this.follower = follower;
    this.replicas = replicas;
    this.proposer = proposer;
    this.maintainer = new Maintainer({ context, follower, replicas, proposer, headWriter }, (signal) =>
      this.activateLatest(signal),
    );
    const handlers = (options.effects ?? {}) as Readonly<Record<string, EffectHandler>>;
    this.tasks = new TaskRunner({ context, follower, replicas, proposer, clusterClock }, handlers);
    void replicas.ended.then(remove);
  }

  /** The active version of the machine, as far as this replica knows. A version without a `migrate` is active at once. */
  get version(): number {
    return this.follower.state?.version ?? this.context.head?.version ?? 0;
  }

  /**
   * Runs a command on this replica, and resolves with a copy of its result when its changes are durable and this replica has applied them.
   * The command takes effect once, but may run several times before that. One replica's commands take effect in the order of the calls.
   * The call retries until its timeout. If its error then has the `outcome` `unknown`, repeat it with the same `id`.
   * @throws ClientError `command-failed` if the command threw and so changed nothing, with that error as `cause`; `version-inactive` if
   * the command needs a `migrate` that has not run; `too-large` if the input or the result exceeds 1 MiB, or the command would grow a full
   * state; `failed-precondition` if a machine of release 0.7.0 is not converted yet, or if this replica's clock is ahead of the others', on
   * etcd; `invalid`; `busy`
   */
  propose<Name extends keyof Commands & string>(
    name: Name,
    ...[input, options = {}]: undefined extends CommandInput<Commands[Name]>
      ? [input?: CommandInput<Commands[Name]>, options?: MachineProposeOptions]
      : [input: CommandInput<Commands[Name]>, options?: MachineProposeOptions]
  ): Promise<CommandResult<Commands[Name]>> {
    // Not a rejection, which the command would ignore.
    if (isInCommand())
      throw new ClientError(
        "invalid",
        "a command or a migration must not propose, because it may run several times",
        {
          remedy: "propose after it has returned",
        },
      );
    const isKnown = Object.hasOwn(this.context.code.newest.commands, name);
    const message = { machine: this.name, name: isKnown ? name : undefined };
    return trace("command", message, () => this.send(name, input, options)) as Promise<
      CommandResult<Commands[Name]>
    >;
  }

  /**
   * Runs a synchronous query on the state, and resolves with a copy of its result. By default, the state has every command that any
   * replica had completed before the call. Changes to the state are discarded. Until this code's version is active, the query gets a
   * migrated copy.
   * @throws what the query or that migration throws; ClientError
   */
  async read<Value>(query: (state: State) => Value, options: MachineReadOptions = {}): Promise<Value> {
    checkFunction("the query of a read", query);
    checkOptions("a machine's read", options, readRules);
    this.checkOpen();
    if (options.consistency !== "stale") await this.limit(this.follower.sync(), "no current state", options);
    const state = this.checkServing();
    const { code } = this.context;
    if (code.migratesTo <= shapeOf(state.head)) return state.query(query);
    const migration = await within(
      this.context.coordinator.caller,
      state.migrations.migrate(code.newest),
      "the state was not migrated in time",
      {
        signal: options.signal,
        timeoutMs: options.timeoutMs ?? Number.POSITIVE_INFINITY,
      },
    ).finally(() => this.checkServing());
    const { value } = migration.finish().state;
    const unfilled = state instanceof ChangeReplica ? state.unfilledIn(value) : [];
    return queryWithFields(value, { fills: [], unfilled }, query);
  }

  /**
   * Calls the listener after each command of any replica that takes effect, in their order. A command that throws or repeats an `id` is
   * not reported. Returns a function that removes the listener.
   */
  onChange(listener: (change: MachineChange<Commands>) => unknown): () => void {
    checkFunction("the listener", listener);
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /**
   * Runs this code's `migrate`, and so makes its version active on all replicas. Commands wait meanwhile. It also converts a machine of
   * release 0.7.0. Call it when a deploy is complete, and never at a replica's start: older code cannot use the machine afterwards. It does
   * nothing if the version is active. By default, only its single requests have a timeout.
   * @throws ClientError `version-inactive` if a running replica lacks the version, if `migrate` fails, or if a second replay of a log of
   * 0.7.0 gives another state; the former version then stays active
   */
  async activate(options: MachineCallOptions = {}): Promise<void> {
    checkOptions("activate", options, callRules);
    this.checkOpen();
    const ended = new AbortController();
    try {
      const timeoutMs = options.timeoutMs ?? Number.POSITIVE_INFINITY;
      await this.limit(this.activateLatest(ended.signal), "no activation", { ...options, timeoutMs });
    } finally {
      ended.abort();
    }
  }

  /**
   * Resolves when this code's version is active. A version with a `migrate` becomes active only by {@link activate} at some replica, or by
   * `quorate machine activate`.
   * @throws ClientError `version-inactive` at the timeout, which names the replicas that lack the version or the migration that has failed
   */
  async waitForVersion(options: MachineCallOptions = {}): Promise<void> {
    checkOptions("waitForVersion", options, callRules);
    const { context } = this;
    let isOver = false;
    try {
      await this.limit(
        context.until(() => isOver || this.version >= context.code.newest.version),
        "no activation",
        options,
      );
    } catch (cause) {
      if (toClientError(cause).code !== "no-quorum") throw cause;
      throw inactiveError(context, null, this.replicas.serving);
    } finally {
      isOver = true;
      context.notify();
    }
    this.checkServing();
  }

  /**
   * Rejects new calls, aborts the signals of effects' handlers, waits up to `requestTimeoutMs` for the commands in flight, and frees the state. The machine stays in the store. The
   * client's `close` calls this. Never rejects.
   */
  close(): Promise<void> {
    const { context, proposer, replicas, tasks } = this;
    this.closed ??= context
      .until(() => proposer.isIdle && tasks.hasEnded, context.coordinator.caller.settings.requestTimeoutMs)
      .then(() => {
        context.close(this.closedError());
        return replicas.ended;
      });
    tasks.abort(this.closedError());
    return this.closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** The record comes first, so that no migration passes a replica that has loaded the former version. Each request has its own timeout. */
  private async load(): Promise<void> {
    const { context, follower, replicas } = this;
    const { requestTimeoutMs } = context.coordinator.caller.settings;
    await context.until(() => replicas.lease !== null || replicas.error !== null);
    // Reads work at the store's quota. The record follows when there is room.
    if (replicas.error !== null && replicas.error.code !== "no-space") throw replicas.error;
    await replicas.mirror.sync(requestTimeoutMs);
    follower.start();
    await this.limit(
      context.until(() => follower.isStarted || follower.error !== null),
      "no watch",
      {},
    );
    await context.until(() => follower.isFollowing || follower.error !== null);
    context.serving.throwIfAborted();
    if (follower.error !== null) throw follower.error;
    const { misfit, head } = follower.state as LocalState;
    // Newer code that has dropped the active version halts its deploy.
    if (misfit !== null && head.version < context.code.oldest.version) throw misfit;
    await this.maintainer.start();
  }

  private register(): void {
    const { context, name } = this;
    const copies = openCopies(context.coordinator);
    const earlier = copies.get(name) ?? [];
    copies.set(name, [...earlier, this as OpenCopy]);
    onAbort(context.lifetime, () => {
      const others = copies.get(name)?.filter((copy) => copy.context !== context) ?? [];
      if (others.length > 0) copies.set(name, others);
      else copies.delete(name);
    });
    // The oldest copy warns, so that a program that opens the machine again and again gets one warning.
    earlier
      .find(({ closed }) => closed === null)
      ?.context.warn(
        "duplicate",
        `${context.subject} is already open on this client; each earlier result keeps its code, its listeners and a copy of the state until you close it`,
      );
  }

  /** An operator's request reaches the oldest copy, whose `migrate` may have been edited since. */
  private async activateLatest(signal: AbortSignal): Promise<void> {
    const { version } = this.context.code.newest;
    const latest = openCopies(this.context.coordinator)
      .get(this.name)
      ?.findLast(({ context, closed }) => closed === null && context.code.newest.version === version);
    if (latest === undefined || latest.context === this.context) return this.maintainer.activate(signal);
    await latest.maintainer.activate(signal);
    await this.follower.sync();
  }

  private async send(name: string, input: unknown, options: MachineProposeOptions): Promise<unknown> {
    checkOptions("propose", options, proposeRules);
    const { subject, code, coordinator } = this.context;
    const { id, signal } = options;
    const definition = code.newest;
    this.checkOpen();
    if (!Object.hasOwn(definition.commands, name))
      throw new ClientError(
        "invalid",
        `${subject} has no command ${name}; it has ${Object.keys(definition.commands).join(", ")}`,
      );
    const problem = id === undefined ? null : findIdProblem(id);
    if (problem !== null) throw new ClientError("invalid", problem);
    const bytes = asInvalid(() => encodeCommand({ name, input, id }));
    if (bytes.length > commandBytesMax)
      throw new ClientError(
        "too-large",
        `the input of ${name} has ${bytes.length} bytes, more than ${commandBytesMax}`,
        {
          remedy: "split it into several commands",
        },
      );
    const timeoutMs = options.timeoutMs ?? coordinator.caller.settings.requestTimeoutMs;
    let outcome: MachineOutcome;
    try {
      outcome = await this.proposer.propose({ name, id, bytes, timeoutMs, signal });
    } catch (cause) {
      const error = explain(cause, subject);
      if (error.outcome === "refused") throw error;
      const remedy =
        id === undefined
          ? "it may have taken effect; to repeat a command safely, give it an id"
          : "it may have taken effect; repeat it with the same id";
      throw new ClientError(error.code, problemOf(error), {
        outcome: "unknown",
        isTransient: error.isTransient,
        remedy,
        cause,
      });
    }
    if (outcome.kind === "returned") return outcome.value;
    throw outcomeError(this.context, { name, id }, outcome, this.replicas.serving);
  }

  private noteEntry(entry: AppliedEntry): void {
    const { commands } = this.context.code.newest;
    if (this.listeners.size > 0 && this.follower.state?.misfit === null)
      for (const effect of entry.effects()) {
        const { command, index, nowMs } = effect;
        this.emit(
          Object.hasOwn(commands, command)
            ? (effect as MachineChange<Commands>)
            : { command: null, index, nowMs },
        );
      }
    this.proposer.noteEntry(entry);
  }

  private noteLoad(state: LocalState): void {
    this.proposer.noteLoad(state);
    this.replicas.noteMisfit(state.misfit);
    this.reportMisfit();
    if (state.misfit === null) this.emit({ command: null, index: state.ledger.index, nowMs: state.nowMs });
  }

  private reportMisfit(): void {
    const misfit = this.follower.state?.misfit ?? null;
    if (this.reported === null || this.reported === (misfit?.message ?? "")) return;
    this.reported = misfit?.message ?? "";
    if (misfit !== null) this.context.report(misfit);
  }

  private emit(change: MachineChange<Commands>): void {
    for (const listener of [...this.listeners]) {
      const call = async (): Promise<unknown> => listener(change);
      call().catch((error: unknown) => this.context.report(error));
    }
  }

  private async limit(work: Promise<unknown>, problem: string, options: MachineCallOptions): Promise<void> {
    const { coordinator, subject, serving } = this.context;
    const timeoutMs = options.timeoutMs ?? coordinator.caller.settings.requestTimeoutMs;
    const wait = (signal: AbortSignal | undefined): Promise<unknown> =>
      within(coordinator.caller, work, `${problem} ${withinText(timeoutMs)}`, { signal, timeoutMs });
    const { waits } = coordinator.shutdown;
    try {
      await (Number.isFinite(timeoutMs) ? wait(options.signal) : waits.call(options.signal, wait));
    } catch (cause) {
      throw explain(serving.aborted ? serving.reason : cause, subject);
    }
  }

  private checkOpen(): void {
    this.context.serving.throwIfAborted();
    if (this.closed !== null) throw this.closedError();
  }

  private checkServing(): LocalState {
    this.checkOpen();
    const state = this.follower.state as LocalState;
    if (state.misfit !== null) throw state.misfit;
    return state;
  }

  private closedError(): ClientError {
    const problem = `${this.context.subject} is closed`;
    if (this.replacedBy === 0) return new ClientError("closed", problem);
    return new ClientError(
      "closed",
      `${problem}, because it was opened again with version ${this.replacedBy}`,
      {
        remedy: "use the result of the later call",
      },
    );
  }
}

/** A client's open machines by name, oldest first. A name has several after a hot reload. */
function openCopies(coordinator: Coordinator): Map<string, readonly OpenCopy[]> {
  return coordinator.share("machines", () => new Map<string, readonly OpenCopy[]>());
}

function checkHandlers(what: string, handlers: unknown): void {
  // The methods of a class's instance are not its own properties, so its effects would wait for ever.
  if (
    typeof handlers !== "object" ||
    Object.getPrototypeOf(Object.getPrototypeOf(handlers ?? {}) ?? Object.prototype) !== null
  )
    throw new ClientError(
      "invalid",
      `${what} must be a plain object of functions, such as { mail: (input, { id }) => … }`,
    );
  for (const [name, handler] of Object.entries(handlers ?? {}))
    checkFunction(`the handler of the effect ${name}`, handler);
}

function isOlderCode(error: unknown, { head, code }: MachineContext): boolean {
  const cause = stopCauseOf(toClientError(error));
  return (
    cause === "missing-command" || (cause === "wrong-version" && (head?.version ?? 0) > code.newest.version)
  );
}

function asInvalid<Value>(work: () => Value): Value {
  try {
    return work();
  } catch (cause) {
    throw new ClientError("invalid", messageOf(cause), { cause });
  }
}
