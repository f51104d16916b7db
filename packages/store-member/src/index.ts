/**
 * The public interface of `@quorate/store-member`. See README.md.
 */

export { assembleStoreMember, type StoreMemberSeams, type StoreMemberSettings } from "./assemble.ts";
export type {
  AuthCalls,
  AuthListener,
  AuthNamesResult,
  AuthRoleResult,
  AuthStatusResult,
  AuthUserResult,
  StoreCallOptions,
} from "./auth-calls.ts";
export type { AutoCompaction } from "./auto-compaction.ts";
export type { EncryptionSettings, EncryptionStatus, ValueEncryption } from "./encryption/value-encryption.ts";
export type { KeptAlive, LeaseTime } from "./lease-calls.ts";
export {
  asServer,
  ConsistentNamespaces,
  type ConsistentNamespacesDeps,
  type ConsistentRegistration,
  NamespaceError,
  type NamespaceErrorCode,
  type NamespaceMode,
  type StoreCaller,
} from "./registry/consistent-namespaces.ts";
export { findRegistryBackup, registryBackupHead } from "./registry-backup.ts";
export {
  type ReadConsistency,
  StoreMember,
  type StoreMemberDeps,
} from "./store-member.ts";
export type { MeasuredWork, StoreStatus, WorkSink } from "./store-status.ts";
export type { OpenWatch } from "./watch-pump.ts";
