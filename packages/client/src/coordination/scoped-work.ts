/**
 * Work that runs under a permit, which is released when the work ends.
 */

import { type ClientError, lossWithCause, toClientError } from "../client-error.ts";

/** What a closing client knows of the work. It sets `wasCutShort` if it releases the permit before `finished`. */
export type Scope = { readonly finished: Promise<void>; wasCutShort: boolean };

/** What the permits of one name and of several have in common. */
export type Releasable = {
  readonly signal: AbortSignal;
  readonly throwIfLost: () => void;
  release(): Promise<void>;
};

/** A permit, and the loss that only its release has shown, if any. */
export type Taken<Held extends Releasable> = {
  readonly permit: Held;
  readonly lateLoss: () => ClientError | null;
};

/** Takes a permit and runs the work. Throws ClientError `lost` if the permit was lost, and otherwise what `take` or `work` throws. */
export async function runScoped<Held extends Releasable, Result>(
  take: (scope: Scope) => Promise<Taken<Held>>,
  work: (permit: Held) => Result | Promise<Result>,
): Promise<Result> {
  const finished = Promise.withResolvers<void>();
  let taken: Taken<Held>;
  try {
    taken = await take({ finished: finished.promise, wasCutShort: false });
  } catch (error) {
    finished.resolve();
    throw error;
  }
  const { permit, lateLoss } = taken;
  let outcome: { readonly result: Result } | { readonly thrown: unknown };
  try {
    outcome = { result: await work(permit) };
  } catch (thrown) {
    outcome = { thrown };
  }
  const knownLoss = lossOf(permit);
  finished.resolve();
  await permit.release();
  const loss = knownLoss ?? lateLoss();
  if ("thrown" in outcome) throw loss === null ? outcome.thrown : lossWithCause(loss, outcome.thrown);
  if (loss !== null) throw loss;
  return outcome.result;
}

/** Null after a close or an early release too, because no other holder has then come in unexpectedly. */
export function lossOf(permit: Releasable): ClientError | null {
  try {
    permit.throwIfLost();
    return null;
  } catch (cause) {
    const error = toClientError(cause);
    return error.code === "lost" ? error : null;
  }
}
