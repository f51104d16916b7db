/**
 * The store: applies the log, serves reads and maintains watches. See README.md for the design and the invariants.
 */

import { compareBytes } from "@quorate/foundation/bytes";
import { rootName } from "./auth/auth-state.ts";
import { Authorizer, type AuthView } from "./auth/authorizer.ts";
import { type Backend, type BackendSizes, changesOf } from "./backend/backend.ts";
import { largeCommitRecords, pacedCommitRecords, recoverCommit } from "./backend/large-commit.ts";
import { WriteBuffer } from "./backend/write-buffer.ts";
import { type Judgement, type OperationCounts, OperationExecutor } from "./commands/operation-executor.ts";
import {
  type Alarm,
  done,
  type Outcome,
  type RangeResponse,
  type Result,
  refused,
  type TxnResponse,
} from "./commands/outcome.ts";
import { commandCostBytes, defaultQuotaBytes } from "./commands/quota.ts";
import type { RangeOptions } from "./commands/range.ts";
import {
  AlarmType,
  type Command,
  type Compare,
  type Principal,
  type RangeRequest,
  type TxnRequest,
} from "./commands/request.ts";
import { checkRange, checkTxn, isReadOnlyTxn } from "./commands/request-check.ts";
import { responseBytesInSteps } from "./commands/response-size.ts";
import { decryptBatch, decryptOutcome } from "./commands/result-decryption.ts";
import { lostBatchesName, type StartRecord } from "./commands/start-record.ts";
import { type Decryptor, keyMissing, makeDecryptor, type ValueKeys } from "./encryption/encrypted-value.ts";
import { type EncryptionState, missingKey } from "./encryption/encryption-state.ts";
import { findUnswept, isStale, type SweepPortion } from "./encryption/sweep.ts";
import { History } from "./keys/history.ts";
import { generationPointerKey, sidecarKey } from "./keys/key-layout.ts";
import { clockRevisionMin, isPassedOver } from "./keys/key-space.ts";
import type { KeyValue } from "./keys/key-value.ts";
import { type LessorView, leaseKeysJob } from "./keys/lessor.ts";
import { changesForRows } from "./keys/row-tables.ts";
import { type StorageTuning, storageTuning } from "./keys/storage-tuning.ts";
import { newest } from "./keys/version-reader.ts";
import { type KvHash, kvHashJob, liveShaJob } from "./state/digest.ts";
import { Sweeper } from "./state/generations.ts";
import { closedMeta, encodeMeta, encodePortableMeta, metaKey } from "./state/meta.ts";
import { scrubRecords } from "./state/scrub.ts";
import { type Hasher, sha256 } from "./state/sha256.ts";
import { SnapshotReader } from "./state/snapshot.ts";
import { SnapshotFormat } from "./state/snapshot-parser.ts";
import { nativeRecords, portableRecords } from "./state/snapshot-records.ts";
import {
  GenerationWriter,
  type RestoredGeneration,
  type Sidecars,
  type SnapshotRestore,
} from "./state/snapshot-restore.ts";
import { loadState, prepareState, type State, type StateSettings } from "./state/state.ts";
import {
  costOfBytes,
  type DigestJob,
  finish,
  Pace,
  type ResponseMeter,
  runJob,
  type Steps,
  unbroken,
} from "./steps.ts";
import { invariant, StoreError } from "./store-error.ts";
import type { StoreEvent } from "./store-event.ts";
import { WatchHub } from "./watch/watch-hub.ts";
import { defaultWatchLimits, type WatchBatch, type WatchLimits } from "./watch/watcher.ts";

/** Settings of a {@link Store}. */
export type StoreOptions = {
  readonly backend: Backend;
  /** Entries in the write buffer at which a commit starts automatically. Default 10,000. */
  readonly flushEntriesMax?: number;
  /**
   * The number of records at which a commit is full ({@link Store.isCommitFull}); passing many more at once would block
   * the event loop. Default 12,000.
   */
  readonly commitRecords?: number;
  /**
   * The bytes in use at which {@link Store.quotaRefusal} rejects writes. Default 2 GiB, as in etcd; 0 disables the
   * quota.
   */
  readonly quotaBytes?: number;
  /** Makes SHA-256 hashers. Default: plain JavaScript; a native one is several times faster. */
  readonly sha256?: () => Hasher;
  /**
   * The keys for encrypted values. With this option, even with no keys in it, the store throws `encryption-key` if its
   * state needs a key that is missing. By default values are returned as stored, for tools that only move the state.
   */
  readonly valueKeys?: ValueKeys;
  /** Takes events. */
  readonly sink?: (event: StoreEvent) => void;
  /** Called when some watcher has something to hand out; must only take note ({@link WatchHub}). */
  readonly onWatchReady?: () => void;
  /** The limits of watches. Omitted ones have their defaults. */
  readonly watchLimits?: Partial<WatchLimits>;
  /** @internal */
  readonly tuning?: Partial<StorageTuning>;
  /**
   * Leaves a state of an earlier format as it is. Only its position and its sidecars may be read then, and nothing may be written.
   * @internal
   */
  readonly skipsMigration?: boolean;
  /** The account of the backend's volume. Snapshots that are sent or restored keep within it. @internal */
  readonly volume?: { availableBytes(): number; reserveBytes(): number };
};

/** Options of {@link Store.snapshot}. */
export type SnapshotOptions = {
  /**
   * The snapshot has the stored records as they are, and is made and restored several times faster. Default false: the portable format,
   * which backups use.
   */
  readonly isNative?: boolean;
};

/** An entry of the log; null carries nothing for the store, and only moves the applied index. */
export type StoreEntry = {
  readonly index: number;
  readonly term: number;
  readonly command: Command | null;
  /** The caller; absent or null for an anonymous client. */
  readonly principal?: Principal | null;
  /**
   * For {@link Store.applyPart}: counts the response's memory. With null, nobody reads the response, and its rows are left out. The
   * state does not depend on it.
   * @internal
   */
  readonly meter?: ResponseMeter | null | undefined;
};

/**
 * Decides when commits begin, in place of the store. A member implements it to write its own state (sidecars) in the
 * same transaction as the data.
 */
export type Flusher = {
  /** Called just before any commit starts: the last chance to set sidecars and the applied position. */
  beforeFlush(): void;
  /** A commit ended: everything up to {@link Store.durableIndex} is durable, or nothing more ever will be. */
  flushEnded(error: Error | null): void;
};

/** Statistics of a store: operation counts since it was opened, and its current state. */
export type StoreStatistics = Readonly<OperationCounts> & {
  /** Live keys. */
  readonly keys: number;
  /** Views of a former state that reads, snapshots and hashes hold open. */
  readonly openReads: number;
  readonly isDefragmenting: boolean;
};

/** A read that runs in several steps. */
export type ReadJob<Response> = DigestJob<Result<Response>>;

type ReadRequest = RangeRequest | TxnRequest;
/** The response of a range or of a transaction. @internal */
export type ResponseTo<Request> = Request extends RangeRequest ? RangeResponse : TxnResponse;

const compactionTurnChanges = 1000;
/** What may wait for a commit however little room the quota leaves. */
const waitingBytesMin = 256 * 1024;

/** The replicated state machine. One owner, one thread; nothing here waits. */
export class Store {
  /** Called in apply with each transaction that has changed keys, before its watches. It must change nothing. @internal */
  onTxn: ((request: TxnRequest, response: TxnResponse) => void) | null = null;
  /** Called in apply with each transaction whose conditions did not hold. It must change nothing. @internal */
  onFailedTxn: ((request: TxnRequest) => void) | null = null;
  /** Watches on this store. */
  readonly watches: WatchHub;
  /** Users, roles and permissions; checked by `apply`, and by the code that serves reads. */
  readonly auth: AuthView;
  private readonly backend: Backend;
  private readonly buffer: WriteBuffer;
  private flushEntriesMax: number;
  private readonly commitRecords: number;
  private flusher: Flusher | null = null;
  private readonly quotaBytes: number;
  private readonly volume: StoreOptions["volume"];
  private readonly newHasher: () => Hasher;
  private readonly valueKeys: ValueKeys | null;
  private readonly open: Decryptor | null;
  /** Why nothing can be served: an encryption key is missing, or the state is gone. */
  private failure: StoreError | null = null;
  private readonly sink: (event: StoreEvent) => void;
  /** The compacted revision before the present one, and that. */
  private compactions: readonly [number, number] = [-1, -1];
  private readonly counts: OperationCounts = { ranges: 0, puts: 0, putBytes: 0, deletes: 0, txns: 0 };
  private readonly settings: StateSettings;
  private state: State;
  /** Executes reads on the state as it is: unlike apply it opens encrypted values. */
  private reads: OperationExecutor;
  private durableUpTo: number;
  /** The commits that were closed and have not begun, the oldest first: their last entry of the log, and how many records. */
  private closed: { readonly appliedIndex: number; readonly entries: number }[] = [];
  private restoring = false;
  private placeMoved = false;
  private defragmenting = false;
  /** A compactor that cannot finish, so that writes do not wait for it. */
  private damagedCompactor: State["compactor"] | null = null;
  /** A command that takes several event-loop iterations, and the index of its entry. */
  private running: { readonly index: number; readonly steps: Steps<Outcome> } | null = null;

  /** Opens the state that the backend holds, migrating an earlier format, or begins a new one. Throws `corrupt`, `format` or `io`. */
  constructor(options: StoreOptions) {
    this.backend = options.backend;
    this.buffer = new WriteBuffer(options.backend);
    this.flushEntriesMax = options.flushEntriesMax ?? 10_000;
    this.commitRecords = options.commitRecords ?? 12_000;
    this.quotaBytes = options.quotaBytes ?? defaultQuotaBytes;
    this.newHasher = options.sha256 ?? sha256;
    this.valueKeys = options.valueKeys ?? null;
    this.open = this.valueKeys === null ? null : makeDecryptor(this.valueKeys);
    const sink = options.sink ?? (() => {});
    this.sink = (event) => {
      if (event.kind === "compacted") this.compactions = [this.compactions[1], event.compactRevision];
      if (event.kind === "encryption-changed") this.checkKeys();
      sink(event);
    };
    this.settings = { sink: this.sink, counts: this.counts, tuning: storageTuning(options.tuning) };
    this.buffer.draftBytesMax = this.settings.tuning.draftBytes;
    const { pins } = this.buffer;
    const { volume } = options;
    this.volume = volume;
    // The other half is for the log, which is kept for the snapshot's receiver. A member that rejects writes must still be able to send.
    if (volume) pins.growthBytes = () => Math.max(0, volume.availableBytes() - volume.reserveBytes() / 2) / 2;
    pins.memoryBytesMax = this.settings.tuning.pinnedBytes;
    pins.fileBytesMax = Math.min(2 * this.quotaBytes || Infinity, 0.75 * (this.sizeLimitBytes ?? Infinity));
    if (options.skipsMigration === true) recoverCommit(this.backend);
    else prepareState(this.backend, this.settings);
    this.state = loadState(this.buffer, this.settings);
    this.reads = this.makeReads();
    this.checkKeys();
    this.assertUsable();
    this.buffer.onDamage = ({ message }) => {
      this.buffer.onDamage = () => undefined;
      this.sink({ kind: "damaged", message });
    };
    this.compactions = [this.compactRevision, this.compactRevision];
    this.durableUpTo = this.state.meta.appliedIndex;
    this.auth = new Authorizer(() => this.state);
    this.watches = new WatchHub(() => this.state.keys, options.onWatchReady ?? (() => {}), {
      ...defaultWatchLimits,
      ...options.watchLimits,
    });
  }

  /** Index of the last applied entry; 0 before the first. */
  get appliedIndex(): number {
    return this.state.meta.appliedIndex;
  }

  /** Term of the last applied entry. */
  get appliedTerm(): number {
    return this.state.meta.appliedTerm;
  }

  get revision(): number {
    return this.state.keys.revision;
  }

  /** −1 before the first compaction. */
  get compactRevision(): number {
    return this.state.keys.compactRevision;
  }

  /** The compacted revision before the present one; the present one if it was compacted before this store was opened. */
  get formerCompactRevision(): number {
    return this.compactions[0];
  }

  /** Leases, for the member that keeps time. */
  get leases(): LessorView {
    return this.state.lessor;
  }

  /** Alarms that are on, by member and type. */
  get alarms(): readonly Alarm[] {
    return this.state.meta.alarms;
  }

  /** What holds for encrypted values; null: there never were any. */
  get encryption(): EncryptionState | null {
    return this.state.meta.encryption;
  }

  /** The latest start that may have lost writes. @internal */
  get startRecord(): StartRecord {
    return this.state.start.record;
  }

  /** Whether a restore or recovery may have lost numbers that counters had reserved. @internal */
  get hasLostBatches(): boolean {
    return this.sidecar(lostBatchesName) !== null;
  }

  /** Running CRC32C of everything applied: equal on all members at the same index. */
  get applyDigest(): number {
    return this.state.keys.counters.applyDigest;
  }

  /** Highest index whose effects survive a crash now. The log must be kept behind it. */
  durableIndex(): number {
    return this.durableUpTo;
  }

  /**
   * Applies entries in order; returns one outcome for each. Everything is visible to reads and watches on return. Throws
   * `io` when an earlier commit failed, `invariant` when an index does not rise.
   */
  apply(entries: readonly StoreEntry[]): Outcome[] {
    this.assertUsable();
    const outcomes = entries.map((entry) => this.applyOne(entry));
    if (this.pendingEntries >= this.flushEntriesMax) this.flush();
    return outcomes;
  }

  /** Applies one entry, as {@link Store.apply} does. */
  applyEntry(entry: StoreEntry): Outcome {
    this.assertUsable();
    const outcome = this.applyOne(entry);
    if (this.pendingEntries >= this.flushEntriesMax) this.flush();
    return outcome;
  }

  /**
   * Applies one entry like {@link Store.applyEntry}, but does only one event-loop iteration's worth of work. Null means
   * that it is not finished: call again with the same entry before applying anything else. Until then the entry is
   * invisible to reads, watches, digests, snapshots and commits.
   */
  applyPart(entry: StoreEntry): Outcome | null {
    this.assertUsable();
    const { executor, keys } = this.state;
    let steps = this.running?.steps;
    if (steps === undefined) {
      if (entry.command === null) return this.applyEntry(entry);
      this.checkNext(entry);
      const begun = executor.begin(
        entry.command,
        entry.principal ?? null,
        entry.index,
        new Pace(this.settings.tuning.stepWrites, entry.meter),
      );
      if ("ok" in begun) return this.complete(entry, begun);
      steps = begun;
    } else {
      invariant(
        this.running?.index === entry.index,
        "another entry is partially applied",
        this.running?.index,
      );
      keys.resume();
    }
    const step = steps.next();
    if (step.done === true) {
      this.running = null;
      return this.complete(entry, step.value);
    }
    this.watches.gather(keys.takeChanges());
    keys.suspend();
    this.running ??= { index: entry.index, steps };
    return null;
  }

  /** Reads keys. Every member may, at any revision from the compacted one to its own. */
  range(request: RangeRequest, options?: RangeOptions): Result<RangeResponse> {
    this.assertUsable();
    const isBlocked = this.hasAlarm(AlarmType.corrupt) && options?.ignoresAlarm !== true;
    const code = isBlocked ? "corrupt" : checkRange(request);
    return code === null ? this.reads.range(request, options) : refused(code);
  }

  /** A key's value; null if there is none, and `unreadable` if it is encrypted or longer than `bytesMax`. @internal */
  shortValue(key: Uint8Array, bytesMax: number): Uint8Array | null | "unreadable" {
    this.assertUsable();
    const { reader } = this.state.keys;
    if ((reader.index.get(key)?.valueBytes ?? 0) > bytesMax) return "unreadable";
    const kv = reader.current(key);
    return kv?.sealed === true ? "unreadable" : (kv?.value ?? null);
  }

  /** Executes a transaction that only reads (`isReadOnlyTxn`), without the log. */
  readTxn(request: TxnRequest): Result<TxnResponse> {
    this.assertUsable();
    invariant(isReadOnlyTxn(request), "a transaction that writes must go through the log");
    const code = this.hasAlarm(AlarmType.corrupt) ? "corrupt" : checkTxn(request);
    return code === null ? this.reads.txn(request) : refused(code);
  }

  /** Whether a condition on values holds now, and the guards under which that result stays valid. */
  judge(condition: Compare): Judgement {
    this.assertUsable();
    return finish(this.reads.judge(condition, unbroken));
  }

  /** As {@link Store.judge} for each condition, in steps, of the state as it is now. */
  startJudging(conditions: readonly Compare[]): DigestJob<ReadonlyMap<Compare, Judgement>> {
    this.assertUsable();
    return this.startPinned(function* (operations, pace) {
      const judgements = new Map<Compare, Judgement>();
      for (const condition of conditions) {
        judgements.set(condition, yield* operations.judge(condition, pace));
      }
      return judgements;
    });
  }

  /** An outcome of apply as its caller gets it, with encrypted values opened. */
  opened(outcome: Outcome): Outcome {
    return finish(this.openedInSteps(outcome));
  }

  /** As {@link Store.opened}, in steps. */
  *openedInSteps(outcome: Outcome): Steps<Outcome> {
    if (this.open === null || this.encryption === null) return outcome;
    return yield* decryptOutcome(this.open, outcome, new Pace(this.settings.tuning.stepReads));
  }

  /** What a watch handed out, with encrypted values opened. */
  openedBatch(batch: WatchBatch): WatchBatch {
    return this.open === null || this.encryption === null ? batch : decryptBatch(this.open, batch);
  }

  /**
   * Does one step of a scan for stale versions (`encryption/sweep.ts`), from a place on (null: the first). All are counted. Those
   * that `selects` chooses by the name of their key (null: plaintext) are returned decrypted: about `bytesMax` bytes, or one version.
   */
  findUnswept(
    from: Uint8Array | null,
    bytesMax: number,
    selects: (id: string | null) => boolean = () => true,
  ): SweepPortion {
    this.assertUsable();
    const { keys, generation, meta } = this.state;
    const { encryption } = meta;
    invariant(encryption !== null && this.open !== null, "encryption is not configured");
    return findUnswept(keys, generation, encryption, this.open, { from, bytesMax, selects });
  }

  /** The live version of a key, decrypted, if it must be encrypted again and can be; otherwise null. */
  staleVersion(key: Uint8Array): KeyValue | null {
    this.assertUsable();
    const { encryption, open } = this;
    const kv = this.state.keys.reader.current(key);
    if (encryption === null || open === null || kv === null || !isStale(encryption, kv)) return null;
    try {
      return open(kv);
    } catch (error) {
      if (error instanceof StoreError) return null;
      throw error;
    }
  }

  /**
   * Whether a read would take several event-loop iterations now, so that {@link Store.startRange} or {@link
   * Store.startReadTxn} makes a job of it.
   */
  isLongRead(request: RangeRequest | TxnRequest): boolean {
    this.assertUsable();
    const isRefused = (request.kind === "range" ? checkRange(request) : checkTxn(request)) !== null;
    return (
      !isRefused &&
      !this.hasAlarm(AlarmType.corrupt) &&
      this.reads.costOf(request) > this.settings.tuning.stepReads
    );
  }

  /**
   * Starts a range read that takes several event-loop iterations, on the current state and unaffected by later entries.
   * Returns null for a quick read; use {@link Store.range} then.
   */
  startRange(request: RangeRequest, options?: RangeOptions): ReadJob<RangeResponse> | null {
    return this.startRead(request, (operations, pace) => operations.rangeInSteps(request, pace, options));
  }

  /** As {@link Store.startRange}, for a transaction that only reads; the other way is {@link Store.readTxn}. */
  startReadTxn(request: TxnRequest): ReadJob<TxnResponse> | null {
    invariant(isReadOnlyTxn(request), "a transaction that writes must go through the log");
    return this.startRead(request, (operations, pace) => operations.txnInSteps(request, pace));
  }

  /**
   * Reads at once, counting the rows in `meter`. Returns null if that would load more than `bytesMax`, or take more than one step.
   * @internal
   */
  tryRead<Request extends ReadRequest>(
    request: Request,
    meter: ResponseMeter,
    bytesMax: number,
    options?: RangeOptions,
  ): Result<ResponseTo<Request>> | null {
    this.assertUsable();
    const { stepReads } = this.settings.tuning;
    // The cost of a range's history is unknown, and usually small.
    const isPast = request.kind === "range" && request.revision > 0 && request.revision < this.revision;
    const keys = this.reads.costOf(isPast ? { ...request, revision: 0 } : request);
    if (keys > stepReads) return null;
    const pace = new Pace((isPast ? stepReads : keys + 1) + costOfBytes(bytesMax), meter);
    const step = this.readSteps(this.reads, request, pace, options).next();
    return step.done === true ? step.value : null;
  }

  /**
   * Starts any read as a job on the current state, counting the rows in `meter`.
   * @internal
   */
  startMeteredRead<Request extends ReadRequest>(
    request: Request,
    meter: ResponseMeter,
    options?: RangeOptions,
  ): ReadJob<ResponseTo<Request>> {
    this.assertUsable();
    return this.startPinned((operations, pace) => this.readSteps(operations, request, pace, options), meter);
  }

  /** The work of a command in keys, as far as it can be known in advance. @internal */
  costOf(command: Command | RangeRequest): number {
    const { kind } = command;
    if (kind === "add") return 2 * command.additions.length;
    const hasKeys = kind === "put" || kind === "delete-range" || kind === "txn" || kind === "range";
    return hasKeys ? this.reads.costOf(command) : 1;
  }

  /** Estimates the bytes of the rows that a command would return, in its larger branch or in the one that it would take now. @internal */
  responseBytesInSteps(command: Command, branch: "larger" | "current" = "larger"): Steps<number> {
    const reader = () => {
      this.assertUsable();
      return this.state.keys.reader;
    };
    return responseBytesInSteps(reader, command, (request) =>
      branch === "larger" ? null : this.reads.succeedsNow(request, new Pace(this.settings.tuning.stepReads)),
    );
  }

  private *readSteps<Request extends ReadRequest>(
    operations: OperationExecutor,
    request: Request,
    pace: Pace,
    options?: RangeOptions,
  ): Steps<Result<ResponseTo<Request>>> {
    const isRange = request.kind === "range";
    const code = this.hasAlarm(AlarmType.corrupt)
      ? "corrupt"
      : isRange
        ? checkRange(request)
        : checkTxn(request);
    if (code !== null) return refused(code);
    const steps = isRange
      ? operations.rangeInSteps(request, pace, options)
      : operations.txnInSteps(request, pace);
    return (yield* steps) as Result<ResponseTo<Request>>;
  }

  private startRead<Response>(
    request: RangeRequest | TxnRequest,
    begin: (operations: OperationExecutor, pace: Pace) => Steps<Result<Response>>,
  ): ReadJob<Response> | null {
    return this.isLongRead(request) ? this.startPinned(begin) : null;
  }

  private startPinned<Value extends object>(
    begin: (operations: OperationExecutor, pace: Pace) => Steps<Value>,
    meter?: ResponseMeter,
  ): DigestJob<Value> {
    const { keys } = this.state;
    const view = this.buffer.pin();
    const steps = begin(
      new OperationExecutor(keys.pinned(view), null, this.counts, this.open),
      new Pace(this.settings.tuning.stepReads, meter),
    );
    let result: Value | null = null;
    return {
      step: () => {
        const step = steps.next();
        if (step.done !== true) return false;
        result = step.value;
        return true;
      },
      result: () => {
        invariant(result !== null, "the read has not finished");
        return result;
      },
      close: () => view.close(),
    };
  }

  /**
   * Checks a command against the quota before it is proposed: `no-space`, or null. On `no-space` the member proposes
   * the NOSPACE alarm. Apply enforces only the alarm.
   */
  quotaRefusal(command: Command): "no-space" | null {
    if (this.quotaBytes === 0 && this.sizeLimitBytes === null) return null;
    const cost = commandCostBytes(command);
    if (cost === 0) return null;
    if (this.hasAlarm(AlarmType.noSpace)) return "no-space";
    return cost > this.roomBytes ? "no-space" : null;
  }

  /** Whether more is in use than the quota allows: others' writes count, too, and pass by `quotaRefusal`. */
  get isOverQuota(): boolean {
    return this.roomBytes < 0;
  }

  /** The bytes that can be written before the quota or the size limit is reached; negative beyond it. @internal */
  get roomBytes(): number {
    const { backend, buffer, quotaBytes, sizeLimitBytes } = this;
    const roomBytes = quotaBytes === 0 ? Number.POSITIVE_INFINITY : quotaBytes - this.usedBytes();
    if (sizeLimitBytes === null) return roomBytes;
    return Math.min(roomBytes, sizeLimitBytes - backend.sizes().totalBytes - buffer.bufferedBytes);
  }

  /** A measure of the history, or 0 if the store has failed or that history is damaged, which is reported as an event. @internal */
  measureHistory(measure: (history: History) => number): number {
    try {
      this.assertUsable();
      return measure(new History(this.state.keys));
    } catch (error) {
      if (error instanceof StoreError) return 0;
      throw error;
    }
  }

  /** The number of changes in the latest revision. @internal */
  latestChanges(): number {
    const { log } = this.state.keys.reader;
    return log.nextSequence - log.after(this.revision - 1);
  }

  /** The mean length of the keys of `count` versions that are spread over all that are stored. @internal */
  sampleKeyBytes(count: number): number {
    this.assertUsable();
    const { log } = this.state.keys.reader;
    const first = log.seek(0)?.sequence ?? 0;
    let bytes = 0;
    for (let at = 0.5; at < count; at++)
      bytes += log.seek(Math.floor(first + ((log.nextSequence - first) * at) / count))?.keyBytes ?? 0;
    return bytes / count;
  }

  /** The bytes that count against the quota: those in use in the backend, and those buffered for it. */
  usedBytes(): number {
    const { ownBytes, sweeper } = this.state;
    // What a migration or a snapshot has replaced does not count while it is being deleted.
    const storedBytes = ownBytes !== null && !sweeper.isDone ? ownBytes : this.backend.sizes().inUseBytes;
    return storedBytes + this.buffer.bufferedBytes;
  }

  /** For metrics. */
  figures(): StoreStatistics {
    const { counts, buffer, defragmenting: isDefragmenting } = this;
    return {
      ...counts,
      keys: this.state.keys.versions.index.liveKeys,
      openReads: buffer.pins.size,
      isDefragmenting,
    };
  }

  /** The size of the backend's file at which writes are rejected whatever the quota; null: there is none. */
  get sizeLimitBytes(): number | null {
    const { capacityBytes } = this.backend;
    // Deletions and compactions need room, too.
    return capacityBytes === undefined ? null : capacityBytes / 2;
  }

  /** Bytes of the backend. */
  sizes(): BackendSizes {
    return this.backend.sizes();
  }

  /** Heap that waits to be committed. A member that sees it grow past some bound should stop applying for a while. */
  get bufferedBytes(): number {
    return this.buffer.bufferedBytes;
  }

  /**
   * What of {@link Store.bufferedBytes} an owner should hold against its bound. Infinite while an eighth of the room below the quota
   * waits for a commit: buffered writes count against the quota, but buffered deletions do not make room yet.
   */
  get pressingBytes(): number {
    const { waitingBytes, pressingBytes } = this.buffer;
    const isTight = waitingBytes > waitingBytesMin && waitingBytes > this.roomBytes / 8;
    return isTight && !this.hasAlarm(AlarmType.noSpace) ? Number.POSITIVE_INFINITY : pressingBytes;
  }

  /** Keeps writes from outrunning compaction and pinned views; see `DurableState.throttle` of the member. @internal */
  throttle(nowMs: number): number | null {
    const { buffer, state, compactRevision, counts, roomBytes } = this;
    const mayCompact = this.running === null && !this.restoring && state.compactor !== this.damagedCompactor;
    if (
      mayCompact &&
      state.compactor.isBehind(compactRevision, counts.putBytes, this.usedBytes(), roomBytes)
    ) {
      try {
        this.compactStep();
      } catch (error) {
        // Damage in the history is reported as an event. It must not stop a member that has no peer to repair it from.
        if (!(error instanceof StoreError && error.code === "corrupt")) throw error;
        this.damagedCompactor = state.compactor;
      }
      return 0;
    }
    return buffer.pins.delayMs(nowMs, buffer.bufferedBytes) || null;
  }

  /** Records and versions that wait for a commit, excluding a commit in progress. */
  get pendingEntries(): number {
    return this.buffer.pendingEntries + this.state.keys.versions.unsaved;
  }

  /**
   * Whether enough was applied to fill a commit, which {@link Store.flush} then queues even if another is in flight.
   * Only for a flusher: more and smaller commits are more work for the disk.
   */
  get isCommitFull(): boolean {
    return this.flusher !== null && this.buffer.openEntries >= this.commitRecords;
  }

  /** Whether committed data outlives the process. */
  get isPersistent(): boolean {
    return this.backend.isPersistent;
  }

  /** Whether a commit is in progress, or cannot start because the file is being defragmented. */
  get flushing(): boolean {
    return this.buffer.committing || this.defragmenting;
  }

  /**
   * Lets `flusher` decide when commits start: from now on `apply` never starts one. A later call replaces the flusher.
   */
  entrust(flusher: Flusher): void {
    this.flusher = flusher;
    this.flushEntriesMax = Number.POSITIVE_INFINITY;
  }

  /**
   * Advances the applied position over entries that carry nothing for the store. The index may stay the same if the
   * term rises: a rescued member continues from the same state in a later term.
   */
  advance(index: number, term: number): void {
    this.assertUsable();
    const { meta } = this.state;
    const isForward = index > meta.appliedIndex || (index === meta.appliedIndex && term > meta.appliedTerm);
    invariant(isForward, `position ${index}/${term} after ${meta.appliedIndex}/${meta.appliedTerm}`);
    meta.appliedIndex = index;
    meta.appliedTerm = term;
    this.placeMoved = true;
  }

  /**
   * Skips revisions and discards all history, for a state restored from a backup. Clients that saw later revisions then
   * never see the same numbers with different contents, and watches learn that they missed events. With `keepsHistory`,
   * a skip into the range of the clock discards nothing, and only the skipped revisions count as compacted.
   */
  leap(revisions: number, keepsHistory = false): void {
    this.assertUsable();
    invariant(
      Number.isSafeInteger(revisions) && revisions > 0,
      "the number of revisions to skip must be positive",
      revisions,
    );
    const { counters } = this.state.keys;
    counters.revision += revisions;
    // Reads and watches recognize skipped revisions only in the range of the clock.
    if (!keepsHistory || counters.revision < clockRevisionMin) counters.compactRevision = counters.revision;
    this.placeMoved = true;
  }

  /** Whether no key has changed since a skip of revisions, or since a compaction of the whole history. @internal */
  get lacksPreviousRevision(): boolean {
    return this.revision === this.compactRevision || isPassedOver(this.state.keys, this.revision - 1);
  }

  /**
   * Skips a few revisions, into the range of the clock, and keeps the history. The log's command to skip revisions keeps all history only
   * right after another skip. Like {@link leap}, it is only for the first state of a cluster.
   * @internal
   */
  beginSkip(): void {
    this.assertUsable();
    const { counters } = this.state.keys;
    counters.revision = Math.max(counters.revision, clockRevisionMin) + 2;
    this.placeMoved = true;
  }

  /** Like {@link leap}, it is only for the first state of a cluster. @internal */
  setStartRecord(record: StartRecord): void {
    this.assertUsable();
    this.state.start.set(record);
  }

  /** Like {@link leap}, it is only for the first state of a cluster. @internal */
  markLostBatches(): void {
    this.setSidecar(lostBatchesName, Uint8Array.of(1));
  }

  /**
   * Enables authentication before any user exists, so that no client is admitted until the system adds root. No command leads to this state.
   * Like {@link leap}, it is only for the first state of a cluster.
   * @internal
   */
  beginLocked(): void {
    this.assertUsable();
    const { auth } = this.state;
    // It raises the auth revision, from which on the log records who has sent a command.
    auth.execute({ kind: "auth-role-add", name: rootName });
    auth.meta.enabled = true;
    this.placeMoved = true;
  }

  /** Gives every lease its full TTL again. Like {@link leap}, it is only for the first state of a cluster. @internal */
  clearLeaseCheckpoints(): void {
    const { lessor } = this.state;
    for (const lease of lessor.leases())
      if (lease.remainingTtlSeconds !== 0) lessor.set({ ...lease, remainingTtlSeconds: 0 });
  }

  /** Takes time from every lease, as a checkpoint does. Like {@link leap}, it is only for the first state of a cluster. @internal */
  ageLeases(seconds: number): void {
    const { lessor } = this.state;
    for (const lease of lessor.leases()) {
      const leftSeconds = Math.max(1, lease.ttlSeconds - seconds);
      lessor.set({ ...lease, remainingTtlSeconds: leftSeconds });
    }
  }

  /**
   * Starts making everything applied so far durable, in one transaction with the applied index. Does nothing if there
   * is nothing new, or while a commit is in progress, unless {@link Store.isCommitFull}: then another commit is queued
   * behind it. The owner calls it about every 100 ms.
   */
  flush(): void {
    this.assertUsable();
    const mayBegin = !this.buffer.committing || this.isCommitFull;
    if (!mayBegin || this.defragmenting || this.restoring) return;
    this.flusher?.beforeFlush();
    const { meta, generation, keys, rows } = this.state;
    const isMoved = this.placeMoved || meta.appliedIndex !== this.durableUpTo;
    if (this.pendingEntries === 0 && !isMoved) return;
    this.placeMoved = false;
    keys.versions.save();
    rows.save();
    this.buffer.put(metaKey(generation), encodeMeta(meta));
    this.closed.push({ appliedIndex: meta.appliedIndex, entries: this.buffer.openEntries });
    this.buffer.close();
    if (!this.buffer.committing) this.commit();
  }

  /** Begins the oldest commit that was closed, and when it has ended the next. */
  private commit(): void {
    const next = this.closed.shift();
    if (next === undefined) return;
    const { appliedIndex, entries } = next;
    const { generation } = this.state;
    this.buffer.commit(
      (error, isCurrent) => {
        if (isCurrent) {
          this.durableUpTo = appliedIndex;
          this.sink({ kind: "flushed", durableIndex: appliedIndex, entries });
          this.commit();
        }
        this.flusher?.flushEnded(error);
      },
      { key: metaKey(generation), closed: closedMeta },
      this.flusher === null ? largeCommitRecords : pacedCommitRecords,
    );
  }

  /**
   * Returns the free space in the backend's file to the file system; resolves at once if the backend has none to
   * return. Reads and writes continue, but commits wait. Throws `busy` during another defragmentation or a snapshot
   * restore.
   */
  defragment(): Promise<void> {
    this.assertUsable();
    if (this.defragmenting || this.restoring)
      throw new StoreError("busy", "the store is busy; try again later");
    this.defragmenting = true;
    return this.backend.defragment().finally(() => {
      this.defragmenting = false;
      this.flusher?.flushEnded(this.buffer.failure);
    });
  }

  /**
   * Does a bounded amount of physical compaction; true when nothing is left to do. The owner calls it between other
   * work. Its deletions reach the backend with the next flush.
   */
  compactStep(changesMax: number = compactionTurnChanges): boolean {
    this.assertUsable();
    const { compactor, sweeper, keys } = this.state;
    if (this.running !== null || this.restoring) return false;
    if (!compactor.step(keys.compactRevision, changesMax)) return false;
    return (sweeper.isDone || !this.buffer.isCommitObsolete) && sweeper.step(changesMax);
  }

  /** Stores bytes of the owner's (configuration, sessions) with the next commit, under a name. Part of snapshots. */
  setSidecar(name: string, bytes: Uint8Array): void {
    this.assertUsable();
    this.state.rows.put(sidecarKey(this.state.generation, name), bytes);
  }

  /** Bytes that were stored under a name, or null. */
  sidecar(name: string): Uint8Array | null {
    return this.state.sidecars.get(sidecarKey(this.state.generation, name)) ?? null;
  }

  /** Begins to list the keys of a lease as they are now, whatever is applied meanwhile; `charge` gets the memory of each, and may throw. */
  startLeaseKeys(id: bigint, charge?: (bytes: number) => void): DigestJob<readonly Uint8Array[]> {
    this.assertUsable();
    return leaseKeysJob(this.buffer.pin(), this.state.generation, id, charge);
  }

  /**
   * Starts HashKV at a revision (0: the current one). Without `withHistory` it reads only live keys, and has no `historyHash`.
   * With "only", `hash` repeats `historyHash`, which saves hashing the live values twice.
   */
  startKvHash(revision: number, withHistory: boolean | "only" = true): Result<DigestJob<KvHash>> {
    return this.startDigest(revision, (at) => {
      const view = this.buffer.pin();
      return kvHashJob(view, this.state.keys.pinned(view), at, this.encryption?.resealings ?? 0, withHistory);
    });
  }

  /** HashKV in one go. */
  hashKv(revision: number): Result<KvHash> {
    const job = this.startKvHash(revision);
    return job.ok ? done(runJob(job.response)) : job;
  }

  /** Starts a SHA-256 over the living keys at a revision (0: the current one). */
  startSha256(revision: number): Result<DigestJob<Uint8Array>> {
    return this.startDigest(revision, (at) => {
      const readRevision = at === this.revision ? newest : at;
      const view = this.buffer.pin();
      return liveShaJob(view, this.state.keys.pinned(view).reader, at, readRevision, this.newHasher());
    });
  }

  /** SHA-256 over the living keys at a revision, in one go. */
  sha256At(revision: number): Result<Uint8Array> {
    const job = this.startSha256(revision);
    return job.ok ? done(runJob(job.response)) : job;
  }

  /**
   * Verifies the checksums of all stored records while the store keeps running, and yields the bytes of each short step.
   * @throws StoreError `corrupt`
   */
  scrub(): Generator<number, void> {
    return scrubRecords(() => {
      this.assertUsable();
      return this.buffer.deletion === null ? { view: this.buffer, generation: this.state.generation } : null;
    });
  }

  /** Captures the state now, to be read chunk by chunk while the store keeps running. */
  snapshot({ isNative = false }: SnapshotOptions = {}): SnapshotReader {
    this.assertUsable();
    const { generation, meta, keys, rows } = this.state;
    if (isNative) for (const part of [keys.versions, rows]) part.save();
    const view = this.buffer.pin();
    const metaBytes = isNative ? encodeMeta(meta) : encodePortableMeta(meta);
    const pinnedKeys = isNative ? null : keys.pinned(view);
    return new SnapshotReader({
      format: isNative ? SnapshotFormat.native : SnapshotFormat.portable,
      records: (out) =>
        pinnedKeys === null
          ? nativeRecords(out, view, generation, metaBytes)
          : portableRecords(out, view, generation, metaBytes, pinnedKeys),
      newHasher: this.newHasher,
      share: () => this.buffer.pins.share(view),
      close: () => view.close(),
    });
  }

  /**
   * Begins to replace the state with a snapshot. Nothing may be applied before the writer is finished or aborted; reads
   * use the old state until `finish`.
   */
  restore(): SnapshotRestore {
    this.assertUsable();
    invariant(!this.restoring, "a snapshot is already being restored");
    if (this.defragmenting) throw new StoreError("busy", "the file is being defragmented");
    const writer = new GenerationWriter(
      this.backend,
      this.buffer,
      this.state.generation,
      this.newHasher(),
      this.settings.tuning,
    );
    this.restoring = true;
    return {
      write: (chunk) => writer.write(chunk),
      makeRoom: (bytes, done) => {
        if (this.buffer.committing) done(null);
        else writer.makeRoom(() => (this.watches.isPaused = this.lacksRoomFor(bytes)), done);
      },
      settle: (isLast, done) => {
        // The backend takes one commit at a time: while one of the previous state is in progress, `write` and `finish`
        // wait.
        if (this.buffer.committing) done(null);
        else writer.settle(isLast, done);
      },
      finish: (sidecars) => {
        this.switchTo(writer.finish(), sidecars ?? new Map());
        this.restoring = false;
        // Now, before the snapshot is acknowledged: a learner that has caught up is promoted, and its exit could cost the quorum.
        this.assertUsable();
      },
      abort: () =>
        writer.leave(() => {
          if (this.buffer.deletion !== null) {
            const cause = Object.assign(new Error("no room for both states"), { code: "full" });
            const text =
              "the state was deleted for a snapshot that is not restored yet; start the member again";
            this.failure ??= new StoreError("io", text, cause);
            return;
          }
          this.state = { ...this.state, sweeper: new Sweeper(this.buffer, this.state.generation) };
          this.restoring = false;
        }),
    };
  }

  private lacksRoomFor(bytes: number): boolean {
    const { volume } = this;
    const { totalBytes, inUseBytes } = this.backend.sizes();
    if (volume === undefined || this.appliedIndex === 0) return false;
    return bytes > Math.max(0, volume.availableBytes() - volume.reserveBytes()) + totalBytes - inUseBytes;
  }

  private startDigest<R>(revision: number, start: (at: number) => DigestJob<R>): Result<DigestJob<R>> {
    const code = this.reads.revisionRefusal(revision);
    return code === null ? done(start(revision <= 0 ? this.revision : revision)) : refused(code);
  }

  private applyOne(entry: StoreEntry): Outcome {
    this.checkNext(entry);
    const { executor, keys } = this.state;
    const { command, principal = null, index } = entry;
    const outcome =
      command === null
        ? done({ kind: "none" as const, revision: keys.revision })
        : executor.execute(command, principal, index);
    return this.complete(entry, outcome);
  }

  private checkNext({ index }: StoreEntry): void {
    invariant(this.running === null, "an entry is partially applied", this.running?.index);
    invariant(index > this.state.meta.appliedIndex, "an entry was already applied", index);
  }

  /** Finishes an executed entry: its changes become a revision, and the watches are notified. */
  private complete(entry: StoreEntry, outcome: Outcome): Outcome {
    const { meta, keys } = this.state;
    meta.appliedIndex = entry.index;
    meta.appliedTerm = entry.term;
    const changes = keys.seal();
    if (entry.command?.kind === "txn" && outcome.ok && outcome.response.kind === "txn") {
      if (!outcome.response.succeeded) this.onFailedTxn?.(entry.command);
      if (changes !== null) this.onTxn?.(entry.command, outcome.response);
    }
    if (changes !== null) this.watches.notify(keys.revision, changes);
    return outcome;
  }

  /** Makes a restored generation the state, and the owner's bytes a part of it, in one transaction. */
  private switchTo({ generation, versions }: RestoredGeneration, sidecars: Sidecars): void {
    const rows = [...sidecars].map(([name, value]) => ({ key: sidecarKey(generation, name), value }));
    const records = changesForRows(this.backend, generation, rows);
    records.push({ key: generationPointerKey, value: Uint8Array.of(generation) });
    this.backend.commitNow(changesOf(records.sort((one, other) => compareBytes(one.key, other.key))));
    this.watches.settle();
    this.running = null;
    this.buffer.discard();
    this.buffer.deletion = null;
    this.closed = [];
    this.state = loadState(this.buffer, this.settings, versions);
    this.reads = this.makeReads();
    this.checkKeys();
    this.compactions = [this.compactRevision, this.compactRevision];
    this.durableUpTo = this.state.meta.appliedIndex;
    this.watches.reset();
    this.sink({ kind: "restored", appliedIndex: this.state.meta.appliedIndex });
  }

  private hasAlarm(alarm: number): boolean {
    return this.state.meta.alarms.some((raised) => raised.alarm === alarm);
  }

  private makeReads(): OperationExecutor {
    return new OperationExecutor(this.state.keys, null, this.counts, this.open);
  }

  /**
   * A member that cannot decrypt everything must not serve: if a key is missing, every later call fails with that
   * reason.
   */
  private checkKeys(): void {
    if (this.valueKeys === null) return;
    const { names, former } = this.valueKeys;
    const missing = missingKey(this.encryption, [...names, ...former]);
    this.failure = missing === null ? null : keyMissing(missing.id, missing.isOther);
  }

  private assertUsable(): void {
    if (this.failure !== null) throw this.failure;
    if (this.buffer.failure !== null) throw this.buffer.failure;
  }
}
