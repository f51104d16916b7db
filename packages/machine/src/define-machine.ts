/**
 * `defineMachine`: a replicated state machine as an initial state and named commands. The root entry of `quorate` exports it, so this
 * file imports almost nothing.
 */

import { definiteError } from "@quorate/foundation/member-error";

/** Any names, with any inputs. */
type Untyped = Record<string, unknown>;

/** For each name, a timer with its input. */
type TimerOf<Timers> = {
  [Name in keyof Timers & string]: {
    readonly afterMs: number;
    readonly command: Name;
  } & (undefined extends Timers[Name] ? { readonly input?: Timers[Name] } : { readonly input: Timers[Name] });
}[keyof Timers & string];

/** For each name, the arguments of `emit`. */
type EmitArguments<Effects> = {
  [Name in keyof Effects & string]: undefined extends Effects[Name]
    ? [name: Name, input?: Effects[Name]]
    : [name: Name, input: Effects[Name]];
}[keyof Effects & string];

/** What a command knows besides the state and its input. */
export type CommandContext = {
  /** The command's position in the log. It is unique and rises, so it can serve as an ID or a fencing token. */
  readonly index: number;
  /**
   * The proposer's time, in milliseconds since 1970, or that of an earlier command if it is later. It never goes back. If the proposer's
   * clock is more than 30 s ahead of the members', `cluster.machine` uses theirs, and `startMember` rejects the command.
   */
  readonly nowMs: number;
};

/**
 * The context of a command of `cluster.machine`, with which it can leave work for later. The three functions take effect together with the
 * command's changes, or not at all. With `startMember`, they throw. `Effects` and `Timers` give the type of the input for each effect's name,
 * and for each command that a timer runs. The compiler then checks the calls, those commands and the handlers.
 */
export type SharedCommandContext<Effects = Untyped, Timers = Untyped> = CommandContext & {
  /**
   * Runs a command with a copy of `input`, once, when `nowMs` has advanced by `afterMs`. It replaces a timer with the same key, which has
   * up to 200 characters. A command that throws is tried again, after a second at first and an hour at most.
   * @throws TypeError or RangeError if the machine lacks the command, or an argument is invalid or exceeds 1 MiB
   */
  readonly setTimer: (key: string, timer: TimerOf<Timers>) => void;
  /** Removes the timer with this key, if there is one. */
  readonly clearTimer: (key: string) => void;
  /**
   * Delivers a copy of `input` at least once, to the handler with this name in the option `effects` of some replica.
   * @throws TypeError or RangeError if an argument is invalid or exceeds 1 MiB
   */
  readonly emit: (...effect: EmitArguments<Effects>) => void;
};

/** The arguments that a command's declared context takes in one of its functions. */
type ArgumentsOf<Command, Key extends "emit" | "setTimer"> = Command extends (
  state: never,
  input: never,
  context: infer Context,
) => unknown
  ? Context extends Readonly<Record<Key, (...values: infer Values) => void>>
    ? Values
    : never
  : never;

/** The inputs of the effects that the commands' contexts declare, by name. */
export type DeclaredEffects<Commands> = {
  [Effect in ArgumentsOf<Commands[keyof Commands], "emit"> as string extends Effect[0]
    ? never
    : Effect[0] & string]: Effect[1];
};

/** The command of a declared timer, if the machine lacks it or it takes another input. */
type MisfitTimer<Timer, Commands> = Timer extends { readonly command: infer Name extends string }
  ? string extends Name
    ? never
    : Name extends keyof Commands
      ? Commands[Name] extends (state: never, input: Timer[keyof Timer & "input"], context: never) => unknown
        ? never
        : Name
      : Name
  : never;

type MisfitTimers<Commands> = MisfitTimer<ArgumentsOf<Commands[keyof Commands], "setTimer">[1], Commands>;

/** An error message, unless all declared timers fit their commands. */
type FittingTimers<Commands> = [MisfitTimers<Commands>] extends [never]
  ? unknown
  : `a timer is declared for the command ${MisfitTimers<Commands>}, which is missing or takes another input`;

/**
 * Commands by name. A command is synchronous, changes the state in place and returns its result. If it throws, its changes are discarded.
 * It may run several times, so it must change nothing else. With `startMember`, every member runs it, so it must also be deterministic:
 * take the time from its context, and pass random numbers in its input.
 */
export type MachineCommands<State> = {
  readonly [name: string]: (state: State, input: never, context: SharedCommandContext) => unknown;
};

/** The input of a command; `undefined` if it takes none. */
export type CommandInput<Command> = Command extends (...values: infer Values) => unknown
  ? Values extends [unknown?]
    ? undefined
    : Values[1]
  : never;

/** The result of a command. */
export type CommandResult<Command> = Command extends (...values: never) => infer Result ? Result : never;

type Signature<Command> = [CommandInput<Command>, CommandResult<Command>];

/** The commands that keep their name, but not their input and result types. */
type ChangedSignatures<Before, After> = {
  [Name in keyof Before & keyof After]: [Signature<Before[Name]>, Signature<After[Name]>] extends [
    Signature<After[Name]>,
    Signature<Before[Name]>,
  ]
    ? never
    : Name;
}[keyof Before & keyof After];

/** Either version may run a command during a rolling deploy, so its types must be the same in both. Otherwise this is an error message. */
type SameSignatures<Before, After> = [ChangedSignatures<Before, After>] extends [never]
  ? unknown
  : `the command ${ChangedSignatures<Before, After> & string} has another input or result type than before, and needs a new name`;

/** One version of a machine's code, without its types. */
export type MachineVersion = {
  readonly name?: string | undefined;
  readonly version: number;
  readonly commands: object;
  /** Where this version's state comes from: the initial state, or the previous version and the migration from it. */
  readonly origin:
    | { readonly initial: object }
    | { readonly previous: MachineVersion; readonly migrate: ((state: never) => unknown) | null };
};

/** A state machine and its earlier versions. Pass it to `cluster.machine`, or to `startMember` as `machine`. It holds no state, so members can share it. */
export type Machine<State, Commands> = MachineVersion & {
  readonly commands: Commands;
  /**
   * Returns the next version, whose `migrate` converts the state. `commands` is the complete new set; write `...previous.commands` to keep
   * the former ones. With `cluster.machine`, `migrate` runs on request, by `activate()` or `quorate machine activate`. Members of
   * `startMember` switch by themselves once all have the version.
   *
   * A `migrate` function blocks the member until it returns. For a large state, write a generator that yields after each record and
   * returns the new state; the member can do other work at every 128th `yield`. A function suits up to about 50,000 records. Either
   * form gets its own copy of the state, which it may change and return.
   *
   * With `startMember`, each member first tries `migrate` while commands wait. If a member fails meanwhile, commands resume after about
   * 2.5 s. A failed trial is repeated every 5 s; `waitForVersion` reports the reason, and `read` throws what `migrate` throws. If
   * `migrate` passes the trial but throws at the switch, the member stops at that entry: restart it with the code that passed.
   * @throws MemberError `invalid`
   */
  upgrade<NextCommands extends object, Next = State>(next: {
    readonly migrate?: (state: State) => Generator<unknown, Next, undefined> | Next;
    readonly commands: NextCommands &
      MachineCommands<NoInfer<Next>> &
      NoInfer<SameSignatures<Commands, NextCommands> & FittingTimers<NextCommands>>;
  }): Machine<Next, NextCommands>;
};

/** The argument of {@link defineMachine}. */
export type MachineSpec<State, Commands> = {
  /**
   * Up to 50 letters, digits, dots, hyphens and underscores. Data and peers of a machine with another name are rejected. A rolling deploy can
   * add or remove a name, but not change it. Without one, members of `startMember` reject only a machine whose `initial` shares no property.
   */
  readonly name?: string;
  /** The state of a new cluster, at most 64 KiB when encoded. It is copied. `cluster.machine` adds its new fields to a stored state; `startMember` ignores it after the first command. */
  readonly initial: State;
  readonly commands: Commands & NoInfer<FittingTimers<Commands>>;
  /**
   * Default 1. Set it to remove the code of earlier versions, after the cluster has switched to this one. A member whose data still
   * need an earlier version rejects this code at its start.
   */
  readonly version?: number;
};

const versionMax = 1_000_000;

/**
 * Defines a replicated state machine whose encoding, snapshots and types are derived from its initial state and commands. States, inputs
 * and results consist of primitives (bigint included), plain objects, arrays, `Map`, `Set`, `Date` and `Uint8Array`.
 *
 * - A `Buffer` becomes a `Uint8Array`. The order of keys, shared references and cycles survive a snapshot.
 * - Functions, symbols, class instances, holes in arrays, and objects as `Map` keys or `Set` elements are rejected with their path. A
 *   command that stores or returns one fails like a command that throws.
 * - The state is behind proxies, which `structuredClone` and `Object.freeze` reject, and in a query `isDeepStrictEqual` of a `Map` or
 *   `Set` too. A command that asks for the class of one, as that function does, is undone and runs again. The proxies stop working when
 *   the command or query returns, also as properties of a thrown error.
 * - Copy a module's constant before a command stores and changes it.
 * - Keep large collections in a `Map`, `Set` or array, because JavaScript lists the keys of a plain object in one slow step.
 * @throws MemberError `invalid`
 */
export function defineMachine<State extends object, Commands extends MachineCommands<State>>(
  spec: MachineSpec<State, Commands>,
): Machine<State, Commands> {
  checkNames("defineMachine", spec, ["name", "initial", "commands", "version"]);
  const { name, initial, commands, version = 1 } = spec;
  checkMachineName(name);
  require(typeof initial === "object" &&
    initial !== null, "initial must be an object that commands can change, such as { count: 0 }");
  require(Number.isInteger(version) &&
    version >= 1 &&
    version <= versionMax, `version must be a whole number from 1 to ${versionMax}, not ${String(version)}`);
  return makeMachine(version, commands, { initial }, name);
}

function makeMachine<State, Commands extends MachineCommands<never>>(
  version: number,
  commands: Commands,
  origin: MachineVersion["origin"],
  machineName: string | undefined,
): Machine<State, Commands> {
  require(typeof commands === "object" &&
    commands !== null, "commands must be an object of functions, such as { add(state, amount) { … } }");
  for (const [name, command] of Object.entries(commands)) checkFunction(`the command ${name}`, command);
  const machine: Machine<State, Commands> = {
    name: machineName,
    version,
    commands: Object.freeze({ ...commands }),
    origin,
    upgrade(next) {
      checkNames("upgrade", next, ["migrate", "commands"]);
      const { migrate = null } = next;
      if (migrate !== null && classOf(migrate) !== "GeneratorFunction") checkFunction("migrate", migrate);
      return makeMachine(version + 1, next.commands, { previous: machine, migrate }, machineName) as never;
    },
  };
  return Object.freeze(machine);
}

/** Whether a value was returned by {@link defineMachine} or `upgrade`, also by another copy of this package. */
export function isMachine(value: unknown): value is MachineVersion {
  return typeof value === "object" && value !== null && "origin" in value && "upgrade" in value;
}

/** The versions that a machine's code has, oldest first. */
export function versionsOf(machine: MachineVersion): readonly [MachineVersion, ...MachineVersion[]] {
  return "previous" in machine.origin ? [...versionsOf(machine.origin.previous), machine] : [machine];
}

/** @throws MemberError `invalid` @internal */
export function checkMachineName(name: unknown): void {
  require(name === undefined ||
    (typeof name === "string" &&
      /^[\w.-]{1,50}$/.test(name)), "name must have 1 to 50 letters, digits, dots, hyphens or underscores");
}

function checkNames(caller: string, given: unknown, names: readonly string[]): void {
  require(typeof given === "object" && given !== null, `${caller} takes an object with ${names.join(", ")}`);
  for (const name of Object.keys(given as object))
    require(names.includes(name), `${caller} has no option ${name}; there are ${names.join(", ")}`);
}

function checkFunction(what: string, value: unknown): void {
  require(classOf(value) ===
    "Function", `${what} must be a synchronous function; do asynchronous work before you propose, and pass its outcome as input`);
}

/** The built-in kind of a value, also of one from another realm. */
export function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

function require(holds: boolean, message: string): void {
  if (!holds) throw definiteError("invalid", message);
}
