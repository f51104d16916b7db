/**
 * A map that every replica reads from its own memory.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import {
  checkFunction,
  checkInteger,
  checkOptions,
  checkText,
  type Rules,
} from "@quorate/etcd-client/arguments";
import { ClientError, problemOf } from "@quorate/etcd-client/error";
import { ttlSecondsMax } from "@quorate/etcd-client/expiring-lease";
import { hasFakeTimers, responseMs, setWaitTimer } from "@quorate/etcd-client/fake-timers";
import { put, remove } from "@quorate/etcd-client/kv";
import { toBytes } from "@quorate/etcd-client/selection";
import { type Coordinator, checkErrorListener, type ErrorListener } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { encodeJson, freeze } from "../json-value.ts";
import { KeySummary } from "../key-summary.ts";
import { type KeyChange, Mirror } from "../mirror.ts";
import { type EntryLease, EntryLeases } from "./entry-leases.ts";
import { cachedBytes, MapRoom, type Reservation } from "./map-room.ts";
import { MapUpdates, type StoredJson } from "./map-updates.ts";
import { SortedMap } from "./sorted-map.ts";
import { type StandardSchema, validate } from "./standard-schema.ts";
import { findDroppedData, findUnreadData } from "./unread-data.ts";
import { WriteOrder } from "./write-order.ts";

/** Options of `map`. */
export type SharedMapOptions<Value, Input = Value> = {
  /**
   * A Standard Schema, such as one from Zod, Valibot or ArkType, that validates the values and gives the map its type. An invalid
   * write fails with `invalid`, as does one with data that the schema strips or replaces.
   * Reads treat an invalid stored value as missing, and report it to `onError`; `update` rejects it.
   * Default: any JSON value.
   */
  readonly schema?: StandardSchema<Input, Value>;
  /**
   * How long an entry lives after its latest write. The timer does not run while the cluster has no leader. A crash or an election
   * adds at most 10 s and an election timeout, and 2 s for every 1,000 entries with a TTL. From 100 s, entries share leases, and
   * can live 1 % longer. Default: no limit.
   */
  readonly ttlSeconds?: number;
  /**
   * How long this replica may fail to confirm its copy with a majority before `isStale` becomes true. The minimum is 300. Default:
   * 5,000.
   */
  readonly staleAfterMs?: number;
  /**
   * Receives an error for each invalid stored value, `too-large` when the map outgrows the memory budget, and the errors that
   * listeners throw. Default: the client's `onEvent`, or else a process warning.
   */
  readonly onError?: ErrorListener;
};

/** Options of a map's `set` and `update`. */
export type MapWriteOptions = {
  /**
   * How long the entry lives from now. If neither the write nor the map has a TTL, `set` makes the entry permanent, and `update`
   * keeps its present lifetime. Default: the map's `ttlSeconds`.
   */
  readonly ttlSeconds?: number;
};

/** A change of one entry. `value` is undefined if it was deleted, and `previous` if it is new. */
export type MapChange<Value> = {
  /** The entry's key. */
  readonly key: string;
  /** The new value, or undefined if the entry was deleted. */
  readonly value: Value | undefined;
  /** The former value, or undefined if the entry is new. */
  readonly previous: Value | undefined;
};

/** What the function of an `update` returns: a value, or the map's `deletion`. Never undefined. */
export type MapUpdate<Input> =
  | symbol
  | (unknown extends Input
      ? string | number | boolean | null | (object & { then?: never })
      : Exclude<Input, undefined>);

const optionNames: Rules<SharedMapOptions<unknown>> = {
  schema: true,
  ttlSeconds: true,
  staleAfterMs: true,
  onError: true,
};
const keyLengthMax = 1_024;

const deletion = Symbol("deletion");
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * A replicated map of JSON values. Reads are synchronous and may lag behind other replicas' writes; values are frozen.
 * Every replica lists the entries by key, in the order of the keys' UTF-8 bytes.
 * Writes of one key take effect in the order of the calls. They are durable when they resolve, and then visible here unless the map is stale.
 * They throw ClientError `invalid`, `too-large`, `busy`, `closed` or `no-quorum`, whose `outcome` says whether the write may have happened.
 */
export class SharedMap<Value, Input = Value> implements Iterable<[string, Value]>, AsyncDisposable {
  /** The map's name. */
  readonly name: string;
  /** Return this from the function of an `update` to delete the entry. */
  readonly deletion: symbol = deletion;
  private readonly coordinator: Coordinator;
  private readonly subject: string;
  private readonly prefix: string;
  private readonly options: SharedMapOptions<Value, Input>;
  private readonly staleAfterMs: number;
  private readonly mirror: Mirror<KeySummary>;
  private readonly leases: EntryLeases;
  private readonly cache = new SortedMap<Value>();
  private readonly changeListeners = new Set<(change: MapChange<Value>) => unknown>();
  private readonly staleListeners = new Set<(isStale: boolean) => unknown>();
  private readonly order: WriteOrder;
  private readonly updates: MapUpdates<Value>;
  private readonly room: MapRoom;
  private wasStale = true;
  private cancelTimer: () => void = () => undefined;

  /** Use `client.map`. */
  static async open<Value, Input>(
    coordinator: Coordinator,
    name: string,
    options: SharedMapOptions<Value, Input>,
  ): Promise<SharedMap<Value, Input>> {
    const map = new SharedMap(coordinator, name, options);
    try {
      await map.sync();
    } catch (error) {
      map.close();
      throw error;
    }
    return map;
  }

  private constructor(coordinator: Coordinator, name: string, options: SharedMapOptions<Value, Input>) {
    checkOptions<SharedMapOptions<unknown>>("map", options, optionNames);
    this.prefix = `${coordinator.keyOf("map", name)}/`;
    if (options.schema !== undefined && typeof options.schema?.["~standard"]?.validate !== "function")
      throw new ClientError(
        "invalid",
        "schema must implement Standard Schema, as those of Zod, Valibot and ArkType do",
      );
    if (options.ttlSeconds !== undefined) checkInteger("ttlSeconds", options.ttlSeconds, 1, ttlSecondsMax);
    checkErrorListener(options.onError);
    this.staleAfterMs = checkInteger("staleAfterMs", options.staleAfterMs ?? 5_000, 300);
    this.name = name;
    this.coordinator = coordinator;
    this.subject = `map "${name}"`;
    this.options = options;
    this.order = new WriteOrder(coordinator.clock, this.subject);
    this.updates = new MapUpdates({
      coordinator,
      subject: this.subject,
      prefix: this.prefix,
      order: this.order,
      withLease: (key, ttlSeconds, write) => this.withLease(key, ttlSeconds, write),
    });
    this.leases = new EntryLeases(coordinator);
    this.mirror = new Mirror(coordinator, this.prefix, {
      probeEveryMs: this.staleAfterMs / 3,
      beforeChanges: (changes) => this.apply(changes),
      ownerBytes: cachedBytes,
      summarize: (keyValue, bytes) => new KeySummary(keyValue, bytes),
      onTooLarge: (error) => this.report(error),
      afterChanges: (changes) => {
        for (const { key, keyValue } of changes) this.room.noteChange(decoder.decode(key), keyValue !== null);
      },
      onUpdate: () => this.checkStaleness(),
    });
    this.room = new MapRoom(coordinator.dataBudget, this.mirror, this.subject);
    onAbort(this.mirror.signal, () => this.leases.close());
  }

  /** Whether the map may be more than `staleAfterMs` behind the cluster. A stale map still returns the last values that it saw. */
  get isStale(): boolean {
    return this.freshMs() <= 0;
  }

  /** The number of entries in the local copy. */
  get size(): number {
    return this.cache.size;
  }

  /** Returns a value from the local copy, or undefined if the key has no entry. */
  get(key: string): Value | undefined {
    return this.cache.get(key);
  }

  /** Whether the local copy has an entry for the key. */
  has(key: string): boolean {
    return this.cache.has(key);
  }

  /** Iterates over the keys of the local copy, in ascending order. */
  keys(): IterableIterator<string> {
    return this.cache.keys();
  }

  /** Iterates over the values of the local copy, in the order of their keys. */
  values(): IterableIterator<Value> {
    return this.cache.values();
  }

  /** Iterates over the keys and values of the local copy, in the order of the keys. */
  entries(): IterableIterator<[string, Value]> {
    return this.cache.entries();
  }

  [Symbol.iterator](): IterableIterator<[string, Value]> {
    return this.cache.entries();
  }

  /**
   * Writes an entry. When the call resolves, the write is durable, and the local copy has it unless the map is stale. Writes of one
   * key take effect in the order of the calls. A value that JSON cannot represent, such as a `Map` or `NaN`, is rejected. So is a
   * `Date` or a `Temporal` value, unless the map has a schema, which gets its ISO text. Throws ClientError `invalid`, `too-large`, `busy`, `closed` or `no-quorum`.
   */
  set(key: string, value: Input, options: MapWriteOptions = {}): Promise<void> {
    return this.writeValue(key, async (storeKey, reservation) => {
      const ttlSeconds = this.ttlOf("a map's set", options);
      // The value is copied now, even if the write has to wait.
      const encoding = this.encode(key, value, reservation);
      encoding.catch(() => undefined);
      const { revision } = await this.order.write(key, async () => {
        const { text } = await encoding;
        return this.withLease(key, ttlSeconds, async (lease) => ({
          ...(await put(this.coordinator.caller, storeKey, text, lease === null ? {} : { lease })),
          succeeded: true,
        }));
      });
      return revision;
    });
  }

  /** Deletes an entry, and resolves to whether it existed. */
  async delete(key: string): Promise<boolean> {
    let hasExisted = false;
    await this.write(key, async (storeKey) => {
      const { deleted, revision } = await this.order.write(key, () =>
        remove(this.coordinator.caller, storeKey, {}),
      );
      hasExisted = deleted > 0;
      return hasExisted || revision === this.mirror.revision ? revision : null;
    });
    return hasExisted;
  }

  /**
   * Replaces an entry atomically, and resolves to its new value. `change` gets the current value, and returns the new one, or
   * the map's `deletion`. `change` is called again if another replica wrote in between, so it must have no side effects. It must not
   * wait for another `update` of the same key. This replica's later sets and deletes of the key wait for up to 5 s, unless `change`
   * itself makes them. Rejects with the error of `change`, or with `busy` if other writers keep winning for `requestTimeoutMs`. Rejects
   * with `invalid`, and changes nothing, if `change` returns undefined, or if the schema rejects, strips or replaces stored data.
   * Waiting updates of a key share one write, so listeners may see only the last of their values.
   */
  async update(
    key: string,
    change: (current: Value | undefined) => MapUpdate<Input> | Promise<MapUpdate<Input>>,
    options: MapWriteOptions = {},
  ): Promise<Value | undefined> {
    checkFunction("the change of an update", change);
    let result: Value | undefined;
    await this.writeValue(key, async (_storeKey, reservation) => {
      const { revision, value } = await this.updates.run(key, {
        ttlSeconds: this.ttlOf("a map's update", options),
        decode: (stored) => this.decodeWhole(key, stored),
        change,
        encode: (input) => {
          if (input !== undefined) return input === deletion ? null : this.encode(key, input, reservation);
          throw new ClientError(
            "invalid",
            `the function of an update of "${key}" in ${this.subject} returned nothing`,
            { remedy: "return the current value to keep it, or the map's `deletion` to leave no entry" },
          );
        },
      });
      result = value;
      return revision;
    });
    return result;
  }

  /** Resolves when the map has every change that was made before the call. Throws ClientError `no-quorum`, `too-large`. */
  async sync(): Promise<void> {
    try {
      await this.mirror.sync(this.coordinator.caller.settings.requestTimeoutMs);
    } catch (error) {
      throw explain(error, this.subject);
    }
  }

  /**
   * Calls the listener after each change by any replica. After an interruption or a delay, several changes of a key may be reported
   * as one. Returns a function that removes the listener.
   */
  onChange(listener: (change: MapChange<Value>) => unknown): () => void {
    checkFunction("the listener", listener);
    this.changeListeners.add(listener);
    return () => this.changeListeners.delete(listener);
  }

  /** Calls the listener whenever `isStale` changes. Returns the function that removes the listener. */
  onStale(listener: (isStale: boolean) => unknown): () => void {
    checkFunction("the listener", listener);
    this.staleListeners.add(listener);
    return () => this.staleListeners.delete(listener);
  }

  /** Stops updating the local copy. The map keeps its values, and is stale from then on. */
  close(): void {
    this.mirror.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** Like {@link write}, for one that needs room. */
  private async writeValue(
    key: string,
    perform: (storeKey: string, reservation: Reservation) => Promise<number | null>,
  ): Promise<void> {
    let reservation: Reservation | undefined;
    try {
      await this.write(key, async (storeKey) =>
        perform(storeKey, (reservation = this.room.reserve(storeKey))),
      );
    } finally {
      reservation?.end();
    }
  }

  /** Runs a write, which resolves to its revision or to null if nothing changed, and waits for the cache to follow. */
  private async write(key: string, perform: (storeKey: string) => Promise<number | null>): Promise<void> {
    const storeKey = this.prefix + checkText(`a key of ${this.subject}`, key, keyLengthMax);
    const { mirror } = this;
    if (mirror.signal.aborted) throw new ClientError("closed", `${this.subject} is closed`);
    const seenRevision = mirror.revision;
    const revision = await perform(storeKey).catch((error: unknown) => {
      throw error instanceof ClientError ? explain(error, this.subject, { isWrite: true }) : error;
    });
    // The write has succeeded, so a cache that cannot follow is no error. It has become stale by then.
    if (revision !== null) this.coordinator.history.noteWrite(revision);
    // After a restore of etcd, the copy can be ahead of a write that it lacks.
    if (revision !== null && revision >= seenRevision)
      await mirror.until(() => mirror.revision >= revision || mirror.tooLarge !== null, this.staleAfterMs);
    else if (mirror.tooLarge === null) await mirror.sync(this.staleAfterMs).catch(() => undefined);
  }

  private ttlOf(call: string, options: MapWriteOptions): number | undefined {
    checkOptions(call, options, { ttlSeconds: true });
    const { ttlSeconds = this.options.ttlSeconds } = options;
    return ttlSeconds === undefined ? undefined : checkInteger("ttlSeconds", ttlSeconds, 1, ttlSecondsMax);
  }

  /** Calls `write` with a lease if the entry has a TTL, and again if that lease has expired before the write arrives. */
  private withLease<Result extends { readonly succeeded: boolean; readonly revision: number }>(
    key: string,
    ttlSeconds: number | undefined,
    write: (lease: bigint | null) => Promise<Result>,
  ): Promise<Result> {
    if (ttlSeconds === undefined) return write(null);
    return this.leases.use(ttlSeconds, async (lease) => {
      const { revision } = this.mirror;
      const result = await write(lease.id);
      if (!result.succeeded) this.leases.release(lease);
      // After a restore the mirror can be ahead of the store, and then says nothing about this write.
      else if (result.revision > revision) void this.trackLease(key, lease, result.revision);
      return result;
    });
  }

  /** Waits until the mirror has the write, so that only later changes can replace its lease. */
  private async trackLease(key: string, lease: EntryLease, revision: number): Promise<void> {
    const { mirror } = this;
    if (!(await mirror.until(() => mirror.revision >= revision, this.staleAfterMs))) return;
    if (mirror.get(this.prefix + key)?.lease === lease.id) this.leases.track(key, lease);
    else this.leases.release(lease);
  }

  /** Throws at once if the input is not JSON, or has no room. */
  private encode(
    key: string,
    input: unknown,
    reservation: Reservation,
  ): Promise<{ text: string; value: Value }> {
    const text = encodeJson(input, this.subjectOf(key), { allowsDates: this.options.schema !== undefined });
    reservation.put(text);
    return this.verify(key, text);
  }

  /** The schema checks what readers will parse, which differs from the input if that has a Date. */
  private async verify(key: string, text: string): Promise<{ text: string; value: Value }> {
    const value = await this.check(key, JSON.parse(text));
    // No read would return such data, and no update could replace them.
    const dropped = await findDroppedData(text, this.options.schema, value);
    if (dropped === null) return { text, value };
    throw new ClientError("invalid", `${this.subjectOf(key)} ${dropped}`, {
      remedy: "leave that data out, or let the schema keep it",
    });
  }

  private async decode(key: string, keyValue: StoredJson | null): Promise<Value | undefined> {
    if (keyValue === null) return undefined;
    let parsed: unknown;
    try {
      parsed = keyValue.json();
    } catch {
      throw new ClientError("invalid", `${this.subjectOf(key)} is not JSON`, {
        remedy: "write or delete the entry",
      });
    }
    return this.check(key, parsed);
  }

  /** Decodes a value that is about to be replaced, and throws unless the result has all of its data. */
  private async decodeWhole(key: string, keyValue: StoredJson): Promise<Value | undefined> {
    const remedy = "update it with a schema that reads all of it, or replace it with set or delete";
    const value = await this.decode(key, keyValue).catch((cause: unknown) => {
      if (!(cause instanceof ClientError)) throw cause;
      throw new ClientError("invalid", `an update would lose data: ${problemOf(cause)}`, { remedy, cause });
    });
    const unread = await findUnreadData(keyValue, this.options.schema, value);
    if (unread === null) return value;
    throw new ClientError("invalid", `an update would lose data: ${this.subjectOf(key)} ${unread}`, {
      remedy,
    });
  }

  private async check(key: string, parsed: unknown): Promise<Value> {
    const { schema } = this.options;
    return freeze(
      schema === undefined ? (parsed as Value) : await validate(schema, parsed, this.subjectOf(key)),
    );
  }

  private subjectOf(key: string): string {
    return `the value of ${JSON.stringify(key)} in ${this.subject}`;
  }

  /** Readers never see a part of a revision: the cache changes only after all values are validated. */
  private async apply(changes: readonly KeyChange[]): Promise<void> {
    const prefixBytes = toBytes(this.prefix).length;
    const decoded: (readonly [string, Value | undefined])[] = [];
    for (const change of changes) {
      const key = decoder.decode(change.key.subarray(prefixBytes));
      decoded.push([
        key,
        await this.decode(key, change.keyValue).catch((error: unknown) => this.report(error)),
      ]);
    }
    const applied = decoded.map(([key, value], index): MapChange<Value> => {
      this.leases.noteChange(key, changes[index]?.keyValue?.lease ?? 0n);
      const previous = this.cache.get(key);
      if (value === undefined) this.cache.delete(key);
      else this.cache.set(key, value);
      return { key, value, previous };
    });
    for (const change of applied)
      if (change.value !== undefined || change.previous !== undefined)
        this.emit(this.changeListeners, change);
  }

  private freshMs(): number {
    return this.mirror.signal.aborted || this.mirror.tooLarge !== null
      ? 0
      : this.mirror.confirmedMs + this.staleAfterMs - this.coordinator.clock.now();
  }

  private checkStaleness(): void {
    this.cancelTimer();
    const freshMs = this.freshMs();
    if (freshMs > 0)
      this.cancelTimer = setWaitTimer(this.coordinator.clock, () => void this.expire(), freshMs, 0);
    if (this.wasStale === freshMs <= 0) return;
    this.wasStale = freshMs <= 0;
    if (!this.mirror.signal.aborted) this.emit(this.staleListeners, this.wasStale);
  }

  /** If only fake time has passed, the map stays fresh provided that the store confirms it promptly. */
  private async expire(): Promise<void> {
    const { mirror } = this;
    const { confirmedMs } = mirror;
    if (hasFakeTimers(this.coordinator.clock) && !this.isStale)
      await mirror.sync(responseMs).catch(() => {
        if (mirror.confirmedMs === confirmedMs) mirror.confirmedMs = Number.NEGATIVE_INFINITY;
      });
    this.checkStaleness();
  }

  private emit<Event>(listeners: ReadonlySet<(event: Event) => unknown>, event: Event): void {
    for (const listener of [...listeners]) {
      const call = async (): Promise<unknown> => listener(event);
      call().catch((error: unknown) => this.report(error));
    }
  }

  private report(error: unknown): undefined {
    this.coordinator.report(this.subject, error, this.options.onError);
  }
}
