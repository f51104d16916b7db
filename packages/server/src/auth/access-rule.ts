/**
 * The type of a method's access rule. The server's own rules are in `access-table.ts`.
 */

import type { Method } from "@quorate/etcd-api";
import type { AuthRejectionCode, AuthView, Principal } from "@quorate/store";
import type { AuditFields } from "./audit.ts";

/**
 * - `public`: any caller, at any time.
 * - `user`: any authenticated user, whatever its permissions.
 * - `root`: users with the root role.
 * - `keys`: users with permission on the request's keys. Checked early, to keep doomed requests out of the log, and decided
 *   where the request is applied or read.
 * - `contest`: any user; each read and write of the lock or election is authorized separately.
 * - `own`: the users and roles that the caller may see.
 * - `watch`: like `keys`, but a rejection is a response on the stream.
 */
export type AccessNeed = "public" | "user" | "root" | "keys" | "contest" | "own" | "watch";

/** The rule of one method. */
export type AccessRule = {
  readonly path: string;
  readonly need: AccessNeed;
  /** Returns null if the request is allowed. */
  readonly judge: (view: AuthView, principal: Principal | null, request: object) => AuthRejectionCode | null;
  /** Whether the request is privileged and the store never checks it, so that outdated users must not allow it. */
  readonly isLocal: boolean;
  /**
   * Whether the method serves without a quorum, also on a learner and on an isolated member. A request may then carry a password, which
   * is checked against this member's copy of the users.
   */
  readonly isQuorumFree: boolean;
  /** Whether the request is audited even when it is allowed. */
  readonly isAdministrative: (request: object) => boolean;
  readonly describe: (request: object) => AuditFields;
};

/**
 * Whether the token's own auth revision is checked. As in etcd, it is for keys, where an older token is rejected as
 * old.
 */
export function countsRevision({ need }: AccessRule): boolean {
  return need === "keys" || need === "contest" || need === "watch";
}

type Judge<Request> = (
  view: AuthView,
  principal: Principal | null,
  request: Request,
) => AuthRejectionCode | null;

/** The optional fields of a row. */
type More<Request> = {
  /** Default: the check that the need implies. */
  readonly judge?: Judge<Request>;
  /** Default: true if the method requires root. */
  readonly admin?: boolean | ((request: Request) => boolean);
  /** Default: false. */
  readonly isLocal?: boolean;
  /** Default: nothing. */
  readonly describe?: (request: Request) => AuditFields;
};

const usualJudges: Readonly<Record<AccessNeed, Judge<unknown>>> = {
  public: () => null,
  user: (view, principal) => view.authorizeUser(principal),
  contest: (view, principal) => view.authorizeUser(principal),
  root: (view, principal) => view.authorizeAdmin(principal),
  // Rows with these needs supply their own check. Without one they require root.
  keys: (view, principal) => view.authorizeAdmin(principal),
  own: (view, principal) => view.authorizeAdmin(principal),
  watch: (view, principal) => view.authorizeAdmin(principal),
};

/** The row of a method. */
export function row<Request extends object, Response extends object>(
  { path }: Method<Request, Response>,
  need: AccessNeed,
  { judge = usualJudges[need], admin = need === "root", isLocal = false, describe }: More<Request> = {},
): AccessRule {
  return {
    path,
    need,
    judge: judge as AccessRule["judge"],
    isLocal,
    isQuorumFree: false,
    isAdministrative: typeof admin === "function" ? (request) => admin(request as Request) : () => admin,
    describe: (request) => describe?.(request as Request) ?? {},
  };
}

/** The rule of a method that has no row. */
export function closedRow(path: string): AccessRule {
  return {
    path,
    need: "root",
    judge: usualJudges.root,
    isLocal: true,
    isQuorumFree: false,
    isAdministrative: () => true,
    describe: () => ({}),
  };
}
