/**
 * Selects the endpoints of commands that query each one: those given, or all members with `--cluster`.
 */

import { clusterService, MemberListRequest } from "@quorate/etcd-api";
import type { CommandContext } from "../command-context.ts";
import { CommandFailure, clientExitCode } from "../command-failure.ts";
import type { Connection } from "../connection.ts";
import { hasOwnUrl, type ListedUrls } from "../endpoint-choice.ts";

/** The endpoints. `onSkipped` gets each member that has none of its own. Throws if the cluster does not respond, or publishes none. */
export async function selectEndpoints(
  context: CommandContext,
  isCluster: boolean,
  onSkipped?: (member: ListedUrls) => void,
): Promise<readonly string[]> {
  if (!isCluster) return context.endpoints();
  const connection = await context.connect();
  const { members } = await connection.call(clusterService.methods.memberList, MemberListRequest.create());
  const urls = await context.endpointsOf(
    members.map(({ id, name, clientURLs }) => ({ id: id.toString(16), name, clientUrls: clientURLs })),
  );
  const listed = members.map(({ id, name }, at) => ({
    id: id.toString(16),
    name,
    clientUrls: urls[at] ?? [],
  }));
  for (const member of listed.filter((one) => !hasOwnUrl(one, listed))) {
    const { id, name, clientUrls } = member;
    const why =
      clientUrls.length > 0
        ? `has the same client URL as another, and may be skipped; for replicas of join(), run the command where one runs`
        : `${name === "" ? "has not started" : "publishes no client URL"}, and is skipped`;
    context.io.stderr.write(`Warning: member ${name || id} ${why}\n`);
    onSkipped?.(member);
  }
  const endpoints = urls.flat();
  if (endpoints.length > 0) return [...new Set(endpoints)];
  throw new CommandFailure(
    clientExitCode.failure,
    "no member publishes client URLs; name them with --endpoints",
  );
}

/** An endpoint's response or error. */
export type EndpointResult<T> =
  | { readonly endpoint: string; readonly value: T; readonly error: null }
  | { readonly endpoint: string; readonly value: null; readonly error: unknown };

/** Queries all endpoints concurrently, each over its own connection, and returns the results in order. */
export function queryEach<T>(
  context: CommandContext,
  endpoints: readonly string[],
  query: (connection: Connection, endpoint: string) => Promise<T>,
): Promise<EndpointResult<T>[]> {
  return Promise.all(
    endpoints.map(async (endpoint): Promise<EndpointResult<T>> => {
      const connection = await context.connectTo([endpoint]);
      try {
        return { endpoint, value: await query(connection, endpoint), error: null };
      } catch (error) {
        return { endpoint, value: null, error };
      } finally {
        await connection.close();
      }
    }),
  );
}
