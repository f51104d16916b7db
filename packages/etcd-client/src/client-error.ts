/**
 * ClientError, the only error class of this package.
 *
 * The package's root entry loads this file, so it imports nothing.
 */

/** The machine-readable cause of an error. */
export type ClientErrorCode =
  /** There is no connection, or the server cannot serve requests at the moment. */
  | "unavailable"
  /** The member has no leader. */
  | "no-leader"
  /** The call timed out. */
  | "timeout"
  /** The caller's signal was aborted. */
  | "canceled"
  /** The client was closed. */
  | "closed"
  /** The requested revision has been compacted; see {@link ClientError.compactRevision}. */
  | "compacted"
  /** The requested revision does not exist yet. */
  | "future-revision"
  | "key-not-found"
  /** The lease does not exist or has expired. */
  | "lease-not-found"
  /** A lease of this client may have expired. */
  | "lease-lost"
  /** The lock was not acquired within `waitMs`. */
  | "lock-timeout"
  /** Other holders or writers have kept a coordination primitive from succeeding in time, or the client is at a limit. */
  | "busy"
  /** A singleton's role, a scheduled run or a permit may have passed to another replica. */
  | "lost"
  /** Slots of a schedule did not run. */
  | "skipped"
  /** A machine's command threw, and changed nothing. */
  | "command-failed"
  /** A method of `shards`, or its `open`, threw. */
  | "call-failed"
  /** A machine's version is not activated, or cannot be: a running replica lacks it, or its migration fails. */
  | "version-inactive"
  /** This replica does not serve a machine, because its code or its heap cannot use the stored state. */
  | "machine-stopped"
  /** A coordination primitive cannot reach a majority of the cluster. */
  | "no-quorum"
  /** The caller is not the leader of the election. */
  | "not-elected"
  /** The user name, password or token is invalid. */
  | "unauthenticated"
  | "permission-denied"
  /** The request is invalid. */
  | "invalid"
  /** The member, user or role does not exist. */
  | "not-found"
  /** The member, user, role or lease already exists. */
  | "already-exists"
  /** The state of the cluster does not allow the request. */
  | "failed-precondition"
  /** The server does not implement this call. */
  | "unimplemented"
  /** The request or the response is too large. */
  | "too-large"
  /** The store has reached its quota, or a volume is full. */
  | "no-space"
  /** The server is overloaded. */
  | "too-many-requests"
  /** The member is a learner and does not serve this request. */
  | "learner"
  /** The cluster has detected data corruption. */
  | "corrupt"
  /** The endpoint belongs to a different cluster than before. */
  | "cluster-changed"
  /** Any other error. */
  | "internal";

/** `refused`: the request had no effect and never will. `unknown`: it may have taken effect, or may still. */
export type Outcome = "refused" | "unknown";

/** The fields of a {@link ClientError} other than its code and message. */
export type ClientErrorDetails = {
  /** Default: `refused`. */
  readonly outcome?: Outcome | undefined;
  /** gRPC status; null if no call was made. */
  readonly grpcCode?: number | null | undefined;
  /** The server's exact error text; empty if there was none. */
  readonly serverText?: string | undefined;
  /** URL of the endpoint that was called; null if none was. */
  readonly endpoint?: string | null | undefined;
  /** How to fix the problem. */
  readonly remedy?: string | undefined;
  /**
   * The first revision that can still be read; 0 for other errors than compaction, or if the server did not report it.
   */
  readonly compactRevision?: number | undefined;
  /** Whether a retry may succeed later or at another endpoint. */
  readonly isTransient?: boolean | undefined;
  /** The option whose limit was exceeded, such as `keysMax`. */
  readonly exceeded?: string | undefined;
  readonly cause?: unknown;
};

/** The failure of a call, watch, lease or lock. */
export class ClientError extends Error {
  readonly code: ClientErrorCode;
  /** For a write: whether it may have taken effect. */
  readonly outcome: Outcome;
  /** gRPC status; null if no call was made. */
  readonly grpcCode: number | null;
  /** The server's exact error text; empty if there was none. */
  readonly serverText: string;
  /** URL of the endpoint that was called; null if none was. */
  readonly endpoint: string | null;
  /** How to fix the problem; may be empty. */
  readonly remedy: string;
  /**
   * The first revision that can still be read; 0 for other errors than compaction, or if the server did not report it.
   */
  readonly compactRevision: number;
  /** Whether a retry may succeed later or at another endpoint. */
  readonly isTransient: boolean;
  /** The option whose limit was exceeded, such as `keysMax`; empty for other errors. */
  readonly exceeded: string;

  constructor(code: ClientErrorCode, message: string, details: ClientErrorDetails = {}) {
    const remedy = details.remedy ?? "";
    super(remedy === "" ? message : `${message}; ${remedy}`, { cause: details.cause });
    this.name = "ClientError";
    this.code = code;
    this.outcome = details.outcome ?? "refused";
    this.grpcCode = details.grpcCode ?? null;
    this.serverText = details.serverText ?? "";
    this.endpoint = details.endpoint ?? null;
    this.remedy = remedy;
    this.compactRevision = details.compactRevision ?? 0;
    this.isTransient = details.isTransient ?? false;
    this.exceeded = details.exceeded ?? "";
  }
}

/** An error's message without its remedy. */
export function problemOf({ message, remedy }: ClientError): string {
  return remedy === "" ? message : message.slice(0, -`; ${remedy}`.length);
}

/** The error for a call on a closed client. */
export function closedError(): ClientError {
  return new ClientError("closed", "the client is closed");
}

/** The reason with which a release aborts a signal. It has no stack trace, which would be the most expensive part of a lock. @internal */
export function releasedError(code: "closed" | "lease-lost", subject: string): ClientError {
  const limit: unknown = Reflect.get(Error, "stackTraceLimit");
  // Unlike an assignment, this does not throw if the intrinsics are frozen.
  Reflect.set(Error, "stackTraceLimit", 0);
  const error = new ClientError(code, `${subject} was released`);
  Reflect.set(Error, "stackTraceLimit", limit);
  return error;
}

/** Whether the error means that no majority of the cluster could be reached. */
export function isUnreachable({ code }: ClientError): boolean {
  return code === "unavailable" || code === "no-leader" || code === "timeout" || code === "learner";
}

/** Converts any thrown value to a ClientError. */
export function toClientError(cause: unknown): ClientError {
  if (cause instanceof ClientError) return cause;
  const text = cause instanceof Error ? cause.message : String(cause);
  return new ClientError("internal", text, { outcome: "unknown", cause });
}

/** The same error, for a call that was sent before with an unknown outcome. @internal */
export function asUnknown(error: ClientError): ClientError {
  if (error.outcome === "unknown") return error;
  const { code, message, grpcCode, serverText, endpoint, compactRevision, isTransient } = error;
  const details = { grpcCode, serverText, endpoint, compactRevision, isTransient, cause: error };
  return new ClientError(code, message, { ...details, outcome: "unknown" });
}

/** The error for work that has thrown after its hold was lost. The loss comes first, because it may be why the work failed. */
export function lossWithCause(loss: ClientError, thrown: unknown): ClientError {
  if (thrown === loss) return loss;
  const { code, outcome, remedy, isTransient } = loss;
  return new ClientError(code, problemOf(loss), { outcome, remedy, isTransient, cause: thrown });
}
