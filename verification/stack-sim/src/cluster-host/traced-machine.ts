/**
 * Wraps a user's machine, so that its state also lists the commands that have taken effect. The user's code sees only its own part.
 */

import { errorMessage } from "@quorate/foundation";
import {
  defineMachine,
  type Machine,
  type MachineCommands,
  type MachineVersion,
  type SharedCommandContext,
  versionsOf,
} from "@quorate/machine/define";
import type { TaskLedger } from "./task-ledger.ts";
import { noteFiring, type TracedCall, type TracedTasks, traceContext } from "./traced-tasks.ts";
import type { RunUserCode } from "./user-code.ts";

/** The user's state, the token of each command that has taken effect, in order, and the tasks. */
export type TracedState = { readonly value: object; readonly tokens: string[]; readonly tasks: TracedTasks };

export type TracedCommands = Record<
  string,
  (state: TracedState, call: TracedCall, context: SharedCommandContext) => unknown
>;

/** A user's `migrate` has failed. */
export class MigrationFailure extends Error {}

/** The traced form of a version and of those before it. */
export function traceMachine(
  code: MachineVersion,
  run: RunUserCode,
  ledger: TaskLedger,
): Machine<TracedState, TracedCommands> {
  const { name, version, origin } = code;
  const commands: TracedCommands = {};
  for (const [key, command] of Object.entries(code.commands as MachineCommands<never>))
    commands[key] = ({ value, tokens, tasks }, { token, input, timer }, real) => {
      if (timer !== undefined && ledger.isFrozen) throw new Error("the run is over");
      if (timer !== undefined) noteFiring(tasks, timer, token, real.nowMs);
      tokens.push(token);
      const context = traceContext(tasks, real);
      try {
        return run(() => command.call(code.commands, value as never, input as never, context));
      } catch (error) {
        if (timer !== undefined) ledger.thrown.add(token);
        throw error;
      }
    };
  if ("initial" in origin) {
    const initial: TracedState = {
      value: origin.initial,
      tokens: [],
      tasks: { timers: new Map(), effects: [], problem: null },
    };
    return defineMachine({ ...(name !== undefined && { name }), version, initial, commands });
  }
  const migrate = ({ value, ...traces }: TracedState): TracedState => ({
    value: migrateOnce(value, code, run),
    ...traces,
  });
  return traceMachine(origin.previous, run, ledger).upgrade({
    commands,
    ...(origin.migrate !== null && { migrate }),
  });
}

/** Converts a user's state of a version, which it may change, to the shape of `code`. @throws MigrationFailure */
export function migrateFrom(version: number, value: object, code: MachineVersion, run: RunUserCode): object {
  return versionsOf(code)
    .filter((one) => one.version > version)
    .reduce((state, next) => migrateOnce(state, next, run), value);
}

function migrateOnce(value: object, { version, origin }: MachineVersion, run: RunUserCode): object {
  const migrate = "migrate" in origin ? origin.migrate : null;
  if (migrate === null) return value;
  try {
    const result = run(() => finish(migrate(value as never)));
    if (typeof result === "object" && result !== null) return result;
    throw new TypeError(`migrate must return the new state as an object, not ${String(result)}`);
  } catch (cause) {
    throw new MigrationFailure(`the migrate of version ${version} threw: ${errorMessage(cause)}`, { cause });
  }
}

/** What a generator returns; any other value as it is. */
function finish(result: unknown): unknown {
  if (Object.prototype.toString.call(result) !== "[object Generator]") return result;
  for (;;) {
    const step = (result as Generator<unknown, unknown>).next();
    if (step.done === true) return step.value;
  }
}
