/**
 * A member whose state machine is the store: consensus, keys, leases and watches, without a network protocol.
 *
 * The server exposes it over gRPC, and the simulator drives it directly. This class orders the work of its components:
 * what is rejected before the log, what waits for which confirmation, and what only the leader does.
 */

import { type CallAccount, type ClientUsage, callEnded } from "@quorate/budget";
import { isCausedBy, OverloadError, toError } from "@quorate/foundation";
import {
  type ApplicationHandler,
  type CallOptions,
  definiteError,
  type Member,
  type MemberClock,
  type SourcedEvent,
} from "@quorate/member";
import type { NodeId, Random } from "@quorate/raft";
import type { Volume } from "@quorate/storage";
import {
  AlarmAction,
  AlarmType,
  type Command,
  checkCommand,
  checkRange,
  checkTxn,
  clampLeaseTtl,
  commandCostBytes,
  isAuthCommand,
  type KvHash,
  leaseTtlSecondsMax,
  type Outcome,
  type RangeRequest,
  type RangeResponse,
  type ResponseMeter,
  type Result,
  repeatsLists,
  type Store,
  type StoreEvent,
  systemPrincipal,
  type TxnRequest,
  type TxnResponse,
  type WatchRequest,
} from "@quorate/store";
import type { ArchiveGate } from "./archive-gate.ts";
import { AuthCalls, type StoreCallOptions } from "./auth-calls.ts";
import { type AutoCompaction, AutoCompactor } from "./auto-compaction.ts";
import { doInTurns } from "./call-deadline.ts";
import { CorruptionCheck } from "./corruption-check.ts";
import { CounterAdditions } from "./counter-additions.ts";
import { followFullDeletion } from "./deletion-size.ts";
import { type EncryptionSettings, noKeys, ValueEncryption } from "./encryption/value-encryption.ts";
import {
  type HeldKey,
  type KeepAliveOptions,
  type KeptAlive,
  LeaseCalls,
  type LeaseTime,
} from "./lease-calls.ts";
import { Lessor } from "./lessor.ts";
import { type LongReadKind, LongReads, resultJob } from "./long-reads.ts";
import { StoreMaintenance } from "./maintenance.ts";
import { answerStoreRequest } from "./peer-handler.ts";
import { encodeStoreRequest, type Neighbour } from "./peer-requests.ts";
import { type BegunRead, type RangePage, RangePages } from "./range-pages.ts";
import { SpaceQueue } from "./space-queue.ts";
import { StartRecorder } from "./start-recorder.ts";
import { describeStore, type MeasuredWork, type StoreStatus, type WorkSink } from "./store-status.ts";
import { type OpenWatch, type WatchOwner, WatchPump } from "./watch-pump.ts";
import { isEssentialCommand, WriteQueue } from "./write-queue.ts";

/** How a read is served: after confirmation by a quorum, or from this member's current state. */
export type ReadConsistency = "linearizable" | "serializable";

/** The dependencies of a {@link StoreMember}; see `assemble.ts`. */
export type StoreMemberDeps = {
  readonly member: Member<Outcome>;
  readonly store: Store;
  readonly clock: MemberClock;
  readonly wallNow: () => number;
  /** Whether this is a member of `join()`. */
  readonly isReplica: boolean;
  readonly random: Random;
  /** The election window, in milliseconds. */
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  readonly requestTimeoutMs: number;
  readonly leaseReads: boolean;
  readonly rangePageRows: number;
  readonly leaseCheckpointMs: number;
  /** Default false. */
  readonly promptLeaseExpiry?: boolean;
  readonly autoCompaction: AutoCompaction;
  readonly corruptCheckMs: number;
  readonly compactHashCheck: boolean;
  readonly onWork: WorkSink;
  readonly encryption: EncryptionSettings | null;
  /** Closes the store's backend. Called last. */
  readonly closeBackend: () => Promise<void>;
  /** The account of the backend's volume. @internal */
  readonly volume?: Volume;
};

/** How far apply may lag behind the commit index, in entries, before requests are rejected (as in etcd). */
const applyLagMax = 5000;
/** The last eighth of the leases is for short ones, such as those of locks, and for connections that have asked for few. */
const shortLeaseSeconds = 60;
const fewLeases = 16;
/** A random 63-bit id that is taken twice in a row means that something else is wrong. */
const leaseIdTries = 8;
/** Commands that cost more than this are encoded in several event-loop iterations. */
const longCommandBytes = 2 * 1024 * 1024;

/** The work that a read of several keys is assumed to be, until it has run. */
const rangeUnits = 16;

/** One running member with the store. */
export class StoreMember {
  readonly member: Member<Outcome>;
  readonly store: Store;
  /** Users and roles: queries, permission checks and change listeners. */
  readonly auth: AuthCalls;
  /** Encryption of values: its configuration and progress. */
  readonly encryption: ValueEncryption;
  /** Set by an archive with automatic recovery. @internal */
  archiveGate: ArchiveGate | null = null;
  /** @internal */
  readonly start: StartRecorder;
  /** @internal */
  readonly counters: CounterAdditions;
  private readonly deps: StoreMemberDeps;
  private readonly maintenance: StoreMaintenance;
  private readonly longReads: LongReads;
  private readonly pages: RangePages;
  private readonly writes: WriteQueue;
  private readonly spaceQueue: SpaceQueue;
  private readonly pump: WatchPump;
  private readonly lessor: Lessor;
  private readonly calls: LeaseCalls;
  private readonly check: CorruptionCheck;
  private readonly compactor: AutoCompactor;
  private readonly compactionListeners = new Set<() => void>();
  private readonly unsubscribe: () => void;
  private readonly untrack: (() => void) | undefined;
  private readonly neighbours = new Map<Neighbour, ApplicationHandler>();
  /** The last write of each connection that waits for this member to catch up. Later ones keep their order behind it. */
  private readonly delayedWrites = new Map<ClientUsage, Promise<unknown>>();
  /** Grants that were admitted, and have no outcome yet. */
  private pendingGrants = 0;
  private isRaisingNoSpace = false;
  private hasFailed = false;
  private stopping: Promise<void> | null = null;

  /** Use {@link assembleStoreMember}. */
  constructor(deps: StoreMemberDeps) {
    const { member, store, clock, requestTimeoutMs } = deps;
    this.deps = deps;
    this.member = member;
    this.store = store;
    this.auth = new AuthCalls(store, (look, options) => this.read(look, "linearizable", options));
    this.start = new StartRecorder({
      ...{ member, store, clock, wallNow: deps.wallNow },
      mayBeCopy: deps.isReplica && member.life?.settings.isTemporary !== true,
      encode: (command) => this.auth.encode(command, systemPrincipal),
    });
    this.maintenance = new StoreMaintenance(store, clock, member.limits, () =>
      member.spaceGate.commitBytesMax(),
    );
    this.longReads = new LongReads(clock);
    this.pages = new RangePages(store, deps.rangePageRows, this.longReads);
    this.writes = new WriteQueue(
      store,
      clock,
      this.longReads,
      member.limits.proposalBytesMax,
      (command, options, meter) => this.proposeNow(command, options, meter),
    );
    this.spaceQueue = new SpaceQueue(member.spaceGate, store, clock);
    this.pump = new WatchPump(store, clock, this.longReads.pause);
    this.lessor = new Lessor({
      member,
      store,
      clock,
      electionTimeoutMs: deps.electionMaxMs,
      checkpointMs: deps.leaseCheckpointMs,
      isPrompt: deps.promptLeaseExpiry ?? false,
      spaceQueue: this.spaceQueue,
      encode: (command) => this.auth.encode(command, systemPrincipal),
    });
    this.calls = new LeaseCalls({
      electionTimeoutMs: deps.electionMaxMs,
      member,
      store,
      clock,
      requestTimeoutMs,
      lessor: this.lessor,
    });
    this.encryption = new ValueEncryption(
      {
        ...{ member, store, clock },
        keys: deps.encryption?.keys ?? noKeys,
        prefixes: deps.encryption?.prefixes ?? [],
        propose: (command, options) => member.propose(this.auth.encode(command, systemPrincipal), options),
        read: (start, options) => this.longReads.run("range", start, options),
        compacted: () => this.maintenance.compact(),
        onNotice: deps.encryption?.onNotice ?? (() => undefined),
      },
      requestTimeoutMs,
    );
    this.counters = new CounterAdditions({
      ...{ member, store, clock },
      isSecret: (key) => this.encryption.covers(key),
      execute: (command, options) => this.execute(command, options),
    });
    this.check = new CorruptionCheck({
      member,
      store,
      clock,
      hashKv: (revision) => this.hashKvAs("maintenance", revision, "only"),
      raise: (memberId) => this.raiseAlarm(memberId, AlarmType.corrupt),
      periodMs: deps.corruptCheckMs,
      afterCompaction: deps.compactHashCheck,
    });
    this.compactor = new AutoCompactor(member, store, clock, deps.autoCompaction, async (command) =>
      member.propose(this.auth.encode(command, systemPrincipal)),
    );
    const { volume } = deps;
    this.untrack = volume?.track("database", () => store.sizes().totalBytes);
    if (volume !== undefined) volume.deletionBytes = followFullDeletion(store);
    if (volume !== undefined)
      member.addStateVolume({
        volume,
        fileBytes: () => store.sizes().totalBytes,
        inUseBytes: () => store.sizes().inUseBytes,
        // A long value needs consecutive pages, and the latest commits still use theirs.
        reusableBytes: () => (store.sizes().totalBytes - store.sizes().inUseBytes) / 2,
        shrink: () =>
          this.compactor
            .makeRoom()
            .then(() => this.maintenance.compact())
            .catch(() => undefined),
      });
    member.onRequest((peer, bytes) =>
      answerStoreRequest(peer, bytes, {
        member,
        lessor: this.lessor,
        calls: this.calls,
        check: this.check,
        hashKv: (revision) => this.hashKvAs("maintenance", revision, "only"),
        encryption: (key) => this.encryption.answer(key),
        startRecord: () => this.start.answer(),
        settledRevision: () => (this.start.isSettled ? store.revision : 0),
        askNeighbour: async (who, asker, question) => {
          const handler = this.neighbours.get(who);
          // A refusal would tell the peer that this member serves without a lease on the archive.
          if (handler === undefined && who === "archive" && member.life?.settings.autoRecover === true)
            throw definiteError("not-leader", "this member is still starting");
          if (handler === undefined)
            throw definiteError("refused", "this member has no handler for that request yet");
          return handler(asker, question);
        },
      }),
    );
    this.unsubscribe = member.subscribe((event) => this.noteMember(event));
    // A failed member needs no more maintenance.
    void member.failed.then(() => this.halt());
    this.noteLeadership();
    member.life?.useTokens({
      latest: () => store.revision,
      raise: (revision, history) => this.raiseRevision(revision, history === "keep"),
    });
  }

  // --- writing

  /**
   * Sends a command through the log and resolves with its outcome once it is applied here. Malformed commands and those
   * over the quota are rejected before the log. A put that hits the quota also raises the NOSPACE alarm.
   * @throws MemberError `too-large`, `too-many-requests` (apply lags more than 5000 entries behind the commit), …
   */
  execute(command: Command, options: StoreCallOptions = {}): Promise<Outcome> {
    if (!this.start.isPending) return this.executeNow(command, options);
    return this.start.confirm(options).then(() => {
      // Only a CORRUPT alarm ends the wait early, and it may be disarmed before the command is applied.
      const mayPass = this.start.isSettled || command.kind === "alarm" || isAuthCommand(command);
      return mayPass ? this.executeNow(command, options) : { ok: false, code: "corrupt" };
    });
  }

  private executeNow(command: Command, options: StoreCallOptions): Promise<Outcome> {
    // Not an async function: with a thousand calls in flight, every extra promise has a measurable cost.
    try {
      const code = checkCommand(command) ?? this.admit(command, options);
      if (code !== null) return Promise.resolve({ ok: false, code });
      return this.archiveGate?.write(command, options, this.encrypt) ?? this.encrypt(command, options);
    } catch (error) {
      return Promise.reject(toError(error));
    }
  }

  private readonly encrypt = (command: Command, options: StoreCallOptions): Promise<Outcome> => {
    // On a member with keys, encryption may begin before the command is applied.
    if (this.deps.encryption === null && this.encryption.isIdle) return this.propose(command, options);
    return this.encryption.execute(command, options, (encrypted, left) => this.propose(encrypted, left));
  };

  /** Whether there is room for a command. @throws MemberError `too-many-requests` */
  private admit(command: Command, options: StoreCallOptions): "no-space" | null {
    const lag = this.member.commitIndex - this.member.appliedIndex;
    if (lag > applyLagMax && !isEssentialCommand(command) && options.account?.isEssential !== true) {
      throw definiteError(
        "too-many-requests",
        `${lag} committed entries are waiting to be applied; try again later`,
      );
    }
    if (this.store.quotaRefusal(command) === null)
      return this.member.diskSpace.levels.forWrites === "full" && commandCostBytes(command) > 0
        ? "no-space"
        : null;
    // A caller without write permission must not be able to block those that have it.
    if (this.auth.view.authorize(options.principal ?? null, command) === null) this.raiseNoSpace();
    return "no-space";
  }

  private propose(command: Command, options: StoreCallOptions): Promise<Outcome> {
    const { account } = options;
    if (account === undefined) return this.proposeNow(command, options);
    const { client } = account;
    const earlier =
      account.isEssential || isEssentialCommand(command) ? undefined : this.delayedWrites.get(client);
    // The response is estimated from this member's state, and each list may repeat all that the member has yet to apply.
    const caughtUp = repeatsLists(command) ? this.confirm(options) : undefined;
    if (earlier === undefined && caughtUp === undefined) return this.writes.run(command, account, options);
    const outcome = Promise.withResolvers<Outcome>();
    const queued: Promise<unknown> = Promise.allSettled([caughtUp, earlier])
      .then(([confirmed]) => {
        if (this.delayedWrites.get(client) === queued) this.delayedWrites.delete(client);
        if (confirmed.status === "rejected") throw confirmed.reason;
        if (account.isClosed) throw callEnded();
        outcome.resolve(this.writes.run(command, account, options));
      })
      .catch(outcome.reject);
    this.delayedWrites.set(client, queued);
    return outcome.promise;
  }

  private proposeNow(command: Command, options: StoreCallOptions, meter?: ResponseMeter): Promise<Outcome> {
    const { spaceQueue: queue } = this;
    // A caller without permission must not learn how many keys there are.
    const deletes =
      queue.isLargeDeletion(command) && this.auth.view.authorize(options.principal ?? null, command) === null;
    if (!deletes && (queue.isOpen || isEssentialCommand(command)))
      return this.encodeAndPropose(command, options, meter);
    const propose = (): Promise<Outcome> => this.encodeAndPropose(command, options, meter);
    if (isEssentialCommand(command)) return queue.passDeletion(command, propose);
    const timeoutMs = options.timeoutMs ?? this.deps.requestTimeoutMs;
    return queue.pass(commandCostBytes(command), deletes ? command : null, timeoutMs, propose);
  }

  private encodeAndPropose(
    command: Command,
    options: StoreCallOptions,
    meter?: ResponseMeter,
  ): Promise<Outcome> {
    const { principal = null } = options;
    if (commandCostBytes(command) <= longCommandBytes)
      return this.member.proposeFor(meter, this.auth.encode(command, principal), options);
    const encoded = doInTurns(this.deps.clock, this.auth.encodeInSteps(command, principal));
    return encoded.then((bytes) => this.member.proposeFor(meter, bytes, options));
  }

  /**
   * Discards old versions. With `physical`, resolves only when they are deleted from this member's backend. A revision that the store has
   * skipped stands for the last one before it.
   * @throws MemberError
   */
  async compact(revision: number, physical: boolean, options: StoreCallOptions = {}): Promise<Outcome> {
    let outcome = await this.execute({ kind: "compaction", revision }, options);
    if (!outcome.ok && outcome.code === "compacted") {
      // The command itself must reject a skipped revision, as every release does. Having applied it, this member knows all skips.
      const issued = this.store.measureHistory((history) => history.issuedUpTo(revision));
      if (issued > 0 && issued < revision)
        outcome = await this.execute({ kind: "compaction", revision: issued }, options);
    }
    if (!outcome.ok || !physical) return outcome;
    await this.maintenance.compact();
    await this.maintenance.settle();
    return outcome;
  }

  /** Calls `listener` inside apply after each compaction, until the returned function is called. @internal */
  onCompaction(listener: () => void): () => void {
    this.compactionListeners.add(listener);
    return () => void this.compactionListeners.delete(listener);
  }

  // --- reading

  /**
   * Reads keys. A large range is read at one revision over several event-loop iterations. Permissions are checked at
   * each step and again at the end.
   * @throws MemberError
   */
  range(
    request: RangeRequest,
    consistency: ReadConsistency,
    options: StoreCallOptions = {},
  ): Promise<Result<RangeResponse>> {
    const malformed = checkRange(request);
    if (malformed !== null) return Promise.resolve({ ok: false, code: malformed });
    const look = () => {
      const beganMs = this.deps.clock.now();
      const first = this.auth.guard(request, options, () => this.pages.first(request, options));
      return this.endRead("range", request, options, beganMs, this.pages.rest(request, first, options));
    };
    const read = this.readInTurn(request.rangeEnd.length === 0 ? 1 : rangeUnits, look, consistency, options);
    return this.onceArchived(request, read, consistency, options);
  }

  /**
   * Reads one page of a range in key order, ignoring sort orders and revision filters. `count` is the number of rows in
   * the page. If `more` is set, read the following pages at the revision of the first.
   * @throws MemberError
   */
  async rangePage(
    request: RangeRequest,
    page: RangePage,
    consistency: ReadConsistency,
    options: StoreCallOptions = {},
  ): Promise<Result<RangeResponse>> {
    const look = (): BegunRead =>
      this.auth.guard(request, options, () => this.pages.page(request, page, options));
    if (options.account === undefined)
      return this.pages.finish(await this.read(look, consistency, options), options);
    await this.read(() => undefined, consistency, options);
    await this.longReads.nextStep(options);
    return this.pages.finish(look(), options);
  }

  /** Runs a transaction that only reads, without the log. @throws MemberError */
  readTxn(
    request: TxnRequest,
    consistency: ReadConsistency,
    options: StoreCallOptions = {},
  ): Promise<Result<TxnResponse>> {
    const malformed = checkTxn(request);
    if (malformed !== null) return Promise.resolve({ ok: false, code: malformed });
    const look = () => {
      const beganMs = this.deps.clock.now();
      const begun = this.auth.guard(request, options, () => this.pages.beginTxn(request, options));
      return this.endRead("read-txn", request, options, beganMs, this.pages.finish(begun, options));
    };
    const read = this.readInTurn(rangeUnits, look, consistency, options);
    return this.onceArchived(request, read, consistency, options);
  }

  /** A serializable read proves no hold, and never waits. */
  private onceArchived<Response extends RangeResponse | TxnResponse>(
    request: RangeRequest | TxnRequest,
    read: Promise<Result<Response>>,
    consistency: ReadConsistency,
    options: CallOptions,
  ): Promise<Result<Response>> {
    const gate = this.archiveGate;
    if (gate === null || consistency === "serializable") return read;
    return read.then((result) => gate.read(request, result, options));
  }

  /** Reports a read's duration. If it takes several iterations, its permission is checked again at the end. */
  private endRead<Response>(
    kind: "range" | "read-txn",
    request: RangeRequest | TxnRequest,
    options: StoreCallOptions,
    beganMs: number,
    read: Result<Response> | Promise<Result<Response>>,
  ): Result<Response> | Promise<Result<Response>> {
    const { clock, onWork } = this.deps;
    if (!(read instanceof Promise)) {
      onWork(kind, clock.now() - beganMs, read.ok);
      return read;
    }
    return read.then((whole) => {
      onWork(kind, clock.now() - beganMs, whole.ok);
      return this.auth.guard(request, options, () => whole);
    });
  }

  /** Resolves when everything acknowledged before the call is applied here; with the revision. @throws MemberError */
  confirm(options: CallOptions = {}): Promise<number> {
    return this.read(() => this.store.revision, "linearizable", options);
  }

  /** A client's read may run after its confirmation, on a later state, if other work has used up the iteration. */
  private readInTurn<Value>(
    units: number,
    look: () => Value | Promise<Value>,
    consistency: ReadConsistency,
    options: StoreCallOptions,
  ): Promise<Value> {
    const { account } = options;
    const inTurn = account === undefined ? look : () => account.run(units, look);
    return this.read(inTurn, consistency, options) as Promise<Value>;
  }

  private read<Value>(look: () => Value, consistency: ReadConsistency, options: CallOptions): Promise<Value> {
    const fresh = this.deps.leaseReads ? "lease" : "linearizable";
    if (consistency !== "serializable" && this.start.isPending)
      return this.start.confirm(options).then(() => this.member.readAt(fresh, look, options));
    return this.member.readAt(consistency === "serializable" ? "stale" : fresh, look, options);
  }

  // --- leases

  /**
   * Grants a lease. An ID of 0n is chosen automatically, and the TTL is raised to the minimum that survives an
   * election.
   * @throws MemberError
   */
  async grantLease(id: bigint, ttlSeconds: number, options: StoreCallOptions = {}): Promise<Outcome> {
    if (ttlSeconds > leaseTtlSecondsMax) return { ok: false, code: "lease-ttl-too-large" };
    if (options.account !== undefined) this.admitLease(options.account, ttlSeconds);
    const clamped = clampLeaseTtl(ttlSeconds, this.deps.electionMinMs);
    this.pendingGrants++;
    try {
      for (let tries = 1; ; tries++) {
        const chosen = id === 0n ? this.freeLeaseId() : id;
        const outcome = await this.execute({ kind: "lease-grant", id: chosen, ttlSeconds: clamped }, options);
        const isTaken = !outcome.ok && outcome.code === "lease-exists";
        if (!isTaken || id !== 0n || tries === leaseIdTries) return outcome;
      }
    } finally {
      this.pendingGrants--;
    }
  }

  /** @throws OverloadError */
  private admitLease(account: CallAccount, ttlSeconds: number): void {
    const { client } = account;
    const { size } = this.store.leases;
    // Short leases leave half of that eighth, so that one client cannot take all.
    const part = client.leaseGrants < fewLeases ? 1 : ttlSeconds <= shortLeaseSeconds ? 15 / 16 : 7 / 8;
    if (size + this.pendingGrants >= account.leasesMax * part) {
      const reason = `the cluster has ${size} leases, and --memory-budget leaves no more for this connection; revoke or share leases, or raise the budget and the heap's limit`;
      throw account.reject(new OverloadError("busy", reason));
    }
    client.leaseGrants++;
  }

  /** Renews a lease at the leader, which first confirms its leadership. @throws MemberError */
  keepLeaseAlive(id: bigint, options: KeepAliveOptions = {}): Promise<KeptAlive> {
    return this.calls.keepAlive(id, options);
  }

  /** Renews up to 1,000 leases at once; see {@link LeaseCalls.renewAll}. @throws MemberError @internal */
  renewLeases(ids: readonly bigint[], options: CallOptions = {}): Promise<readonly number[]> {
    return this.calls.renewAll(ids, options);
  }

  /** Revokes a key's lease, and reports whether the key was gone before that. @throws MemberError @internal */
  releaseHold(held: HeldKey, options: StoreCallOptions = {}): Promise<Result<{ readonly wasGone: boolean }>> {
    return this.calls.release(held, () => this.execute({ kind: "lease-revoke", id: held.id }, options));
  }

  /** All leases known to this member: in order of expiry on the leader, and by ID elsewhere. */
  leaseIds(): readonly bigint[] {
    return this.lessor.byEnd();
  }

  /** On the leader, records how much time the leases have left, so that its successor does not start them afresh. @internal */
  checkpointLeases(): Promise<void> {
    return this.lessor.checkpointAll();
  }

  /** A lease's remaining time according to the leader, and its keys according to this member. @throws MemberError */
  async leaseTime(id: bigint, withKeys: boolean, options: StoreCallOptions = {}): Promise<LeaseTime> {
    const { remainingSeconds, grantedSeconds } = await this.calls.remaining(id, options);
    const wantsKeys = withKeys && remainingSeconds >= 0;
    // The state that the leader reported may not be applied here yet.
    if (wantsKeys) await this.confirm(options);
    let { revision } = this.store;
    const start = () => {
      revision = this.store.revision;
      return this.store.startLeaseKeys(id, (bytes) => {
        if (options.account?.add(bytes) === false) throw options.account.responseError();
      });
    };
    const keys = wantsKeys ? await this.longReads.run("range", start, options) : [];
    return { revision, remainingSeconds, grantedSeconds, keys };
  }

  /** The IDs from 2^62 on are left to the processes of `join()`, which find their own leases by them. */
  private freeLeaseId(): bigint {
    const { random } = this.deps;
    for (;;) {
      const id = (BigInt(random.below(2 ** 30)) << 32n) | BigInt(random.below(2 ** 32));
      if (id !== 0n && this.store.leases.lease(id) === null) return id;
    }
  }

  // --- watches

  /**
   * Starts a watch. `onReady` is called, never during this call, whenever `poll` has something new. Poll until it
   * returns null, or schedule another poll yourself. Returns null if the range is empty.
   */
  watch(request: WatchRequest, onReady: () => void, owner: WatchOwner = "client"): OpenWatch | null {
    const open = this.pump.watch(request, onReady, owner);
    return open !== null && owner === "client" ? (this.archiveGate?.watch(open, onReady) ?? open) : open;
  }

  // --- maintenance

  /**
   * CRC-32C of the keys at a revision (0: current), computed in steps.
   * @throws MemberError `stopped`, `too-many-requests`
   */
  hashKv(revision: number): Promise<Result<KvHash>> {
    return this.hashKvAs("hash", revision);
  }

  /** As {@link StoreMember.hashKv}, but faster and without `historyHash`. @internal */
  hashLiveKeys(revision: number): Promise<Result<KvHash>> {
    return this.hashKvAs("hash", revision, false);
  }

  private hashKvAs(
    kind: LongReadKind,
    revision: number,
    withHistory: boolean | "only" = true,
  ): Promise<Result<KvHash>> {
    const start = () => resultJob(this.store.startKvHash(revision, withHistory));
    return this.measured("hash", () => this.longReads.run(kind, start));
  }

  /**
   * SHA-256 of the live keys at a revision (0: current), computed in steps. It is equal on every member that has the
   * revision. @throws MemberError `stopped`, `too-many-requests`
   */
  sha256(revision: number): Promise<Result<Uint8Array>> {
    const start = () => resultJob(this.store.startSha256(revision));
    return this.measured("hash", () => this.longReads.run("hash", start));
  }

  /**
   * The whole state, chunk by chunk; ends early when `signal` is aborted. Snapshots for `maintenance`, such as backups, do not
   * compete with clients' downloads.
   * @throws MemberError `stopped`; `too-many-requests`; `failed` if the consumer takes more than a minute for one chunk
   */
  async *snapshot(
    signal?: AbortSignal,
    purpose: "download" | "maintenance" = "download",
  ): AsyncGenerator<Uint8Array, void, void> {
    const { clock, onWork } = this.deps;
    const beganMs = clock.now();
    let isWhole = false;
    try {
      isWhole = yield* this.longReads.snapshot(purpose, () => this.store.snapshot(), signal);
    } finally {
      onWork("snapshot", clock.now() - beganMs, isWhole);
    }
  }

  /** Defragments this member's backend file and returns its free space. @throws MemberError */
  defragment(): Promise<void> {
    return this.measured("defragment", () =>
      this.maintenance.defragment(this.deps.volume, (hasEnough) => this.member.spaceGate.shrink(hasEnough)),
    );
  }

  /**
   * Sets the handler of {@link askNeighbour} requests for a service that runs beside the store on every member. `who`
   * names the service, by default the registry. May be called once per service.
   */
  serveNeighbours(handler: ApplicationHandler, who: Neighbour = "neighbour"): void {
    if (this.neighbours.has(who))
      throw new RangeError("the store's handler for this kind of peer request is already set");
    this.neighbours.set(who, handler);
  }

  /** Sends a request to a service beside the store on another member. @throws MemberError, as `Member.request` does */
  askNeighbour(
    peer: NodeId,
    bytes: Uint8Array,
    timeoutMs: number,
    who: Neighbour = "neighbour",
  ): Promise<Uint8Array> {
    return this.member.request(peer, encodeStoreRequest({ kind: who, bytes }), timeoutMs);
  }

  /** The values that Status and metrics report. */
  status(): StoreStatus {
    return describeStore(this.member, this.store, this.pump, this.lessor);
  }

  /** Term of this member, for response headers. */
  get term(): number {
    return this.member.term;
  }

  /**
   * Compares this member's data with those of the reachable peers.
   * @throws MemberError `failed` if they differ, in which case this member must not serve
   */
  checkAtStart(): Promise<void> {
    return this.check.compareAtStart();
  }

  /** On the leader, compares all members' data now and raises CORRUPT for those that differ. @throws MemberError */
  checkCorruption(): Promise<void> {
    return this.check.compare(0);
  }

  /**
   * Stops the member after a leadership transfer, if it is the leader, and a flush of the applied state. Safe to call
   * twice.
   */
  stop(): Promise<void> {
    this.stopping ??= this.stopOnce();
    return this.stopping;
  }

  /** Calls {@link stop}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private async stopOnce(): Promise<void> {
    await this.member.stop();
    this.halt();
    try {
      // The log has everything, and a failed member's database may be damaged.
      if (this.hasFailed) return;
      // No port is open now, and a member's timers keep no process alive, so this must not poll.
      await this.member.untilCommitted();
      this.store.flush();
      await this.member.untilCommitted();
    } catch (error) {
      if (!isCausedBy(error, "full")) throw error;
    } finally {
      await this.deps.closeBackend();
    }
  }

  private halt(): void {
    this.unsubscribe();
    this.untrack?.();
    this.archiveGate?.stop();
    this.compactor.stop();
    this.check.stop();
    this.encryption.stop();
    this.lessor.stop();
    this.pump.stop();
    this.longReads.stop();
    this.maintenance.stop();
  }

  private async measured<Value>(work: MeasuredWork, run: () => Promise<Value>): Promise<Value> {
    const { clock, onWork } = this.deps;
    const beganMs = clock.now();
    let isOk = false;
    try {
      const value = await run();
      isOk = true;
      return value;
    } finally {
      onWork(work, clock.now() - beganMs, isOk);
    }
  }

  // --- events of the components

  /** Called inside apply, so it only records the event. */
  noteStore(event: StoreEvent): void {
    this.lessor.noteEvent(event);
    this.calls.noteEvent(event);
    this.auth.note(event);
    this.encryption.note(event);
    this.compactor.note(event);
    if (event.kind === "start-recorded" || event.kind === "restored")
      this.deps.clock.defer(() => this.noteLeadership());
    if (event.kind === "damaged") this.member.stopForRepair({ state: "damaged", message: event.message });
    if (event.kind === "restored") this.archiveGate?.noteRestored();
    if (event.kind === "compacted") this.check.noteCompaction(event.compactRevision);
    if (event.kind !== "compacted" && event.kind !== "restored") return;
    this.measured("clean-up", () => this.maintenance.compact()).catch(() => undefined);
    for (const listener of this.compactionListeners) listener();
  }

  /** Called inside apply, so it only records that watches are ready. */
  noteWatches(): void {
    this.pump.noteReady();
  }

  private noteMember({ source, event }: SourcedEvent): void {
    if (source !== "member") return;
    if (event.kind === "failed") this.hasFailed = true;
    if (event.kind === "paused") this.lessor.notePause(event.pausedMs);
    if (event.kind === "leader-changed") this.deps.clock.defer(() => this.noteLeadership());
  }

  /** An expiry deletes keys, so none may precede the start record. */
  private noteLeadership(): void {
    this.start.wake();
    if (this.start.isDue) return;
    this.lessor.noteLeadership();
    this.compactor.noteLeadership();
  }

  /** The cluster that waits for this asks again after a failure. */
  private async raiseRevision(revision: number, keepsHistory: boolean): Promise<void> {
    const command: Command = {
      kind: "compaction",
      revision,
      raises: true,
      ...(keepsHistory && { keepsHistory: "all" }),
    };
    await this.execute(command, { principal: systemPrincipal }).catch(() => undefined);
  }

  private raiseNoSpace(): void {
    // One alarm is enough, whoever raised it; a second one would have to be disarmed as well.
    const isOn = this.store.alarms.some(({ alarm }) => alarm === AlarmType.noSpace);
    if (isOn || this.isRaisingNoSpace) return;
    this.isRaisingNoSpace = true;
    this.raiseAlarm(this.member.id, AlarmType.noSpace)
      // Without a quorum there is no alarm; the next put that is refused tries again.
      .catch(() => undefined)
      .finally(() => {
        this.isRaisingNoSpace = false;
      });
  }

  private async raiseAlarm(memberId: number, alarm: number): Promise<void> {
    const command: Command = {
      kind: "alarm",
      action: AlarmAction.activate,
      memberId: BigInt(memberId),
      alarm,
    };
    await this.member.propose(this.auth.encode(command, systemPrincipal));
  }
}
