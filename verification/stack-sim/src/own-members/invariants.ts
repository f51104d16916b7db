/**
 * The invariants of runs of `startMember`.
 */

export const ownMembersInvariants = {
  XY1: "a machine's commands and reads are linearizable: an acknowledged command takes effect once, and a rejected one never",
  XY2: "a member whose outcomes differ is reported, and stops",
  XY3: "a correct member of a correct majority is never reported",
  XY4: "a disk machine's command fails if it throws on every voter, and not if a member has run it",
};
