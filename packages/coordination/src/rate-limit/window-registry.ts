/**
 * The window lengths that the replicas of one rate limit use.
 *
 * Each length has its own counts, so during a change of `windowMs` a key would get both limits. A limiter therefore registers its
 * setting with each of its leases, and reads all registrations in the same transaction. Of two limiters, the later one always sees the
 * earlier one, and charges each request to that one's counts too.
 *
 * Migration: release 0.7.0 knows no shares, but follows every registration. So a holder of shares also registers a *guard*: the part of
 * the limit that no share has, for a multiple of the window. Later releases pass over it.
 */

import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import { fieldsOf } from "../key-layout.ts";
import { reserveOf } from "./share.ts";

/** Release 0.7.0 passes over a length that its own program uses, so the guard has an unusual one. */
const guardWindows = 11;

/** What a registration means for shares. A `former` limiter knows none, and an `unlike` one has this window with another limit. */
type Kind = "former" | "unlike" | "like" | "guard";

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
  private readonly kinds = new Map<string, Kind>();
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

  /** Whether a limiter that knows no shares is registered. */
  get hasFormer(): boolean {
    return [...this.kinds.values()].includes("former");
  }

  /** Whether all registered limiters know shares, and have this one's limit if they have its window. */
  get isUniform(): boolean {
    return !this.hasFormer && ![...this.kinds.values()].includes("unlike") && this.others.length === 0;
  }

  /** The number of other limiters with this one's setting. */
  countOthers(taker: string): number {
    return [...this.kinds].filter(([key, kind]) => kind === "like" && key !== this.keyOf(taker)).length;
  }

  guardKeyOf(taker: string): string {
    return `${this.prefix}${taker}/guard`;
  }

  /** The write that keeps limiters of 0.7.0 from the credits that shares may have. */
  guard(taker: string, lease: bigint): ReturnType<typeof op.put> {
    return op.put(this.guardKeyOf(taker), JSON.stringify({ version: 1, ...guardOf(this.own) }), { lease });
  }

  /** A key that ended with the taker, which is a lease's ID, would be listed as a lock. */
  keyOf(taker: string): string {
    return `${this.prefix}${taker}/window`;
  }

  /** The write that registers this limiter. */
  register(taker: string, lease: bigint): ReturnType<typeof op.put> {
    const { windowMs, limit } = this.own;
    return op.put(this.keyOf(taker), JSON.stringify({ version: 1, windowMs, limit, shares: 1 }), { lease });
  }

  /** Takes over a read that began when the copy was at `seenRevision`. A read below that comes from a restored store. */
  load(keyValues: readonly KeyValue[], revision: number, seenRevision: number): void {
    if (revision < this.revision && revision >= seenRevision) return;
    this.settings.clear();
    this.kinds.clear();
    for (const keyValue of keyValues) this.set(keyValue);
    this.update(revision);
  }

  /** Takes over an event of the watch. A deletion has an empty value. */
  note(keyValue: KeyValue): void {
    this.set(keyValue);
    this.update(keyValue.modRevision);
  }

  private set(keyValue: KeyValue): void {
    const { version, windowMs, limit, shares } = fieldsOf(keyValue);
    const key = keyValue.keyText();
    this.settings.delete(key);
    this.kinds.delete(key);
    if (version !== 1 || !isAtLeast(windowMs, 100) || !isAtLeast(limit, 1)) return;
    const isGuard = key.endsWith("/guard");
    const own = isGuard ? guardOf(this.own) : this.own;
    if (!isGuard && shares !== 1) this.kinds.set(key, "former");
    else if (windowMs === own.windowMs)
      this.kinds.set(key, limit !== own.limit ? "unlike" : isGuard ? "guard" : "like");
    if (!isGuard && windowMs !== own.windowMs) this.settings.set(key, { windowMs, limit });
  }

  private update(revision: number): void {
    const ascending = [...this.settings.values()].sort((one, other) => one.limit - other.limit);
    this.highest = [...new Map(ascending.map((setting) => [setting.windowMs, setting])).values()];
    this.revision = revision;
  }
}

function guardOf({ windowMs, limit }: WindowSetting): WindowSetting {
  return { windowMs: guardWindows * windowMs, limit: limit - reserveOf(limit) };
}

function isAtLeast(value: unknown, min: number): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= min;
}
