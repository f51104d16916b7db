/**
 * The header with which a request states its preconditions: `deadline=TEXT&leader=ID&voters=ID,ID`. Each part is optional.
 * The deadline comes from `/nodes` or `/dashboard/cluster` of any member, and is opaque to clients. Leader 0 means none.
 */

import { preconditionsHeader } from "@quorate/foundation";
import { definiteError, type Instant, type Member, type Preconditions } from "@quorate/member";

/** A deadline for a request that follows at once. */
export function issueDeadline(member: Member<unknown>): string {
  const deadline = member.newDeadline();
  return [deadline.member, deadline.process, Math.floor(deadline.atMs)].map(hexOf).join("-");
}

/**
 * Checks a request's header at this member, and returns what the members that carry the request out must check again.
 * Without a deadline, the time counts from now.
 * @throws MemberError `invalid`, `refused`, `unreachable`
 */
export async function admitPreconditions(member: Member<unknown>, header: string): Promise<Preconditions> {
  const parts = new URLSearchParams(header);
  if ([...parts.keys()].some((name) => !["deadline", "leader", "voters"].includes(name))) throw malformed();
  const [deadline, leader] = [parts.get("deadline"), parts.get("leader")];
  return member.admitAction({
    deadline: deadline === null ? member.newDeadline() : instantOf(deadline),
    lead: leader === null ? undefined : numberOf(leader),
    voters: parts.get("voters")?.split(",").map(numberOf),
  });
}

function instantOf(text: string): Instant {
  const [member, process, atMs, ...rest] = text.split("-").map(numberOf);
  if (member === undefined || process === undefined || atMs === undefined || rest.length > 0)
    throw malformed();
  return { member, process, atMs };
}

function hexOf(value: number): string {
  return value.toString(16);
}

function numberOf(hex: string): number {
  if (!/^[0-9a-f]{1,14}$/i.test(hex)) throw malformed();
  return Number.parseInt(hex, 16);
}

function malformed(): Error {
  return definiteError(
    "invalid",
    `the header ${preconditionsHeader} takes a deadline from /nodes, and the hexadecimal IDs of the leader and the voters`,
  );
}
