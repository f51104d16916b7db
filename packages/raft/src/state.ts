/**
 * A member's hard state (which must survive a crash), its soft state (which need not), and its role.
 */

import { type NodeId, none } from "./snapshot.ts";

/** A member's role (Raft §5.1; pre-candidate: thesis §9.6). */
export const Role = { follower: 0, preCandidate: 1, candidate: 2, leader: 3 } as const;
export type Role = (typeof Role)[keyof typeof Role];

const roleNames = ["follower", "pre-candidate", "candidate", "leader"] as const;

/** The human-readable name of a role. */
export function roleName(role: Role): (typeof roleNames)[number] {
  return roleNames[role];
}

/**
 * The state that must be durable before any message that depends on it is sent (Raft §5.1, "persistent state").
 * `commit` may lag on disk without harm: it is found again from the leader.
 */
export type HardState = { readonly term: number; readonly vote: NodeId; readonly commit: number };

/** Volatile state that is reported to the application; never stored. */
export type SoftState = { readonly lead: NodeId; readonly role: Role };

/** The hard state of a member that never ran. */
export const emptyHardState: HardState = Object.freeze({ term: 0, vote: none, commit: 0 });
