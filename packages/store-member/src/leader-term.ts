/**
 * The term in which this member is the leader, and the confirmation of that leadership.
 */

import type { Member } from "@quorate/member";
import type { Outcome } from "@quorate/store";

/** Whether this member believes that it is the leader in `term`. */
export function leadsIn(member: Member<Outcome>, term: number): boolean {
  return member.isLeader && member.term === term;
}

/** The term in which this member believes that it is the leader, or 0. */
export function leaderTerm(member: Member<Outcome>): number {
  return member.isLeader ? member.term : 0;
}

/**
 * Confirms leadership with a quorum. Resolves with the term if this member was the leader *after* this call, and
 * otherwise with 0. Everything acknowledged before the call is then applied here, unless `awaitsApply` is false.
 * @throws MemberError if no quorum responds in time
 */
export async function confirmLeadership(
  member: Member<Outcome>,
  timeoutMs: number,
  awaitsApply = true,
): Promise<number> {
  const term = leaderTerm(member);
  if (term === 0) return 0;
  await (awaitsApply ? member.read(() => undefined, { timeoutMs }) : member.confirmWithoutApply(timeoutMs));
  // If the term changes, the read is retried at the new leader, and then proves nothing about this member.
  return leadsIn(member, term) ? term : 0;
}
