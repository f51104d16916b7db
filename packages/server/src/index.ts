/**
 * The exports of `@quorate/server`: the server, its settings, and the types of its handlers.
 */

export {
  type IdMode,
  type QueryMetadata,
  RegistryApi,
  type RegistryCaller,
  registeredFrom,
} from "@quorate/registry-server";
export type {
  CallContext,
  CallTracer,
  HttpHandler,
  HttpRequest,
  HttpResponse,
  RpcSeams,
  TracedCall,
} from "@quorate/rpc";
export {
  admitConnection,
  hostOf,
  type Route,
  Router,
  RpcCode,
  RpcError,
  RpcServer,
  rpcLimitsDefault,
} from "@quorate/rpc";
export { type AuditRecord, auditLine } from "./auth/audit.ts";
export {
  type AuthSettings,
  authSettingsDefault,
  type JwtSettings,
  readJwtKeys,
  type SignMethod,
  signMethods,
  type TokenSettings,
} from "./auth/auth-settings.ts";
export { inlinePasswords } from "./auth/inline-passwords.ts";
export { passwordBytesMax } from "./auth/password-job.ts";
export { type PasswordThread, WorkerThread } from "./auth/password-thread.ts";
export { untilRootExists } from "./auth/root-user.ts";
export { type BackupFiles, nodeBackupFiles } from "./backups/backup-files.ts";
export { type BackupEvent, Backups } from "./backups/backups.ts";
export { type KeySource, parseKeys, readKeyFileText } from "./encryption/key-file.ts";
export { Keyring, type KeyStore, nodeKeyStore } from "./encryption/keyring.ts";
export { type FillRandom } from "./encryption/value-cipher.ts";
export { MemberHealth } from "./health/member-health.ts";
export { ServerHttp } from "./http/server-http.ts";
export { defaultMemoryBudgetBytes } from "./memory-limit.ts";
export { ConnectionDrain } from "./operator/connection-drain.ts";
export { type NodesView, OperatorService, type StepDownView } from "./operator/operator-service.ts";
export { etcdError, toRpcError } from "./protocol/error-table.ts";
export { checkNetworks } from "./registry/probes/address-policy.ts";
export {
  HostAddresses,
  type HostAddressSeams,
  nodeInterfaceAddresses,
} from "./registry/probes/host-addresses.ts";
export { logRegistryEvents } from "./registry/registry-log.ts";
export type { RegistryServerSettings } from "./registry/start-registry.ts";
export { startRegistry } from "./registry/start-registry.ts";
export { LineLimit, logRpcEvents } from "./rpc-log.ts";
export { Server, type ServerOptions, type Tracing } from "./server.ts";
export {
  type Logger,
  type LogLevel,
  loggerFor,
  type ServerLine,
  type ServerLog,
  withFields,
} from "./server-log.ts";
export { makeAdmissionCheck, outlivesIsolation } from "./services/admission.ts";
export { type Caller, Callers, type OutsideRequest } from "./services/callers.ts";
export { ServerCore } from "./services/core.ts";
export { registerAudited, registerServices } from "./services/register.ts";
export { registerRegistry } from "./services/registry.ts";
export { clusterVersion, serverVersion } from "./services/version.ts";
export type { InitialMember, ServerSettings, TlsSettings } from "./settings.ts";
export { effectiveQuotaBytes, requestTimeoutMs } from "./settings.ts";
export { Teardown } from "./teardown.ts";
