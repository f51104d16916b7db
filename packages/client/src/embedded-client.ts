/**
 * A client of a member in the same process. It does not load the gRPC library. Not published.
 */

import type { Observer } from "@quorate/coordination/coordinator";
import type { ProcessLinks } from "@quorate/coordination/process-links";
import { type Channel, ChannelConnection } from "@quorate/etcd-client/channel";
import type { Settings } from "@quorate/etcd-client/settings";
import { Client, type ClientHooks } from "./client.ts";
import { type ClientOptions, resolveClientSettings } from "./client-options.ts";

/** Creates a client whose calls go over `channel`, which is open. `describeOutage` returns why the cluster is unavailable, or an empty text. Throws ClientError `invalid`. */
export function createEmbeddedClient(
  channel: Channel,
  options: Omit<ClientOptions, "endpoints">,
  describeOutage: () => string,
  {
    hooks,
    ...inner
  }: Pick<Settings, "sparesIterators" | "nextLeaseId"> & { readonly hooks?: ClientHooks } = {},
): Client {
  const settings = resolveClientSettings(
    { ...options, endpoints: ["http://embedded"] },
    (_, { clock }) =>
      new ChannelConnection("the embedded member", {
        clock,
        describeOutage,
        openChannel(listener) {
          // Not queueMicrotask, which fake timers replace.
          void Promise.resolve().then(() => listener.onReady());
          return channel;
        },
      }),
  );
  return new Client(Object.assign(settings, inner, { isEmbedded: true }), hooks);
}

/** Creates a client that makes the calls of an embedded one on the connections of `dial`, for simulation. Throws ClientError `invalid`. */
export function createClientAsEmbedded(
  options: ClientOptions,
  nextLeaseId: NonNullable<Settings["nextLeaseId"]>,
): Client {
  const settings = resolveClientSettings(options, () => {
    throw new RangeError("this client needs the option dial");
  });
  return new Client(Object.assign(settings, { nextLeaseId, isEmbedded: true }));
}

/** Closes a client whose member has failed. All that it holds counts as lost, and no hook is called. */
export function abortClient(client: Client, cause: Error): void {
  Client.abort(client, cause);
}

/** Reports the client's background work. */
export function observe(client: Client, observer: Observer): void {
  Client.observe(client, observer);
}

/** Lets the client's shards call those of other processes. Call it before the first `shards`. */
export function linkProcesses(client: Client, links: ProcessLinks): void {
  Client.coordinatorOf(client).links = links;
}

/** Lowers the number of scheduled runs that start at once, for simulation. */
export function limitRuns(client: Client, runsMax: number): void {
  Client.coordinatorOf(client).runsMax = runsMax;
}

/** Lowers the number of keys from which a local copy counts as large, for simulation. */
export function limitSmallCopies(client: Client, largeCopyKeysMin: number): void {
  Client.coordinatorOf(client).largeCopyKeysMin = largeCopyKeysMin;
}

/** Whether a callback still runs under a hold, as after a `stopTimeoutMs`. */
export function hasRunningWork(client: Client): boolean {
  return Client.hasRunningWork(client);
}

/** What a member knows of the validity of its clients' holds. */
export type HoldNotice = {
  /** The cluster has skipped revisions: tokens below this one were issued before that, and outside resources may reject them. */
  readonly tokenFloor?: number;
  /** The cluster has given way to another one, so its leases are void. */
  readonly hasYielded?: boolean;
  /** Another cluster may be about to take its place. */
  readonly hasLapsed?: boolean;
  /** How the store has begun, in milliseconds since 1970. */
  readonly origin?: { readonly kind: "empty" | "survivor"; readonly atMs: number } | undefined;
  /** When temporary replicas have resumed after a full stop, in the same unit. Another cluster may have run slots in between. */
  readonly resumedAtMs?: number | undefined;
};

/** Ends the holds that the notice makes invalid. */
export function applyHoldNotice(
  client: Client,
  { tokenFloor, hasYielded, hasLapsed, origin, resumedAtMs }: HoldNotice = {},
): void {
  if (hasYielded === true) Client.loseLeases(client, "its cluster has given way to another one");
  if (hasLapsed === true)
    Client.loseLeases(client, "this replica is cut off, and the others may continue without it");
  if (origin !== undefined) Client.noteOrigin(client, origin.atMs, origin.kind === "survivor");
  if (resumedAtMs !== undefined) Client.noteGap(client, resumedAtMs);
  if (tokenFloor !== undefined) Client.noteTokenFloor(client, tokenFloor);
}

export { isFailure } from "@quorate/coordination/schedule-rules";
export type { LeaseKind } from "@quorate/etcd-client/settings";
export type { ClientHooks };
