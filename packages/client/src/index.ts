/**
 * A client for Quorate and etcd v3.
 */

export type { CoordinationOptions } from "@quorate/coordination/coordination-options";
export type { Counter, NextOptions } from "@quorate/coordination/counter";
export type { Hold } from "@quorate/coordination/hold";
export type { SemaphoreRequest } from "@quorate/coordination/key-layout";
export type { Job, JobContext } from "@quorate/coordination/local-run";
export type { MultiPermit } from "@quorate/coordination/multi-permit";
export type {
  Mutex,
  MutexAcquireOptions,
  MutexOptions,
  OwnedLock,
  OwnerOptions,
} from "@quorate/coordination/mutex";
export type { MutexOwner } from "@quorate/coordination/owner-lock-keys";
export type { AcquireOptions, Permit } from "@quorate/coordination/permit";
export type { RateLimitResult } from "@quorate/coordination/rate-limit-bucket";
export type { RateLimiter, RateLimitOptions } from "@quorate/coordination/rate-limiter";
export type { Schedule } from "@quorate/coordination/schedule";
export type { RescheduleOptions, ScheduleControl } from "@quorate/coordination/schedule-control";
export type {
  ScheduleHandler,
  StoredJob,
  StoredJobContext,
} from "@quorate/coordination/schedule-handler";
export type { ScheduleHandlerOptions, ScheduleOptions } from "@quorate/coordination/schedule-options";
export type { ScheduleRun } from "@quorate/coordination/schedule-state";
export type { ScheduleInfo, ScheduleStatus } from "@quorate/coordination/schedule-status";
export type { Schedules, StoredScheduleOptions } from "@quorate/coordination/schedules";
export type { Semaphore, SemaphoreOptions } from "@quorate/coordination/semaphore";
export type {
  ShardCallOptions,
  ShardHold,
  ShardHolderInfo,
  Shards,
  ShardsOptions,
} from "@quorate/coordination/shards";
export type {
  MachineCallOptions,
  MachineChange,
  MachineProposeOptions,
  MachineReadOptions,
  SharedMachine,
  SharedMachineOptions,
} from "@quorate/coordination/shared-machine";
export type {
  MapChange,
  MapUpdate,
  MapWriteOptions,
  SharedMap,
  SharedMapOptions,
} from "@quorate/coordination/shared-map";
export type {
  Singleton,
  SingletonHolder,
  SingletonOptions,
  SingletonTask,
} from "@quorate/coordination/singleton";
export type { StandardSchema } from "@quorate/coordination/standard-schema";
export type { ScheduleTime } from "@quorate/coordination/timing";
export type { Auth } from "@quorate/etcd-client/auth";
export { type Random, retryDelayMs } from "@quorate/etcd-client/backoff";
export type { CallOptions } from "@quorate/etcd-client/caller";
export { type FormerClock, toClock } from "@quorate/etcd-client/clock-option";
export type { Cluster } from "@quorate/etcd-client/cluster";
export type {
  CallLimits,
  Connection,
  DuplexStream,
  OpenStream,
  StreamListener,
} from "@quorate/etcd-client/connection";
export type { CampaignOptions, Leadership, ObserveOptions } from "@quorate/etcd-client/election";
export {
  asUnknown,
  ClientError,
  type ClientErrorCode,
  type ClientErrorDetails,
  type Outcome,
} from "@quorate/etcd-client/error";
export { waitClock, waitDeadlineClock } from "@quorate/etcd-client/fake-timers";
export { KeyValue } from "@quorate/etcd-client/key-value";
export type { CompactOptions, IterateOptions } from "@quorate/etcd-client/kv";
export type { Lease, LeaseOptions } from "@quorate/etcd-client/lease";
export type { Lock, LockOptions } from "@quorate/etcd-client/lock";
export type { EndpointStatus, Maintenance } from "@quorate/etcd-client/maintenance";
export {
  type DeleteOptions,
  type DeleteResult,
  type Operation,
  op,
  type PutOptions,
  type PutResult,
  type RangeOptions,
  type RangeResult,
  type ReadOptions,
  type Results,
} from "@quorate/etcd-client/operation";
export type { QueueOptions } from "@quorate/etcd-client/queue";
export { rangePages, wholeRange } from "@quorate/etcd-client/range-pages";
export {
  type Bytes,
  keyAfter,
  prefixEnd,
  type Selection,
  toBytes,
  toWireRange,
  type WireRange,
} from "@quorate/etcd-client/selection";
export type { ClientEvent, Credentials, TlsOptions } from "@quorate/etcd-client/settings";
export { statusError } from "@quorate/etcd-client/status";
export type {
  SessionListener,
  SessionOptions,
  SessionStream,
  StreamSession,
} from "@quorate/etcd-client/stream-session";
export type { WatchBatch, WatchEvent, WatchOptions } from "@quorate/etcd-client/subscription";
export { type Comparison, compare, type Txn, type TxnResult } from "@quorate/etcd-client/txn";
export type { Watch, WatchResponsesOptions } from "@quorate/etcd-client/watch";
export {
  type CommandContext,
  defineMachine,
  type Machine,
  type SharedCommandContext,
} from "@quorate/machine/define";
export { Client } from "./client.ts";
export { type ClientOptions, clientOptionNames } from "./client-options.ts";
export { connect, createClient } from "./connect.ts";
