/**
 * A local copy of the keys with a prefix, which knows how current it is.
 *
 * The copy always equals the store at one revision. A watch keeps it up to date, but a silent watch proves nothing, so
 * a periodic linearizable read confirms the copy, and has it loaded again if the watch is stuck.
 *
 * That read scans every key. A large copy instead reads only the store's revision, and has the watch report that it has reached it.
 * It scans if the server's reports are not reliable, or do not arrive in time. It also scans in a new session of the watch, until it
 * finds the copy equal.
 *
 * Scans and events count only for the store that the copy came from. The copy is loaded again if a response reports a restore. etcd reports
 * none, nor does a copied volume, so after a break of the watch's stream one read checks the store's history (`copy-history.ts`).
 *
 * The copy counts against the memory budget. If a later revision does not fit, the copy stays whole at the last one that did, and is
 * loaded again from time to time.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { withinText } from "@quorate/etcd-client/call-failure";
import type { CallOptions } from "@quorate/etcd-client/caller";
import { canceledError } from "@quorate/etcd-client/endpoint";
import { ClientError, closedError, toClientError } from "@quorate/etcd-client/error";
import type { HeapBudget } from "@quorate/etcd-client/heap-budget";
import { KeyValue } from "@quorate/etcd-client/key-value";
import { rangeCall } from "@quorate/etcd-client/kv";
import { op, rangeRequest, revisionOf } from "@quorate/etcd-client/operation";
import type { PeriodicChecks } from "@quorate/etcd-client/periodic-checks";
import { rangePages } from "@quorate/etcd-client/range-pages";
import { type Bytes, keyId, keyOfId, toBytes } from "@quorate/etcd-client/selection";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { Watch } from "@quorate/etcd-client/watch";
import { waitTimeout, within } from "@quorate/etcd-client/within";
import { type Deadline, pause, setDeadline, withDeadline } from "@quorate/foundation";
import type { Coordinator } from "./coordinator.ts";
import { isInHistory, isSame } from "./copy-history.ts";
import { KeySummary } from "./key-summary.ts";

/** The new state of a key; `keyValue` is null if it was deleted. */
export type KeyChange = { readonly key: Uint8Array; readonly keyValue: KeyValue | null };

/** Options of a {@link Mirror}. */
export type MirrorOptions<Entry = KeyValue> = {
  readonly probeEveryMs: number;
  /** Where the regular reads wait, if they may be late. */
  readonly checks?: PeriodicChecks;
  /** While this returns true, one successful read for each session of the watch is enough. */
  readonly trustsWatch?: () => boolean;
  /** The memory that the owner needs for an entry, besides the mirror's own. A copy with this option counts as data. */
  readonly ownerBytes?: (key: Uint8Array, value: Uint8Array) => number;
  /** For an owner that keeps the values itself: what the copy keeps instead. A `beforeChanges` then gets the first load page by page. */
  readonly summarize?: (keyValue: KeyValue, bytes: number) => Entry;
  /** Called when a copy that was loaded stops following the store. Default: the client's `onEvent`, or else a process warning. */
  readonly onTooLarge?: (error: ClientError) => void;
  /** Awaited before the changes become visible in the mirror. Must not throw. */
  readonly beforeChanges?: (changes: readonly KeyChange[]) => Promise<void>;
  /** Called at the moment at which the changes have become visible. */
  readonly afterChanges?: (changes: readonly KeyChange[]) => void;
  /** Called after changes, confirmations and errors. */
  readonly onUpdate?: () => void;
};

/** Without a reason, each close would create an error with a stack trace. */
const closedReason = new DOMException("This operation was aborted", "AbortError");
const pageSize = 1_000;
const unconfirmedMax = 16;
/** How long `sync` waits for the watch before it reads again. */
const syncRetryMs = 200;
/** A report can be too old: it may respond to an earlier request, or come from a member that lags. */
const positionRequestsMax = 3;
/** A KeyValue, its two arrays, and its place in the copy. A copy of summaries needs them too, whenever it is loaded again. */
const entryOverheadBytes = 450;
/** Copies may exceed the budget by this share, so that they still follow the store while calls have used it up. */
const overdraftShare = 1 / 8;
/** Locks and schedules get more than maps and machines, so that those cannot stop them. */
const essentialOverdraftShare = 5 / 8;
/** Loads that do not fit take at most this share of the time. */
const vainLoadShare = 0.1;

/** Loads the keys with a prefix, follows them with a watch, and confirms periodically that the copy is current. */
export class Mirror<Entry extends KeyValue | KeySummary = KeyValue> {
  /** The revision that the copy equals; 0 until it is loaded. */
  revision = 0;
  /** The copy has every change that was made before this time of the monotonic clock. */
  confirmedMs = Number.NEGATIVE_INFINITY;
  /** Why the latest load or read failed; null after a success. */
  error: ClientError | null = null;
  /** Why the copy has stopped following the store; null while the keys fit the memory budget. */
  tooLarge: ClientError | null = null;
  /** Aborted when the mirror or its client is closed. */
  readonly signal: AbortSignal;
  private readonly coordinator: Coordinator;
  private readonly prefix: string;
  private readonly options: MirrorOptions<Entry>;
  private readonly closing = new AbortController();
  private readonly entries = new Map<string, Entry>();
  /** The size of the entries, and what the budget is charged, which is more during an update. */
  private bytes = 0;
  private chargedBytes = 0;
  /** How long the latest load has read. */
  private loadMs = 0;
  /** Ends the wait after a load or a change that did not fit. */
  private retry: AbortController | null = null;
  private readonly waiters = new Set<() => void>();
  /** Reads that found the store ahead. Each confirms the copy once it has reached their revision. */
  private unconfirmed: { readonly revision: number; readonly startMs: number }[] = [];
  private readonly forgetClient: (() => void) | null = null;
  /** Whether only a load can make the copy current. */
  private isReloadDue = false;
  /** The latest restore that was reported when the copy was loaded. */
  private lostUntilMs = 0;
  /** The `WatchHub.epoch` in which the copy was loaded, or found in the store's history. */
  private checkedEpoch: number | null = null;
  private watch: Watch | null = null;
  /** Whether a load or a change is in progress, and how many have ended. */
  private isUpdating = false;
  private updates = 0;
  /** How many batches the watches have brought, and how many of those were positions. */
  private batches = 0;
  private positions = 0;
  /** The session of the watch whose store is known to have the copy's history. */
  private checkedSession: object | null = null;
  /** Whether that session has failed to report its position in time, and has not reported it since. */
  private isPositionLate = false;
  private lastProbe: Promise<unknown> = Promise.resolve();
  private nextProbe: Promise<number | null> | null = null;

  constructor(coordinator: Coordinator, prefix: string, options: MirrorOptions<Entry>) {
    this.coordinator = coordinator;
    this.prefix = prefix;
    this.options = options;
    this.signal = this.closing.signal;
    this.forgetClient = onAbort(coordinator.caller.lifetime, () => this.close());
    void this.follow();
    void this.probeRegularly();
  }

  get size(): number {
    return this.entries.size;
  }

  private get budget(): HeapBudget {
    return this.options.ownerBytes === undefined ? this.coordinator.budget : this.coordinator.dataBudget;
  }

  private get isLarge(): boolean {
    return this.size >= this.coordinator.largeCopyKeysMin;
  }

  private get mayBeOfFormerStore(): boolean {
    const { caller, watches } = this.coordinator;
    return (
      caller.lostUntilMs !== this.lostUntilMs || watches.epoch === null || watches.epoch !== this.checkedEpoch
    );
  }

  /** See `Watch.session`. */
  get session(): object | null {
    return this.watch?.session ?? null;
  }

  get(key: Bytes): Entry | undefined {
    return this.entries.get(keyId(toBytes(key)));
  }

  values(): IterableIterator<Entry> {
    return this.entries.values();
  }

  /** The memory for an entry. */
  bytesOf({ key, value }: Pick<KeyValue, "key" | "value">): number {
    return entryOverheadBytes + 2 * key.length + value.length + (this.options.ownerBytes?.(key, value) ?? 0);
  }

  /** Resolves to true as soon as the condition holds after an update, and to false at the timeout, the signal or the close. */
  until(condition: () => boolean, timeoutMs: number, signal?: AbortSignal): Promise<boolean> {
    if (condition()) return Promise.resolve(true);
    if (this.signal.aborted || signal?.aborted) return Promise.resolve(false);
    return new Promise((resolve) => {
      const finish = (isMet: boolean): void => {
        this.waiters.delete(check);
        cancelTimer?.();
        forget();
        resolve(isMet);
      };
      const check = (): void => {
        if (this.signal.aborted) finish(false);
        else if (condition()) finish(true);
      };
      const cancelTimer = Number.isFinite(timeoutMs)
        ? setDeadline(this.coordinator.clock, () => finish(false), timeoutMs)
        : null;
      const forget = onAbort(signal, () => finish(false));
      this.waiters.add(check);
    });
  }

  /** Resolves when the copy has every change that was made before the call. Throws ClientError. */
  sync(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    return withDeadline(this.coordinator.clock, timeoutMs, (deadline) =>
      this.syncWithin(deadline, timeoutMs, signal),
    );
  }

  private async syncWithin(deadline: Deadline, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const { caller } = this.coordinator;
    const { tooLarge } = this;
    if (tooLarge !== null) {
      this.retry?.abort();
      await this.until(() => this.tooLarge !== tooLarge, timeoutMs, signal);
    }
    await this.until(() => this.revision > 0 || this.error?.isTransient === false, timeoutMs, signal);
    let target = Number.POSITIVE_INFINITY;
    for (;;) {
      if (this.signal.aborted) throw closedError();
      if (signal?.aborted) throw canceledError(signal, null);
      if (this.revision >= target) return;
      if (this.tooLarge !== null) throw this.tooLarge;
      const leftMs = deadline.leftMs();
      if (leftMs <= 0 || this.revision === 0)
        throw this.error ?? waitTimeout(`no current data ${withinText(timeoutMs)}`, caller.balancer);
      const { revision } = this;
      const storeRevision = await (this.isLarge
        ? this.probeTogether(leftMs, signal)
        : this.probe(leftMs, signal));
      if (storeRevision === null) return;
      if (storeRevision >= revision && !this.isReloadDue) target = Math.min(target, storeRevision);
      const hasNews = (): boolean => this.revision !== revision || this.revision >= target;
      await this.until(hasNews, Math.min(syncRetryMs, leftMs), signal);
    }
  }

  /** Makes the waiters check their conditions again. */
  notify(): void {
    this.options.onUpdate?.();
    for (const check of this.waiters) check();
  }

  close(): void {
    this.charge(0);
    if (this.signal.aborted) return;
    this.forgetClient?.();
    this.closing.abort(closedReason);
    this.reload();
    this.notify();
  }

  /** Ends the watch, after which an open mirror loads its keys again. */
  private reload(): void {
    this.isReloadDue = true;
    this.watch?.close();
  }

  private async follow(): Promise<void> {
    const { clock, random, watches } = this.coordinator;
    for (let failures = 0; !this.signal.aborted;) {
      try {
        await this.update(() => this.load());
        const startRevision = this.revision + 1;
        this.watch = new Watch(watches, { prefix: this.prefix, startRevision });
        // If this fails, a scan decides.
        if (this.isLarge) void this.checkFirstSession(this.watch).catch(() => undefined);
        if (this.isReloadDue || this.signal.aborted) this.watch.close();
        for await (const batch of this.watch) {
          failures = 0;
          // During a break, what is left in the buffer is from the former stream.
          const isResumed = watches.epoch !== null && this.mayBeOfFormerStore;
          if (isResumed && !(await this.checkStore({ signal: this.signal }))) break;
          this.batches++;
          if (batch.kind === "progress") {
            this.takePosition(batch.revision);
            continue;
          }
          // A read may have overtaken the watch. The changes in between cancel out, and would bring back deleted keys.
          if (batch.revision <= this.revision) continue;
          const changes = batch.events
            .filter(({ keyValue }) => keyValue.modRevision > this.revision)
            .map(({ type, keyValue }) => ({ key: keyValue.key, keyValue: type === "put" ? keyValue : null }));
          await this.update(() => this.apply(changes, batch.revision));
        }
      } catch (cause) {
        const error = toClientError(cause);
        if (error.code !== "compacted") this.fail(error);
        if (error === this.tooLarge) await this.awaitRetry();
        else await pause(clock, retryDelayMs(++failures, random), this.signal);
      }
    }
  }

  /** Resolves to whether the copy is of the store that responds now, and otherwise has it loaded again. Throws ClientError. */
  private async checkStore(limits: CallOptions): Promise<boolean> {
    const { coordinator, prefix, revision, entries, lostUntilMs } = this;
    const { caller } = coordinator;
    const { epoch } = coordinator.watches;
    const extent = coordinator.hidesRestores && !this.isLarge ? "all" : "newest";
    const isOfStore =
      caller.lostUntilMs === lostUntilMs &&
      (await isInHistory(rangeCall(caller, limits), { prefix, revision, entries }, extent)) &&
      caller.lostUntilMs === lostUntilMs;
    if (isOfStore) this.checkedEpoch = epoch;
    else this.reload();
    return isOfStore;
  }

  /** The first session skips no revision, so a count is all that a scan would add, and later changes do not disturb it. */
  private async checkFirstSession(watch: Watch): Promise<void> {
    const { revision, size, prefix, signal } = this;
    await watch.started;
    const { session } = watch;
    const call = rangeCall(this.coordinator.caller, { signal });
    const { count } = await call(rangeRequest({ prefix }, { countOnly: true, revision }));
    if (count === size && session === this.session) this.trust(session);
  }

  private trust(session: object | null): void {
    if (session === this.checkedSession) return;
    this.checkedSession = session;
    this.isPositionLate = false;
  }

  private takePosition(revision: number): void {
    this.positions++;
    this.isPositionLate = false;
    this.revision = Math.max(this.revision, revision);
    this.confirmReached();
  }

  private async awaitRetry(): Promise<void> {
    this.retry = new AbortController();
    await this.until(() => false, this.options.probeEveryMs + this.loadMs / vainLoadShare, this.retry.signal);
  }

  private async update(work: () => Promise<void>): Promise<void> {
    this.isUpdating = true;
    try {
      await work();
    } finally {
      this.charge(this.bytes);
      this.isUpdating = false;
      this.updates++;
    }
  }

  /** Makes the copy's charge at least `bytes`. Throws ClientError `too-large`. */
  private reserve(bytes: number): void {
    if (bytes <= this.chargedBytes || this.signal.aborted) return;
    const share = this.options.ownerBytes === undefined ? essentialOverdraftShare : overdraftShare;
    if (this.budget.hasOverdraft(bytes - this.chargedBytes, share)) return this.charge(bytes);
    const text = `the keys under ${this.prefix} do not fit the client's memory budget`;
    const remedy = "delete some of them, or raise Node's --max-old-space-size";
    const error = new ClientError("too-large", text, { remedy });
    const { onTooLarge = () => this.coordinator.report(this.prefix, error) } = this.options;
    // Before the first load, the owner is still waiting for the result.
    const isNews = this.tooLarge === null && this.revision > 0;
    this.tooLarge = error;
    if (isNews) onTooLarge(error);
    throw error;
  }

  private charge(bytes: number): void {
    if (this.signal.aborted) return;
    this.budget.add(bytes - this.chargedBytes);
    this.chargedBytes = bytes;
  }

  private entryOf(keyValue: KeyValue): Entry {
    return this.options.summarize?.(keyValue, this.bytesOf(keyValue)) ?? (keyValue as Entry);
  }

  private chargeOf(entry: KeyValue | KeySummary | undefined): number {
    if (entry === undefined) return 0;
    return entry instanceof KeySummary ? entry.bytes : this.bytesOf(entry);
  }

  private async load(): Promise<void> {
    const { caller, clock, watches } = this.coordinator;
    const { summarize, beforeChanges } = this.options;
    const [startMs, epoch] = [clock.now(), watches.epoch];
    const changes: KeyChange[] = [];
    const missing = new Map(this.entries);
    const call = rangeCall(caller, { signal: this.signal });
    let revision = 0;
    let lostUntilMs: number | undefined;
    let bytes = 0;
    for await (const page of rangePages(call, rangeRequest({ prefix: this.prefix }, {}), pageSize)) {
      revision ||= revisionOf(page.header);
      lostUntilMs ??= caller.lostUntilMs;
      this.loadMs = clock.now() - startMs;
      for (const wire of page.kvs) {
        const keyValue = new KeyValue(wire);
        bytes += this.bytesOf(keyValue);
        this.reserve(bytes);
        const id = keyId(keyValue.key);
        const known = missing.get(id);
        missing.delete(id);
        if (known === undefined || !isSame(known, keyValue)) changes.push({ key: keyValue.key, keyValue });
      }
      // Nobody reads the copy yet, so it need not be whole. If this load fails, the next one corrects it.
      if (this.revision === 0 && summarize !== undefined && beforeChanges !== undefined)
        await this.store(changes.splice(0));
    }
    for (const id of missing.keys()) changes.push({ key: keyOfId(id), keyValue: null });
    this.unconfirmed = [{ revision, startMs }];
    await this.apply(changes, revision, () => {
      [this.isReloadDue, this.checkedEpoch, this.lostUntilMs] = [false, epoch, lostUntilMs ?? 0];
    });
  }

  private apply(changes: readonly KeyChange[], revision: number, onApplied?: () => void): Promise<void> {
    return this.store(changes, () => {
      onApplied?.();
      this.tooLarge = null;
      this.revision = revision;
      this.options.afterChanges?.(changes);
      this.confirmReached();
    });
  }

  /** Calls `onStored` at the moment at which the entries have changed. */
  private async store(changes: readonly KeyChange[], onStored?: () => void): Promise<void> {
    if (this.signal.aborted) return;
    const entries = changes.map(
      ({ key, keyValue }) => [keyId(key), keyValue === null ? undefined : this.entryOf(keyValue)] as const,
    );
    let { bytes } = this;
    for (const [id, entry] of new Map(entries))
      bytes += this.chargeOf(entry) - this.chargeOf(this.entries.get(id));
    this.reserve(bytes);
    if (changes.length > 0 && this.options.beforeChanges !== undefined)
      await this.options.beforeChanges(changes);
    for (const [id, entry] of entries) {
      if (entry === undefined) this.entries.delete(id);
      else this.entries.set(id, entry);
    }
    this.bytes = bytes;
    onStored?.();
  }

  private async probeRegularly(): Promise<void> {
    const { probeEveryMs, checks, trustsWatch } = this.options;
    const { periodClock } = this.coordinator.caller.timers;
    const probe = (): Promise<number | null> => this.probe(2 * probeEveryMs, this.signal);
    /** The copy's revision when the previous read found the store ahead. */
    let behindAt = 0;
    let confirmedSession: object | null = null;
    for (;;) {
      await pause(periodClock, probeEveryMs, this.signal);
      if (this.signal.aborted) return;
      if (this.tooLarge !== null) continue;
      const { revision, session } = this;
      if (revision === 0 || (session !== null && session === confirmedSession && trustsWatch?.())) continue;
      try {
        const isBehind = (await (checks?.run(probe) ?? probe())) !== null;
        if (isBehind && behindAt === this.revision && !this.isUpdating) this.reload();
        behindAt = isBehind ? revision : 0;
        confirmedSession = isBehind ? null : session;
      } catch (error) {
        this.fail(toClientError(error));
      }
    }
  }

  /** A probe may scan every key, so the callers that arrive during one share the next. */
  private probeTogether(timeoutMs: number, signal: AbortSignal | undefined): Promise<number | null> {
    const { caller } = this.coordinator;
    this.nextProbe ??= this.lastProbe.then(() => {
      this.nextProbe = null;
      return this.probe(Math.max(timeoutMs, caller.settings.requestTimeoutMs), undefined);
    });
    this.lastProbe = this.nextProbe.catch(() => null);
    return within(caller, this.nextProbe, `no current data ${withinText(timeoutMs)}`, {
      timeoutMs,
      signal,
    });
  }

  /** Resolves to null if the copy has every change that was made before the call, and otherwise to the store's revision. */
  private async probe(timeoutMs: number, signal: AbortSignal | undefined): Promise<number | null> {
    if (this.isLarge && (await this.confirmByWatch(timeoutMs, signal))) return null;
    return this.scan(timeoutMs, signal);
  }

  /** Resolves to whether the watch has brought the copy to the store's revision. */
  private async confirmByWatch(timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    const { watch, session, batches } = this;
    if (watch === null || session === null || !watch.canReportPosition()) return false;
    if (session !== this.checkedSession) return false;
    if (this.isPositionLate) {
      watch.requestPosition();
      return false;
    }
    const startMs = this.coordinator.clock.now();
    const revision = await this.readRevision(timeoutMs, signal);
    if (revision === null) return false;
    // A stream that has been silent may belong to a store that no longer exists.
    const isReached = (): boolean => this.revision >= revision && this.batches > batches;
    const waitMs = Math.min(syncRetryMs, this.options.probeEveryMs / 2);
    for (let requests = 0; this.session === session; requests++) {
      if (isReached()) {
        this.confirmAt(revision, startMs);
        return true;
      }
      if (requests === positionRequestsMax || this.isPositionLate) break;
      const { positions } = this;
      watch.requestPosition();
      this.isPositionLate = !(await this.until(
        () => isReached() || this.positions > positions,
        waitMs,
        signal,
      ));
    }
    return false;
  }

  /** Resolves to the store's revision, or to null if it is below the copy's, as after a restore of etcd. */
  private async readRevision(timeoutMs: number, signal: AbortSignal | undefined): Promise<number | null> {
    const { revision } = this;
    const call = rangeCall(this.coordinator.caller, { timeoutMs, signal });
    const { header } = await call(rangeRequest({ key: this.prefix }, { countOnly: true }));
    return revisionOf(header) < revision ? null : revisionOf(header);
  }

  /** Compares the copy with the store. Resolves to null if they are equal, and otherwise to the store's revision. */
  private async scan(timeoutMs: number, signal: AbortSignal | undefined): Promise<number | null> {
    const { revision, size, prefix, updates, session } = this;
    const startMs = this.coordinator.clock.now();
    // No key was written since, and none is missing.
    const result = await beginTxn(this.coordinator.caller)
      .if(compare.modRevision({ prefix }).lessThan(revision + 1))
      .do(op.range({ prefix }, { countOnly: true }))
      .commit({ timeoutMs, signal });
    if (result.revision < revision) this.reload();
    // After the scan, which may have waited through a restore.
    if (!this.isReloadDue && this.mayBeOfFormerStore)
      await this.checkStore({
        timeoutMs: Math.max(1, startMs + timeoutMs - this.coordinator.clock.now()),
        signal,
      });
    if (this.isReloadDue) return result.revision;
    // The result says nothing about a copy that has changed meanwhile.
    const isUnchanged = this.updates === updates && !this.isUpdating;
    const isEqual = isUnchanged && result.succeeded && result.results[0].count === size;
    if (isEqual) this.revision = Math.max(this.revision, result.revision);
    if (isEqual && session === this.session) this.trust(session);
    this.confirmAt(result.revision, startMs);
    return isEqual ? null : result.revision;
  }

  /** Records that a read that began at `startMs` has found the store at this revision. */
  private confirmAt(revision: number, startMs: number): void {
    this.unconfirmed = [...this.unconfirmed.slice(-unconfirmedMax), { revision, startMs }];
    this.confirmReached();
  }

  private confirmReached(): void {
    this.unconfirmed = this.unconfirmed.filter(({ revision, startMs }) => {
      if (revision > this.revision) return true;
      this.confirmedMs = Math.max(this.confirmedMs, startMs);
      this.error = null;
      return false;
    });
    this.notify();
  }

  private fail(error: ClientError): void {
    if (this.signal.aborted) return;
    this.error = error;
    this.notify();
  }
}
