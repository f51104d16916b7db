/**
 * Which members a cluster without a quorum is waiting for.
 */

import { majoritySize } from "@quorate/raft";
import type { Engine } from "../loop/engine.ts";
import { settingName } from "../terms.ts";
import type { MemberStatusResponse, Shortage } from "./messages.ts";

/** Null unless this member has lost its quorum, and too few of the voters that it knows respond. */
export function findShortage({ id: self, node, conditions, replica }: Engine): Shortage | null {
  if (!conditions.hasLostQuorum) return null;
  for (const voters of [node.config.voters, node.config.votersOutgoing]) {
    const silent = replica.roster
      .list()
      .filter(({ id }) => voters.includes(id) && id !== self && conditions.health(id) !== "alive");
    const needed = majoritySize(voters.length) - (voters.length - silent.length);
    if (silent.length === 0 || needed <= 0) continue;
    const names = silent.map(
      ({ name, placement }) => name || `the former ${placement?.formerName ?? "member"}`,
    );
    const withDisks = silent.filter(({ placement }) => placement?.isTemporary !== true);
    const keepers = replica.roster.list().filter(({ placement }) => placement?.isTemporary !== true);
    const withDisk = (keepers.find(({ id }) => id === self) ?? keepers[0])?.name ?? "";
    return { needed, names: names.toSorted(), areTemporary: withDisks.length < needed, withDisk };
  }
  return null;
}

/**
 * The shortage according to the member with the highest commit index that reports one. It is null if these members disprove it: one of
 * them has a leader, or enough of them are the voters that seem silent, as while they check their identity.
 */
export function latestShortage(
  members: readonly Pick<MemberStatusResponse, "commit" | "shortage" | "hasLeader" | "name" | "claim">[],
): Shortage | null {
  const byCommit = members.toSorted((one, other) => (other.commit ?? 0) - (one.commit ?? 0));
  const shortage = byCommit.find((one) => one.shortage)?.shortage;
  if (!shortage || members.some(({ hasLeader }) => hasLeader)) return null;
  const starting = new Set(members.filter(({ claim }) => claim === "pending").map(({ name }) => name));
  const names = shortage.names.filter((name) => !starting.has(name));
  const needed = shortage.needed - (shortage.names.length - names.length);
  return needed > 0 ? { ...shortage, needed, names } : null;
}

export function describeShortage(
  { needed, names, areTemporary, withDisk, outlook }: Shortage,
  recovers = false,
): string {
  const who = needed === names.length ? names.join(" and ") : `${needed} of ${names.join(", ")}`;
  // A forced cluster would get no lease on the archive.
  if (recovers)
    return `the cluster has no quorum, and needs ${who}. Without them it recovers by itself, after twice the archive's outage limit`;
  const restart =
    withDisk === ""
      ? "stop all replicas and then start them, with an empty store: delete their quorate-replica-* directories first"
      : `${adviseForce(withDisk)}, which continues from its data`;
  const remedy = areTemporary
    ? `${outlook ?? "A temporary replica returns only if it restarts with its temporary directory"}. Failing that, and unless they are only cut off, ${restart}`
    : `Start what is missing with its data. If it is running, the cluster may be serving without this member: repair the network. Only if its data are lost, ${adviseForce("one survivor")}`;
  return `the cluster has no quorum, and needs ${who}. ${remedy}`;
}

export function adviseForce(member: string): string {
  return `stop the other members, and restart ${member} once with ${settingName("--force-new-cluster")}`;
}
