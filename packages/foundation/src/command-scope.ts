/**
 * Knows whether a machine's code is running. Every member runs that code, and again in each replay, so a proposal from it would
 * take effect many times.
 */

import { definiteError } from "./member-error.ts";

let depth = 0;
let asyncScope: { run<Result>(store: true, work: () => Result): Result; getStore(): unknown } | undefined;
let hasWarned = false;

/** Runs the synchronous code of a command or a migration. */
export function insideCommand<Result>(work: () => Result): Result {
  depth++;
  try {
    return work();
  } finally {
    depth--;
  }
}

/** Runs a command that may await. The scope includes all the work that it starts, such as timers, because every member starts that. */
export function insideAsyncCommand<Result>(work: () => Result): Result {
  // Not an import: only disk machines need it, and the others also run in a browser.
  asyncScope ??= new (process.getBuiltinModule("node:async_hooks").AsyncLocalStorage)();
  return asyncScope.run(true, work);
}

/** Whether the caller runs inside a command, of any machine. */
export function isInCommand(): boolean {
  return depth > 0 || asyncScope?.getStore() === true;
}

/**
 * What `propose` must return if a command has called it; otherwise null. Return it as it is, and not from an async function: a command
 * cannot await it, and an unhandled rejection would end the process at every replay. Throwing would make the command's outcome depend on
 * whether this process could make the call at all.
 */
export function rejectionInsideCommand(): Promise<never> | null {
  if (!isInCommand()) return null;
  const error = definiteError(
    "invalid",
    "propose was called inside a command or a migration, where every member and every replay would repeat it; change the state in the same command, or propose after it has resolved",
  );
  if (!hasWarned) globalThis.process?.emitWarning(error.message, { code: "QUORATE_PROPOSE_IN_COMMAND" });
  hasWarned = true;
  const rejection = Promise.reject(error);
  rejection.catch(() => undefined);
  return rejection;
}
