/**
 * Distributed locks.
 */

import { Cancellation } from "../abort.ts";
import { checkFunction } from "../arguments.ts";
import { type ClientError, closedError, lossWithCause, toClientError } from "../client-error.ts";
import { delayClose } from "../coordination/scoped-work.ts";
import type { Shutdown } from "../coordination/shutdown.ts";
import { type Bytes, toBytes } from "../keys/selection.ts";
import { onGuardedDeletion } from "../keys/txn.ts";
import type { HeldPosition, QueuePosition } from "./position.ts";
import { acquireFirstPosition, type QueueDeps, type QueueOptions } from "./queue.ts";
import { goneError } from "./queue-key.ts";

/** Options of `lock`. */
export type LockOptions = QueueOptions;

/**
 * A held lock, which is also a `Hold`. Contenders acquire it in the order of their requests, except that a client with
 * a long or overloaded queue takes turns with the others. It is not reentrant: a task that requests a lock which it
 * already holds deadlocks.
 *
 * No lock can prevent its holder from being paused and resuming after the lock has passed on. Protect exclusive work
 * with `guard`, or pass `fencingToken` to the resource so that it can compare tokens.
 */
export type Lock = QueuePosition & {
  /** Releases the lock. If the call throws a ClientError, the client repeats the release in the background until it succeeds. */
  release(): Promise<void>;
};

/** Acquires a lock. Throws ClientError. */
export async function lock(deps: QueueDeps, name: Bytes, options: LockOptions): Promise<Lock> {
  return toLock(await acquireFirstPosition(deps, name, null, options));
}

function toLock({ position, leave }: HeldPosition): Lock {
  // Spreading would read `lease`.
  return Object.assign(position, { release: () => leave() });
}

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
  const subject = `the lock "${new TextDecoder().decode(toBytes(name, "the name of a lock or an election"))}"`;
  return delayClose(shutdown, subject, async (call) => {
    const closing = new Cancellation();
    const remove = shutdown.add("permits", { subject, stop: async () => closing.abort(closedError()) });
    try {
      const acquired = await acquireFirstPosition(deps, name, null, options);
      closing.listener = () => acquired.interrupt(closedError());
      if (closing.reason !== null) closing.listener(closing.reason);
      return await runAndRelease(deps, acquired, (held) => call(() => work(held)));
    } finally {
      remove();
    }
  });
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
