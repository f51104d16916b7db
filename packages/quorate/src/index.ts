/**
 * The root export of `quorate`: functions that start a member or a server, or connect to one. Each loads its code on
 * the first call. Everything else has its own subpath: `quorate/client`, `quorate/raft`, `quorate/sim`, ….
 */

import type { Client, ClientOptions } from "@quorate/client";
import type { Server } from "@quorate/daemon";
import type { StartServerSettings } from "@quorate/daemon/embedded";
import type { DiskMember, MachineMember } from "@quorate/machine-member";
import type { StartDiskSettings, StartMachineSettings } from "@quorate/machine-member/node";
import type { Member } from "@quorate/member";
import type { StartSettings } from "@quorate/member/node";
import type { ServerOptions } from "@quorate/server";
import type { StoreMember } from "@quorate/store-member";
import type { StartStoreSettings } from "@quorate/store-member/node";
import type { JoinedCluster, JoinOptions } from "./join/join.ts";

export type {
  Client,
  ClientOptions,
  Counter,
  Hold,
  JobContext,
  Leadership,
  Lock,
  Mutex,
  Permit,
  RateLimiter,
  Schedule,
  ScheduleInfo,
  Semaphore,
  ShardHold,
  Shards,
  SharedMachine,
  SharedMap,
  Singleton,
  StoredJobContext,
} from "@quorate/client";
export type { Server } from "@quorate/daemon";
export { ClientError, type ClientErrorCode } from "@quorate/etcd-client/error";
export { MemberError, type MemberErrorCode } from "@quorate/foundation/member-error";
export {
  type CommandContext,
  defineMachine,
  type Machine,
  type SharedCommandContext,
} from "@quorate/machine/define";
export { type DiskMachine, type DiskMachineSpec, defineDiskMachine } from "@quorate/machine/define-disk";
export type { DiskMember, MachineMember, MachineSession } from "@quorate/machine-member";
export type { StartDiskSettings, StartMachineSettings } from "@quorate/machine-member/node";
export type { Command, Member, SnapshotReader, SnapshotWriter, StateMachine } from "@quorate/member";
export type { StartSettings } from "@quorate/member/node";
export type { ServerOptions, ServerSettings } from "@quorate/server";
export type { StoreMember } from "@quorate/store-member";
export type { StartStoreSettings } from "@quorate/store-member/node";
export type { ClusterStatus, JoinErrorCode, JoinedCluster, JoinOptions, ReplicaStatus } from "./join/join.ts";
export { JoinError } from "./join/protocol/join-error.ts";
export type { StartServerSettings };

/**
 * Makes this process a member of a cluster, and returns a client with singletons, schedules, locks, maps, counters and rate
 * limits. The member runs in a worker thread, and keeps the process alive until you close the client. The promise resolves when the
 * member has the cluster's current data. Unknown options are rejected. After a failed start, nothing is left running.
 * @throws JoinError with a `code` such as `bad-configuration`, `address-in-use`, `data-locked` or `timeout`, or ClientError for an
 * invalid option of the client.
 */
export async function join(options: JoinOptions = {}): Promise<JoinedCluster> {
  const { joinCluster } = await import("./join/join.ts");
  return joinCluster(options);
}

/**
 * Starts a member that replicates a state machine of your own, usually from `defineMachine`; see `startMember` of `quorate/member/node`.
 * @throws MemberError, StorageError, TransportError: nothing is running then
 */
export function startMember<State, Commands>(
  settings: StartMachineSettings<State, Commands>,
): Promise<MachineMember<State, Commands>>;
export function startMember<State, Input, Result>(
  settings: StartDiskSettings<State, Input, Result>,
): Promise<DiskMember<State, Input, Result>>;
export function startMember<Result>(settings: StartSettings<Result>): Promise<Member<Result>>;
export async function startMember(
  settings:
    | StartSettings<unknown>
    | StartMachineSettings<unknown, unknown>
    | StartDiskSettings<unknown, unknown, unknown>,
): Promise<unknown> {
  const member = await import("./start-member.ts");
  return member.startMember(settings as StartSettings<unknown>);
}

/**
 * Starts a member that replicates the store, without a server, for programs that use the store in-process.
 * @throws MemberError, StoreError, StorageError, TransportError: nothing is running then
 */
export async function startStoreMember(settings: StartStoreSettings): Promise<StoreMember> {
  const member = await import("@quorate/store-member/node").catch(explainLoadFailure);
  return member.startStoreMember(settings);
}

/**
 * Starts a server that any etcd client can talk to, as `quorate serve` does. An omitted setting has the default of the
 * corresponding flag: without any settings, one member runs on ports 2379 and 2380 of this machine. `peers` names the
 * members of a cluster. An unknown setting causes a process warning that names the nearest valid one.
 * @throws Error that names the invalid input and the remedy; nothing is running then
 */
export async function startServer(
  settings: StartServerSettings = {},
  options: ServerOptions = {},
): Promise<Server> {
  const daemon = await import("@quorate/daemon/embedded").catch(explainLoadFailure);
  return daemon.startEmbeddedServer(settings, options);
}

/**
 * Returns a connected and authenticated client of a running Quorate or etcd cluster.
 * @throws ClientError `invalid`, `unavailable`, `unauthenticated`
 */
export async function connect(options: ClientOptions): Promise<Client> {
  const client = await import("@quorate/client");
  return client.connect(options);
}

/** The store's native module fails to load from a bundle, with a message that does not say so. */
async function explainLoadFailure(cause: unknown): Promise<never> {
  const problem = (await import("@quorate/foundation/platform-problems")).platformCauseOf(cause);
  if (problem !== null) throw new Error(problem, { cause });
  const remedy = 'If this program is bundled, mark "quorate" as external and install it next to the bundle';
  throw new Error(`the store could not be loaded: ${String(cause)}. ${remedy}`, { cause });
}
