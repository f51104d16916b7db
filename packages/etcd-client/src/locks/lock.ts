/**
 * Distributed locks.
 */

import { type LockMessage, trace, traceHold } from "@quorate/foundation/operation-trace";
import { type Bytes, toBytes } from "../keys/selection.ts";
import type { HeldPosition, QueuePosition } from "./position.ts";
import { acquireFirstPosition, type QueueDeps, type QueueOptions } from "./queue.ts";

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
  const message = lockMessage(name);
  const acquired = await trace("wait", message, () => acquireFirstPosition(deps, name, null, options));
  const { position, queueKey } = acquired;
  // A release aborts the signal with the same code.
  const isLost = (): boolean => queueKey.lostWith !== null || queueKey.isOutdated;
  traceHold(message, position.signal, ({ code }) => code === "lease-lost" && isLost());
  return toLock(acquired);
}

/** Describes a lock for traces. Throws ClientError `invalid`. */
export function lockMessage(name: Bytes): LockMessage {
  const text =
    typeof name === "string"
      ? name
      : new TextDecoder().decode(toBytes(name, "the name of a lock or an election"));
  return { kind: "lock", names: [text] };
}

/** Adds `release` to a position. */
export function toLock({ position, leave }: HeldPosition): Lock {
  // Spreading would read `lease`.
  return Object.assign(position, { release: () => leave() });
}
