/**
 * Verifies that all members hold the same data. Each returns a SHA-256 of its keys at a revision that all of them have.
 */

import {
  clusterService,
  kvService,
  MemberListRequest,
  maintenanceService,
  RangeRequest,
  StatusRequest,
} from "@quorate/etcd-api";
import { compareHashes } from "@quorate/foundation";
import { encodeText } from "@quorate/foundation/bytes";
import {
  accessOf,
  bodyOf,
  type ClusterAccess,
  type ClusterTarget,
  withConnection,
} from "../cluster-access.ts";
import { abortable, type OperationOptions, type RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { messageOf } from "../text.ts";

/** How long a member may take to read all its keys. */
const digestMs = 10 * 60_000;

/** One member's checksum. */
export type ComparedMember = {
  readonly id: string;
  readonly name: string;
  /** Empty if the member could not be reached. */
  readonly endpoint: string;
  /** In hex; empty if the member returned none. */
  readonly sha256: string;
  /** `unknown`: the member returned no checksum, or no majority agrees. */
  readonly verdict: "same" | "differs" | "unknown";
  /** Why there is no checksum; empty if there is one. */
  readonly problem: string;
};

/** The checksums of all members. */
export type StateComparison = {
  readonly revision: number;
  /** Whether every member returned a checksum, and all checksums are equal. */
  readonly isConsistent: boolean;
  /** Sorted by name. */
  readonly members: readonly ComparedMember[];
};

type MemberRevision = {
  readonly endpoint: string;
  readonly id: bigint;
  readonly revision: number;
  /** Whether a majority has just confirmed that it is up to date. */
  readonly isCurrent: boolean;
};
type Checksum = Pick<ComparedMember, "id" | "name" | "endpoint" | "sha256" | "problem">;

/** `reencryptions` is null if values were re-encrypted during the hashing, and absent if there is no checksum. */
type Reading = Checksum & { readonly reencryptions?: number | null };

/**
 * Compares the data of all members. Members that are not among the endpoints are reached at the client URLs that they publish.
 * A difference or an unreachable member is part of the result, not an error.
 * @throws OperationError `failed` if no endpoint responds or the endpoints belong to different clusters; `aborted`; ClientError
 */
export function verifyCluster(
  cluster: ClusterTarget,
  options: Pick<OperationOptions, "signal"> = {},
): Promise<StateComparison> {
  return abortable(options, "interrupted", (signal) => compareStates(accessOf(cluster), signal));
}

async function compareStates(access: ClusterAccess, signal: AbortSignal): Promise<StateComparison> {
  const given = await readRevisions(access, access.endpoints, signal);
  const first = given.find(({ error }) => error === null);
  if (first === undefined)
    throw new OperationError("failed", `no member responds: ${messageOf(given[0]?.error)}`);
  const listed = await withConnection(access, [first.endpoint], (client) =>
    client.rpc(clusterService.methods.memberList, MemberListRequest.create(), { signal }),
  );
  const urls = await access.endpointsOf?.(
    listed.members.map(({ id, name, clientURLs }) => ({ id: id.toString(16), name, clientUrls: clientURLs })),
  );
  const members = listed.members.map((member, at) => ({
    ...member,
    clientURLs: urls?.[at] ?? member.clientURLs,
  }));
  const known = new Map(given.flatMap(({ value }) => (value === null ? [] : [[value.id, value] as const])));
  const others = members.filter(({ id }) => !known.has(id)).flatMap(({ clientURLs }) => clientURLs);
  const found = await readRevisions(access, others, signal);
  for (const { value } of found) if (value !== null && !known.has(value.id)) known.set(value.id, value);
  const stranger = given.find(({ value }) => value !== null && !members.some(({ id }) => id === value.id));
  if (stranger !== undefined) {
    const text = `${stranger.endpoint} is not a member of the cluster at ${first.endpoint}: give endpoints of one cluster`;
    throw new OperationError("failed", text);
  }
  // At the revision of a member that is far behind, all would look the same.
  const responding = [...known.values()];
  const current = responding.filter(({ isCurrent }) => isCurrent);
  const revision = Math.min(...(current.length > 0 ? current : responding).map((member) => member.revision));
  const collect = (): Promise<readonly Reading[]> =>
    Promise.all(
      members.map(async ({ id, name, clientURLs }): Promise<Reading> => {
        const member = { id: id.toString(16), name, endpoint: known.get(id)?.endpoint ?? "", sha256: "" };
        if (member.endpoint !== "")
          return { ...member, ...(await digestOf(access, member.endpoint, revision, signal)) };
        const attempt = found.find(({ endpoint }) => clientURLs.includes(endpoint));
        const problem =
          name === "" ? "it was never started" : messageOf(attempt?.error ?? "it publishes no address");
        return { ...member, problem };
      }),
    );
  const initial = await collect();
  const isDifferent = new Set(initial.map(({ sha256 }) => sha256).filter((sum) => sum !== "")).size > 1;
  const checksums = isDifferent ? confirmed(initial, await collect()) : initial;
  signal.throwIfAborted();
  const judged = judge(
    checksums.map(({ id, name, endpoint, sha256, problem }) => ({ id, name, endpoint, sha256, problem })),
  ).toSorted((one, other) => (one.name < other.name ? -1 : 1));
  return { revision, members: judged, isConsistent: judged.every(({ verdict }) => verdict === "same") };
}

/** The revision of each endpoint, or the error of its request. */
function readRevisions(access: ClusterAccess, endpoints: readonly string[], signal: AbortSignal) {
  return Promise.all(
    endpoints.map((endpoint) =>
      withConnection(access, [endpoint], (client) =>
        currentRevision(client, endpoint, signal).then(
          (value) => ({ endpoint, value, error: null }),
          (error: unknown) => ({ endpoint, value: null, error }),
        ),
      ),
    ),
  );
}

/**
 * Re-encryption changes a checksum without changing the revision, so a difference counts only if no checksum changes, and no
 * member lags behind in the re-encryption.
 */
export function confirmed(first: readonly Reading[], second: readonly Reading[]): readonly Reading[] {
  const counts = new Set(
    second.filter(({ sha256 }) => sha256 !== "").map(({ reencryptions }) => reencryptions),
  );
  const sums = second.map(({ sha256 }) => sha256).filter((sum) => sum !== "");
  const isStable = second.every(({ sha256 }, at) => sha256 === "" || sha256 === first[at]?.sha256);
  if ((isStable && counts.size <= 1 && !counts.has(null)) || new Set(sums).size <= 1) return second;
  const problem = "checksums change while values are re-encrypted: try again when that is done";
  return second.map((member) => ({ ...member, sha256: "", problem: member.problem || problem }));
}

/** A member that has just confirmed its data with a majority is not far behind; without a majority it reports its local revision. */
async function currentRevision(
  client: RpcClient,
  endpoint: string,
  signal: AbortSignal,
): Promise<MemberRevision> {
  const request = RangeRequest.create({ key: encodeText("health"), countOnly: true });
  const isCurrent = await client.rpc(kvService.methods.range, request, { timeoutMs: 2000, signal }).then(
    () => true,
    () => false,
  );
  const { header } = await client.rpc(maintenanceService.methods.status, StatusRequest.create(), { signal });
  return { endpoint, id: header?.memberId ?? 0n, revision: header?.revision ?? 0, isCurrent };
}

async function digestOf(
  access: ClusterAccess,
  endpoint: string,
  revision: number,
  signal: AbortSignal,
): Promise<Pick<Reading, "sha256" | "problem" | "reencryptions">> {
  try {
    const page = await bodyOf(access, {
      endpoint,
      path: `/state/sha256?revision=${revision}`,
      timeoutMs: digestMs,
      signal,
    });
    const { sha256, reencryptions } = JSON.parse(Buffer.from(page).toString()) as Required<Reading>;
    return { sha256, problem: "", reencryptions };
  } catch (error) {
    // etcd has no such route.
    const isUnsupported = messageOf(error).includes("returned HTTP 404");
    return {
      sha256: "",
      problem: isUnsupported ? "unknown: its version does not support this checksum" : messageOf(error),
    };
  }
}

/** Members that differ from a majority are wrong. If no majority agrees, no verdict is possible. */
export function judge(checksums: readonly Checksum[]): ComparedMember[] {
  const hashes = checksums
    .filter(({ sha256 }) => sha256 !== "")
    .map((member) => ({ member, hash: member.sha256, algorithm: "sha256", revision: "as requested" }));
  const [comparison] = compareHashes(hashes, checksums.length);
  return checksums.map((member) => {
    if (comparison?.members.includes(member) !== true || comparison.outcome === "split")
      return { ...member, verdict: "unknown" };
    return { ...member, verdict: comparison.differing.includes(member) ? "differs" : "same" };
  });
}
