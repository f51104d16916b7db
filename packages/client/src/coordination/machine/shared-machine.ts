/**
 * A state machine of the application's own, which every replica runs in memory from a log in the store.
 */

import {
  type AppliedBatch,
  type Batch,
  copyValue,
  decodeBatch,
  encodeCommand,
  findIdProblem,
  isInCommand,
  type MachineOutcome,
  MachineRunner,
  messageOf,
  runQuery,
} from "@quorate/machine";
import type { CommandInput, CommandResult, Machine } from "@quorate/machine/define";
import { onAbort } from "../../abort.ts";
import { checkFunction, checkOptions, type Rules, rule } from "../../arguments.ts";
import { withinText } from "../../calls/call-failure.ts";
import { within } from "../../calls/within.ts";
import { ClientError, problemOf, toClientError } from "../../client-error.ts";
import type { KeyValue } from "../../keys/key-value.ts";
import { type Coordinator, checkErrorListener, type ErrorListener } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { Checkpointer } from "./checkpointer.ts";
import type { LocalState } from "./local-state.ts";
import { LogFollower } from "./log-follower.ts";
import { MachineContext } from "./machine-context.ts";
import { stateBytesMax } from "./machine-layout.ts";
import { type Proposal, Proposer } from "./proposer.ts";
import { RunningReplicas } from "./running-replicas.ts";

/** Options of `machine`. */
export type SharedMachineOptions = {
  /**
   * Receives the reason why this replica has stopped serving the machine, failed migrations, and the errors that listeners throw.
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
   * Identifies the command, in up to 200 characters. For ten minutes, a repeat at any replica returns the first outcome and changes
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
 * A command that has taken effect, with its input, its result and its context. If `command` is null, the whole state was loaded again,
 * after a restore, a switch of the version or a long interruption, and any part of it may have changed.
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

const commandBytesMax = 1024 * 1024;
const callRules: Rules<MachineCallOptions> = { timeoutMs: rule.number, signal: rule.signal };
const proposeRules: Rules<MachineProposeOptions> = { ...callRules, id: true };
const readRules: Rules<MachineReadOptions> = {
  ...callRules,
  consistency: rule.choice(["linearizable", "stale"], /^$/),
};

/**
 * A replicated state machine from `defineMachine`. Every replica that has opened it applies the same commands in the same order. Its calls
 * throw ClientError `closed`, `no-quorum`, or `machine-stopped` if this replica's code or state does not match the others'.
 */
export class SharedMachine<State, Commands> implements AsyncDisposable {
  /** The machine's name. */
  readonly name: string;
  private readonly context: MachineContext;
  private readonly follower: LogFollower;
  private readonly replicas: RunningReplicas;
  private readonly checkpointer: Checkpointer;
  private readonly proposer: Proposer;
  private readonly listeners = new Set<(change: MachineChange<Commands>) => unknown>();
  private closed: Promise<void> | null = null;

  /** Use `client.machine`. */
  static async open<State, Commands>(
    coordinator: Coordinator,
    name: string,
    definition: Machine<State, Commands>,
    options: SharedMachineOptions,
  ): Promise<SharedMachine<State, Commands>> {
    checkOptions("machine", options, { onError: true });
    checkErrorListener(options.onError);
    asInvalid(() => new MachineRunner(definition));
    const machine = new SharedMachine<State, Commands>(coordinator, name, definition, options);
    const { context } = machine;
    try {
      await machine.load();
    } catch (error) {
      await machine.close();
      throw explain(error, context.subject);
    }
    onAbort(context.serving, () => context.lifetime.aborted || context.report(context.serving.reason));
    return machine;
  }

  private constructor(
    coordinator: Coordinator,
    name: string,
    definition: Machine<State, Commands>,
    options: SharedMachineOptions,
  ) {
    const context = new MachineContext(coordinator, name, definition, options.onError);
    const remove = coordinator.shutdown.add("rest", { subject: context.subject, stop: () => this.close() });
    this.name = name;
    this.context = context;
    this.follower = new LogFollower(context, {
      onBatch: (batch, applied, stored) => this.noteBatch(batch, applied, stored),
      onLoad: (state) => this.noteLoad(state),
    });
    this.replicas = new RunningReplicas(context, () => ({
      batches: this.follower.state?.batches ?? 0,
      vote: this.checkpointer.vote,
      migrationFailure: this.checkpointer.migrationFailure,
    }));
    this.checkpointer = new Checkpointer(context, this.follower, this.replicas);
    this.proposer = new Proposer(context, this.follower, this.replicas, (proposal, state) =>
      this.admit(proposal, state),
    );
    void this.replicas.ended.then(remove);
  }

  /** The active version of the machine, as far as this replica knows. */
  get version(): number {
    return this.state.head.version;
  }

  /**
   * Runs a command on every replica, exactly once, and resolves with a copy of its result when this replica has applied it. One replica's
   * commands take effect in the order of the calls. The call retries until its timeout. If its error then has the `outcome` `unknown`,
   * repeat it with the same `id`.
   * @throws ClientError `command-failed` if the command threw and so changed nothing, with that error as `cause`; `version-inactive` if
   * a running replica lacks the command; `too-large` if the input exceeds 1 MiB, or the command would grow a full state;
   * `failed-precondition` if this replica's clock is ahead; `invalid`; `busy`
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
        "a command or a migration must not propose, because every replica would",
        {
          remedy: "propose after it has returned",
        },
      );
    return this.send(name, input, options) as Promise<CommandResult<Commands[Name]>>;
  }

  /**
   * Runs a synchronous query on the state, and resolves with a copy of its result. By default, the state has every command that any
   * replica had completed before the call. Changes to the state are undone. Until this code's version is active, the query gets a
   * migrated copy.
   * @throws what the query or that migration throws; ClientError
   */
  async read<Value>(query: (state: State) => Value, options: MachineReadOptions = {}): Promise<Value> {
    checkFunction("the query of a read", query);
    checkOptions("a machine's read", options, readRules);
    this.checkServing();
    if (options.consistency !== "stale") await this.limit(this.follower.sync(), "no current state", options);
    this.checkServing();
    const { runner, migrations } = this.state;
    if (!runner.needsMigration(runner.machine)) return runner.query(query);
    const migration = await within(
      this.context.coordinator.caller,
      migrations.migrate(runner.machine),
      "the state was not migrated in time",
      {
        signal: options.signal,
        timeoutMs: options.timeoutMs ?? Number.POSITIVE_INFINITY,
      },
    ).finally(() => this.checkServing());
    return runQuery(migration.finish().state.value, query);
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
   * Resolves when this code's version is active, which it becomes once all running replicas have it.
   * @throws ClientError `version-inactive` at the timeout, which names the replicas that lack the version or the migration that fails
   */
  async waitForVersion(options: MachineCallOptions = {}): Promise<void> {
    checkOptions("waitForVersion", options, callRules);
    const { context } = this;
    const { version } = context.definition;
    let isOver = false;
    try {
      await this.limit(
        context.until(() => isOver || this.version >= version),
        "no switch",
        options,
      );
    } catch (cause) {
      const reason = this.findSwitchObstacle(version);
      if (reason === null || toClientError(cause).code === "canceled") throw cause;
      throw new ClientError(
        "version-inactive",
        `version ${version} of ${context.subject} is not active: ${reason}`,
      );
    } finally {
      isOver = true;
      context.notify();
    }
    this.checkServing();
  }

  /**
   * Rejects new calls, waits up to `requestTimeoutMs` for the commands in flight, and frees the state. The machine stays in the store. The
   * client's `close` calls this. Never rejects.
   */
  close(): Promise<void> {
    const { context, proposer, replicas } = this;
    this.closed ??= context
      .until(() => proposer.isIdle, context.coordinator.caller.settings.requestTimeoutMs)
      .then(() => {
        context.close(this.closedError());
        return replicas.ended;
      });
    return this.closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private get state(): LocalState {
    return this.follower.state as LocalState;
  }

  /** The record comes first, so that no switch passes a replica that has loaded the former version. Each request has its own timeout. */
  private async load(): Promise<void> {
    const { context, follower, replicas } = this;
    const { requestTimeoutMs } = context.coordinator.caller.settings;
    await context.until(() => replicas.lease !== null || replicas.error !== null);
    if (replicas.error !== null) throw replicas.error;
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
  }

  private async send(name: string, input: unknown, options: MachineProposeOptions): Promise<unknown> {
    checkOptions("propose", options, proposeRules);
    const { subject, definition, coordinator } = this.context;
    const { id, signal } = options;
    this.checkServing();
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
    if (outcome.kind === "threw")
      throw new ClientError("command-failed", `the command ${name} failed: ${outcome.message}`, {
        cause: outcome.cause,
      });
    if (outcome.kind === "rejected" && outcome.reason === "full") {
      const [limit, alternative] =
        this.state.isFull || this.context.hasMemory
          ? [`${stateBytesMax / 2 ** 20} MiB`, ""]
          : ["the client's memory budget", ", or raise Node's --max-old-space-size"];
      throw new ClientError(
        "too-large",
        `the state of ${subject} exceeds ${limit}, and ${name} would grow it`,
        {
          remedy: `run commands that remove data${alternative}`,
        },
      );
    }
    throw new ClientError("invalid", `the id "${id}" was used for another command or input`, {
      remedy: "give each command its own id",
    });
  }

  /** A command is written only if no running replica would have to stop at it. */
  private admit({ name, id }: Proposal, { runner, head }: LocalState): ClientError | string | null {
    const { subject, definition, coordinator } = this.context;
    const { dispute } = this.checkpointer;
    if (dispute !== null) return dispute;
    if (!runner.has(name)) {
      const problem = `the command ${name} needs version ${definition.version} of ${subject}, which is not active`;
      const reason = this.findSwitchObstacle(head.version + 1);
      return reason === null ? problem : new ClientError("version-inactive", `${problem}: ${reason}`);
    }
    const lacking = this.replicas.all.find(
      ({ commands, stopped }) => stopped === null && commands[head.version]?.includes(name) === false,
    );
    if (lacking !== undefined)
      return new ClientError(
        "version-inactive",
        `replica ${lacking.replica} of ${subject} lacks the command ${name}`,
        {
          remedy: "propose it when all replicas have the new code",
        },
      );
    if (id === undefined || runner.ledger.hasRoom(id, coordinator.wallMs(), this.context.hasMemory))
      return null;
    return new ClientError("busy", `${subject} has no room for more IDs until earlier ones expire`, {
      remedy: "use shorter IDs and smaller results, or give an id only to commands that may be repeated",
      isTransient: true,
    });
  }

  /** What keeps a version from becoming active; null if the switch only needs time. */
  private findSwitchObstacle(version: number): string | null {
    const lagging = this.replicas.serving.filter((one) => one.version < version);
    if (lagging.length === 0) return this.checkpointer.migrationFailure;
    return lagging.map((one) => `replica ${one.replica} has version ${one.version}`).join("; ");
  }

  private noteBatch(batch: Batch, { outcomes, firstIndex }: AppliedBatch, stored: KeyValue): void {
    if (this.listeners.size > 0) {
      const { nowMs } = this.state.runner.ledger;
      // The commands may have changed their inputs, and the callers may change their results.
      for (const [at, { name, input }] of decodeBatch(stored.value).commands.entries()) {
        const outcome = outcomes[at];
        if (outcome?.kind !== "returned" || outcome.isRepeat) continue;
        const result = copyValue("the result", outcome.value);
        this.emit({ command: name, input, result, index: firstIndex + at, nowMs } as MachineChange<Commands>);
      }
    }
    this.proposer.noteBatch(batch, outcomes);
  }

  private noteLoad(state: LocalState): void {
    const { index, nowMs } = state.runner.ledger;
    this.proposer.noteLoad(state);
    this.emit({ command: null, index, nowMs });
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
    try {
      await within(coordinator.caller, work, `${problem} ${withinText(timeoutMs)}`, {
        signal: options.signal,
        timeoutMs,
      });
    } catch (cause) {
      throw explain(serving.aborted ? serving.reason : cause, subject);
    }
  }

  private checkServing(): void {
    this.context.serving.throwIfAborted();
    if (this.closed !== null) throw this.closedError();
    const { dispute } = this.checkpointer;
    if (dispute !== null) throw dispute;
  }

  private closedError(): ClientError {
    return new ClientError("closed", `${this.context.subject} is closed`);
  }
}

function asInvalid<Value>(work: () => Value): Value {
  try {
    return work();
  } catch (cause) {
    throw new ClientError("invalid", messageOf(cause), { cause });
  }
}
