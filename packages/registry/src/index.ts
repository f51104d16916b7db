/**
 * The public interface of `@quorate/registry`. See README.md.
 */

export { Directory, type Following } from "./directory.ts";
export type { RegistryEvent, RegistryEventSink } from "./event.ts";
export {
  keepDisplacedInstances,
  registrationOf,
  withFallbackId,
} from "./id-conflicts.ts";
export { IndexTable, topicCharsMax } from "./index-table.ts";
export {
  encodeEndpoint,
  instanceKey,
  namespacePrefix,
  namespacesPrefix,
  outOfServiceKey,
  processRoleAttribute,
  readEndpoint,
  removalKey,
  roleHeldText,
  roleKey,
  rolesPrefix,
  splitInstanceKey,
} from "./key-layout.ts";
export type { Beat, BeatVerdict } from "./peers/messages.ts";
export { RegistryFormatError } from "./records/field-reader.ts";
export { type Hiding, hidingAttribute, hidingOf, isHidden, withHiding } from "./records/hiding.ts";
export {
  checkerOf,
  homeMemberOf,
  hostMemberAttribute,
  hostMemberOf,
  isLocalhost,
  originOf,
  registeredAtAttribute,
  routableAddressOf,
} from "./records/host-binding.ts";
export {
  claimOf,
  fallbackIdAttribute,
  hasUniqueId,
  isFromRemoteHost,
  uniqueIdSuffix,
} from "./records/id-claim.ts";
export {
  type Check,
  type CheckDefinition,
  type Endpoint,
  type Health,
  healthOf,
  type Instance,
  isOffered,
  keyOf,
  type Probe,
  type ProbeTls,
  type Protection,
  type RecordIndexes,
  type Registration,
  type RegistryRecord,
  type Removal,
  type RemovalReason,
  reportedStatusOf,
  withoutSecrets,
  worstOf,
} from "./records/instance.ts";
export { packRecord } from "./records/packed-tags.ts";
export {
  clipText,
  nameCharsMax,
  readRecord,
  readRegistration,
  registrationLimits,
} from "./records/read-record.ts";
export { indexesOf, lastIndexOf } from "./records/record-indexes.ts";
export {
  type Difference,
  type DrainReport,
  type Registered,
  type RegisterOptions,
  RegistryNode,
  type Staleness,
} from "./registry-node.ts";
export type { ProbeResult, Prober, RegistryJournal, RegistryLinks, RegistrySeams } from "./seams.ts";
export { type RegistrySettings, registryLimitsDefault } from "./settings.ts";
