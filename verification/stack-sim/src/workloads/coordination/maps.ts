/**
 * One map on every replica. All replicas increment the entry `sum`. Every other entry is set once and deleted at most once, so its
 * presence shows how current a copy is.
 */

import type { SharedMap, StandardSchema } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { AdditionLedger } from "./addition-ledger.ts";
import type { PrimitiveUsers, Replica } from "./replica.ts";

/** True times; Infinity for what has not happened. */
type Entry = {
  /** When the write was acknowledged. */
  presentMs: number;
  /** When the deletion was requested, or the TTL may have passed. */
  endangeredMs: number;
  /** When the deletion was acknowledged, or the write refused. */
  absentMs: number;
  /** Whether it must expire before the run ends. */
  readonly hasTtl: boolean;
};

type Copy = SharedMap<number>;

const never = Number.POSITIVE_INFINITY;
/** Allows for the drift of a replica's or the leader's clock. */
const certainShare = 0.95;
const ttlSeconds = 2;
/** Long enough for entries to share a lease, and to outlast the run. */
const longTtlSeconds = 3_600;

export class MapUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly staleAfterMs: number;
  private readonly sum: AdditionLedger;
  private readonly entries = new Map<string, Entry>();
  private readonly copies = new Map<Replica, Copy>();

  constructor(round: Round) {
    this.round = round;
    this.staleAfterMs = round.random.pick([1500, 3000]);
    this.sum = new AdditionLedger(round, "the map's sum", "XP11");
  }

  async use(replica: Replica): Promise<void> {
    const { round } = this;
    const map = await this.open(replica);
    if (map === null) return;
    this.copies.set(replica, map);
    /** The map has all changes from before this time, whether or not it is stale. */
    let syncedMs = 0;
    const inspect = (): void => {
      const freshMs = map.isStale ? 0 : round.nowMs - this.staleAfterMs / certainShare;
      if (freshMs > syncedMs) this.checkCopy(replica, map, freshMs, "is not stale");
      else this.checkCopy(replica, map, syncedMs, "was synchronized");
    };
    const reported = new Map(map);
    map.onChange(({ key, value, previous }) => {
      if (reported.get(key) !== previous)
        round.fail("XP10", `${replica.name} is told that ${key} was ${previous}, after ${reported.get(key)}`);
      if (value === undefined) reported.delete(key);
      else reported.set(key, value);
      inspect();
    });
    map.onStale((isStale) => round.mark(isStale ? "map stale" : "map current again"));
    const sync = async (): Promise<void> => {
      const startMs = round.nowMs;
      if ((await replica.attempt("map sync", map.sync())).kind === "ok") syncedMs = startMs;
      inspect();
    };
    const increment = (): Promise<void> => this.increment(replica, map);
    const write = (): Promise<void> => this.write(replica, map);
    const returnNothing = async (): Promise<void> => {
      const outcome = await replica.attempt(
        "map update",
        map.update("sum", () => undefined as never),
        ["invalid"],
      );
      if (outcome.kind === "ok")
        round.fail("XP11", `${replica.name} has accepted an update without a result`);
    };
    /** The updates share a write, unless the schema is slow. */
    const incrementTwice = (): Promise<unknown> => Promise.all([increment(), returnNothing(), increment()]);
    await Promise.all([
      replica.repeat(1000, () => round.random.pick([increment, incrementTwice, write, write])()),
      replica.repeat(700, sync),
      replica.repeat(5000, returnNothing),
      replica.repeat(300, async () => inspect()),
    ]);
  }

  /** Every copy must become equal to the store, without a call of `sync`. */
  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { round, entries } = this;
    const { client } = round.random.pick(replicas);
    const prefix = `${round.prefix}map/shared/`;
    const describe = (pairs: Iterable<readonly [string, number]>): string =>
      [...pairs]
        .map((pair) => pair.join("="))
        .sort()
        .join(" ");
    await untilHealed(round, "XP10", async () => {
      const stored = new Map<string, number>();
      await this.sum.read(async () => {
        for (const keyValue of await round.insist(() => client.getAll(prefix)))
          stored.set(keyValue.keyText().slice(prefix.length), Number(keyValue.text()));
        return stored.get("sum") ?? 0;
      });
      const expiring = [...stored.keys()].find((key) => entries.get(key)?.hasTtl);
      if (expiring !== undefined) return `the entry ${expiring} has not expired`;
      for (const replica of replicas) {
        const map = this.copies.get(replica);
        if (map === undefined || map.isStale) return `the map of ${replica.name} is stale`;
        if (describe(map) !== describe(stored))
          return `the map of ${replica.name} has ${describe(map)}, and the store ${describe(stored)}`;
      }
      return null;
    });
  }

  /** Resolves to null if the replica ends first. */
  private async open(replica: Replica): Promise<Copy | null> {
    const { round, staleAfterMs } = this;
    const slowSchema: StandardSchema<number> = {
      "~standard": {
        version: 1,
        validate: (value) => replica.think(round.random.below(20)).then(() => ({ value: value as number })),
      },
    };
    const options = {
      staleAfterMs,
      onError: (error: Error) => round.fail("XP16", `the map of ${replica.name} reports ${error.message}`),
      ...(round.random.chance(300_000) ? { schema: slowSchema } : {}),
    };
    for (; !replica.hasEnded; await replica.think(200)) {
      const startMs = round.nowMs;
      const opened = await replica.attempt("map", replica.client.map<number>("shared", options));
      if (opened.kind !== "ok") continue;
      this.checkCopy(replica, opened.value, startMs, "was just opened");
      return opened.value;
    }
    return null;
  }

  private async increment(replica: Replica, map: Copy): Promise<void> {
    const update = async (): Promise<number> => (await map.update("sum", (sum = 0) => sum + 1)) ?? 0;
    const outcome = await this.sum.add(1, () => replica.attempt("map update", update(), ["busy"]));
    if (outcome.kind === "ok" && !map.isStale && (map.get("sum") ?? 0) < outcome.value)
      this.fail(replica, `lacks its own update of the sum to ${outcome.value}`);
  }

  /** Sets a new entry, and at times deletes it again. */
  private async write(replica: Replica, map: Copy): Promise<void> {
    const { round, entries } = this;
    const key = `k${entries.size}`;
    const kind = round.random.pick(["kept", "expires", "deleted", "deleted"]);
    const hasTtl = kind === "expires";
    const isShared = !hasTtl && entries.size % 3 > 0;
    const options = hasTtl || isShared ? { ttlSeconds: hasTtl ? ttlSeconds : longTtlSeconds } : {};
    const endangeredMs = round.nowMs + certainShare * (options.ttlSeconds ?? never) * 1000;
    const entry: Entry = { presentMs: never, endangeredMs, absentMs: never, hasTtl };
    entries.set(key, entry);
    if (hasTtl && round.random.chance(200_000)) {
      round.mark("lease expires before its entry is written");
      replica.connections.nextGrantDelayMs = 1500 * ttlSeconds;
    }
    const written = await replica.attempt("map set", map.set(key, 1, options));
    if (written.kind === "refused") entry.absentMs = 0;
    if (written.kind !== "ok") return;
    entry.presentMs = round.nowMs;
    if (isShared) round.mark("map entry with a long TTL");
    if (!map.isStale && !map.has(key) && round.nowMs < endangeredMs)
      this.fail(replica, `lacks its own entry ${key}`);
    if (kind !== "deleted") return;
    entry.endangeredMs = round.nowMs;
    const deleteByUpdate = async (): Promise<boolean> => {
      let isFound = false;
      await map.update(key, (value) => {
        isFound = value !== undefined;
        return map.deletion;
      });
      return isFound;
    };
    const deleting = round.random.chance(300_000) ? deleteByUpdate() : map.delete(key);
    const deleted = await replica.attempt("map delete", deleting);
    if (deleted.kind !== "ok") return;
    entry.absentMs = round.nowMs;
    if (!deleted.value) this.fail(replica, `did not find ${key} to delete`);
    if (!map.isStale && map.has(key)) this.fail(replica, `still has ${key}, which it has deleted`);
  }

  /** The copy must have every change that was acknowledged before `asOfMs`. */
  private checkCopy(replica: Replica, map: Copy, asOfMs: number, reason: string): void {
    const { nowMs } = this.round;
    const [sum, lowest] = [map.get("sum") ?? 0, this.sum.highestBefore(asOfMs)];
    if (sum < lowest) this.fail(replica, `${reason}, but has the sum ${sum} instead of ${lowest}`);
    for (const [key, { presentMs, endangeredMs, absentMs }] of this.entries) {
      if (absentMs <= asOfMs && map.has(key))
        this.fail(replica, `${reason}, but has ${key}, which is gone since ${Math.round(absentMs)} ms`);
      if (presentMs < asOfMs && nowMs < endangeredMs && !map.has(key))
        this.fail(replica, `${reason}, but lacks ${key}, which exists since ${Math.round(presentMs)} ms`);
    }
  }

  private fail(replica: Replica, text: string): void {
    this.round.failUnlessRolledBack("XP10", `the map of ${replica.name} ${text}`);
  }
}
