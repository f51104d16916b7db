/**
 * The admission check that precedes every handler. A learner rejects most calls, a client may require a leader, and
 * the caller must be authorized (`auth/access-control.ts`).
 */

import type { RangeRequest } from "@quorate/etcd-api";
import { encryptionService, healthService, kvService, maintenanceService } from "@quorate/etcd-api";
import type { AdmissionCheck, CallContext, Route } from "@quorate/rpc";
import { tokenOf } from "../auth/authenticator.ts";
import { etcdError } from "../protocol/error-table.ts";
import type { BaseCore } from "./core.ts";

/** Creates a server's admission check. */
export function makeAdmissionCheck(core: BaseCore): AdmissionCheck {
  // Rejections are audited here. Those of handlers are audited by their routes.
  const admit: AdmissionCheck = (route, request, context) => {
    try {
      if (core.isLearner && !isForLearners(core, route, request)) throw etcdError("notSupportedForLearner");
      if (
        route.kind !== "unary" &&
        core.storeMember.member.isIsolated &&
        !outlivesIsolation(core, route.method.path)
      )
        throw etcdError("noLeader");
      const version = context.metadata("client-api-version");
      if (version !== null && !isUtf8(version)) throw etcdError("invalidClientApiVersion");
      // A stream is checked only at its start, not on each message: see leader-guard.ts.
      if (route.kind === "unary" && wantsLeader(context) && !core.hasLeader) throw etcdError("noLeader");
      return core.access.admit(route.method.path, request, context)?.catch((error: unknown) => {
        core.audit.refused(request, context, error);
        throw error;
      });
    } catch (error) {
      core.audit.refused(request, context, error);
      throw error;
    }
  };
  // Check an anonymous caller with an empty request, to get the usual error, rate limit and audit record.
  const beforeDecoding: AdmissionCheck["beforeDecoding"] = (route, context) => {
    if (core.access.closedPortError(context) !== null && tokenOf(context) === null)
      return admit(route, route.method.request.create(), context);
    if (!core.access.view.enabled || context.identity !== null) return;
    return core.access
      .isIdentified(context)
      .then((isKnown) => (isKnown ? undefined : admit(route, route.method.request.create(), context)));
  };
  return Object.assign(admit, { beforeDecoding });
}

/** Whether the client only wants to be served by a member that knows a leader. */
export function wantsLeader(context: CallContext): boolean {
  return context.metadata("hasleader") === "true";
}

/**
 * Whether a stream stays open on an isolated member. Watches would be silent forever and are ended. Streams that
 * need no quorum work during a partition, and health watches and snapshots stay useful.
 */
export function outlivesIsolation({ access }: BaseCore, path: string): boolean {
  return (
    access.table.rule(path).isQuorumFree ||
    path === healthService.methods.watch.path ||
    path === maintenanceService.methods.snapshot.path
  );
}

/** A learner serves requests that need neither a quorum nor the latest state. */
function isForLearners({ access }: BaseCore, route: Route, request: object): boolean {
  const { path } = route.method;
  if (access.table.rule(path).isQuorumFree || path === encryptionService.methods.status.path) return true;
  if (path === kvService.methods.range.path) return (request as RangeRequest).serializable;
  return path === maintenanceService.methods.status.path || path === maintenanceService.methods.snapshot.path;
}

/**
 * Whether a metadata value was UTF-8 on the wire. HTTP/2 libraries hand out each byte as one character; others decode,
 * and what could not be decoded shows as U+FFFD.
 */
function isUtf8(value: string): boolean {
  // The usual case, without allocating.
  if (/^[\x20-\x7e]*$/.test(value)) return true;
  if (value.includes("\ufffd")) return false;
  for (const character of value) if ((character.codePointAt(0) as number) > 0xff) return true;
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(Buffer.from(value, "latin1"));
    return true;
  } catch {
    return false;
  }
}
