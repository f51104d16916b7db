/**
 * Cluster membership.
 */

import {
  clusterService,
  type Member,
  MemberAddRequest,
  MemberListRequest,
  MemberPromoteRequest,
  MemberRemoveRequest,
  MemberUpdateRequest,
} from "@quorate/etcd-api";
import { rule } from "../arguments.ts";
import { type Caller, type CallOptions, callRules } from "../calls/caller.ts";
import { ClientError } from "../client-error.ts";

const { methods } = clusterService;
const listRules = { ...callRules, isLinearizable: rule.flag };
const addRules = { ...callRules, isLearner: rule.flag };

/** Lists and changes the members. All methods throw ClientError. */
export class Cluster {
  private readonly caller: Caller;

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /** Lists all members. With `isLinearizable` (default true) the list is confirmed by a quorum. */
  async members(
    options: CallOptions & { readonly isLinearizable?: boolean } = {},
  ): Promise<readonly Member[]> {
    const request = MemberListRequest.create({ linearizable: options.isLinearizable ?? true });
    return (await this.caller.checked(methods.memberList, request, options, listRules)).members;
  }

  /** Adds a member that is yet to be started. A learner has no vote until it is promoted. */
  async add(
    peerURLs: readonly string[],
    options: CallOptions & { readonly isLearner?: boolean } = {},
  ): Promise<Member> {
    rule.texts("the peer URLs", peerURLs);
    const request = MemberAddRequest.create({ peerURLs, isLearner: options.isLearner ?? false });
    const { member } = await this.caller.checked(methods.memberAdd, request, options, addRules);
    if (member === null)
      throw new ClientError("internal", "the response contains no member", { outcome: "unknown" });
    return member;
  }

  /** Removes a member permanently. Its ID is never reused. */
  async remove(id: bigint, options: CallOptions = {}): Promise<void> {
    await this.caller.checked(methods.memberRemove, MemberRemoveRequest.create({ id }), options);
  }

  /** Changes a member's peer URLs. */
  async update(id: bigint, peerURLs: readonly string[], options: CallOptions = {}): Promise<void> {
    rule.texts("the peer URLs", peerURLs);
    await this.caller.checked(methods.memberUpdate, MemberUpdateRequest.create({ id, peerURLs }), options);
  }

  /** Promotes a learner that has caught up to a voter. */
  async promote(id: bigint, options: CallOptions = {}): Promise<void> {
    await this.caller.checked(methods.memberPromote, MemberPromoteRequest.create({ id }), options);
  }
}
