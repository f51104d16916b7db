/**
 * Replaces a member, dead or alive, without ever reducing the number of voters.
 *
 * The progress is kept in the cluster's membership: each poll reads the members and takes the next step. A replacement can
 * therefore be interrupted and resumed at any time, from any machine.
 */

import { clusterService, MemberAddRequest, MemberListRequest, MemberRemoveRequest } from "@quorate/etcd-api";
import { accessOf, type ClusterAccess, type ClusterTarget, withConnection } from "../cluster-access.ts";
import { abortable, type OperationOptions, type RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { type HostOption, hostOf } from "../operation-host.ts";
import { messageOf } from "../text.ts";
import {
  type ClusterNode,
  nameOf,
  type OperatorAccess,
  readNodes,
  rejectionIn,
  requestOperator,
} from "./operator-requests.ts";

/** A learner that has been added and must now be started. IDs are in hex. */
export type AddedLearner = {
  readonly id: string;
  readonly name: string;
  /** All members, including the learner. */
  readonly members: readonly ClusterNode[];
  readonly clusterId: string;
};

/** Options of {@link replaceMember}. */
export type ReplaceOptions = Pick<OperationOptions, "signal"> &
  HostOption & {
    /** The name or hex ID of the member to replace. */
    readonly old: string;
    /** The name of the new member. */
    readonly name: string;
    /** The peer URLs of the new member, as `http://host:port`. */
    readonly peerUrls: readonly string[];
    /** Called with a line of text whenever the status changes. */
    readonly onStatus?: (line: string) => void;
    /** Called once if the new member is not running yet. Start it; the replacement waits. */
    readonly onLearnerAdded?: (learner: AddedLearner) => void;
  };

/** The new member, and the member that it replaced. */
export type ReplaceResult = Pick<ClusterNode, "id" | "name" | "role"> & {
  /** Null if the replacement was already complete, so that nothing changed. */
  readonly replaced: ClusterNode | null;
};

const pollIntervalMs = 500;
const confirmMs = 2000;
const leaderlessStatus = "there is no leader; waiting";
/** Consecutive failed polls that are tolerated, enough for an election or a restart. */
const failuresMax = 60;
/** Rejections that can go away without intervention. An endpoint with an outdated list does not find the learner. */
const transientCodes: ReadonlySet<string> = new Set([
  "learner-not-ready",
  "member-not-found",
  "change-pending",
  "no-leader",
  "timeout",
]);

/**
 * Adds the new member as a learner, waits until it has started and caught up, and swaps the two members in one configuration
 * change. It waits without a time limit, so pass a `signal`. Calling it again with the same options resumes the replacement.
 * @throws OperationError `aborted`, `rejected`, `already-voter`, `only-learner`, `same-peer-urls`, `invalid-argument`, `failed`;
 * ClientError
 */
export function replaceMember(cluster: ClusterTarget, options: ReplaceOptions): Promise<ReplaceResult> {
  const { old, name, peerUrls } = options;
  return abortable(options, `interrupted while ${name} was waiting to replace ${old}`, async () => {
    if (name === "" || peerUrls.length === 0)
      throw new OperationError("invalid-argument", "the new member needs a name and at least one peer URL");
    const access = accessOf(cluster);
    return withConnection(access, access.endpoints, (client) =>
      new Replacement(access, client, options).run(),
    );
  });
}

/** One run of a replacement. */
class Replacement {
  private readonly access: ClusterAccess;
  private readonly client: RpcClient;
  private readonly options: ReplaceOptions;
  /** The endpoint that last had a leader comes first. */
  private endpoints: readonly string[];
  private lastStatus = "";
  private hasAnnounced = false;
  private failures = 0;
  private hasAdded = false;
  /** Polls in which the endpoint still listed a removed member, or did not list the added learner yet. */
  private lagging = 0;
  /** The old member, once this run has seen the new one as a learner beside it. */
  private replaced: ClusterNode | null = null;

  constructor(access: ClusterAccess, client: RpcClient, options: ReplaceOptions) {
    this.access = access;
    this.endpoints = access.endpoints;
    this.client = client;
    this.options = options;
  }

  async run(): Promise<ReplaceResult> {
    const { signal } = this.options;
    for (;;) {
      const result = await this.step();
      if (result !== null) return result;
      await hostOf(this.options).sleep(pollIntervalMs, signal);
    }
  }

  /** Takes the next step. Returns null while steps remain. */
  private async step(): Promise<ReplaceResult | null> {
    let nodes: readonly ClusterNode[];
    try {
      nodes = await this.readMembers();
    } catch (error) {
      if (rejectionIn(error) !== null || ++this.failures > failuresMax || this.lastStatus === "") throw error;
      this.report("no member responds; waiting");
      return null;
    }
    this.failures = 0;
    const { old: wanted, name, peerUrls, signal } = this.options;
    signal?.throwIfAborted();
    const old = nodes.find((node) => isCalled(node, wanted));
    const holders = nodes.filter((node) => addressesOf(node.peerURLs).some(isAmong(peerUrls)));
    if (this.lastStatus === "" && (await this.includesRemoved(holders)) && ++this.lagging <= failuresMax)
      return null;
    if (old !== undefined && holders.includes(old)) throw ownUrls(old, name);
    const stranger = holders.find((node) => !this.isNewMember(node));
    if (stranger !== undefined) throw takenUrls(stranger, name);
    const [fresh] = holders;
    if (fresh === undefined) {
      // An endpoint without a leader may never have learned of the learner.
      if (this.lastStatus !== "" && !hasLeader(nodes)) {
        this.report(leaderlessStatus);
        return null;
      }
      if (this.replaced !== null) throw learnerRemoved(name);
      if (old === undefined) throw unknownMember(wanted, nodes);
      await this.add(old, nodes);
      return null;
    }
    if (fresh.role === "learner") {
      // The swap took effect, but its response was lost, or a concurrent run made it.
      if (old === undefined && this.replaced?.role === "learner") return this.finish(fresh);
      if (old === undefined) throw onlyLearner(wanted, fresh);
      this.replaced = old;
      if (fresh.behind === null) await this.reportWaiting(fresh, nodes);
      // A learner is replaced by a learner.
      else if (await this.swap(old, fresh))
        return this.finish({ ...fresh, role: old.role === "learner" ? "learner" : "follower" });
      return null;
    }
    if (old === undefined) return this.finish(fresh);
    // A voter that was there before this run is no replacement: removing the old member would only shrink the cluster.
    if (this.replaced === null) throw alreadyVoter(old, fresh);
    await this.remove(old);
    return this.finish(fresh);
  }

  /** Prefers an endpoint that has a leader, because an isolated or partitioned member lists outdated members. */
  private async readMembers(): Promise<readonly ClusterNode[]> {
    const failures: string[] = [];
    let leaderless: readonly ClusterNode[] | undefined;
    for (const endpoint of this.endpoints) {
      try {
        const nodes = await readNodes(this.through([endpoint]));
        leaderless ??= nodes;
        if (!hasLeader(nodes)) continue;
        this.endpoints = [endpoint, ...this.endpoints.filter((other) => other !== endpoint)];
        return nodes;
      } catch (error) {
        if (leaderless === undefined && rejectionIn(error) !== null) throw error;
        failures.push(messageOf(error));
      }
    }
    if (leaderless === undefined) throw new OperationError("failed", failures.join("; "));
    return leaderless;
  }

  private through(endpoints: readonly string[]): OperatorAccess {
    return { endpoints, request: (request) => this.access.request(request) };
  }

  /** An endpoint lists a member until it has applied its removal. False if no quorum can tell. */
  private async includesRemoved(nodes: readonly ClusterNode[]): Promise<boolean> {
    if (nodes.length === 0) return false;
    const request = MemberListRequest.create({ linearizable: true });
    const options = { timeoutMs: confirmMs, signal: this.options.signal };
    const list = await this.client.rpc(clusterService.methods.memberList, request, options).catch(() => null);
    return (
      list !== null && nodes.some((node) => !list.members.some(({ id }) => id === BigInt(`0x${node.id}`)))
    );
  }

  /** Whether it is the requested member: exactly these peer URLs, and this name once it has started. */
  private isNewMember({ name, peerURLs }: ClusterNode): boolean {
    const { options } = this;
    const hasUrls = addressesOf(peerURLs).join() === addressesOf(options.peerUrls).join();
    return hasUrls && (name === "" || name === options.name);
  }

  private async add(old: ClusterNode, nodes: readonly ClusterNode[]): Promise<void> {
    const { name, peerUrls } = this.options;
    if (nodes.some((node) => node.name === name)) {
      const text = `a member named ${name} already exists, with other peer URLs; choose another name`;
      throw new OperationError("failed", text);
    }
    if (this.hasAdded && ++this.lagging <= failuresMax) return;
    const request = MemberAddRequest.create({ peerURLs: [...peerUrls], isLearner: true });
    await this.client.rpc(clusterService.methods.memberAdd, request);
    this.hasAdded = true;
    this.report(`1/4 ${name} was added as a learner; ${nameOf(old)} keeps its vote until it is replaced`);
  }

  private async reportWaiting(fresh: ClusterNode, nodes: readonly ClusterNode[]): Promise<void> {
    const { name } = this.options;
    if (fresh.status === "active" && fresh.name !== "") {
      this.report(
        hasLeader(nodes) ? `3/4 ${nameOf(fresh)} is running, and is receiving a snapshot` : leaderlessStatus,
      );
      return;
    }
    this.report(`2/4 waiting for ${name} to be started`);
    if (this.hasAnnounced) return;
    this.hasAnnounced = true;
    const { header } = await this.client.rpc(clusterService.methods.memberList, MemberListRequest.create());
    const clusterId = (header?.clusterId ?? 0n).toString(16);
    this.options.onLearnerAdded?.({ id: fresh.id, name, members: nodes, clusterId });
  }

  /** True: the swap is committed. False: it is not known to be, and the next poll shows what became of it. */
  private async swap(old: ClusterNode, fresh: ClusterNode): Promise<boolean> {
    const state =
      fresh.status === "unreachable"
        ? "does not respond; waiting"
        : `is catching up: ${fresh.behind} entries behind`;
    this.report(`3/4 ${nameOf(fresh)} ${state}`);
    try {
      await requestOperator(this.through(this.endpoints), `/nodes/${old.id}/replace`, { by: fresh.id });
      return true;
    } catch (error) {
      const rejection = rejectionIn(error);
      if (rejection !== null && !transientCodes.has(rejection.code)) throw error;
      if (!(error instanceof OperationError) || ++this.failures > failuresMax) throw error;
      return false;
    }
  }

  /** Needed when an operator has promoted the new member separately. */
  private async remove(old: ClusterNode): Promise<void> {
    const request = MemberRemoveRequest.create({ id: BigInt(`0x${old.id}`) });
    await this.client.rpc(clusterService.methods.memberRemove, request).catch((error: unknown) => {
      // A concurrent run removed it first.
      if (!messageOf(error).includes("member not found")) throw error;
    });
  }

  private finish({ id, name, role }: ClusterNode): ReplaceResult {
    const { replaced } = this;
    if (replaced !== null) this.report(`4/4 ${nameOf(replaced)} was removed`);
    return { id, name, role, replaced };
  }

  /** Reports a status unless it repeats the previous one. */
  private report(line: string): void {
    if (line === this.lastStatus) return;
    this.lastStatus = line;
    this.options.onStatus?.(line);
  }
}

/** A learner that is cut off still lists its last leader, as unreachable. */
function hasLeader(nodes: readonly ClusterNode[]): boolean {
  return nodes.some(({ role, status }) => role === "leader" && status === "active");
}

function isCalled({ id, name }: ClusterNode, wanted: string): boolean {
  return (name !== "" && name === wanted) || id === wanted.toLowerCase().replace(/^(0x)?0*/, "");
}

/** `host:port` of each, sorted. The scheme is the cluster's, whichever was typed. */
function addressesOf(urls: readonly string[]): readonly string[] {
  return [...new Set(urls.map((url) => url.replace(/^https?:\/\//, "").toLowerCase()))].toSorted();
}

function isAmong(urls: readonly string[]): (address: string) => boolean {
  return (address) => addressesOf(urls).includes(address);
}

function takenUrls(holder: ClusterNode, name: string): OperationError {
  return new OperationError(
    "failed",
    `Peer URLs already exist: ${nameOf(holder)} has ${holder.peerURLs.join(",")}, so ${name} needs others. No member was removed`,
  );
}

function alreadyVoter(old: ClusterNode, fresh: ClusterNode): OperationError {
  const text = `${nameOf(fresh)} is already a voting member at these peer URLs, so ${nameOf(old)} was not removed`;
  return new OperationError("already-voter", text, { data: { oldId: old.id } });
}

function onlyLearner(wanted: string, fresh: ClusterNode): OperationError {
  const text = `there is no member ${wanted}, and ${nameOf(fresh)} is still a learner. If ${wanted} was a learner too, the replacement is complete`;
  return new OperationError("only-learner", text, { data: { learnerId: fresh.id } });
}

function learnerRemoved(name: string): OperationError {
  return new OperationError(
    "failed",
    `the learner ${name} was removed while this command waited for it; no member was replaced`,
  );
}

function ownUrls(old: ClusterNode, name: string): OperationError {
  const text = `these are the peer URLs of ${nameOf(old)} itself, and both members run during the replacement: give ${name} a port of its own`;
  return new OperationError("same-peer-urls", text, {
    data: { oldId: old.id, name, peerUrls: old.peerURLs.join(",") },
  });
}

function unknownMember(wanted: string, nodes: readonly ClusterNode[]): OperationError {
  return new OperationError(
    "failed",
    `there is no member ${wanted}, and no member has these peer URLs; the members are ${nodes.map(nameOf).join(", ")}`,
  );
}
