/**
 * The claims of shares in the store, as every pool must respect them, whether or not it has a share itself.
 *
 * A holder may have used its share of any key without a write. So a transaction takes credits of a key only if it knows all claims,
 * and *covers* each: it adds a count of the whole share, unless the holder has written what it has used.
 */

import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { claimPrefix, fieldsOf } from "../key-layout.ts";
import { readTaken } from "./bucket.ts";
import type { PoolContext } from "./pool-context.ts";

/** The ends of a holder's counts for a key, after its taker: the whole share, and what it has used. */
export const coverSuffix = ".share";
export const usedSuffix = ".used";

/** `limit` is null if the value is damaged or in a later format. Its share is then the whole window. */
type Claim = {
  readonly key: string;
  readonly taker: string;
  readonly size: number;
  readonly limit: number | null;
};

/** A limiter's share of a key, of which it knows more than the store. */
export type OwnUse = { readonly taker: string; readonly used: number };

/** The claims of one window at one revision. */
export class ShareClaims {
  readonly startMs: number;
  readonly prefix: string;
  readonly all: readonly Claim[];
  /** The revision of the latest claim; 0 without one. */
  readonly revision: number;
  private readonly context: PoolContext;

  constructor(context: PoolContext, startMs: number, keyValues: readonly KeyValue[] = []) {
    const { settings } = context;
    this.context = context;
    this.startMs = startMs;
    this.prefix = settings.prefix + claimPrefix(startMs, settings.windowMs);
    this.revision = Math.max(0, ...keyValues.map(({ modRevision }) => modRevision));
    this.all = keyValues.map((keyValue) => {
      const { version, size, limit } = fieldsOf(keyValue);
      const key = keyValue.keyText();
      const taker = key.slice(this.prefix.length);
      return version === 1 && typeof size === "number" && typeof limit === "number"
        ? { key, taker, size: readTaken(String(size), settings.limit), limit }
        : { key, taker, size: settings.limit, limit: null };
    });
  }

  /** The condition that nobody has claimed a share since this copy. */
  areComplete() {
    return compare.modRevision({ prefix: this.prefix }).lessThan(this.revision + 1);
  }

  /** The write of a limiter's claim, in format 1. */
  claim(taker: string, size: number, lease: bigint): ReturnType<typeof op.put> {
    const { limit } = this.context.settings;
    return op.put(this.prefix + taker, JSON.stringify({ version: 1, size, limit }), { lease });
  }

  /** The nested transaction that covers all shares of the key whose counts begin with `prefix`. */
  cover(prefix: string, lease: bigint) {
    const { caller } = this.context.coordinator;
    const covers = this.all.map(({ key, taker, size }) =>
      beginTxn(caller)
        .if(compare.exists(key), compare.missing(prefix + taker + usedSuffix))
        .do(op.put(prefix + taker + coverSuffix, String(size), { lease }))
        .nested(),
    );
    return beginTxn(caller)
      .do(...covers)
      .nested();
  }

  /** Adds up the counts of a key, which were read together with these claims. `covered` is the part that other holders may return. */
  tally(prefix: string, counts: readonly KeyValue[], own: OwnUse | null): { taken: number; covered: number } {
    let [taken, covered] = [own?.used ?? 0, 0];
    for (const count of counts) {
      const name = count.keyText().slice(prefix.length);
      const credits = readTaken(count.text(), this.context.settings.limit);
      if (own !== null && name.startsWith(`${own.taker}.`)) continue;
      if (name.endsWith(coverSuffix)) {
        // A holder deletes its claim only after it has written all that it has used.
        if (!this.all.some(({ taker }) => name === taker + coverSuffix)) continue;
        covered += credits;
      }
      taken += credits;
    }
    return { taken, covered };
  }

  /** The shares of other holders that the counts of a key do not show. A limiter's own count shows that all were covered. */
  hiddenFrom(prefix: string, counts: readonly KeyValue[], own: OwnUse | null): number {
    const names = counts.map((count) => count.keyText().slice(prefix.length));
    if (names.some((name) => !name.includes("."))) return 0;
    return this.all
      .filter(({ taker }) => taker !== own?.taker && !names.some((name) => name.startsWith(`${taker}.`)))
      .reduce((sum, { size }) => sum + size, 0);
  }
}
