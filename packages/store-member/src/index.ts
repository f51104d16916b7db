/**
 * The public interface of `@quorate/store-member`. See README.md.
 */

export { ArchiveGate } from "./archive-gate.ts";
export { assembleStoreMember, type StoreMemberSettings } from "./assemble.ts";
export type { AuthListener, StoreCallOptions } from "./auth-calls.ts";
export type { EncryptionSettings, EncryptionStatus } from "./encryption/value-encryption.ts";
export { findRegistryBackup, registryBackupHead } from "./registry-backup.ts";
export { StoreMember } from "./store-member.ts";
export type { MeasuredWork, StoreStatus } from "./store-status.ts";
export type { OpenWatch } from "./watch-pump.ts";
