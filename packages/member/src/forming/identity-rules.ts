/**
 * What a member concludes from the other nodes' responses: whether it was removed, and whether it may use its ID at a new address.
 * See "Identity rules" in the README.
 */

import type { FoundMember } from "./affiliation.ts";
import type { Failure } from "./discovery.ts";
import type { Status } from "./messages.ts";

/** How long a member may be down and still count as restarting, with weak and with strong signs that this process is a copy. */
const shortRestartMs = 10_000;
const longRestartMs = 30_000;

/**
 * Whether a member of the same cluster incarnation reports the removal, and none that has a leader contradicts it.
 * `incarnation` is null for a member that has no record of it.
 */
export function isRemovalProven(incarnation: number | null, members: readonly FoundMember[]): boolean {
  const own = members.filter((member) => incarnation === null || member.incarnation === incarnation);
  return own.some(({ isRemoved }) => isRemoved) && !own.some((one) => one.hasLeader && !one.isRemoved);
}

/** What a member knows that has started at other addresses than those on record. */
export type Move = {
  /** What has responded at each address on record. */
  readonly former: ReadonlyMap<string, Status | Failure>;
  /** The addresses that the names to join stand for, and whether this process is at one of them. */
  readonly named: readonly string[];
  readonly isNamed: boolean;
  /** Whether its log lacks entries that the member has acknowledged. */
  readonly isOutdated: boolean;
};

/** How long after its start the process must leave the ID to a member that may be restarting at a former address. */
export function moveDelayMs({ former, named, isNamed, isOutdated }: Move): number {
  const delays = [...former].map(([address, response]) => {
    if ("stage" in response) return 0;
    const { cause } = response;
    if (cause === "notNow" || cause === "isolated") return Number.POSITIVE_INFINITY;
    if (cause === "stalled" || isOutdated) return longRestartMs;
    if (cause === "wrongCluster" || !named.includes(address)) return 0;
    return isNamed ? shortRestartMs : longRestartMs;
  });
  return Math.max(0, ...delays);
}
