/**
 * The permits of several names as one.
 *
 * There is no single fencing token. Each name has its own queue, so another caller can join one queue between two of this caller's
 * requests. The highest token could then exceed the next holder's, and the lowest could be below the former holder's.
 */

import type { Compare } from "@quorate/etcd-api";
import { onAbort } from "@quorate/etcd-client/abort";
import { ClientError } from "@quorate/etcd-client/error";
import type { Permit } from "./permit.ts";
import type { Taken } from "./scoped-work.ts";

/** The names of a mutex that this process holds together. Disposing of it releases them. */
export type MultiPermit = AsyncDisposable & {
  /** Aborted when the work must stop: with `lost` if any name is lost, or with `closed` after a release or a close. */
  readonly signal: AbortSignal;
  /** The fencing token of each name. Compare a token only with others of the same name. */
  readonly fencingTokens: Readonly<Record<string, number>>;
  /** Conditions for `client.txn().if(...held)`. The store then applies the writes of either branch only while all names are held. */
  readonly held: readonly Compare[];
  /** Throws the signal's error if the hold of any name has ended. */
  readonly throwIfLost: () => void;
  /** Releases all names. Never rejects: without a quorum, the client repeats the release until it succeeds. */
  release(): Promise<void>;
};

/** What proves the hold of one name. */
export type Fence = Pick<Permit, "fencingToken" | "held">;

/** Adds the tokens and conditions of the names to `target`. Reading a single token from it throws, instead of giving undefined. */
export function withFences<Target extends object>(
  target: Target,
  names: readonly string[],
  fences: readonly Fence[],
): Target & Pick<MultiPermit, "fencingTokens" | "held"> {
  const get = (): never => {
    const remedy = "read fencingTokens[name]";
    throw new ClientError("invalid", "a mutex with a list of names has a fencing token for each", { remedy });
  };
  return Object.assign(Object.defineProperty(target, "fencingToken", { get }), {
    fencingTokens: Object.fromEntries(
      fences.map(({ fencingToken }, at) => [names[at] as string, fencingToken]),
    ),
    held: fences.map(({ held }) => held),
  });
}

/** Combines the permits of the names, which are in the same order. */
export function combinePermits(names: readonly string[], all: readonly Taken<Permit>[]): Taken<MultiPermit> {
  const permits = all.map(({ permit }) => permit);
  const ended = new AbortController();
  const { signal } = ended;
  for (const each of permits) onAbort(each.signal, () => ended.abort(each.signal.reason));
  const release = (): Promise<void> => releaseAll(all);
  const throwIfLost = (): void => {
    signal.throwIfAborted();
    for (const each of permits) each.throwIfLost();
  };
  return {
    permit: withFences({ signal, throwIfLost, release, [Symbol.asyncDispose]: release }, names, permits),
    lateLoss: () => all.map(({ lateLoss }) => lateLoss()).find((loss) => loss !== null) ?? null,
  };
}

/** Never rejects. */
export async function releaseAll(all: readonly Taken<Permit>[]): Promise<void> {
  await Promise.all(all.map(({ permit }) => permit.release()));
}
