/**
 * A second key with which a lock or a leadership also stands in another queue, as `quorate lock` does in that of a mutex.
 *
 * One transaction puts both keys. They therefore have one fencing token, which is in order in both queues, and two such
 * contenders cannot wait for each other. Their lease is never reused, and its revocation removes both.
 */

/** The other queue's prefix, with its final slash, and the value of the key there. */
export type Twin = { readonly prefix: string; readonly value: string };

/** A twin needs a lease that the client manages, and a wait without a limit. */
export type TwinOptions = { readonly ttlSeconds: number; readonly signal: AbortSignal };

const twins = new WeakMap<object, Twin>();

/** Returns options for `lock` or `campaign` with which the caller must be first in both queues. */
export function withTwin(options: TwinOptions, twin: Twin): TwinOptions {
  const copy = { ...options };
  twins.set(copy, twin);
  return copy;
}

/** Null unless the options are a result of {@link withTwin}. */
export function twinOf(options: object): Twin | null {
  return twins.get(options) ?? null;
}
