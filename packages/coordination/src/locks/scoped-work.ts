/**
 * Work that runs under a permit, which is released when the work ends.
 */

import { type ClientError, lossWithCause, toClientError } from "@quorate/etcd-client/error";
import type { WorkHold } from "@quorate/etcd-client/running-work";
import { type LockMessage, trace } from "@quorate/foundation/operation-trace";
import type { Shutdown, Task } from "../shutdown.ts";

/** Marks a permit that is released when its work ends. A closing client leaves that to the work. */
export type Scope = "scoped";

/** What the permits of one name and of several have in common. */
export type Releasable = WorkHold & {
  readonly throwIfLost: () => void;
  release(): Promise<void>;
};

/** A permit, and the loss that only its release has shown, if any. */
export type Taken<Held extends Releasable> = {
  readonly permit: Held;
  readonly lateLoss: () => ClientError | null;
};

/** Makes the client's close wait until `end` is called. Pass `task` to `RunningWork.call`. Throws ClientError `closed`, `busy`. */
export function delayClose(
  shutdown: Shutdown,
  subject: string,
): { readonly task: Task; readonly end: () => void } {
  const ended = Promise.withResolvers<void>();
  const task = { subject, stop: () => ended.promise };
  const remove = shutdown.add("work", task);
  const end = (): void => {
    remove();
    ended.resolve();
  };
  return { task, end };
}

/** Takes a permit and runs the work. Throws ClientError `lost` if the permit was lost, and otherwise what `take` or `work` throws. */
export async function runScoped<Held extends Releasable, Result>(
  shutdown: Shutdown,
  subject: string,
  message: LockMessage,
  take: (scope: Scope) => Promise<Taken<Held>>,
  work: (permit: Held) => Result | Promise<Result>,
): Promise<Result> {
  const { task, end } = delayClose(shutdown, subject);
  try {
    const taken = await trace("wait", message, () => take("scoped"));
    const { permit } = taken;
    const call = (): Promise<Result> => shutdown.work.call("scoped", task, permit, () => work(permit));
    return await trace("hold", message, () => runAndRelease(taken, call));
  } finally {
    end();
  }
}

async function runAndRelease<Held extends Releasable, Result>(
  { permit, lateLoss }: Taken<Held>,
  work: () => Promise<Result>,
): Promise<Result> {
  let outcome: { readonly result: Result } | { readonly thrown: unknown };
  try {
    outcome = { result: await work() };
  } catch (thrown) {
    outcome = { thrown };
  }
  const knownLoss = lossOf(permit);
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
