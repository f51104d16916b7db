/**
 * Leader election: one leader at a time, with a value that observers can read.
 */

import { onAbort } from "../abort.ts";
import { checkOptions, rule } from "../arguments.ts";
import { type CallOptions, callRules } from "../calls/caller.ts";
import { ClientError } from "../client-error.ts";
import type { KeyValue } from "../keys/key-value.ts";
import { range } from "../keys/kv.ts";
import { op } from "../keys/operation.ts";
import { type Bytes, keyId } from "../keys/selection.ts";
import { beginTxn } from "../keys/txn.ts";
import { Watch } from "../watches/watch.ts";
import type { QueuePosition } from "./position.ts";
import { acquireFirstPosition, nextChange, type QueueDeps, type QueueOptions, queuePrefix } from "./queue.ts";
import type { QueueKey } from "./queue-key.ts";

/** Options of `campaign`. */
export type CampaignOptions = QueueOptions;

/** Options of `observe`. */
export type ObserveOptions = {
  /** Ends the observation without an error. Default: none. */
  readonly signal?: AbortSignal;
};

/** Held leadership, which is also a `Hold`. As with locks, only the fencing token guarantees exclusion; the signal is advisory. */
export type Leadership = QueuePosition & {
  /** Changes the value that observers see, without resigning. Throws ClientError `not-elected` if the leadership was lost. */
  proclaim(value: Bytes, options?: CallOptions): Promise<void>;
  /**
   * Gives up the leadership. If the call throws a ClientError, the client repeats the request in the background until it succeeds.
   */
  resign(): Promise<void>;
};

/** The keys of each client's leaders that were told to stop because of their tokens, by election. */
const outdatedKeys = new WeakMap<QueueDeps, Map<string, QueueKey>>();

/** Waits to be elected. Throws ClientError. */
export async function campaign(
  deps: QueueDeps,
  name: Bytes,
  value: Bytes,
  options: CampaignOptions,
): Promise<Leadership> {
  const id = keyId(queuePrefix(name));
  // A leader that campaigns again has stopped its work, and must not wait behind its own key.
  const outdated = outdatedKeys.get(deps)?.get(id);
  outdatedKeys.get(deps)?.delete(id);
  if (outdated !== undefined) await outdated.withdraw(false);
  const { position, queueKey, leave } = await acquireFirstPosition(deps, name, value ?? "", options);
  onAbort(position.signal, () => {
    if (queueKey.isOutdated)
      outdatedKeys.set(deps, (outdatedKeys.get(deps) ?? new Map<string, QueueKey>()).set(id, queueKey));
  });
  const proclaim = async (next: Bytes, callOptions: CallOptions = {}): Promise<void> => {
    const txn = position.guard(beginTxn(deps.caller)).do(op.put(position.key, next, { keepLease: true }));
    const { succeeded } = await txn.commit(callOptions);
    if (!succeeded) throw new ClientError("not-elected", "the leadership is lost, or was given up");
  };
  // Spreading would read `lease`.
  return Object.assign(position, { proclaim, resign: () => leave() });
}

/** Reads the leader's key and value; null if there is no leader. Throws ClientError. */
export async function leader(deps: QueueDeps, name: Bytes, options: CallOptions): Promise<KeyValue | null> {
  checkOptions("leader", options, callRules);
  return (await currentLeader(deps, name, options)).leader;
}

async function currentLeader(
  { caller }: QueueDeps,
  name: Bytes,
  options: CallOptions,
): Promise<{ leader: KeyValue | null; revision: number }> {
  const oldest = { sortBy: "createRevision", limit: 1 } as const;
  const found = await range(caller, { prefix: queuePrefix(name) }, { ...options, ...oldest });
  return { leader: found.keyValues[0] ?? null, revision: found.revision };
}

/**
 * Yields the current leader, and again whenever the leader or its value changes; null while there is no leader. Changes
 * in quick succession may be coalesced. Throws ClientError.
 */
export async function* observe(
  deps: QueueDeps,
  name: Bytes,
  options: ObserveOptions,
): AsyncGenerator<KeyValue | null, void, undefined> {
  checkOptions("observe", options, { signal: rule.signal });
  const open = (signal: AbortSignal | undefined) => followLeader(deps, name, signal);
  yield* deps.waits?.stream(options.signal, open) ?? open(options.signal);
}

async function* followLeader(
  deps: QueueDeps,
  name: Bytes,
  signal: AbortSignal | undefined,
): AsyncGenerator<KeyValue | null, void, undefined> {
  const prefix = queuePrefix(name);
  let last: KeyValue | null | undefined;
  let isFirst = true;
  let watch: Watch | null = null;
  try {
    for (;;) {
      if (signal?.aborted) return;
      const { leader: now, revision } = await currentLeader(deps, name, { signal });
      if (isFirst || now?.modRevision !== last?.modRevision) yield now;
      isFirst = false;
      last = now;
      const from = { startRevision: revision + 1, onCompacted: "restart" } as const;
      watch = new Watch(deps.watches, { prefix, ...from, ...(signal === undefined ? {} : { signal }) });
      await nextChange(watch);
    }
  } catch (error) {
    if (signal?.aborted) return;
    throw error;
  } finally {
    watch?.close();
  }
}
