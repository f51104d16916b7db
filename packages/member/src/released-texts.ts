/**
 * The texts by whose wording released members decide. They are protocol and must never be reworded. This version decides by a code
 * where the wire can carry one, and reads the text only for the peers that send none.
 */

import type { NodeId } from "@quorate/raft";
import type { MemberStatusResponse } from "./discovery/messages.ts";

type Rejection = { readonly cause: string | null; readonly text: string; readonly code?: string };

/** Why a new member rejects a dialer that it cannot check yet. That is no evidence of a conflict. */
export const uninformedText = "a new member has not received the member list yet";

export function isUninformed({ code, text }: Rejection): boolean {
  return code === undefined ? text === uninformedText : code === "undecided";
}

/** Why a leader does not admit a node whose name a running member has. */
export function namesakeText(addresses: readonly string[], name: string): string {
  return `the member at ${addresses.join(", ")} is running under the name ${name}; give each its own`;
}

/** The member for whose name a leader has rejected a node. One of an earlier release reports no name in its status. */
export function findNamesake(
  { code, text }: Rejection,
  name: string,
  members: readonly MemberStatusResponse[],
): NodeId | undefined {
  const byCode = members.find((one) => code === "name-exists" && one.name === name);
  return (byCode ?? members.find(({ node }) => text.includes(namesakeText(node.addresses, name))))?.node.id;
}

/** The ID of the cluster that has rejected a node. The transport's text is "cluster OWN is not OTHER". */
export function otherClusterOf({ cause, code, text }: Rejection): string | undefined {
  if (cause !== "wrongCluster") return undefined;
  return code ?? /^cluster \w+ is not (\w+)$/.exec(text)?.[1];
}

/** Why a stopping member rejects a probe, by whose last work it still serves. Members of this version send a `drain` request. */
export const stoppingTexts = {
  clients: "this member is stopping when the work of its clients has ended",
  own: "this member is stopping when its work has ended",
  none: "this member is stopping",
} as const;

/** The autopilot's reasons for a number of voters. */
export const votersSetText = (voters: number): string => `set to ${voters} voters`;
export const autopilotStartedText = (voters: number): string => `started, with ${voters} voters`;
