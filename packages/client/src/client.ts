/**
 * The client of one cluster.
 */

import { Coordinator, type Observer } from "@quorate/coordination/coordinator";
import { Counter } from "@quorate/coordination/counter";
import type { Job } from "@quorate/coordination/local-run";
import { LockNames } from "@quorate/coordination/lock-names";
import type { MultiPermit } from "@quorate/coordination/multi-permit";
import { Mutex, type MutexOptions } from "@quorate/coordination/mutex";
import { listOwners, type MutexOwner } from "@quorate/coordination/owner-lock-keys";
import type { Permit } from "@quorate/coordination/permit";
import { RateLimiter, type RateLimitOptions } from "@quorate/coordination/rate-limiter";
import { Schedule } from "@quorate/coordination/schedule";
import type { ScheduleOptions } from "@quorate/coordination/schedule-options";
import { Schedules } from "@quorate/coordination/schedules";
import { Semaphore, type SemaphoreOptions } from "@quorate/coordination/semaphore";
import {
  type ShardHold,
  type ShardMethods,
  Shards,
  type ShardsOptions,
  type UntypedMethods,
} from "@quorate/coordination/shards";
import { SharedMachine, type SharedMachineOptions } from "@quorate/coordination/shared-machine";
import { SharedMap, type SharedMapOptions } from "@quorate/coordination/shared-map";
import { Singleton, type SingletonOptions, type SingletonTask } from "@quorate/coordination/singleton";
import type { ScheduleTime } from "@quorate/coordination/timing";
import { withLock } from "@quorate/coordination/with-lock";
import {
  LeaseLeasesRequest,
  LeaseTimeToLiveRequest,
  type LeaseTimeToLiveResponse,
  leaseService,
  type Method,
  type WatchCreateRequest,
  type WatchResponse,
} from "@quorate/etcd-api";
import { checkOptions, type Rules, rule } from "@quorate/etcd-client/arguments";
import { Auth } from "@quorate/etcd-client/auth";
import { Caller, type CallOptions, callRules } from "@quorate/etcd-client/caller";
import { Cluster } from "@quorate/etcd-client/cluster";
import type { DuplexStream } from "@quorate/etcd-client/connection";
import {
  type CampaignOptions,
  campaign,
  type Leadership,
  leader,
  type ObserveOptions,
  observe,
} from "@quorate/etcd-client/election";
import { ClientError, closedError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import * as kv from "@quorate/etcd-client/kv";
import { type IterateOptions, iterate } from "@quorate/etcd-client/kv";
import { type Lease, LeaseHub, type LeaseOptions, revokeLease } from "@quorate/etcd-client/lease";
import { LeasePool } from "@quorate/etcd-client/lease-pool";
import { type Lock, type LockOptions, lock } from "@quorate/etcd-client/lock";
import { Maintenance } from "@quorate/etcd-client/maintenance";
import type {
  DeleteOptions,
  DeleteResult,
  PutResult,
  RangeOptions,
  RangeResult,
  ReadOptions,
} from "@quorate/etcd-client/operation";
import { abortAtExit } from "@quorate/etcd-client/process-exit";
import type { QueueDeps } from "@quorate/etcd-client/queue";
import { type Bytes, type Selection, withOwnBytes } from "@quorate/etcd-client/selection";
import {
  type SessionListener,
  type SessionOptions,
  StreamSession,
} from "@quorate/etcd-client/stream-session";
import { checkWatchOptions, type WatchOptions } from "@quorate/etcd-client/subscription";
import { beginTxn, type Txn } from "@quorate/etcd-client/txn";
import { Watch, type WatchResponsesOptions, watchResponses } from "@quorate/etcd-client/watch";
import { WatchHub } from "@quorate/etcd-client/watch-hub";
import type { Machine } from "@quorate/machine/define";
import type { ClientSettings } from "./client-options.ts";

const leaseRules: Rules<LeaseOptions> = {
  ttlSeconds: true,
  id: rule.id,
  onRegrant: rule.function,
  ...callRules,
};
const leaseInfoRules = { withKeys: rule.flag, ...callRules };

/** How `join()` ties its member to the life cycle of its client. */
export type ClientHooks = {
  /**
   * Called first by each `close`, with that call's argument. If it throws, nothing is closed. The call then waits for the client's work,
   * and finally for the returned function.
   */
  beforeClose(argument: unknown): (client: Client) => Promise<void>;
  /** Called after each `destroy`, also after the one that ends a `close`. It is not called when the process exits. */
  onDestroy(): void;
  /** Called when `schedule` has declared a schedule. */
  onSchedule(name: string): void;
};

/** A client of one cluster, created by `connect`. Its methods throw only ClientError. */
export class Client implements AsyncDisposable {
  private readonly caller: Caller;
  private readonly watches: WatchHub;
  private readonly leases: LeaseHub;
  private readonly deps: QueueDeps;
  private readonly coordinator: Coordinator;
  private readonly lockNames = new LockNames();
  private readonly hooks: ClientHooks | undefined;
  /** Cluster membership. */
  readonly cluster: Cluster;
  /** Status, backup, defragmentation and alarms. */
  readonly maintenance: Maintenance;
  /** Users and roles. */
  readonly auth: Auth;
  /** Reads and steers the schedules of all replicas, and stores schedules that are created at run time. */
  readonly schedules: Schedules;

  constructor(settings: ClientSettings, hooks?: ClientHooks) {
    const caller = new Caller(settings);
    this.caller = caller;
    this.coordinator = new Coordinator(caller, settings.coordination);
    const { waits } = this.coordinator.shutdown;
    this.watches = new WatchHub(caller, { waits });
    this.leases = new LeaseHub(caller);
    this.deps = {
      caller,
      waits,
      watches: this.coordinator.watches,
      leasePool: new LeasePool(caller, this.coordinator.leases, "lock"),
      taskBudget: this.coordinator.budget,
      meterOf: () => this.coordinator.meterOf(),
      beforeClose: (stop) =>
        this.coordinator.shutdown.add("permits", { subject: "a request for a lock", stop }),
    };
    this.cluster = new Cluster(caller);
    this.maintenance = new Maintenance(caller);
    this.auth = new Auth(caller);
    this.schedules = new Schedules(this.coordinator);
    abortAtExit(caller.lifetime, () => {
      // The calls end first, so that an abort listener cannot release anything.
      caller.close();
      Client.abort(this);
    });
    this.hooks = hooks;
    if (hooks === undefined) return;
    // Programs pass these methods of a joined cluster as callbacks, as in `process.on("SIGTERM", cluster.close)`.
    this.close = this.close.bind(this);
    this.destroy = this.destroy.bind(this);
    this.schedule = this.schedule.bind(this);
  }

  /** Like {@link destroy}, but calls no hook. @internal */
  static abort(client: Client, cause?: Error): void {
    const reason =
      cause === undefined ? closedError() : new ClientError("lease-lost", cause.message, { cause });
    client.watches.close();
    client.coordinator.watches.close();
    client.leases.close(reason);
    client.coordinator.leases.close(reason);
    client.caller.close();
  }

  /** Has a client give up its queue keys with fencing tokens below `floor`. @internal */
  static noteTokenFloor(client: Client, floor: number): void {
    for (const key of [...client.caller.queueKeys]) key.noteTokenFloor(floor);
  }

  /** See `Coordinator.noteOrigin`. @internal */
  static noteOrigin(client: Client, atMs: number, hasData: boolean): void {
    if (client.coordinator.noteOrigin(atMs) && !hasData)
      Client.loseLeases(client, "its store was lost, and the replicas have started with an empty one");
  }

  /** See `Caller.noteLoss`. @internal */
  static noteGap(client: Client, untilMs: number): void {
    client.caller.noteLoss(untilMs);
  }

  /** Whether a callback still runs under a hold. @internal */
  static hasRunningWork(client: Client): boolean {
    return !client.coordinator.shutdown.work.isEmpty;
  }

  /** @internal */
  static observe(client: Client, observer: Observer): void {
    client.coordinator.observer = observer;
  }

  /** @internal */
  static coordinatorOf(client: Client): Coordinator {
    return client.coordinator;
  }

  /** Ends all that a client holds, without waiting for the TTLs. @internal */
  static loseLeases(client: Client, why: string): void {
    client.leases.loseAll(why);
    client.coordinator.leases.loseAll(why);
  }

  /** URLs of the endpoints, as given. */
  get endpoints(): readonly string[] {
    return this.caller.balancer.endpoints.map(({ url }) => url);
  }

  /** The endpoint that the next call will use. */
  get endpoint(): string {
    return this.caller.balancer.pick().url;
  }

  /** The prefix of the coordination primitives' keys, and the name of this replica in them. */
  get coordination(): { readonly prefix: string; readonly replica: string } {
    const { prefix, replica } = this.coordinator.settings;
    return { prefix, replica };
  }

  /** Reads one key. Resolves to null if the key does not exist. */
  get(key: Bytes, options: ReadOptions & CallOptions = {}): Promise<KeyValue | null> {
    // As the callback of an array's `map`, this gets an index and the array.
    // oxlint-disable-next-line prefer-rest-params -- the array is no part of the signature
    return kv.get(this.caller, key, Array.isArray(arguments[2]) ? {} : options);
  }

  /** Reads a range of keys at one revision. To hold only a page in memory, use {@link iterate}. */
  range(selection: Selection, options: RangeOptions & CallOptions = {}): Promise<RangeResult> {
    return kv.range(this.caller, selection, options);
  }

  /** Reads all keys with a prefix at one revision. */
  async getAll(prefix: Bytes = "", options: RangeOptions & CallOptions = {}): Promise<readonly KeyValue[]> {
    return (await this.range({ prefix }, options)).keyValues;
  }

  /** Counts the selected keys. */
  async count(selection: Selection, options: ReadOptions & CallOptions = {}): Promise<number> {
    return (await this.range(selection, { ...options, countOnly: true })).count;
  }

  /** Yields keys one by one, fetched in pages at a single revision. Only one page is held in memory. */
  iterate(selection: Selection, options: IterateOptions = {}): AsyncGenerator<KeyValue, void, undefined> {
    return iterate(this.caller, withOwnBytes(selection), options);
  }

  /** Writes a key. */
  put(key: Bytes, value: Bytes, options: kv.WriteOptions = {}): Promise<PutResult> {
    return kv.write(this.caller, key, value, options, (lease) =>
      this.coordinator.leasePool.revokeLater(lease),
    );
  }

  /** Deletes one key or many. */
  delete(selection: Bytes | Selection, options: DeleteOptions & CallOptions = {}): Promise<DeleteResult> {
    return kv.remove(this.caller, selection, options);
  }

  /** Begins a transaction: `.if(…).do(…).else(…).commit()`. */
  txn(): Txn {
    return beginTxn(this.caller);
  }

  /** Discards the history before a revision. */
  compact(revision: number, options: kv.CompactOptions = {}): Promise<void> {
    return kv.compact(this.caller, revision, options);
  }

  /**
   * Watches the keys that the options select: `{ key }`, `{ prefix }` or `{ from, to }`. Iterate over the result to get the changes.
   * The iteration throws any errors.
   */
  watch(options: WatchOptions): Watch {
    checkWatchOptions(options);
    return new Watch(this.watches, withOwnBytes(options));
  }

  /**
   * Like {@link watch}, but takes etcd's request and yields etcd's responses with their headers, never in fragments.
   * Confirmations are omitted. A response that cancels the watch is the last one. Throws ClientError if the watch cannot
   * be started at the first attempt, or after an error that a retry cannot fix.
   */
  watchResponses(
    request: WatchCreateRequest,
    options: WatchResponsesOptions = {},
  ): AsyncGenerator<WatchResponse, void, undefined> {
    checkOptions("watchResponses", options, { signal: rule.signal, onInterrupted: rule.function });
    return watchResponses(this.caller, this.watches, withOwnBytes(request), options);
  }

  /**
   * Requests a progress notification. Watches created with `withProgress` receive a `progress` batch once all of this
   * client's watches have caught up. The request is dropped if no watch stream is open.
   */
  requestWatchProgress(): void {
    this.watches.requestProgress();
  }

  /** Grants a lease, and keeps it alive until it is revoked or lost, or the client is closed. */
  async lease(options: LeaseOptions): Promise<Lease> {
    checkOptions("lease", options, leaseRules);
    rule.integer("the option ttlSeconds of lease", options.ttlSeconds);
    return this.leases.grant(options);
  }

  /** Reads the state of a lease. `ttl` is -1 if the server does not know the lease. */
  async leaseInfo(
    id: bigint,
    options: CallOptions & { readonly withKeys?: boolean } = {},
  ): Promise<LeaseTimeToLiveResponse> {
    rule.id("the ID of a lease", id);
    const request = LeaseTimeToLiveRequest.create({ id, keys: options.withKeys ?? false });
    return this.caller.checked(leaseService.methods.leaseTimeToLive, request, options, leaseInfoRules);
  }

  /** Lists the IDs of all leases known to a member. */
  async leaseIds(options: CallOptions = {}): Promise<readonly bigint[]> {
    const request = LeaseLeasesRequest.create();
    const { leases } = await this.rpc(leaseService.methods.leaseLeases, request, options);
    return leases.map(({ id }) => id);
  }

  /**
   * Revokes any lease and deletes its keys. Succeeds if the lease does not exist. After an unknown outcome, the call is retried only
   * with `repeatable`, because a late copy would revoke a later lease with the same ID.
   */
  async revokeLease(id: bigint, options: CallOptions = {}): Promise<void> {
    rule.id("the ID of a lease", id);
    checkOptions("revokeLease", options, callRules);
    return revokeLease(this.caller, id, { ...options, repeatable: options?.repeatable ?? false });
  }

  /**
   * Waits for a lock that `etcdctl` and other etcd clients can share, and resolves when the lock is held. The lock is not reentrant.
   * If only your own replicas need the lock, use `mutex`.
   */
  lock(name: Bytes, options: LockOptions = {}): Promise<Lock> {
    this.lockNames.note("lock", name);
    // oxlint-disable-next-line prefer-rest-params -- as in `get`
    return lock(this.deps, name, Array.isArray(arguments[2]) ? {} : options);
  }

  /**
   * Runs `work` while holding a lock that other etcd clients can share. If only your own replicas need the lock, use `mutex`. Rejects
   * with the error of `work`, or with `lease-lost` if the lock was lost before `work` finished. An error of `work` is then the `cause`.
   */
  withLock<T>(name: Bytes, work: (lock: Lock) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
    this.lockNames.note("lock", name);
    return withLock(this.deps, this.coordinator.shutdown, name, work, options);
  }

  /** Joins a leader election and resolves when elected. Observers see `value` as the leader's value. */
  campaign(name: Bytes, value: Bytes, options: CampaignOptions = {}): Promise<Leadership> {
    return campaign(this.deps, withOwnBytes(name), withOwnBytes(value), options);
  }

  /** Reads the leader's key and value. Resolves to null if there is no leader. */
  leader(name: Bytes, options: CallOptions = {}): Promise<KeyValue | null> {
    return leader(this.deps, name, options);
  }

  /** Yields the current leader, and then each change of the leader. The value is null while there is no leader. */
  observe(name: Bytes, options: ObserveOptions = {}): AsyncGenerator<KeyValue | null, void, undefined> {
    return observe(this.deps, withOwnBytes(name), options);
  }

  /**
   * Runs a task on one replica at a time, until you stop the singleton or close the client. The task is a function that receives a
   * `Hold`. If the task returns, its replica stays the holder. If the task throws, the next replica takes over. The call returns at
   * once, and the replica keeps trying while there is no quorum.
   * @throws {ClientError} `already-exists` if this client has a singleton of that name that is not stopped; if `NODE_ENV` is `development`,
   * the call replaces that one instead. Also `busy` if the client's memory budget is full, `invalid` or `closed`.
   */
  singleton(name: string, task: SingletonTask, options: SingletonOptions = {}): Singleton {
    return new Singleton(this.coordinator, name, task, options);
  }

  /**
   * Spreads keys over the processes that declare this name, so that each key has one holder, which any process can call. `open` gets a key's
   * hold, and returns that key's methods. An object opens at its first call, or with the option `keys` as soon as its key is assigned. It loses
   * its memory at every move. The call returns at once. Without `open`, this process only calls.
   * @throws {ClientError} `already-exists` for a second `open` of a name on this client, unless the first is stopped; if `NODE_ENV` is
   * `development`, the call replaces that one instead. Also `invalid` or `closed`.
   */
  shards<Methods extends ShardMethods | void = UntypedMethods>(
    name: string,
    open?: (hold: ShardHold) => Methods | Promise<Methods>,
    options?: ShardsOptions,
  ): Shards<Methods> {
    // An `open` that is undefined by mistake must not make a process that only calls.
    const declaration = arguments.length > 1 ? ([open, options] as const) : ([] as const);
    return new Shards(this.coordinator, name, declaration);
  }

  /**
   * Runs a job on one replica at each slot. The slots come from a cron expression, an interval such as `{ everyMs: 90_000 }`, or a
   * single `Date`; `"@manual"` has none. The job is a function that receives a `JobContext`. The call returns at once, and the replica
   * keeps trying while there is no quorum. To steer a schedule without running it, or to create one at run time, use {@link schedules}.
   * @throws {ClientError} `already-exists` if this client has a schedule of that name that is not stopped or removed; if `NODE_ENV` is
   * `development`, the call replaces that one instead. Also `busy` if the client's memory budget is full, `invalid` or `closed`.
   */
  schedule(name: string, when: ScheduleTime, job: Job, options: ScheduleOptions = {}): Schedule {
    const schedule = new Schedule(this.coordinator, name, when, job, options);
    this.hooks?.onSchedule(schedule.name);
    return schedule;
  }

  /**
   * Returns a lock that all replicas share. It is the same lock as a semaphore with this name and a limit of 1. With a list of up to
   * 64 names, it takes all of them in sorted order, so that two lists cannot deadlock.
   */
  mutex<Names extends string | readonly string[]>(
    names: Names,
    options: MutexOptions = {},
  ): Mutex<Names extends string ? Permit : MultiPermit> {
    const mutex = new Mutex<Names extends string ? Permit : MultiPermit>(this.coordinator, names, options);
    for (const name of mutex.names) this.lockNames.note("mutex", name);
    return mutex;
  }

  /** Lists the mutexes that are held for an `owner`, each with its `name`, `owner` and `fencingToken`. It reads every lock's keys. */
  mutexOwners(): Promise<readonly MutexOwner[]> {
    return listOwners(this.coordinator);
  }

  /** Returns a semaphore that all replicas share. For one holder at a time, use `mutex`. */
  semaphore(name: string, options: SemaphoreOptions): Semaphore {
    return new Semaphore(this.coordinator, name, options);
  }

  /**
   * Loads a map that all replicas share, and keeps it up to date until you close it. Values are JSON, and are frozen. Reads are
   * local, and may lag behind the writes of other replicas. Rejects with `no-quorum` if no majority is reachable.
   */
  map<Value = unknown, Input = Value>(
    name: string,
    options: SharedMapOptions<Value, Input> = {},
  ): Promise<SharedMap<Value, Input>> {
    return SharedMap.open(this.coordinator, name, options);
  }

  /**
   * Loads a state machine from `defineMachine` that all replicas share, and applies their changes until you close it. The first call
   * creates it with the initial state of the newest version. Each call holds its own copy of the state in memory, so call it once for each name.
   * A second call closes an earlier result only if that lacks its `migrate`.
   * @throws ClientError `invalid`, `no-quorum`, or `machine-stopped` if the store has another machine, or one too old for this code
   */
  machine<State, Commands>(
    name: string,
    definition: Machine<State, Commands>,
    options: SharedMachineOptions<NoInfer<Commands>> = {},
  ): Promise<SharedMachine<State, Commands>> {
    return SharedMachine.open(this.coordinator, name, definition, options);
  }

  /** Returns an integer counter that all replicas share. A new counter is 0. Calls with the same name return the same object. */
  counter(name: string): Counter {
    return this.coordinator.share(
      this.coordinator.keyOf("counter", name),
      () => new Counter(this.coordinator, name),
    );
  }

  /** Returns a rate limit that all replicas share. Calls with the same arguments return the same object. */
  rateLimit(name: string, options: RateLimitOptions): RateLimiter {
    const id = [
      this.coordinator.keyOf("rate-limit", name),
      options?.limit,
      options?.windowMs,
      options?.batchSize,
      Boolean(options?.shares),
      options?.keysMax,
      options?.timeoutMs,
    ];
    return this.coordinator.share(id.join("/"), () => new RateLimiter(this.coordinator, name, options));
  }

  /** Makes any unary call with the usual retries and errors. Use it for calls without a wrapper, or to read headers. */
  rpc<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Response> {
    return this.caller.checked(method, request, options);
  }

  /** Makes any server-streaming call. There is no timeout by default. */
  rpcStream<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): AsyncGenerator<Response, void, undefined> {
    checkOptions("rpcStream", options, callRules);
    return this.coordinator.shutdown.waits.stream(options.signal, (signal) =>
      this.caller.serverStream(method, request, { ...options, signal }),
    );
  }

  /**
   * Opens any bidirectional stream. The stream is not resumed and ends with its connection. `timeoutMs` limits only the
   * time to connect. The member must have a leader unless `requiresLeader` is false.
   */
  async rpcDuplex<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    options: CallOptions = {},
  ): Promise<{ readonly endpoint: string; readonly stream: DuplexStream<Request, Response> }> {
    checkOptions("rpcDuplex", options, callRules);
    return this.caller.duplex(method, options);
  }

  /** Opens any bidirectional stream and reopens it whenever it ends, at another endpoint if necessary. */
  rpcSession<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    listener: SessionListener<Request, Response>,
    options: SessionOptions = {},
  ): StreamSession<Request, Response> {
    checkOptions("rpcSession", options, { prefersLeader: rule.flag });
    return new StreamSession(this.caller, method, listener, options);
  }

  /** Resolves when one of the endpoints is reachable. */
  async ready(options: CallOptions = {}): Promise<void> {
    if (this.caller.lifetime.aborted) throw closedError();
    checkOptions("ready", options, callRules);
    await this.caller.connect(options);
  }

  /**
   * Closes the client. It starts nothing new, aborts the signals of singletons, permits and `withLock`, and waits for their work and for
   * scheduled jobs. Each hold is renewed until its work ends, and then passes on. A permit from `acquire` is awaited for one TTL at most.
   * Watches end when no job runs, so work may iterate over one. A job that waits for a lock makes other code give that lock up.
   * At the end, pending calls fail with `closed`. What `lease`, `lock` and `campaign` have returned expires after its TTL.
   * A callback may await this call, which then resolves when all other work has ended. A second call waits for the same close and aborts
   * nothing more; {@link destroy} ends the wait.
   */
  async close(): Promise<void> {
    // oxlint-disable-next-line prefer-rest-params -- only the signature of a joined cluster has the argument
    const afterClose = this.hooks?.beforeClose(arguments[0]);
    const stopping = this.coordinator.stop(this.deps.leasePool);
    if (stopping === null) this.destroy();
    else await this.coordinator.shutdown.work.waitUnlessAwaited(stopping.then(() => this.destroy()));
    if (afterClose !== undefined) await afterClose(this);
  }

  /**
   * Closes the client at once and releases nothing: other replicas take over when the TTLs have passed. With a `cause`,
   * everything that the client holds counts as lost instead of closed.
   */
  destroy(cause?: Error): void {
    Client.abort(this, cause);
    this.hooks?.onDestroy();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
