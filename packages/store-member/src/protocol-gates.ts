/**
 * When the commands that release 0.6.0 lacks may be proposed.
 */

import type { Member } from "@quorate/member";
import { additionVersion, tokenEndVersion } from "@quorate/transport";

/** Whether every member is known to apply `token-end`. One of release 0.6.0 would skip it, and still accept the token. */
export function canEndTokens(member: Member<unknown>): boolean {
  return allSpeak(member, tokenEndVersion);
}

/** Whether every member is known to resolve `add` as the leader. One of release 0.6.0 would append an entry without effect. */
export function canAdd(member: Member<unknown>): boolean {
  return allSpeak(member, additionVersion);
}

function allSpeak(member: Member<unknown>, version: number): boolean {
  return member
    .status()
    .peers.every(({ id, protocolVersion }) => id === member.id || (protocolVersion ?? 0) >= version);
}
