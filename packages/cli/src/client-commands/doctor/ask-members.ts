/**
 * Asks the members of a running cluster how they are: status, a read, metrics, and hashes at one revision.
 */

import { type Examination, examine, type Reading, readMetrics } from "@quorate/doctor";
import {
  clusterService,
  HashKVRequest,
  kvService,
  MemberListRequest,
  maintenanceService,
  RangeRequest,
  StatusRequest,
  type StatusResponse,
} from "@quorate/etcd-api";
import type { CommandContext } from "../command-context.ts";
import { messageOf } from "../command-failure.ts";
import type { Connection } from "../connection.ts";
import { bytesOf } from "../keys/key-range.ts";
import { askEach, selectEndpoints } from "../members/endpoint-selection.ts";
import { hex } from "../output/go-text.ts";

/** Asks all endpoints, and with `isCluster` all members that they know of. */
export async function examineCluster(context: CommandContext, isCluster: boolean): Promise<Examination> {
  const endpoints = await selectEndpoints(context, isCluster);
  const asked = await askEach(context, endpoints, (connection, endpoint) =>
    askMember(connection, endpoint, context),
  );
  const answers = asked.flatMap(({ value }) => (value === null ? [] : [value]));
  const revision = Math.min(...answers.map((answer) => answer.revision), Number.MAX_SAFE_INTEGER);
  const hashes = await askEach(context, endpoints, (connection) =>
    connection.call(maintenanceService.methods.hashKV, HashKVRequest.create({ revision })),
  );
  // By ID, and for those that do not answer by the URLs that they publish.
  const members = new Map(answers.flatMap((answer) => answer.members).map((member) => [member.id, member]));
  const nameOf = (id: string, endpoint: string): string => {
    const place = endpoint.replace(/^https?:\/\/|\/$/g, "");
    const published = [...members.values()].find(({ urls }) =>
      urls.some((url) => url.endsWith(`//${place}`)),
    );
    return (members.get(id) ?? published)?.name || endpoint;
  };
  const readings = asked.map(({ endpoint, value, error }, at): Reading => {
    const hash = hashes[at]?.value ?? null;
    const id = value?.reading.status?.id ?? "";
    return {
      ...(value?.reading ?? nothing),
      name: nameOf(id, endpoint),
      endpoint,
      error: value === null ? messageOf(error) : "",
      hash:
        hash === null
          ? null
          : { hash: hash.hash, revision: `${revision}, compacted ${hash.compactRevision}` },
    };
  });
  if (!isCluster && members.size > endpoints.length) {
    const examined = `only ${endpoints.length} of ${members.size} members were examined`;
    context.io.stderr.write(`Warning: ${examined}; add --cluster to examine all\n`);
  }
  return examine(readings, Math.max(members.size, endpoints.length), Date.now());
}

const nothing: Omit<Reading, "name" | "endpoint" | "error" | "hash"> = {
  status: null,
  readMs: null,
  readError: "",
  metrics: null,
};

type Answer = {
  readonly reading: typeof nothing;
  readonly revision: number;
  /** As it knows them. */
  readonly members: readonly {
    readonly id: string;
    readonly name: string;
    readonly urls: readonly string[];
  }[];
};

async function askMember(
  connection: Connection,
  endpoint: string,
  { fetch }: CommandContext,
): Promise<Answer> {
  const status = await connection.call(maintenanceService.methods.status, StatusRequest.create());
  const [read, members, metrics] = await Promise.all([
    readSomething(connection),
    connection
      .call(clusterService.methods.memberList, MemberListRequest.create({ linearizable: false }))
      .catch(() => null),
    fetch(endpoint, "/metrics").then(
      (page) => Buffer.from(page).toString(),
      () => null,
    ),
  ]);
  return {
    reading: { status: statusOf(status), ...read, metrics: metrics === null ? null : readMetrics(metrics) },
    revision: status.header?.revision ?? 0,
    members: (members?.members ?? []).map(({ id, name, clientURLs }) => ({
      id: hex(id),
      name,
      urls: clientURLs,
    })),
  };
}

function statusOf(status: StatusResponse): NonNullable<Reading["status"]> {
  const { leader, raftTerm, raftIndex, dbSize, version, errors, header } = status;
  return {
    id: hex(header?.memberId ?? 0n),
    leader: leader === 0n ? "" : hex(leader),
    term: raftTerm,
    index: raftIndex,
    dbBytes: dbSize,
    version,
    errors,
  };
}

async function readSomething(connection: Connection): Promise<Pick<Reading, "readMs" | "readError">> {
  const startMs = performance.now();
  try {
    await connection.call(kvService.methods.range, RangeRequest.create({ key: bytesOf("health") }));
  } catch (error) {
    // Who may not read it was answered by a healthy member, too.
    if (!messageOf(error).includes("permission denied")) return { readMs: null, readError: messageOf(error) };
  }
  return { readMs: performance.now() - startMs, readError: "" };
}
