/**
 * Maintenance of members and their data. Calls that concern one member select it with the `endpoint` option.
 */

import {
  AlarmAction,
  type AlarmMember,
  AlarmRequest,
  archiveService,
  DefragmentRequest,
  HashKVRequest,
  type HashKVResponse,
  MoveLeaderRequest,
  maintenanceService,
  SnapshotRequest,
  type SnapshotResponse,
  StatusRequest,
  type StatusResponse,
  WaitForArchiveRequest,
} from "@quorate/etcd-api";
import { checkOptions } from "../arguments.ts";
import { type Caller, type CallOptions, callRules } from "../calls/caller.ts";
import { ClientError, toClientError } from "../client-error.ts";

const { methods } = maintenanceService;

/** The status of an endpoint, or the error of the status request. */
export type EndpointStatus =
  | { readonly endpoint: string; readonly status: StatusResponse; readonly error: null }
  | { readonly endpoint: string; readonly status: null; readonly error: ClientError };

/** Maintenance calls on single members. All methods throw ClientError. */
export class Maintenance {
  private readonly caller: Caller;

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /** Reads a member's status. */
  status(options: CallOptions = {}): Promise<StatusResponse> {
    return this.caller.checked(methods.status, StatusRequest.create(), options);
  }

  /** Reads the status of all endpoints in parallel, without retries. Never rejects. */
  statuses(options: Omit<CallOptions, "endpoint"> = {}): Promise<EndpointStatus[]> {
    return Promise.all(
      this.caller.balancer.endpoints.map(async ({ url: endpoint }): Promise<EndpointStatus> => {
        try {
          const status = await this.status({ once: true, ...options, endpoint });
          return { endpoint, status, error: null };
        } catch (error) {
          return { endpoint, status: null, error: toClientError(error) };
        }
      }),
    );
  }

  /**
   * Streams a member's data as a backup. Concatenate the blobs; the last one is a checksum of the others. The stream
   * advances only as fast as it is consumed.
   */
  snapshot(options: CallOptions = {}): AsyncGenerator<SnapshotResponse, void, undefined> {
    checkOptions("snapshot", options, callRules);
    return this.caller.serverStream(methods.snapshot, SnapshotRequest.create(), options);
  }

  /**
   * Returns a member's free space to the file system. The member may not serve requests meanwhile. There is no timeout
   * by default.
   */
  async defragment(options: CallOptions = {}): Promise<void> {
    const timeoutMs = options.timeoutMs ?? Infinity;
    await this.caller.checked(methods.defragment, DefragmentRequest.create(), { ...options, timeoutMs });
  }

  /** Hashes a member's keys up to a revision (0: the latest), for comparison with other members. */
  hashKv(revision = 0, options: CallOptions = {}): Promise<HashKVResponse> {
    return this.caller.checked(methods.hashKV, HashKVRequest.create({ revision }), options);
  }

  /**
   * Resolves when a revision is in the cluster's archive, so that it survives the loss of every disk, and returns the last archived
   * revision. 0 stands for every write that was acknowledged before the call. It fails if a restore has skipped the revision; with 0,
   * it fails once if a restore has skipped a write of this client.
   */
  async waitForArchive(revision = 0, options: CallOptions = {}): Promise<number> {
    const request = WaitForArchiveRequest.create({ revision });
    const { caller } = this;
    const { wait } = archiveService.methods;
    const { writtenRevisions } = caller;
    const written = revision === 0 ? [...writtenRevisions] : [];
    const response = await caller.checked(wait, request, options);
    // A successor of the cluster that acknowledged a write may have responded.
    for (const [term, last] of written) {
      const forget = (): boolean => writtenRevisions.get(term) === last && writtenRevisions.delete(term);
      if (response.revision > last)
        await caller
          .checked(wait, WaitForArchiveRequest.create({ revision: last }), options)
          .catch((error: unknown) => {
            if (toClientError(error).code === "failed-precondition") forget();
            throw error;
          });
      forget();
    }
    return response.revision;
  }

  /** Lists the active alarms. */
  async alarms(options: CallOptions = {}): Promise<readonly AlarmMember[]> {
    const request = AlarmRequest.create({ action: AlarmAction.GET });
    return (await this.caller.checked(methods.alarm, request, options)).alarms;
  }

  /** Disarms one alarm, or all if none is given. Returns the disarmed alarms. */
  async disarm(alarm?: AlarmMember, options: CallOptions = {}): Promise<readonly AlarmMember[]> {
    // A server disarms one alarm at a time: its wildcard value matches no member's alarm.
    const raised = alarm === undefined ? await this.alarms(options) : [alarm];
    const disarmed: AlarmMember[] = [];
    for (const { memberID, alarm: type } of raised) {
      const request = AlarmRequest.create({ action: AlarmAction.DEACTIVATE, memberID, alarm: type });
      disarmed.push(...(await this.caller.checked(methods.alarm, request, options)).alarms);
    }
    return disarmed;
  }

  /**
   * Transfers leadership to another member. Only the leader accepts this call; without `endpoint` the client finds it.
   */
  async moveLeader(memberId: bigint, options: CallOptions = {}): Promise<void> {
    const endpoint = options.endpoint ?? (await this.leaderEndpoint(options));
    const request = MoveLeaderRequest.create({ targetID: memberId });
    await this.caller.checked(methods.moveLeader, request, { ...options, endpoint });
  }

  private async leaderEndpoint({ timeoutMs, signal }: CallOptions): Promise<string> {
    const statuses = await this.statuses({ timeoutMs, signal });
    const leader = statuses.find(
      ({ status }) => status !== null && status.leader === status.header?.memberId,
    );
    if (leader !== undefined) return leader.endpoint;
    const remedy = "list all members in the endpoints";
    throw new ClientError("no-leader", "none of the endpoints is the leader's", { remedy });
  }
}
