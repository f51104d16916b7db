/**
 * The dashboard's data about this member, which needs no other member.
 */

import type { Member } from "@quorate/member";
import type { ServerCore } from "@quorate/server";
import { heavyClients, resourceLimits, serverVersion } from "@quorate/server";
import type { ConfigurationView, LinkView, MemberView } from "../view.ts";
import { idText, type MemberHistory } from "./member-history.ts";

/** Sorts `m10` after `m9`. */
export const byName = {
  compare(one: string, other: string): number {
    collator ??= new Intl.Collator("en", { numeric: true });
    return collator.compare(one, other);
  },
};
/** Made on first use, which takes 10 ms. */
let collator: Intl.Collator | undefined;

/** Returns this member's current state for the dashboard. */
export function ownView(core: ServerCore, history: MemberHistory): MemberView {
  const { storeMember, archive } = core;
  const { member, store } = storeMember;
  const { role, term, commit, applied, isIsolated, isDiskStalled, hasLostQuorum } = member.status();
  const { dbSizeBytes, dbInUseBytes, revision, leases, watches, isLearner, lead } = storeMember.status();
  return {
    id: idText(member.id),
    name: member.name,
    version: serverVersion,
    nowMs: core.wallNow(),
    upMs: Math.round(history.uptimeMs),
    role,
    lead: idText(lead),
    leadMs: history.leadMs,
    lost: history.lostLeader,
    term,
    commit,
    applied,
    revision,
    isLearner,
    isIsolated,
    isDiskStalled,
    hasLostQuorum,
    dbBytes: dbSizeBytes,
    dbInUseBytes,
    keys: store.figures().keys,
    leases,
    watches,
    ...history.latest(),
    links: linksOf(member),
    limits: resourceLimits(core, history.measuresProcess),
    clients: core.budget === null ? [] : heavyClients(core.budget),
    ...(archive !== null && {
      archive: {
        name: archive.name,
        isEncrypted: archive.isEncrypted,
        revision: archive.revision,
        lagMs: archive.lagMs,
        lagLimitMs: archive.limits.lagMs,
        leaseMs: archive.leaseMs,
        problem: archive.problem,
      },
    }),
  };
}

/** Every configuration that was in force, the last one first. */
export function configurations(member: Pick<Member<unknown>, "history">): readonly ConfigurationView[] {
  return member
    .history()
    .map(({ version, index, term, config, members, by, proposedAtMs }) => ({
      version,
      index,
      term,
      atMs: proposedAtMs,
      by,
      members: members
        .map(({ id, name }) => ({ id: idText(id), name, isVoter: config.voters.includes(id) }))
        .sort((one, other) => byName.compare(one.name, other.name)),
    }))
    .toReversed();
}

function linksOf(member: Member<unknown>): readonly LinkView[] {
  const links = new Map(member.links().map((link) => [link.id, link]));
  const { peers, lastIndex } = member.status();
  return peers.flatMap(({ id, health, isHealthy, match, trouble, clockOffsetMs, isClockOff }) => {
    if (health === "self" || member.hasDeparted(id)) return [];
    const link = links.get(id);
    return [
      {
        to: idText(id),
        isConnected: link?.connected ?? false,
        roundTripMs: link?.roundTripMs ?? null,
        heardAgoMs: link?.spokeAgoMs ?? null,
        answeredAgoMs: link?.answeredAgoMs ?? null,
        clockOffMs: isClockOff ? clockOffsetMs : null,
        lag: match === null ? null : lastIndex - match,
        ...(match === null || isHealthy ? {} : { isUnhealthy: true as const }),
        trouble,
      },
    ];
  });
}
