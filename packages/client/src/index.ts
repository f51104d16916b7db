/**
 * A client for Quorate and etcd v3.
 */

export { type CommandContext, defineMachine, type Machine } from "@quorate/machine/define";
export type { Auth } from "./administration/auth.ts";
export type { Cluster } from "./administration/cluster.ts";
export type { EndpointStatus, Maintenance } from "./administration/maintenance.ts";
export { type Random, retryDelayMs } from "./backoff.ts";
export type { CallOptions } from "./calls/caller.ts";
export type { CallLimits, Connection, DuplexStream, OpenStream, StreamListener } from "./calls/connection.ts";
export { statusError } from "./calls/status.ts";
export type {
  SessionListener,
  SessionOptions,
  SessionStream,
  StreamSession,
} from "./calls/stream-session.ts";
export { Client } from "./client.ts";
export {
  asUnknown,
  ClientError,
  type ClientErrorCode,
  type ClientErrorDetails,
  type Outcome,
} from "./client-error.ts";
export { type FormerClock, toClock } from "./clock-option.ts";
export { connect, createClient } from "./connect.ts";
export type { Counter, NextOptions } from "./coordination/counter.ts";
export type { Hold } from "./coordination/hold.ts";
export type { SemaphoreRequest } from "./coordination/key-layout.ts";
export type {
  MachineCallOptions,
  MachineChange,
  MachineProposeOptions,
  MachineReadOptions,
  SharedMachine,
  SharedMachineOptions,
} from "./coordination/machine/shared-machine.ts";
export type { MultiPermit } from "./coordination/multi-permit.ts";
export type {
  Mutex,
  MutexAcquireOptions,
  MutexOptions,
  OwnedLock,
  OwnerOptions,
} from "./coordination/mutex.ts";
export type { MutexOwner } from "./coordination/owned-locks.ts";
export type { AcquireOptions, Permit } from "./coordination/permit.ts";
export type { RateLimitResult } from "./coordination/permit-bucket.ts";
export type { RateLimiter, RateLimitOptions } from "./coordination/rate-limiter.ts";
export type { Job, JobContext } from "./coordination/schedule/local-run.ts";
export type { Schedule } from "./coordination/schedule/schedule.ts";
export type { RescheduleOptions, ScheduleControl } from "./coordination/schedule/schedule-control.ts";
export type {
  ScheduleHandler,
  StoredJob,
  StoredJobContext,
} from "./coordination/schedule/schedule-handler.ts";
export type { ScheduleHandlerOptions, ScheduleOptions } from "./coordination/schedule/schedule-options.ts";
export type { ScheduleRun } from "./coordination/schedule/schedule-state.ts";
export type { ScheduleInfo, ScheduleStatus } from "./coordination/schedule/schedule-status.ts";
export type { Schedules, StoredScheduleOptions } from "./coordination/schedule/schedules.ts";
export type { ScheduleTime } from "./coordination/schedule/timing.ts";
export type { Semaphore, SemaphoreOptions } from "./coordination/semaphore.ts";
export type {
  MapChange,
  MapUpdate,
  MapWriteOptions,
  SharedMap,
  SharedMapOptions,
} from "./coordination/shared-map.ts";
export type {
  Singleton,
  SingletonHolder,
  SingletonOptions,
  SingletonTask,
} from "./coordination/singleton.ts";
export type { StandardSchema } from "./coordination/standard-schema.ts";
export { waitClock, waitDeadlineClock } from "./fake-timers.ts";
export { KeyValue } from "./keys/key-value.ts";
export type { CompactOptions, IterateOptions } from "./keys/kv.ts";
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
} from "./keys/operation.ts";
export { rangePages, wholeRange } from "./keys/range-pages.ts";
export {
  type Bytes,
  keyAfter,
  prefixEnd,
  type Selection,
  toBytes,
  toWireRange,
  type WireRange,
} from "./keys/selection.ts";
export { type Comparison, compare, type Txn, type TxnResult } from "./keys/txn.ts";
export type { Lease, LeaseOptions } from "./leases/lease.ts";
export type { CampaignOptions, Leadership, ObserveOptions } from "./locks/election.ts";
export type { Lock, LockOptions } from "./locks/lock.ts";
export type { QueueOptions } from "./locks/queue.ts";
export type { ClientEvent, ClientOptions, CoordinationOptions, Credentials, TlsOptions } from "./settings.ts";
export { clientOptionNames } from "./settings.ts";
export type { WatchBatch, WatchEvent, WatchOptions } from "./watches/subscription.ts";
export type { Watch, WatchResponsesOptions } from "./watches/watch.ts";
