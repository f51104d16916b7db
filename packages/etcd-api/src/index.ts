/**
 * The etcd v3 wire API: message types with their codecs, services, and the JSON mapping of the gateway.
 *
 * Every message is a type and a constant of the same name: `RangeRequest` describes the object, `RangeRequest.create()`
 * creates one, and {@link encode} and {@link decode} take the constant.
 */

export { aborted } from "@quorate/foundation";
export { DecodeError, type DecodeErrorCode } from "./decode-error.ts";
export { Any } from "./gen/any.ts";
export { archiveService, WaitForArchiveRequest } from "./gen/archive.ts";
export {
  AuthDisableRequest,
  AuthEnableRequest,
  AuthenticateRequest,
  AuthRoleAddRequest,
  AuthRoleAddResponse,
  AuthRoleDeleteRequest,
  AuthRoleDeleteResponse,
  AuthRoleGetRequest,
  AuthRoleGetResponse,
  AuthRoleGrantPermissionRequest,
  AuthRoleGrantPermissionResponse,
  AuthRoleListRequest,
  AuthRoleListResponse,
  AuthRoleRevokePermissionRequest,
  AuthRoleRevokePermissionResponse,
  AuthStatusRequest,
  AuthStatusResponse,
  AuthUserAddRequest,
  AuthUserAddResponse,
  AuthUserChangePasswordRequest,
  AuthUserChangePasswordResponse,
  AuthUserDeleteRequest,
  AuthUserDeleteResponse,
  AuthUserGetRequest,
  AuthUserGetResponse,
  AuthUserGrantRoleRequest,
  AuthUserGrantRoleResponse,
  AuthUserListRequest,
  AuthUserListResponse,
  AuthUserRevokeRoleRequest,
  AuthUserRevokeRoleResponse,
  authService,
} from "./gen/auth.ts";
export {
  clusterService,
  Member,
  MemberAddRequest,
  MemberAddResponse,
  MemberListRequest,
  MemberListResponse,
  MemberPromoteRequest,
  MemberPromoteResponse,
  MemberRemoveRequest,
  MemberRemoveResponse,
  MemberUpdateRequest,
  MemberUpdateResponse,
} from "./gen/cluster.ts";
export {
  CompareResponse,
  DeregisterRequest,
  DrainRequest,
  DrainResponse,
  FollowRequest,
  ListInstancesRequest,
  ListInstancesResponse,
  ListNamespacesRequest,
  ListServicesRequest,
  ListServicesResponse,
  Pair,
  RecordVersion,
  RegisteredInstance,
  RegisterRequest,
  RegisterResponse,
  Registration,
  RegistryCheck,
  RegistryNamespace,
  ReleaseRequest,
  ReportRequest,
  ReportResponse,
  registryService,
  ServiceSummary,
  SetMaintenanceRequest,
  SetNamespaceRequest,
  Standing,
} from "./gen/discovery.ts";
export { electionService, LeaderKey, LeaderResponse } from "./gen/election.ts";
export {
  EncryptionStatusRequest,
  EncryptionStatusResponse,
  encryptionService,
  KeyedValue,
  OpenRequest,
  SealRequest,
} from "./gen/encryption.ts";
export { ResponseHeader } from "./gen/header.ts";
export { HealthCheckRequest, HealthCheckResponse, healthService, ServingStatus } from "./gen/health.ts";
export { holdsService } from "./gen/holds.ts";
export {
  CompactionRequest,
  Compare,
  CompareResult,
  CompareTarget,
  DeleteRangeRequest,
  DeleteRangeResponse,
  kvService,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RangeStreamResponse,
  RequestOp,
  ResponseOp,
  SortOrder,
  SortTarget,
  TxnRequest,
  TxnResponse,
} from "./gen/kv.ts";
export {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseLeasesRequest,
  LeaseLeasesResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
  leaseService,
} from "./gen/lease.ts";
export { LockRequest, lockService, UnlockRequest } from "./gen/lock.ts";
export {
  AlarmAction,
  AlarmMember,
  AlarmRequest,
  AlarmResponse,
  AlarmType,
  DefragmentRequest,
  DowngradeAction,
  DowngradeRequest,
  HashKVRequest,
  HashKVResponse,
  HashRequest,
  MoveLeaderRequest,
  maintenanceService,
  SnapshotRequest,
  SnapshotResponse,
  StatusRequest,
  StatusResponse,
} from "./gen/maintenance.ts";
export { Event, EventType, KeyValue } from "./gen/mvcc.ts";
export { messageTypes, services } from "./gen/registry.ts";
export { Status } from "./gen/status.ts";
export { Permission, PermissionType, Role, User, UserAddOptions } from "./gen/user.ts";
export {
  FilterType,
  WatchCancelRequest,
  WatchCreateRequest,
  WatchProgressRequest,
  WatchRequest,
  WatchResponse,
  watchService,
} from "./gen/watch.ts";
export {
  fromJsonTextInParts,
  isLong,
  sizeInParts,
  splitMessage,
  toJsonPieces,
  toJsonTextInParts,
  toPieces,
  writeInParts,
} from "./in-parts.ts";
export { JsonError } from "./json-error.ts";
export { fromJson, fromJsonText, parseJson } from "./json-input.ts";
export { type JsonObject, type JsonValue, toJson, toJsonText } from "./json-output.ts";
export { decode, encode, type Field, type MessageType } from "./message-type.ts";
export { readOnlyPaths } from "./read-only-methods.ts";
export { untilAborted } from "./request-stream.ts";
export { RpcCode, RpcError } from "./rpc-error.ts";
export type { Method, Service } from "./service.ts";
export { watchPosition } from "./watch-position.ts";
export { type DecodeLimits, noBytes } from "./wire-reader.ts";
