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
import type { RunUserCode } from "./user-code.ts";

/** The user's state, and the token of each command that has taken effect, in order. */
export type TracedState = { readonly value: object; readonly tokens: string[] };

export type TracedCommands = Record<
  string,
  (state: TracedState, call: { token: string; input: unknown }, context: SharedCommandContext) => unknown
>;

/** A user's `migrate` has failed. */
export class MigrationFailure extends Error {}

/** The traced form of a version and of those before it. */
export function traceMachine(code: MachineVersion, run: RunUserCode): Machine<TracedState, TracedCommands> {
  const { name, version, origin } = code;
  const commands: TracedCommands = {};
  for (const [key, command] of Object.entries(code.commands as MachineCommands<never>))
    commands[key] = ({ value, tokens }, { token, input }, context) => {
      tokens.push(token);
      return run(() => command.call(code.commands, value as never, input as never, context));
    };
  if ("initial" in origin) {
    const initial: TracedState = { value: origin.initial, tokens: [] };
    return defineMachine({ ...(name !== undefined && { name }), version, initial, commands });
  }
  const migrate = ({ value, tokens }: TracedState): TracedState => ({
    value: migrateOnce(value, code, run),
    tokens,
  });
  return traceMachine(origin.previous, run).upgrade({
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
