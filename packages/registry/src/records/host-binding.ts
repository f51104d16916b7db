/**
 * Host-bound instances: services that run on a member's own host, stay with that member and fail with it.
 *
 * The binding is an attribute, because members of release cbdfdf0 pass attributes on and drop fields that they do not know.
 * All other instances are floating: any member may check them, and the others take them over when that member is lost.
 */

import type { NodeId } from "@quorate/raft";
import type { Instance, Registration } from "./instance.ts";

/** The attribute that holds the ID of the member to whose host an instance is bound, in decimal. */
export const hostMemberAttribute = "hostMember";

/** The member to whose host an instance is bound; null: the instance is floating. */
export function hostMemberOf({ attributes }: Pick<Registration, "attributes">): NodeId | null {
  const text = attributes[hostMemberAttribute];
  if (text === undefined) return null;
  const member = Number(text);
  return Number.isSafeInteger(member) && member > 0 ? member : null;
}

/** The member that runs an instance's health checks and receives its heartbeats. */
export function checkerOf(instance: Instance): NodeId {
  return instance.isAdopted === true ? instance.owner : (hostMemberOf(instance) ?? instance.owner);
}
