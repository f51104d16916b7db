/**
 * Requests to the members' operator routes: the member list, isolation, step-down, replacement and the autopilot. Any member can serve them, so
 * an endpoint that does not respond is skipped.
 */

import { unknownOutcomeText } from "@quorate/foundation";
import type { ClusterAccess } from "../cluster-access.ts";
import type { MemberResponse } from "../member-http.ts";
import { OperationError } from "../operation-error.ts";
import { messageOf } from "../text.ts";

/** The endpoints to try, in order. */
export type OperatorAccess = Pick<ClusterAccess, "endpoints" | "request">;

/** A member, as the responding member knows it. */
export type ClusterNode = {
  readonly id: string;
  readonly name: string;
  readonly status: "active" | "isolated" | "unreachable" | "unstarted" | "unknown";
  readonly role: "leader" | "follower" | "learner";
  /** Entries behind the leader; null if unknown. */
  readonly behind: number | null;
  readonly peerURLs: readonly string[];
  readonly clientURLs: readonly string[];
};

/** Why a member rejected a request. */
export type Rejection = {
  readonly status: number;
  readonly error: string;
  readonly code: string;
  readonly reasons: readonly string[];
  /** What to do about it; may be empty. */
  readonly remedy: string;
};

/** The error for a rejection, with one line of detail per reason. */
function rejectedBy(rejection: Rejection): OperationError {
  const { error, reasons, remedy } = rejection;
  const message = reasons.length === 0 ? error : error.replace(/: [^]*$/, "");
  const details = [
    ...reasons.map((reason) => `  - ${reason}`),
    ...(remedy === "" ? [] : [`To continue, ${remedy}`]),
  ];
  return new OperationError("rejected", message, { cause: rejection, details });
}

/** The rejection that caused an error; null if there was none. */
export function rejectionIn(error: unknown): Rejection | null {
  const cause = error instanceof OperationError ? error.cause : null;
  return typeof cause === "object" && cause !== null && "reasons" in cause ? (cause as Rejection) : null;
}

/**
 * Tries the endpoints in order until one responds. A change goes only to an endpoint that has just issued its deadline, and
 * to no further one if it may have taken effect.
 * @throws OperationError; see {@link rejectionIn}
 */
export async function requestOperator<Response>(
  access: OperatorAccess,
  path: string,
  body: object | null = null,
): Promise<Response> {
  const failures: string[] = [];
  for (const endpoint of access.endpoints) {
    let response: MemberResponse;
    let isChangeSent = false;
    try {
      const preconditions = body === null ? undefined : await readPreconditions(access, endpoint);
      isChangeSent = body !== null;
      response = await access.request({ endpoint, path, body, preconditions });
    } catch (error) {
      if (isChangeSent) throw new OperationError("failed", unknownOutcomeText(messageOf(error)));
      failures.push(messageOf(error));
      continue;
    }
    const json = parse(response.body);
    if (response.status === 200 && json !== null) return json as Response;
    const rejection = readRejection(response.status, json);
    if (rejection === null) {
      const text =
        response.status === 404
          ? "the member does not support this request; upgrade it"
          : `the member returned HTTP ${response.status}`;
      if (isChangeSent && response.status >= 500)
        throw new OperationError("failed", unknownOutcomeText(`${endpoint}: ${text}`));
      failures.push(`${endpoint}: ${text}`);
    } else if (rejection.status === 503) {
      failures.push(`${endpoint}: ${rejection.error}`);
    } else {
      throw rejectedBy(rejection);
    }
  }
  throw new OperationError("failed", failures.join("; "));
}

/** Undefined from a member that rejects the caller, as it then does with the change. */
async function readPreconditions(access: OperatorAccess, endpoint: string): Promise<string | undefined> {
  const { body } = await access.request({ endpoint, path: "/nodes" });
  const deadline = (parse(body) as { readonly deadline?: string } | null)?.deadline;
  return deadline === undefined ? undefined : `deadline=${deadline}`;
}

/** All members, from the first endpoint that responds. */
export async function readNodes(access: OperatorAccess): Promise<readonly ClusterNode[]> {
  return (await requestOperator<{ readonly nodes: readonly ClusterNode[] }>(access, "/nodes")).nodes;
}

/** A member by its hex ID and its name. */
export type NamedNode = Pick<ClusterNode, "id" | "name">;

/** The result of a step-down's dry run. */
export type StepDownPlan = {
  readonly leader: NamedNode;
  /** Null if no member could take over. */
  readonly to: NamedNode | null;
  readonly reasons: readonly string[];
  readonly canForce: boolean;
};

/** Isolates (`force`: even if that stops writes) or reinstates a member, given by its name or hex ID. */
export function setMemberStatus(
  access: ClusterAccess,
  member: string,
  change: { readonly status: "isolated" | "active"; readonly force?: boolean },
): Promise<NamedNode & { readonly status: string }> {
  return requestOperator(access, `/nodes/${encodeURIComponent(member)}/status`, change);
}

/** The reasons why the other members would have no quorum without this one; empty if they would have one. */
export function planIsolation(
  access: ClusterAccess,
  member: string,
): Promise<NamedNode & { readonly reasons: readonly string[] }> {
  return requestOperator(access, `/nodes/${encodeURIComponent(member)}/status`);
}

/** Transfers leadership to the member `to`, or to the best successor if `to` is empty. `force` skips the safety checks. */
export function stepDown(
  access: ClusterAccess,
  to: string,
  force: boolean,
): Promise<{ readonly leader: NamedNode }> {
  return requestOperator(access, "/raft/stepdown", { force, ...(to === "" ? {} : { to }) });
}

/** What {@link stepDown} would do. */
export function planStepDown(access: ClusterAccess, to: string): Promise<StepDownPlan> {
  return requestOperator(access, `/raft/stepdown${to === "" ? "" : `?to=${encodeURIComponent(to)}`}`);
}

/** The autopilot, as the responding member knows it. */
export type AutopilotView = {
  readonly isPaused: boolean;
  readonly wantedVoters: number;
  readonly voters: number;
  /** How many more voters may fail. */
  readonly failureTolerance: number;
  readonly members: readonly (Pick<ClusterNode, "id" | "name" | "status"> & {
    readonly role: "leader" | "voter" | "standby" | "learner";
    /** Whether it is reachable and keeps up with the leader's log. */
    readonly isHealthy: boolean;
    readonly zone: string;
    readonly leaderPriority: number;
  })[];
  /** The latest ones, oldest first. `at` is an ISO 8601 time. */
  readonly decisions: readonly { readonly at: string; readonly reason: string }[];
};

/** The autopilot's status, from the first endpoint that responds. */
export function readAutopilot(access: ClusterAccess): Promise<AutopilotView> {
  return requestOperator(access, "/autopilot");
}

/** Pauses or resumes the autopilot, or sets the wanted number of voters. */
export function setAutopilot(
  access: ClusterAccess,
  change: { readonly isPaused?: boolean; readonly voters?: number },
): Promise<AutopilotView> {
  return requestOperator(access, "/autopilot", change);
}

/** Short, because isolation is only an annotation in the member list. */
const isolatedTimeoutMs = 1000;

/** The IDs of isolated members, according to the first endpoint that responds; empty if none does. */
export async function readIsolated(access: ClusterAccess): Promise<ReadonlySet<string>> {
  const responses = access.endpoints.map(async (endpoint) => {
    const { status, body } = await access.request({ endpoint, path: "/nodes", timeoutMs: isolatedTimeoutMs });
    if (status !== 200) throw new Error(`${endpoint} does not know`);
    return parse(body) as { readonly nodes: readonly ClusterNode[] };
  });
  try {
    const { nodes } = await Promise.any(responses);
    return new Set(nodes.filter((node) => node.status === "isolated").map(({ id }) => id));
  } catch {
    return new Set();
  }
}

function readRejection(status: number, json: unknown): Rejection | null {
  if (typeof json !== "object" || json === null || !("error" in json) || !("reasons" in json)) return null;
  return { status, ...(json as Omit<Rejection, "status">) };
}

function parse(body: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(body).toString());
  } catch {
    return null;
  }
}

/** A member's name with its ID, or only the ID if the member has not started. */
export function nameOf({ id, name }: NamedNode): string {
  return name === "" ? id : `${name} (${id})`;
}
