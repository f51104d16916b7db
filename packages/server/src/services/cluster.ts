/**
 * etcdserverpb.Cluster. Its response headers carry no revision.
 *
 * A member that is added as a voter stays a learner, outside the quorum, until it has caught up and the leader
 * promotes it. Member lists show it as a voter from the start, as the client requested.
 */

import type * as etcd from "@quorate/etcd-api";
import { clusterService } from "@quorate/etcd-api";
import { preconditionsHeader } from "@quorate/foundation";
import { type ChangeOptions, type MemberInfo, newMemberId } from "@quorate/member";
import type { CallContext, Router } from "@quorate/rpc";
import { etcdError } from "../protocol/error-table.ts";
import type { ServerCore } from "./core.ts";
import { admitPreconditions } from "./precondition-header.ts";
import { requesterOf } from "./requester.ts";

const peerUrl = /^https?:\/\/((?:\[[0-9a-fA-F:.]+\]|[^\s:/?#@[\]]+):(\d{1,5}))$/;
const portMax = 65_535;

/** Registers the service. */
export function registerCluster(router: Router, core: ServerCore): void {
  const { methods } = clusterService;
  router.unary(methods.memberAdd, async (request, context) => {
    const { clusterToken, learnersMax } = core.settings;
    const addresses = addressesOf(request.peerURLs);
    const id = newMemberId(clusterToken, addresses, core.random.below(2 ** 31));
    await core.storeMember.member.addMember(
      { id, addresses },
      {
        ...(await changeOptions(core, context)),
        ...(request.isLearner ? { as: "learner", learnersMax } : { as: "voter-later" }),
      },
    );
    const members = await membersAfter(core, context, (all) => all.some((member) => member.id === id));
    const wireId = BigInt(id);
    const member = members.find((candidate) => candidate.id === wireId) ?? {
      id: wireId,
      name: "",
      peerURLs: addresses.map((address) => peerUrlOf(address, core.settings.peerTls !== null)),
      clientURLs: [],
      isLearner: request.isLearner,
    };
    return { header: core.header(0), member, members };
  });

  router.unary(methods.memberRemove, async (request, context) => {
    const id = numberOf(request.id);
    await core.storeMember.member.removeMember(id, await changeOptions(core, context));
    const members = await membersAfter(core, context, (all) => all.every((member) => member.id !== id));
    // A member that removed itself may never receive the confirmation.
    return { header: core.header(0), members: members.filter((member) => member.id !== request.id) };
  });

  router.unary(methods.memberUpdate, async (request, context) => {
    const id = numberOf(request.id);
    const addresses = addressesOf(request.peerURLs);
    await core.storeMember.member.updateMember({ id, addresses }, await changeOptions(core, context));
    const isUpdated = (member: MemberInfo): boolean =>
      member.id === id && member.addresses.join() === addresses.join();
    const members = await membersAfter(core, context, (all) => all.some(isUpdated));
    return { header: core.header(0), members };
  });

  router.unary(methods.memberPromote, async (request, context) => {
    const id = numberOf(request.id);
    const { member } = core.storeMember;
    const find = (): MemberInfo | undefined => member.members().find((one) => one.id === id);
    if (find() === undefined) await core.storeMember.confirm(core.callOptions(context));
    // To etcd's clients, a member that was added as a voter is one already.
    if (find()?.awaitsVote === true) throw etcdError("memberNotLearner");
    await member.promoteMember(id, await changeOptions(core, context));
    const isVoter = (): boolean => member.status().config.voters.includes(id);
    return { header: core.header(0), members: await membersAfter(core, context, isVoter) };
  });

  router.unary(methods.memberList, async (request, context) => {
    if (request.linearizable) await core.storeMember.confirm(core.callOptions(context));
    return { header: core.header(0), members: membersOf(core) };
  });
}

async function changeOptions(core: ServerCore, context: CallContext): Promise<ChangeOptions> {
  const { timeoutMs } = core.callOptions(context);
  const header = context.metadata(preconditionsHeader);
  const preconditions =
    header === null ? undefined : await admitPreconditions(core.storeMember.member, header);
  return { by: requesterOf(context), timeoutMs: timeoutMs ?? core.requestTimeoutMs, preconditions };
}

/** Converts a member ID to a number. An ID that is too large matches no member. */
function numberOf(id: bigint): number {
  if (id > BigInt(Number.MAX_SAFE_INTEGER)) throw etcdError("memberNotFound");
  return Number(id);
}

/** Returns the members after a change that the leader has applied is also applied here. */
async function membersAfter(
  core: ServerCore,
  context: CallContext,
  isApplied: (members: readonly MemberInfo[]) => boolean,
): Promise<readonly etcd.Member[]> {
  if (!isApplied(core.storeMember.member.members())) {
    // The change has taken effect, so neither a failed confirmation nor a token that was revoked since may become an error.
    const timeoutMs = Math.min(context.timeoutMs ?? core.requestTimeoutMs, core.requestTimeoutMs);
    await core.storeMember.confirm({ timeoutMs }).catch(() => undefined);
  }
  return membersOf(core);
}

/** The members by rising ID, as etcd lists them. */
function membersOf(core: ServerCore): readonly etcd.Member[] {
  const { member } = core.storeMember;
  const { learners } = member.status().config;
  const isTls = core.settings.peerTls !== null;
  return member.members().map(({ id, name, addresses, clientUrls, awaitsVote }) => ({
    id: BigInt(id),
    name,
    peerURLs: addresses.map((address) => peerUrlOf(address, isTls)),
    clientURLs: clientUrls,
    isLearner: learners.includes(id) && !awaitsVote,
  }));
}

/**
 * Converts peer URLs to sorted `host:port` addresses. The scheme is dropped, because the settings enable TLS for all
 * peer links or none.
 * @throws RpcError `given member URLs are invalid` for an empty list, an unsupported scheme, a missing host or port,
 * or a path
 */
export function addressesOf(urls: readonly string[]): readonly string[] {
  if (urls.length === 0) throw etcdError("invalidMemberUrls");
  const addresses = urls.map((url) => {
    const match = peerUrl.exec(url.trim());
    const port = Number(match?.[2]);
    if (match === null || port === 0 || port > portMax) throw etcdError("invalidMemberUrls");
    return match[1] as string;
  });
  return addresses.sort();
}

/** The URL of an address. */
export function peerUrlOf(address: string, isTls: boolean): string {
  return `${isTls ? "https" : "http"}://${address}`;
}
