/**
 * Work that runs under one of etcd's locks, which is released when the work ends.
 */

import { Cancellation } from "@quorate/etcd-client/abort";
import { checkFunction } from "@quorate/etcd-client/arguments";
import { type ClientError, closedError, lossWithCause, toClientError } from "@quorate/etcd-client/error";
import { type Lock, type LockOptions, lockMessage, toLock } from "@quorate/etcd-client/lock";
import type { HeldPosition, QueuePosition } from "@quorate/etcd-client/position";
import { acquireFirstPosition, type QueueDeps } from "@quorate/etcd-client/queue";
import { goneError } from "@quorate/etcd-client/queue-key";
import type { Bytes } from "@quorate/etcd-client/selection";
import { onGuardedDeletion } from "@quorate/etcd-client/txn";
import { trace } from "@quorate/foundation/operation-trace";
import type { Shutdown } from "../shutdown.ts";
import { delayClose } from "./scoped-work.ts";

/**
 * Runs `work` while holding the lock. Throws the error of `work`, or ClientError `lease-lost` if the lock was lost
 * before `work` finished, in which case another holder may have run concurrently. If `work` has thrown too, its error is the `cause`.
 */
export async function withLock<T>(
  deps: QueueDeps,
  shutdown: Shutdown,
  name: Bytes,
  work: (lock: Lock) => T | Promise<T>,
  options: LockOptions,
): Promise<T> {
  checkFunction("the work of withLock", work);
  const message = lockMessage(name);
  const subject = `the lock "${message.names[0]}"`;
  const { task, end } = delayClose(shutdown, subject);
  const closing = new Cancellation();
  let remove: (() => void) | null = null;
  try {
    remove = shutdown.add("permits", { subject, stop: async () => closing.abort(closedError()) });
    const acquired = await trace("wait", message, () => acquireFirstPosition(deps, name, null, options));
    closing.listener = () => acquired.interrupt(closedError());
    if (closing.reason !== null) closing.listener(closing.reason);
    const call = (held: Lock): Promise<T> => shutdown.work.call("scoped", task, held, () => work(held));
    return await trace("hold", message, () => runAndRelease(deps, acquired, call));
  } finally {
    remove?.();
    end();
  }
}

async function runAndRelease<T>(
  deps: QueueDeps,
  acquired: HeldPosition,
  work: (lock: Lock) => Promise<T>,
): Promise<T> {
  const { queueKey } = acquired;
  queueKey.isVerified = true;
  queueKey.isScoped = true;
  // The work may commit and unlock in one transaction, which proves that it still had the lock.
  let hasUnlocked = false;
  const stopGuarding = onGuardedDeletion(acquired.position.held, () => (hasUnlocked = true));
  // Any other deletion by this client may be another task's, so it counts only if the work ends with it.
  const { caller } = deps;
  let latestDeletion = 0;
  let finalDeletion: number;
  let hasDeleted = false;
  const stopListening = caller.ownDeletions.listen(queueKey.key, (revision) => {
    latestDeletion = revision;
    hasDeleted = true;
    caller.settings.clock.setTimer(() => (latestDeletion = 0), 0);
  });
  let result: T;
  {
    await using held = toLock(acquired);
    try {
      result = await work(held);
    } catch (thrown) {
      const loss = hasUnlocked || hasDeleted ? null : await lossAfterFailure(acquired);
      throw loss === null ? thrown : lossWithCause(loss, thrown);
    } finally {
      stopListening();
      stopGuarding();
    }
    if (hasUnlocked) return result;
    // A closing client aborts the signal, but keeps the lock.
    if (!held.isHeld() && !isInterrupted(held)) held.throwIfLost();
    if (queueKey.lostWith !== null) throw queueKey.lostWith;
    finalDeletion = latestDeletion;
  }
  if (!queueKey.wasGone) return result;
  const before = { revision: finalDeletion - 1 };
  if (finalDeletion > 0 && (await queueKey.exists(before).catch(() => false))) return result;
  throw goneError(queueKey.key);
}

/** Releases the lock of work that has thrown. Resolves to its loss, or to null if it was held, released or closed. */
async function lossAfterFailure({ position, queueKey }: HeldPosition): Promise<ClientError | null> {
  const isLost = !position.isHeld() && (queueKey.lostWith !== null || queueKey.isOutdated);
  await position[Symbol.asyncDispose]();
  if (!isLost) return queueKey.wasGone ? goneError(queueKey.key) : null;
  const reason = (isInterrupted(position) && queueKey.lostWith) || toClientError(position.signal.reason);
  return reason.code === "lease-lost" ? reason : null;
}

function isInterrupted({ signal }: QueuePosition): boolean {
  return toClientError(signal.reason).code === "closed";
}
