/**
 * Administrative operations as library functions. See README.md.
 */

export type { ArchiveAccess, ArchiveStatus, Moment } from "@quorate/archive";
export {
  type ArchiveOptions,
  type ArchiveResult,
  type ExportArchiveOptions,
  exportArchive,
  inspectArchive,
  type RestoreArchiveOptions,
  restoreArchive,
  type VerifyArchiveOptions,
  verifyArchive,
} from "./archive/archive-operations.ts";
export type {
  ClusterAccess,
  ClusterConnection,
  ClusterTarget,
} from "./cluster-access.ts";
export type { FileInput } from "./files/input-file.ts";
export type { MemberRequest, MemberResponse } from "./member-http.ts";
export type { ClusterNode } from "./members/operator-requests.ts";
export {
  type AddedLearner,
  type ReplaceOptions,
  type ReplaceResult,
  replaceMember,
} from "./members/replace-member.ts";
export {
  inspectMember,
  type RescueOptions,
  type RescuePlan,
  type RescueResult,
  rescueCluster,
  rescueMember,
} from "./members/rescue.ts";
export type { OperationOptions, Progress, RpcClient } from "./operation.ts";
export { OperationError, type OperationErrorCode } from "./operation-error.ts";
export type { PathResult } from "./recovery/core-paths.ts";
export type { ComparedMetric, LoadMetrics, LoadShape, RampStep } from "./recovery/load-metrics.ts";
export { checkRecovery, type RecoveryCheck, type RecoveryCheckOptions } from "./recovery/recovery-check.ts";
export { type ComparedMember, type StateComparison, verifyCluster } from "./recovery/state-comparison.ts";
export {
  diffRegistry,
  type MemberVersion,
  type RegistryDiff,
  type RegistryDifference,
  type RegistryDiffOptions,
} from "./registry/diff-registry.ts";
export type { RegistryFinding } from "./registry/findings.ts";
export type { InstanceProbeOptions } from "./registry/probe-instances.ts";
export type { RegistryRepairPlan, RegistryRepairStep } from "./registry/repair-plan.ts";
export {
  planRegistryRepair,
  type RegistryRepairOptions,
  type RegistryRepairOutcome,
  repairRegistry,
} from "./registry/repair-registry.ts";
export {
  type RegistryVerification,
  type RegistryVerifyOptions,
  verifyRegistry,
} from "./registry/verify-registry.ts";
export { type SavedSnapshot, saveSnapshot } from "./snapshots/save-snapshot.ts";
export {
  convertSnapshot,
  inspectSnapshot,
  type RestoreOptions,
  restoreSnapshot,
} from "./snapshots/snapshot-files.ts";
export { type ExportOptions, type ExportResult, exportKeys } from "./transfer/export-keys.ts";
export {
  type ImportOptions,
  type ImportResult,
  type ImportVerification,
  importKeys,
} from "./transfer/import-keys.ts";
export type { ConflictMode, ImportCounts, LeaseMode } from "./transfer/import-writer.ts";
