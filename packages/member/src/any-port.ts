/**
 * Peer port 0, for which the system chooses a free port. It works where no other member depends on a fixed address: for the only
 * member of a static cluster, and for members that join by name.
 */

import { definiteError, MemberError } from "@quorate/foundation/member-error";
import { isAddress, isAnyPort } from "@quorate/transport";
import type { Member } from "./member.ts";

/** How long a restarted member waits for a leader before it trusts its own log. */
const leaderWaitMs = 1000;

/** The addresses of a member that is about to listen, and what it knows of the others. */
export type PortUse = {
  readonly listen: string;
  readonly advertised: readonly string[];
  /** The names of the other members in a static list. */
  readonly others: readonly string[];
  readonly namesToJoin: readonly string[];
};

/** @throws MemberError `invalid` if `listen` has port 0 where that cannot work */
export function checkAnyPort({ listen, advertised, others, namesToJoin }: PortUse): void {
  if (!isAnyPort(listen)) return;
  const reject = (reason: string): never => {
    throw definiteError("invalid", `cannot listen for peers on ${listen}, which is any free port: ${reason}`);
  };
  if (others.length > 0)
    reject(`the other members (${others.join(", ")}) could not know it. Give every member a fixed port`);
  const fixed = advertised.find((address) => !isAnyPort(address));
  if (fixed !== undefined)
    reject(`peers would connect to ${fixed}. Advertise port 0 too, or listen on a fixed port`);
  const portless = namesToJoin.find((name) => !isAddress(name) && !name.startsWith("_"));
  if (portless !== undefined)
    reject(`"${portless}" in join has no port, and would use this member's. Write ${portless}:PORT`);
}

/**
 * Records the port that a static member was given at this start in its member list. Stops `owner` on failure.
 * @throws MemberError `invalid` if the cluster has other members, which still use the former port
 * @internal
 */
export async function recordChosenPort(
  member: Member<unknown>,
  owner: { stop(): Promise<void> } = member,
): Promise<void> {
  const { id, addresses } = member;
  const isRecorded = (): boolean =>
    member.members().some((one) => one.id === id && one.addresses.join() === addresses.join());
  if (!member.needsPortRecorded || isRecorded()) return;
  const hasLeader = await Promise.race([member.ready({ quorumWaitMs: leaderWaitMs }), member.failed]);
  const members = member.members();
  if (members.length > 1) {
    await owner.stop();
    const known = members.find((one) => one.id === id)?.addresses.join(", ");
    throw definiteError(
      "invalid",
      `cannot listen for peers on port 0: this cluster has ${members.length} members, and the others connect to ${known}. Listen on that address`,
    );
  }
  if (hasLeader !== true) return;
  await member.updateMember({ id, addresses }).catch((error: unknown) => {
    // Nobody dials a sole member, so it can run with an outdated entry.
    if (!(error instanceof MemberError)) throw error;
  });
}
