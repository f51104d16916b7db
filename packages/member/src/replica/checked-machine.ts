/**
 * Enforces the parts of the `StateMachine` contract that TypeScript cannot: an async method satisfies a return type of `void`, and the
 * member would continue before its work is done.
 */

import { insideCommand } from "@quorate/foundation/command-scope";
import { definiteError, indeterminateError, type MemberError } from "@quorate/foundation/member-error";
import type { StateMachine } from "@quorate/foundation/state-machine";
import { checkBytes, copyBytes } from "../given-bytes.ts";

/** By method: checks what it has returned, and returns what the member gets. */
type Checks = Readonly<Record<string, (returned: unknown) => unknown>>;

const asIs = (returned: unknown): unknown => returned;

const readerChecks: Checks = {
  next(chunk) {
    if (chunk !== null) checkBytes("a chunk of the state machine's snapshot", chunk);
    return chunk;
  },
  close: asIs,
};

const machineChecks: Checks = {
  apply: asIs,
  applySome: asIs,
  checkCommand: asIs,
  digest: asIs,
  snapshot: (state) =>
    typeof state === "object" && state !== null && "next" in state
      ? checked(state, readerChecks)
      : copyBytes("the state machine's snapshot", state),
  restore: (writer) => checked(writer as object, { write: asIs, finish: asIs, abort: asIs }),
};

/** Returns the machine behind checks. A method that returns a promise throws instead. @throws MemberError `invalid` */
export function checkedMachine<Result>(machine: StateMachine<Result>): StateMachine<Result> {
  for (const name of Object.keys(machineChecks))
    if (Object.prototype.toString.call(Reflect.get(machine, name)) === "[object AsyncFunction]")
      throw notSynchronous(name);
  return checked(machine, machineChecks);
}

/** The error for a command whose result is a promise; otherwise null. */
export function errorOfResult(result: unknown): MemberError | null {
  if (!(result instanceof Promise)) return null;
  result.catch(() => undefined);
  return indeterminateError("invalid", notSynchronous("apply").message);
}

function checked<Given extends object>(given: Given, checks: Checks): Given {
  // A proxy of a frozen object could not replace its methods.
  return new Proxy({} as Given, {
    get(_, name: string) {
      const member: unknown = Reflect.get(given, name);
      if (typeof member !== "function") return member;
      if (!Object.hasOwn(checks, name)) return member.bind(given) as unknown;
      return (...values: unknown[]) => {
        const returned: unknown = insideCommand<unknown>(() => Reflect.apply(member, given, values));
        if (typeof (returned as Partial<Promise<unknown>> | null)?.then !== "function")
          return checks[name]?.(returned);
        // Its own failure must not end the process as an unhandled rejection.
        Promise.resolve(returned).catch(() => undefined);
        throw notSynchronous(name);
      };
    },
  });
}

function notSynchronous(name: string): Error {
  return definiteError(
    "invalid",
    `the state machine's ${name} returns a promise, but must be synchronous; finish its work before it returns`,
  );
}
