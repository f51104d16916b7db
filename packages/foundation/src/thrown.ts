/**
 * Conversions of a thrown value, which need not be an Error.
 */

/** Unlike `instanceof`, it also accepts an error of another realm, as Node's own errors are inside Jest's sandbox. */
export function isError(thrown: unknown): thrown is Error {
  return (
    thrown instanceof Error ||
    /^\[object (?:Error|DOMException)\]$/.test(Object.prototype.toString.call(thrown))
  );
}

/** The message of an Error, or any other value as a string. */
export function errorMessage(thrown: unknown): string {
  return isError(thrown) ? thrown.message : String(thrown);
}

/** The stack trace if there is one, otherwise the message. */
export function errorStack(thrown: unknown): string {
  return isError(thrown) ? (thrown.stack ?? thrown.message) : String(thrown);
}

/** An Error unchanged, or a new Error with the value as its message. */
export function toError(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(String(thrown));
}

/** Whether an error, or one in its chain of causes, has this `code`. @internal */
export function isCausedBy(error: unknown, code: string): boolean {
  if (!(error instanceof Error)) return false;
  return ("code" in error && error.code === code) || isCausedBy(error.cause, code);
}
