/**
 * What all operations share: the client, cancellation and progress.
 */

import type { Client } from "@quorate/client";
import { describeMiswrittenOption } from "@quorate/foundation";
import { OperationError } from "./operation-error.ts";

/** The part of a `Client` that sends unary requests. Any `Client` will do. */
export type RpcClient = Pick<Client, "rpc">;

/** How far an operation is. */
export type Progress = {
  /** The current phase, such as `import` or `verify`. Each phase counts from 0. */
  readonly phase: string;
  readonly unit: "keys" | "bytes" | "seconds" | "instances" | "entries";
  readonly done: number;
  /** 0 if unknown. It may change during a phase. */
  readonly total: number;
};

/** Options of every long operation. */
export type OperationOptions = {
  /** Cancels the operation, which then cleans up and throws an OperationError `aborted`. */
  readonly signal?: AbortSignal;
  /** Called after each unit of work, possibly many times per second. */
  readonly onProgress?: (progress: Progress) => void;
};

/**
 * Runs `work`. Any failure after the signal was aborted becomes an OperationError `aborted` with the given message.
 * @throws OperationError `invalid-argument` if a path or an address in `options` has quotes or a line break
 */
export async function abortable<Result>(
  options: Pick<OperationOptions, "signal">,
  message: string,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const { signal = new AbortController().signal } = options;
  const miswritten = describeMiswrittenOption(options);
  if (miswritten !== null) throw new OperationError("invalid-argument", miswritten);
  try {
    signal.throwIfAborted();
    return await work(signal);
  } catch (cause) {
    if (!signal.aborted) throw cause;
    const details = cause instanceof OperationError ? cause.details : [];
    throw new OperationError("aborted", message, { cause, details });
  }
}

/** Checks a numeric option. @throws OperationError `invalid-argument` */
export function checkInteger(
  name: string,
  value: number,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new OperationError("invalid-argument", `${name} is ${value}; use an integer from ${min} to ${max}`);
}

/** Checks an option that is one of a few strings. @throws OperationError `invalid-argument` */
export function checkChoice<Choice extends string>(
  name: string,
  value: Choice,
  choices: readonly Choice[],
): Choice {
  if (choices.includes(value)) return value;
  throw new OperationError("invalid-argument", `${name} is "${value}"; use one of ${choices.join(", ")}`);
}
