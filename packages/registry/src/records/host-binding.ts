/**
 * Host-bound instances: services that run on a member's own host, stay with that member and fail with it.
 *
 * The binding is an attribute of the record.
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

/** The attribute that holds the ID of the member that accepted a registration, in decimal. */
export const registeredAtAttribute = "registeredAt";

/** The member of an instance's host, or else the one that accepted its registration. A takeover does not change it; null: unknown. */
export function homeMemberOf(instance: Pick<Registration, "attributes">): NodeId | null {
  // Migration: release 0.2.0 stored neither attribute.
  return hostMemberOf(instance) ?? (Number(instance.attributes[registeredAtAttribute]) || null);
}

/** The host from which an instance was registered: `member ID` for a member's own host, or else the client's address. */
export function originOf(instance: Instance): string {
  const from = instance.attributes["registeredFrom"] ?? "";
  const isAtMember = hostMemberOf(instance) !== null || from === "" || isLocalhost(from);
  return isAtMember ? `member ${homeMemberOf(instance) ?? instance.owner}` : from;
}

/** The address that a client gave, if it means the same machine on every host; otherwise null. */
export function routableAddressOf({
  address,
  attributes,
}: Pick<Registration, "address" | "attributes">): string | null {
  return attributes["addressOf"] === "node" || isLocalhost(address) ? null : address;
}

/** Whether a name or address means "this machine" on every host. Narrower than loopback: the rest of 127.0.0.0/8 counts as distinct hosts. */
export function isLocalhost(address: string): boolean {
  return /^(localhost|\[?((::ffff:)?127\.0\.0\.1|::1)\]?)$/i.test(address);
}
