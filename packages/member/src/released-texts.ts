/**
 * The texts by whose wording released members decide. They are protocol and must never be reworded. A new decision needs a code.
 */

/** Why a new member rejects a dialer that it cannot check yet. That is no evidence of a conflict. */
export const uninformedText = "a new member has not received the member list yet";

/** Why a leader does not admit a node whose name a running member has. */
export function namesakeText(addresses: readonly string[], name: string): string {
  return `the member at ${addresses.join(", ")} is running under the name ${name}; give each its own`;
}

/** The ID of the cluster that has rejected a node, from the transport's "cluster OWN is not OTHER". */
export function parseOtherCluster(text: string): string | undefined {
  return /^cluster \w+ is not (\w+)$/.exec(text)?.[1];
}

/** Who has requested the configuration that a rescue or a recovery makes. Snapshots store it, and have no field for a code. */
export function rescueRequester(name: string): string {
  return `rescue by ${name}`;
}

export function isRescueRequester(by: string): boolean {
  return by.startsWith("rescue by");
}
