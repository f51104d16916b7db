/**
 * `endpoint status|health|hashkv`: queries each endpoint separately.
 */

import {
  HashKVRequest,
  HashKVResponse,
  kvService,
  maintenanceService,
  RangeRequest,
  StatusRequest,
  StatusResponse,
} from "@quorate/etcd-api";
import { formatDuration } from "@quorate/foundation";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, defineGroup, rejectExtraArguments } from "../command-definition.ts";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import type { Connection } from "../connection.ts";
import type { ListedUrls } from "../endpoint-choice.ts";
import { integer, toggle } from "../flags.ts";
import { bytesOf } from "../keys/key-range.ts";
import { type GoJson, toGoJson } from "../output/go-json.ts";
import { byteSize, hex, quote } from "../output/go-text.ts";
import { printHeaderFields } from "../output/header-output.ts";
import type { Output } from "../output/output.ts";
import { type EndpointResult, queryEach, selectEndpoints } from "./endpoint-selection.ts";

const groupFlags = { cluster: toggle("use all members, at their advertised client URLs") } as const;

/** Adds the commands. */
export function addEndpointCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(
    program,
    io,
    "endpoint",
    "show the status, health or hash of each endpoint",
    groupFlags,
  );
  addStatus(group, io);
  addHealth(group, io);
  addHashKv(group, io);
}

/** An endpoint that responded. */
type EndpointResponse<T> = { readonly endpoint: string; readonly value: T };

/** Returns the responses, and reports the failed endpoints on standard error. */
function responsesOf<T>(
  io: CommandIo,
  results: readonly EndpointResult<T>[],
  what: string,
): EndpointResponse<T>[] {
  const answers: EndpointResponse<T>[] = [];
  for (const { endpoint, value, error } of results) {
    if (value === null)
      io.stderr.write(`Failed to get the ${what} of endpoint ${endpoint} (${messageOf(error)})\n`);
    else answers.push({ endpoint, value });
  }
  return answers;
}

function addStatus(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "status",
    usage: "",
    summary: "show each endpoint's version, database size, leadership and Raft state",
    details: `Columns: endpoint, ID, version, db size, is leader, is learner, raft term, raft index, raft applied index,
errors.`,
    examples: ["quorate endpoint status --cluster -w table"],
    flags: groupFlags,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "endpoint status takes no arguments; name endpoints with --endpoints");
      const results = await queryEach(
        context,
        await selectEndpoints(context, flags.cluster),
        (connection) => {
          return connection.call(maintenanceService.methods.status, StatusRequest.create());
        },
      );
      const answers = responsesOf(context.io, results, "status");
      showStatus(context.output, answers);
      if (answers.length < results.length) throw new CommandFailure(clientExitCode.failure, "");
    },
  });
}

function statusRow({ endpoint, value }: EndpointResponse<StatusResponse>): string[] {
  return [
    endpoint,
    hex(value.header?.memberId ?? 0n),
    value.version,
    byteSize(value.dbSize),
    String(value.leader === value.header?.memberId),
    String(value.isLearner),
    String(value.raftTerm),
    String(value.raftIndex),
    String(value.raftAppliedIndex),
    value.errors.join(", "),
  ];
}

const statusHeadings =
  "endpoint,ID,version,db size,is leader,is learner,raft term,raft index,raft applied index,errors".split(
    ",",
  );

function showStatus(output: Output, answers: readonly EndpointResponse<StatusResponse>[]): void {
  output.show({
    simple() {
      for (const answer of answers) output.line(statusRow(answer).join(", "));
    },
    fields() {
      for (const { endpoint, value } of answers) {
        printHeaderFields(output, value.header);
        output.field("Version", quote(value.version));
        output.field("DBSize", value.dbSize);
        output.field("Leader", value.leader);
        output.field("IsLearner", value.isLearner);
        output.field("RaftIndex", value.raftIndex);
        output.field("RaftTerm", value.raftTerm);
        output.field("RaftAppliedIndex", value.raftAppliedIndex);
        output.field("Errors", `[${value.errors.join(" ")}]`);
        output.field("Endpoint", quote(endpoint));
        output.line("");
      }
    },
    json: (): GoJson => {
      return answers.map(({ endpoint, value }) => ({
        Endpoint: endpoint,
        Status: toGoJson(StatusResponse, value),
      }));
    },
    table: () => ({ headings: statusHeadings, rows: answers.map(statusRow) }),
  });
}

/** The health of an endpoint. */
type Health = {
  readonly endpoint: string;
  readonly isHealthy: boolean;
  readonly took: string;
  readonly error: string;
};

function addHealth(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "health",
    usage: "",
    summary: "run a health check on each endpoint",
    details:
      "An endpoint is healthy if it completes a linearizable read, which needs a leader and a quorum, and no alarm is active.",
    examples: ["quorate endpoint health --cluster"],
    flags: groupFlags,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "endpoint health takes no arguments; name endpoints with --endpoints");
      const skipped: ListedUrls[] = [];
      const endpoints = await selectEndpoints(context, flags.cluster, (member) => skipped.push(member));
      const startMs = new Map(endpoints.map((endpoint) => [endpoint, performance.now()]));
      const results = await queryEach(context, endpoints, (connection) => checkHealth(connection));
      const healths = results.map(({ endpoint, value, error }): Health => {
        const tookMs = value?.tookMs ?? performance.now() - (startMs.get(endpoint) ?? 0);
        const took = formatDuration(tookMs * 1e6);
        return { endpoint, isHealthy: error === null, took, error: error === null ? "" : messageOf(error) };
      });
      healths.push(...(await unreachableAmong(context, skipped)));
      showHealth(context.output, healths);
      const bad = healths.filter(({ isHealthy }) => !isHealthy).map(({ endpoint }) => endpoint);
      if (bad.length === 0) return;
      throw new CommandFailure(clientExitCode.failure, `unhealthy cluster: check ${bad.join(", ")}`);
    },
  });
}

/** A member that cannot be queried is unhealthy if the responding one has no contact with it. The metrics show that to any user. */
async function unreachableAmong(context: CommandContext, members: readonly ListedUrls[]): Promise<Health[]> {
  if (members.length === 0) return [];
  const { readMetrics } = await import("@quorate/doctor");
  const { client } = await context.connect();
  const page = await context.fetch(client.endpoint, "/metrics").catch(() => new Uint8Array());
  const peers = readMetrics(Buffer.from(page).toString()).get("etcd_network_active_peers") ?? [];
  return members
    .filter(
      ({ id, name }) =>
        name !== "" && peers.some(({ labels, value }) => labels["Remote"] === id && value === 0),
    )
    .map(({ name }) => ({
      endpoint: name,
      isHealthy: false,
      took: "0s",
      error: "another member cannot reach it",
    }));
}

/** Reads an arbitrary key. "permission denied" also shows that the member is healthy. */
async function checkHealth(connection: Connection): Promise<{ readonly tookMs: number }> {
  await connection.client.ready();
  const startMs = performance.now();
  const request = RangeRequest.create({ key: bytesOf("health") });
  await connection.call(kvService.methods.range, request).catch(ignoreDenied);
  const tookMs = performance.now() - startMs;
  // Reads still work under an alarm, writes do not. The status lists alarms without a write to the log.
  const status = await connection
    .call(maintenanceService.methods.status, StatusRequest.create())
    .catch(ignoreDenied);
  const alarms = new Set(
    status?.errors.flatMap((error) => /^memberID:\d+ alarm:(\w+)/.exec(error)?.[1] ?? []),
  );
  if (alarms.size > 0) throw new Error(`Active Alarm(s): ${[...alarms].join(" ")}`);
  return { tookMs };
}

function ignoreDenied(error: unknown): null {
  if (messageOf(error).includes("permission denied")) return null;
  throw error;
}

function showHealth(output: Output, healths: readonly Health[]): void {
  output.show({
    simple() {
      for (const { endpoint, isHealthy, took, error } of healths) {
        if (isHealthy) output.line(`${endpoint} is healthy: successfully committed proposal: took = ${took}`);
        else output.line(`${endpoint} is unhealthy: failed to commit proposal: ${error}`);
      }
    },
    fields() {
      for (const { endpoint, isHealthy, took, error } of healths) {
        output.field("Endpoint", quote(endpoint));
        output.field("Health", isHealthy);
        output.field("Took", took);
        output.field("Error", error);
        output.line("");
      }
    },
    json: (): GoJson => {
      return healths.map(({ endpoint, isHealthy, took, error }): GoJson => {
        return { endpoint, health: isHealthy, took, ...(error === "" ? {} : { error }) };
      });
    },
    table: () => ({
      headings: ["endpoint", "health", "took", "error"],
      rows: healths.map(({ endpoint, isHealthy, took, error }) => [endpoint, String(isHealthy), took, error]),
    }),
  });
}

function addHashKv(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "hashkv",
    usage: "",
    summary: "show each endpoint's hash of its keys and history",
    details:
      "Members with the same data have the same hash if their revision and compact revision are equal.",
    examples: ["quorate endpoint hashkv --cluster --rev 1000"],
    flags: { ...groupFlags, rev: integer("revision", 0, "hash up to this revision; 0 for all") },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "endpoint hashkv takes no arguments; name endpoints with --endpoints");
      const request = HashKVRequest.create({ revision: flags.rev });
      const results = await queryEach(
        context,
        await selectEndpoints(context, flags.cluster),
        (connection) => {
          return connection.call(maintenanceService.methods.hashKV, request);
        },
      );
      const answers = responsesOf(context.io, results, "hash");
      showHashes(context.output, answers);
      const failed = results.find(({ error }) => error !== null);
      if (failed !== undefined) throw new CommandFailure(clientExitCode.failure, messageOf(failed.error));
    },
  });
}

function showHashes(output: Output, answers: readonly EndpointResponse<HashKVResponse>[]): void {
  const rows = answers.map(({ endpoint, value }) => [endpoint, String(value.hash)]);
  output.show({
    simple() {
      for (const row of rows) output.line(row.join(", "));
    },
    fields() {
      for (const { endpoint, value } of answers) {
        printHeaderFields(output, value.header);
        output.field("Endpoint", quote(endpoint));
        output.field("Hash", value.hash);
        output.line("");
      }
    },
    json: (): GoJson => {
      return answers.map(({ endpoint, value }) => ({
        Endpoint: endpoint,
        HashKV: toGoJson(HashKVResponse, value),
      }));
    },
    table: () => ({ headings: ["endpoint", "hash"], rows }),
  });
}
