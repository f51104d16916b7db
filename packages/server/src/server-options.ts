/**
 * The options for observing a server.
 */

import type {
  InitHandler,
  Member,
  MemberTracer,
  ReplicaRole,
  SourcedEvent,
  StartLimits,
} from "@quorate/member";
import type { CallTracer } from "@quorate/rpc";
import type { StoreEvent } from "@quorate/store";
import type { AuditSink } from "./auth/audit.ts";
import type { ServerLog } from "./server-log.ts";

/** The tracers of a server's calls and of its member. */
export type Tracing = { readonly calls: CallTracer; readonly member: MemberTracer };

/** Listeners for a server's logs, events and traces, and its behaviour on failure. */
export type ServerOptions = StartLimits & {
  /** The memory that the registry may take even if the budget has less room. Default 0. @internal */
  readonly registryBytesMin?: number;
  /** Receives log lines, each with a stable code in `fields.event`. Default: none. */
  readonly log?: ServerLog;
  /** Returns the latest log lines, which `/debug/report` serves to administrators. Default: none. */
  readonly recentLog?: () => readonly string[];
  /** Receives the events of the member, its core and its links. Must not throw. Default: none. */
  readonly onEvent?: (event: SourcedEvent) => void;
  /** Whether the events include two for each Raft message, at a tenth of a lightly loaded member's CPU time. Default true. */
  readonly messageEvents?: boolean;
  /** Receives the events of the store. Must not throw. Default: none. */
  readonly onStoreEvent?: (event: StoreEvent) => void;
  /** Receives the records of the audit log. Must not throw. Default: none. */
  readonly onAudit?: AuditSink;
  /** Enables tracing. Default: none. @internal */
  readonly tracing?: Tracing;
  /** Whether the process prints one line and exits with code 70 when the member fails. Default true; see `failed`. */
  readonly exitOnFailure?: boolean;
  /** Set by `join()`. @internal */
  readonly replica?: ReplicaRole | undefined;
  /** Whether the member founds a cluster only on an order, whatever its settings say. @internal */
  readonly awaitsInit?: boolean | undefined;
  /** The source of such orders. @internal */
  readonly init?: InitHandler | undefined;
  /** When the process got `bootstrapUntil`, in milliseconds since 1970, if it starts the server more than once. @internal */
  readonly configuredAtMs?: number;
  /** Called as soon as the member runs, which is before the start has found a leader. @internal */
  readonly onMember?: (member: Member<unknown>) => void;
};
