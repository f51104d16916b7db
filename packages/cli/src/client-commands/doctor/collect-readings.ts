/**
 * Collects a reading from each endpoint. A login needs a quorum, so each part has a source that needs neither: calls without a
 * user (etcd 3.4), the metrics, and the routes on which a Quorate member checks the password against its own copy of the users.
 */

import {
  blankReading,
  type ListedMember,
  type MemberStatus,
  type Reading,
  readMetrics,
  statusFromMetrics,
} from "@quorate/doctor";
import {
  clusterService,
  kvService,
  MemberListRequest,
  maintenanceService,
  RangeRequest,
  StatusRequest,
  type StatusResponse,
} from "@quorate/etcd-api";
import { connectionErrorOf } from "@quorate/foundation";
import type { MemberResponse } from "@quorate/operations";
import type { CommandContext } from "../command-context.ts";
import { messageOf } from "../command-failure.ts";
import type { Connection } from "../connection.ts";
import { bytesOf } from "../keys/key-range.ts";
import { hex } from "../output/go-text.ts";

/** A reading, with the facts that only the report's table shows. */
export type MemberReading = Reading & {
  /** The version of Quorate that the member runs; `status.version` is that of etcd's API. */
  readonly release?: string;
  /** Its process as `HOST:PID`, which is how a replica of `join()` without a `name` appears as a holder. */
  readonly process?: string;
};

/** A reading without its name and hash. */
export type Collected = {
  readonly reading: MemberReading;
  /** Whether calls in the user's name work. */
  readonly isLoggedIn: boolean;
  /** The revision of its store; 0 if that is not known. */
  readonly revision: number;
};

/** How long a call that needs no quorum may take after the read has failed. */
const localCallMs = 1500;
const credentialErrors = /authentication failed|user name is empty|invalid auth token/;

/** Reads first, everywhere: a read waits for an election to end, so what is collected afterwards is not from the middle of one. */
export async function collectReadings(
  context: CommandContext,
  endpoints: readonly string[],
): Promise<readonly Collected[]> {
  const probes = await Promise.all(endpoints.map((endpoint) => probe(context, endpoint)));
  const collected = await Promise.all(probes.map((each) => collect(context, each)));
  await Promise.all(probes.map(({ connection }) => connection.close()));
  return collected;
}

type Probe = Pick<Reading, "endpoint" | "readMs" | "readError"> & {
  readonly connection: Connection;
  /** Why there was no response over HTTP; empty if there was one. */
  readonly httpError: string;
};

async function probe(context: CommandContext, endpoint: string): Promise<Probe> {
  const connection = await context.connectTo([endpoint]);
  const startMs = performance.now();
  const [read, httpError] = await Promise.all([
    connection
      .call(kvService.methods.range, RangeRequest.create({ key: bytesOf("health") }))
      .then(() => "", messageOf)
      .then((readError) => ({ readError, readMs: readError === "" ? performance.now() - startMs : null })),
    context.ask(endpoint, "/version", null).then(
      () => "",
      (error: unknown) =>
        messageOf(error)
          .replace(`${endpoint}: `, "")
          .replace(/^no response within/, "timed out after"),
    ),
  ]);
  return { endpoint, connection, httpError, ...read };
}

async function collect(context: CommandContext, probed: Probe): Promise<Collected> {
  const { endpoint, httpError, readError } = probed;
  const failed = {
    reading: { ...blankReading, name: endpoint, endpoint, error: httpError },
    isLoggedIn: false,
    revision: 0,
  };
  // A listener that serves only gRPC closes an HTTP connection, or sends something else than HTTP.
  if (readError !== "" && httpError !== "" && !["closed", "other"].includes(connectionErrorOf(httpError)))
    return failed;
  const isRejected = credentialErrors.test(readError);
  const startMs = Date.now();
  const [calls, page] = await Promise.all([
    callMember(context, probed, isRejected),
    getPage(context, endpoint, "/metrics").then((answer) => answer && { ...answer, endMs: Date.now() }),
  ]);
  if (calls === null && httpError !== "" && readError !== "" && !isRejected) return failed;
  const metrics = page === null ? null : readMetrics(Buffer.from(page.body).toString());
  const status = calls === null ? statusFromMetrics(metrics) : statusOf(calls.status);
  const mayBeRoot = metrics?.has("raft_term") === true && !isRejected;
  const [members, report] = await Promise.all([
    calls?.members ?? (mayBeRoot ? listNodes(context, endpoint) : undefined),
    mayBeRoot ? getJson<Report>(context, endpoint, "/debug/report") : null,
  ]);
  const urls = await context.endpointsOf(members ?? []);
  // A user without access to the key was served by a working member too.
  const isDenied = readError.includes("permission denied") && status !== null && status.leader !== "";
  const reading: MemberReading = {
    ...failed.reading,
    error: "",
    status,
    metrics,
    ...(isDenied ? { readMs: Date.now() - startMs } : { readMs: probed.readMs, readError }),
    ...(isRejected ? { accessError: readError } : {}),
    ...(members === undefined
      ? {}
      : { members: members.map((member, at) => ({ ...member, clientUrls: urls[at] ?? [] })) }),
    ...(report === null ? {} : reportedFields(report)),
    ...(page?.certificateExpiryMs === undefined ? {} : { certificateExpiryMs: page.certificateExpiryMs }),
    ...(page?.dateMs === undefined ? {} : { clock: clockOf(page.dateMs, startMs, page.endMs) }),
  };
  return { reading, isLoggedIn: calls?.isLoggedIn === true, revision: calls?.status.header?.revision ?? 0 };
}

/** The body of `/debug/report`. */
type Report = Required<Pick<MemberReading, "log" | "limits" | "release" | "process">>;

function reportedFields({ log, limits, release, process }: Report): Report {
  // A server that runs from a checkout has its version only in its log.
  const logged = log.findLast((line) => /"event":"starting"/.test(line))?.match(/"quorate":"([^"]+)"/)?.[1];
  return { log, limits, release: logged ?? release, process };
}

type Calls = {
  readonly status: StatusResponse;
  readonly members: readonly ListedMember[] | undefined;
  readonly isLoggedIn: boolean;
};

/** The status and the member list: in the user's name, or else without a user. Null if neither is served. */
async function callMember(
  context: CommandContext,
  { connection, endpoint, readError }: Probe,
  isRejected: boolean,
): Promise<Calls | null> {
  const { settings } = context;
  const limits = readError === "" ? {} : { timeoutMs: Math.min(localCallMs, settings.commandTimeoutMs) };
  const callWith = async ({ call }: Connection, isLoggedIn: boolean): Promise<Calls | null> => {
    const status = await call(maintenanceService.methods.status, StatusRequest.create(), limits).catch(
      () => null,
    );
    if (status === null) return null;
    const list = await call(clusterService.methods.memberList, MemberListRequest.create(), limits).catch(
      () => null,
    );
    const members = list?.members.map(({ id, name, clientURLs, isLearner }) => ({
      id: hex(id),
      name,
      clientUrls: clientURLs,
      isLearner,
    }));
    return { status, members, isLoggedIn };
  };
  // A rejected password is not tried again: members limit failed logins.
  const own = isRejected && settings.user !== null ? null : await callWith(connection, !isRejected);
  if (own !== null || settings.user === null) return own;
  const anonymous = await context.connectTo([endpoint], true);
  const calls = await callWith(anonymous, false);
  await anonymous.close();
  return calls;
}

function statusOf({
  leader,
  raftTerm,
  raftIndex,
  dbSize,
  version,
  errors,
  header,
}: StatusResponse): MemberStatus {
  return {
    id: hex(header?.memberId ?? 0n),
    leader: leader === 0n ? "" : hex(leader),
    term: raftTerm,
    index: raftIndex,
    dbBytes: dbSize,
    version,
    errors,
    clusterId: hex(header?.clusterId ?? 0n),
  };
}

type Nodes = {
  readonly nodes: readonly {
    readonly id: string;
    readonly name: string;
    readonly status: string;
    readonly role: string;
    readonly clientURLs: readonly string[];
  }[];
};

async function listNodes(
  context: CommandContext,
  endpoint: string,
): Promise<readonly ListedMember[] | undefined> {
  const json = await getJson<Nodes>(context, endpoint, "/nodes");
  return json?.nodes.map(({ id, name, status, role, clientURLs }) => ({
    id,
    name: status === "unstarted" ? "" : name,
    clientUrls: clientURLs,
    isLearner: role === "learner",
    isIsolated: status === "isolated",
  }));
}

/** Null unless the page is served. */
async function getPage(
  context: CommandContext,
  endpoint: string,
  path: string,
): Promise<MemberResponse | null> {
  const answer = await context.ask(endpoint, path, null).catch(() => null);
  return answer?.status === 200 ? answer : null;
}

async function getJson<Json>(context: CommandContext, endpoint: string, path: string): Promise<Json | null> {
  const page = await getPage(context, endpoint, path);
  try {
    return page === null ? null : (JSON.parse(Buffer.from(page.body).toString()) as Json);
  } catch {
    // A proxy may serve a page of its own.
    return null;
  }
}

/** The Date header is rounded down to a second, and was written at some time during the request. */
function clockOf(dateMs: number, startMs: number, endMs: number): NonNullable<Reading["clock"]> {
  return { offsetMs: dateMs + 500 - (startMs + endMs) / 2, errorMs: 500 + (endMs - startMs) / 2 };
}
