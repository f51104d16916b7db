/**
 * Whether all members hold the same data: each tells a SHA-256 over its keys at one revision that all of them have.
 */

import {
  clusterService,
  kvService,
  MemberListRequest,
  maintenanceService,
  RangeRequest,
  StatusRequest,
} from "@quorate/etcd-api";
import type { CommandContext } from "../command-context.ts";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { Connection } from "../connection.ts";
import { bytesOf } from "../keys/key-range.ts";
import { askEach } from "../members/endpoint-selection.ts";
import { hex } from "../output/go-text.ts";

/** How long a member may take to read all its keys. */
const digestMs = 10 * 60_000;

/** What one member told. */
export type ComparedMember = {
  readonly id: string;
  readonly name: string;
  /** Where it was asked; empty: nowhere. */
  readonly endpoint: string;
  /** In hex; empty: it did not tell. */
  readonly sha256: string;
  /** `unknown`: it did not tell, or no majority agrees. */
  readonly verdict: "same" | "differs" | "unknown";
  /** Why it did not tell; empty if it did. */
  readonly problem: string;
};

/** What all members told. */
export type StateComparison = {
  readonly revision: number;
  /** By name. */
  readonly members: readonly ComparedMember[];
};

type Answering = {
  readonly endpoint: string;
  readonly id: bigint;
  readonly revision: number;
  /** Whether a majority has just confirmed that it is up to date. */
  readonly isCurrent: boolean;
};
type Told = Pick<ComparedMember, "id" | "name" | "endpoint" | "sha256" | "problem">;

/** Asks every member of the cluster, at the endpoints that were given or else at those that it publishes. */
export async function compareStates(context: CommandContext): Promise<StateComparison> {
  const given = await askEach(context, context.settings.endpoints, currentRevision);
  const door = given.find(({ error }) => error === null);
  if (door === undefined)
    throw new CommandFailure(clientExitCode.failure, `no member answers: ${messageOf(given[0]?.error)}`);
  const connection = await context.connectTo([door.endpoint]);
  const { members } = await connection.call(clusterService.methods.memberList, MemberListRequest.create());
  const known = new Map(given.flatMap(({ value }) => (value === null ? [] : [[value.id, value] as const])));
  const others = members.filter(({ id }) => !known.has(id)).flatMap(({ clientURLs }) => clientURLs);
  const found = await askEach(context, others, currentRevision);
  for (const { value } of found) if (value !== null && !known.has(value.id)) known.set(value.id, value);
  const stranger = given.find(({ value }) => value !== null && !members.some(({ id }) => id === value.id));
  if (stranger !== undefined) {
    const text = `${stranger.endpoint} is not a member of the cluster at ${door.endpoint}: give endpoints of one cluster`;
    throw new CommandFailure(clientExitCode.failure, text);
  }
  // At the revision of a member that is far behind, all would look the same.
  const answering = [...known.values()];
  const current = answering.filter(({ isCurrent }) => isCurrent);
  const revision = Math.min(...(current.length > 0 ? current : answering).map((member) => member.revision));
  const told = await Promise.all(
    members.map(async ({ id, name, clientURLs }): Promise<Told> => {
      const member = { id: hex(id), name, endpoint: known.get(id)?.endpoint ?? "", sha256: "" };
      if (member.endpoint !== "")
        return { ...member, ...(await digestOf(context, member.endpoint, revision)) };
      const attempt = found.find(({ endpoint }) => clientURLs.includes(endpoint));
      const problem =
        name === "" ? "it was never started" : messageOf(attempt?.error ?? "it publishes no address");
      return { ...member, problem };
    }),
  );
  return { revision, members: judge(told).toSorted((one, other) => (one.name < other.name ? -1 : 1)) };
}

/** A member that has just confirmed its data with a majority is not far behind; without one it tells what it has. */
async function currentRevision(connection: Connection, endpoint: string): Promise<Answering> {
  const request = RangeRequest.create({ key: bytesOf("health"), countOnly: true });
  const isCurrent = await connection.call(kvService.methods.range, request, { timeoutMs: 2000 }).then(
    () => true,
    () => false,
  );
  const { header } = await connection.call(maintenanceService.methods.status, StatusRequest.create());
  return { endpoint, id: header?.memberId ?? 0n, revision: header?.revision ?? 0, isCurrent };
}

async function digestOf(
  context: CommandContext,
  endpoint: string,
  revision: number,
): Promise<{ readonly sha256: string; readonly problem: string }> {
  try {
    const page = await context.fetch(endpoint, `/state/sha256?revision=${revision}`, digestMs);
    const { sha256 } = JSON.parse(Buffer.from(page).toString()) as { readonly sha256: string };
    return { sha256, problem: "" };
  } catch (error) {
    return { sha256: "", problem: messageOf(error) };
  }
}

/** Those who differ from a majority are wrong; where no majority agrees, nobody can be called right. */
export function judge(told: readonly Told[]): ComparedMember[] {
  const counts = new Map<string, number>();
  for (const { sha256 } of told) if (sha256 !== "") counts.set(sha256, (counts.get(sha256) ?? 0) + 1);
  const [most = "", count = 0] = [...counts].toSorted((one, other) => other[1] - one[1])[0] ?? [];
  const isDecided = counts.size === 1 || count > told.length / 2;
  return told.map((member) => {
    const isKnown = member.sha256 !== "" && isDecided;
    return { ...member, verdict: !isKnown ? "unknown" : member.sha256 === most ? "same" : "differs" };
  });
}
