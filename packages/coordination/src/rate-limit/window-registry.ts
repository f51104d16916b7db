/**
 * The window lengths that the replicas of one rate limit use.
 *
 * Each length has its own counts, so during a change of `windowMs` a key would get both limits. A limiter therefore registers its
 * setting with each of its leases, and reads all registrations in the same transaction. Of two limiters, the later one always sees the
 * earlier one, and charges each request to that one's counts too.
 */

import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import { fieldsOf } from "../key-layout.ts";

/** What a limiter registers, in format 1. A value of another format is passed over. */
export type WindowSetting = { readonly windowMs: number; readonly limit: number };

/** One limiter's copy of the registrations. */
export class WindowRegistry {
  /** The revision of the copy. */
  revision = 0;
  readonly prefix: string;
  private readonly own: WindowSetting;
  private readonly localLengths: ReadonlySet<number>;
  private readonly settings = new Map<string, WindowSetting>();
  private highest: readonly WindowSetting[] = [];

  /** A program that has several limiters of one name charges each by itself. `localLengths` has the lengths of their windows. */
  constructor(limitPrefix: string, own: WindowSetting, localLengths: ReadonlySet<number>) {
    this.prefix = `${limitPrefix}registered/`;
    this.own = own;
    this.localLengths = localLengths;
  }

  /** The lengths of other programs' windows, each with its highest limit. */
  get others(): readonly WindowSetting[] {
    const { highest } = this;
    return highest.length === 0
      ? highest
      : highest.filter(({ windowMs }) => !this.localLengths.has(windowMs));
  }

  /** A key that ended with the taker, which is a lease's ID, would be listed as a lock. */
  keyOf(taker: string): string {
    return `${this.prefix}${taker}/window`;
  }

  /** The write that registers this limiter. */
  register(taker: string, lease: bigint): ReturnType<typeof op.put> {
    const { windowMs, limit } = this.own;
    return op.put(this.keyOf(taker), JSON.stringify({ version: 1, windowMs, limit }), { lease });
  }

  /** Takes over a read that began when the copy was at `seenRevision`. A read below that comes from a restored store. */
  load(keyValues: readonly KeyValue[], revision: number, seenRevision: number): void {
    if (revision < this.revision && revision >= seenRevision) return;
    this.settings.clear();
    for (const keyValue of keyValues) this.set(keyValue);
    this.update(revision);
  }

  /** Takes over an event of the watch. A deletion has an empty value. */
  note(keyValue: KeyValue): void {
    this.set(keyValue);
    this.update(keyValue.modRevision);
  }

  private set(keyValue: KeyValue): void {
    const { version, windowMs, limit } = fieldsOf(keyValue);
    if (version === 1 && isAtLeast(windowMs, 100) && isAtLeast(limit, 1) && windowMs !== this.own.windowMs)
      this.settings.set(keyValue.keyText(), { windowMs, limit });
    else this.settings.delete(keyValue.keyText());
  }

  private update(revision: number): void {
    const ascending = [...this.settings.values()].sort((one, other) => one.limit - other.limit);
    this.highest = [...new Map(ascending.map((setting) => [setting.windowMs, setting])).values()];
    this.revision = revision;
  }
}

function isAtLeast(value: unknown, min: number): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= min;
}
