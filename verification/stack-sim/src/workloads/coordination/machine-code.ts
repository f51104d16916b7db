/**
 * The releases of the simulated application's shared machine. Its state has a list of unique tokens, which shows what commands have run and
 * in what order, and the random choice of each, from which plain JavaScript can compute the rest of the state.
 */

import {
  type CommandContext,
  defineMachine,
  type Machine,
  type SharedCommandContext,
  type SharedMachine,
} from "@quorate/client";
import type { RandomStream } from "@quorate/sim";

/** Of the versions 1 to 4, only this one has a `migrate`. */
export const migratingVersion = 3;

export const effectNames = ["mail", "charge"] as const;

type Item = { readonly token: string; moves: number };

/** What a command has done. `shape` is that of the state before it. */
type Step = { readonly name: Name; readonly draw: number; readonly shape: number; readonly nowMs: number };

export type State = {
  readonly tokens: string[];
  readonly steps: Step[];
  /** Rises at the migration. */
  readonly shape: number;
  readonly open: Map<number, Item>;
  readonly closed: Item[];
  /** The same object as one of those, until that is dropped. */
  latest: Item | null;
  ballast: string;
  /** Only the releases with the command `count` have these two in `initial`. */
  tally?: number;
  readonly totals: { draws?: number };
};

export type Input = {
  readonly token: string;
  /** The log keeps inputs, so this brings the next checkpoint nearer without growing the state. */
  readonly padding?: Uint8Array;
  /** Whether the release's check applies, which throws after the state has changed. */
  readonly mayThrow?: boolean;
  /** Resizes the state. */
  readonly ballastBytes?: number;
  /** Made before the command may throw. */
  readonly tasks?: readonly TaskCall[];
  /** Whether half of its runs throw during the faults. A timer needs that, because an idle machine would fail `mayThrow` for ever. */
  readonly isFlaky?: boolean;
};

/** A call of `setTimer`, `clearTimer` or `emit`. */
export type TaskCall =
  | {
      readonly kind: "set";
      readonly key: string;
      readonly afterMs: number;
      readonly command: Name;
      readonly input: Input;
    }
  | { readonly kind: "clear"; readonly key: string }
  | { readonly kind: "emit"; readonly name: string; readonly token: string };

/** Where, when and with which code a command has run, and what it has drawn. */
export type Receipt = CommandContext & {
  readonly position: number;
  readonly draw: number;
  readonly release: number;
  readonly codeShape: number;
  readonly stateShape: number;
};

/** What each command does besides adding its token. */
const effects = {
  append: () => undefined,
  open(state, token, draw) {
    state.latest = { token, moves: 0 };
    state.open.set(draw % 6, state.latest);
  },
  close({ open, closed }, _, draw) {
    const key = [...open.keys()][draw % open.size] ?? -1;
    const item = open.get(key);
    open.delete(key);
    if (item !== undefined && closed.push(item) > 4) closed.shift();
  },
  reopen(state, _, draw) {
    const [item] = state.closed.splice(draw % 3, 1);
    if (item !== undefined) state.open.set(draw % 6, item);
    if (state.latest !== null) state.latest.moves++;
  },
  count(state, _, draw) {
    state.tally = (state.tally as number) + 1;
    state.totals.draws = (state.totals.draws as number) + draw;
  },
  /** Needs the migration. */
  reverse: ({ closed }) => void closed.splice(0, closed.length, ...closed.toReversed()),
} satisfies Record<string, (state: State, token: string, draw: number) => void>;

export type Name = keyof typeof effects;

type Commands = Record<Name, (state: State, input: Input, context: SharedCommandContext) => Receipt>;

/** One replica's copy of the machine. It has only the commands of its release. */
export type Copy = SharedMachine<State, Commands>;

export type Release = {
  readonly number: number;
  readonly version: number;
  /** The shape of the state that its newest commands and its queries get. */
  readonly shape: number;
  readonly names: readonly Name[];
  /** The effects that it can deliver. */
  readonly handlers: readonly string[];
  readonly idRetentionMs: number | undefined;
  readonly machine: Machine<State, Commands>;
};

/** Draws a release with its own commands, check and `initial`. Its commands draw from `random` whenever they run. */
export function drawRelease(
  random: RandomStream,
  number: number,
  version: number,
  { isComplete = false, hasFaults = (): boolean => false } = {},
): Release {
  const isIncluded = (): boolean => isComplete || random.chance(750_000);
  const optional = (["open", "close", "reopen", "count"] as const).filter(isIncluded);
  const divisor = random.between(2, 4);
  const namesOf = (one: number): readonly Name[] => [
    "append",
    ...optional.filter((name) => name !== "reopen" || one > 1),
    ...(one < migratingVersion ? [] : (["reverse"] as const)),
  ];
  const commandOf =
    (name: Name, codeShape: number): Commands[Name] =>
    (state, { token, mayThrow, ballastBytes, tasks = [], isFlaky }, context) => {
      const { index, nowMs } = context;
      const draw = random.below(1_000_000);
      const position = perform(state, token, { name, draw, shape: state.shape, nowMs });
      for (const call of tasks) callTask(call, context);
      if (isFlaky === true && hasFaults() && draw % 2 === 0) throw new Error(`release ${number} is flaky`);
      if (mayThrow === true && position % divisor === 0)
        throw Object.assign(new Error(`release ${number} rejects position ${position}`), { draw });
      if (ballastBytes !== undefined) state.ballast = "x".repeat(ballastBytes);
      return { position, index, nowMs, draw, release: number, codeShape, stateShape: state.shape };
    };
  const commandsOf = (one: number): Commands =>
    Object.fromEntries(namesOf(one).map((name) => [name, commandOf(name, shapeOf(one))])) as Commands;
  let machine = defineMachine({ initial: initialState(optional.includes("count")), commands: commandsOf(1) });
  for (let next = 2; next <= version; next++) {
    const commands = commandsOf(next);
    machine = machine.upgrade<Commands>(next === migratingVersion ? { migrate, commands } : { commands });
  }
  return {
    number,
    version,
    shape: shapeOf(version),
    names: namesOf(version),
    handlers: effectNames.filter(isIncluded),
    idRetentionMs: random.pick([undefined, 3_600_000, 86_400_000]),
    machine,
  };
}

/** The state that plain JavaScript gets from the tokens and steps of this one. */
export function replay({ tokens, steps, shape, ballast, tally }: State): State {
  let state = initialState(tally !== undefined);
  const reshape = (to: number): void => {
    if (state.shape < to) state = migrated(state);
  };
  for (const [position, step] of steps.entries()) {
    reshape(step.shape);
    perform(state, tokens[position] as string, step);
  }
  reshape(shape);
  return { ...state, ballast };
}

/** Equal for equal states, whatever the order in which releases have added their fields. */
export function describeState({ open, closed, latest, ballast, tally, totals, ...rest }: State): string {
  const latestAt = [...open.values(), ...closed].indexOf(latest as Item);
  return JSON.stringify([
    [...open],
    closed,
    latest,
    latestAt,
    ballast.length,
    tally ?? 0,
    totals.draws ?? 0,
    rest,
  ]);
}

function callTask(call: TaskCall, { setTimer, clearTimer, emit }: SharedCommandContext): void {
  if (call.kind === "emit") emit(call.name, call.token);
  else if (call.kind === "clear") clearTimer(call.key);
  else setTimer(call.key, { afterMs: call.afterMs, command: call.command, input: call.input });
}

function shapeOf(version: number): number {
  return version < migratingVersion ? 1 : 2;
}

function initialState(canCount: boolean): State {
  const state = { tokens: [], steps: [], shape: 1, open: new Map(), closed: [], latest: null, ballast: "" };
  return canCount ? { ...state, totals: { draws: 0 }, tally: 0 } : { ...state, totals: {} };
}

/** Returns the command's position. */
function perform(state: State, token: string, step: Step): number {
  effects[step.name](state, token, step.draw);
  state.steps.push(step);
  return state.tokens.push(token) - 1;
}

function* migrate(state: State): Generator<undefined, State, undefined> {
  yield;
  return migrated(state);
}

function migrated(state: State): State {
  return { ...state, shape: state.shape + 1, open: new Map([...state.open].toReversed()) };
}
