/**
 * The public interface of `@quorate/store`. See README.md for the design and the invariants.
 */

export { compareBytes, crc32c, prefixEnd, successorOf } from "@quorate/foundation/bytes";
export { type AdditionOutcome, AdditionResolver, additionOutcome } from "./addition-resolver.ts";
export { type AuthRole, rootName } from "./auth/auth-state.ts";
export type { AuthorizedRequest, AuthStatus, AuthUser, AuthView } from "./auth/authorizer.ts";
export type { Backend, BackendSizes, BackendView, Changes, Cursor, PinnedView } from "./backend/backend.ts";
export { MemoryBackend } from "./backend/memory-backend.ts";
export { waitingBackend } from "./backend/waiting-backend.ts";
export {
  type AttributedCommand,
  decodeAttributed,
  decodeCommand,
  encodeCommand,
  encodeInSteps,
  leaseChangedBy,
} from "./commands/command-codec.ts";
export type { Judgement } from "./commands/operation-executor.ts";
export type {
  Alarm,
  AuthRejectionCode,
  DeleteRangeResponse,
  EncryptionResponse,
  OperationResponse,
  Outcome,
  PutResponse,
  RangeResponse,
  RejectionCode,
  Response,
  Result,
  TxnResponse,
} from "./commands/outcome.ts";
export { commandCostBytes, defaultQuotaBytes } from "./commands/quota.ts";
export { inOrderOfValues, type RangeOptions, withoutOrderOfValues } from "./commands/range.ts";
export {
  AlarmAction,
  type AlarmRequest,
  AlarmType,
  type AuthChangeCommand,
  type AuthCommand,
  type Command,
  type CompactionRequest,
  type Compare,
  CompareResult,
  CompareTarget,
  compare,
  type DeleteRangeRequest,
  deleteRangeRequest,
  isAuthCommand,
  type LeaseGrantRequest,
  type LeaseRevokeRequest,
  type Operation,
  type Permission,
  PermissionType,
  type Principal,
  type PutRequest,
  putRequest,
  type RangeRequest,
  rangeRequest,
  SortOrder,
  SortTarget,
  systemPrincipal,
  type TxnRequest,
  txnRequest,
} from "./commands/request.ts";
export {
  checkCommand,
  checkRange,
  checkTxn,
  isReadOnlyTxn,
  leaseTtlSecondsMax,
  txnOperationsMax,
} from "./commands/request-check.ts";
export { repeatsLists, returnsRows } from "./commands/response-size.ts";
export { decodeStartRecord, encodeStartRecord, type StartRecord } from "./commands/start-record.ts";
export { encryptValue, keyMissing, makeDecryptor, type ValueKeys } from "./encryption/encrypted-value.ts";
export {
  activeKey,
  type EncryptionAgreement,
  type EncryptionKeyName,
  type EncryptionState,
  isEncryptedKey,
  type KnownKey,
  meetsEncrypted,
  missingKey,
  readAgreement,
  writeAgreement,
} from "./encryption/encryption-state.ts";
export { EventType, type RevisionChanges, type WatchEvent } from "./keys/change.ts";
export { clockRevisionMin } from "./keys/key-space.ts";
export type { KeyValue } from "./keys/key-value.ts";
export { clampLeaseTtl, type Lease } from "./keys/lessor.ts";
export type { StorageTuning } from "./keys/storage-tuning.ts";
/** @internal */
export { DamagedCopy, type DamagedView } from "./reconstruction/damaged-copy.ts";
/** @internal */
export { Rebuilder, type RebuildResult } from "./reconstruction/rebuilder.ts";
export type { KvHash } from "./state/digest.ts";
export { type ExportedVersion, HistoryExport } from "./state/history-export.ts";
export { HistoryImport } from "./state/history-import.ts";
/** @internal */
export { writeEarlierFormat } from "./state/migration-input.ts";
export { type Hasher, sha256 } from "./state/sha256.ts";
export type { SnapshotReader } from "./state/snapshot.ts";
export { SnapshotSurvey, snapshotMagic } from "./state/snapshot-parser.ts";
export type { SnapshotRestore } from "./state/snapshot-restore.ts";
/** @internal */
export { migrateState, migrateTuned } from "./state/state.ts";
export { type DigestJob, type ResponseMeter, rowBytes, runJob } from "./steps.ts";
export type { ResponseTo } from "./store.ts";
export { type ReadJob, Store, type StoreEntry } from "./store.ts";
export { StoreError } from "./store-error.ts";
export type { AuthEvent, StoreEvent } from "./store-event.ts";
export { StoreMachine } from "./store-machine.ts";
export { type WatchBatch, type Watcher, type WatchLimits, type WatchRequest } from "./watch/watcher.ts";
