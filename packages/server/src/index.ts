/**
 * The exports of `@quorate/server`: the parts of a server, its settings, and what plug-ins and other front ends use.
 */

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
  isTrustedSocket,
  type Route,
  Router,
  RpcCode,
  RpcError,
  RpcServer,
  rpcLimitsDefault,
} from "@quorate/rpc";
export { type AccessRule, row } from "./auth/access-rule.ts";
export { type AuditFields, type AuditRecord, auditLine, shownText } from "./auth/audit.ts";
export {
  type AuthSettings,
  authSettingsDefault,
  type JwtSettings,
  readJwtKeys,
  type SignMethod,
  signMethods,
  type TokenSettings,
} from "./auth/auth-settings.ts";
export { ClosedPortError, enableCommand } from "./auth/client-ports.ts";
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
export { getRoutes, type HttpPlugIn, type HttpRoute } from "./http/http-route-table.ts";
export { credentialsOf, ServerHttp } from "./http/server-http.ts";
export { nodeInterfaceAddresses } from "./interface-addresses.ts";
export { defaultMemoryBudgetBytes } from "./memory-limit.ts";
export { heavyClients } from "./metrics/budget-metrics.ts";
export { EventLoopDelay } from "./metrics/event-loop-delay.ts";
export { type Instruments, repeat } from "./metrics/instruments.ts";
export {
  bucketsBy,
  type Count,
  combinations,
  countsBy,
  type Labels,
  type MetricSet,
  type Series,
} from "./metrics/metric-set.ts";
export { ConnectionDrain } from "./operator/connection-drain.ts";
export { type NodesView, OperatorService, type StepDownView } from "./operator/operator-service.ts";
export { resourceLimits } from "./operator/resource-limits.ts";
export type { PlugIn } from "./plug-in.ts";
export { etcdError, rejectionError, toRpcError } from "./protocol/error-table.ts";
export { LineLimit, logRpcEvents } from "./rpc-log.ts";
export {
  type Logger,
  type LogLevel,
  loggerFor,
  type ServerLine,
  type ServerLog,
  withFields,
} from "./server-log.ts";
export type { ServerOptions, Tracing } from "./server-options.ts";
export { makeAdmissionCheck, outlivesIsolation } from "./services/admission.ts";
export { type Caller, Callers, type OutsideRequest } from "./services/callers.ts";
export { type BaseCore, ServerCore } from "./services/core.ts";
export { makeKeyCaller } from "./services/key-caller.ts";
export { LeaderGuard } from "./services/leader-guard.ts";
export { statusErrorsOf } from "./services/maintenance.ts";
export { issueDeadline } from "./services/precondition-header.ts";
export { registerServices } from "./services/register.ts";
export { clusterVersion, serverVersion } from "./services/version.ts";
export type { InitialMember, RegistryServerSettings, ServerSettings, TlsSettings } from "./settings.ts";
export { effectiveQuotaBytes, requestTimeoutMs } from "./settings.ts";
export { Teardown } from "./teardown.ts";
