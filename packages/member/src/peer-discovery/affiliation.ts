/**
 * Decides which of the nodes that respond belong with this one. Two clusters may have the same token, secret and, after
 * a copy, even the same data. They then differ in their history, or in the addresses to which their `join` names
 * resolve. See "Identity" in the README.
 */

import type { Roster } from "../replica/roster.ts";
import { settingName } from "../terms.ts";
import {
  addressesPolledMax,
  type Lineage,
  type MemberStatusResponse,
  type Scope,
  type Status,
} from "./messages.ts";
import { yieldsTo } from "./rivalry.ts";

/** A shorter list names seeds, and says nothing about the rest of a cluster. */
const listMin = 3;

/** Whether both nodes have lists of addresses, and less than half of each list is known to the other node. */
export function isUnrelated(own: Scope, { scope, contacts, node }: Status): boolean {
  if (scope === undefined || Math.min(own.addresses.length, scope.addresses.length) < listMin) return false;
  const known = [...scope.addresses, ...contacts, ...node.addresses];
  return shareOf(own.addresses, known) < 0.5 && shareOf(scope.addresses, own.addresses) < 0.5;
}

/**
 * A list that still names the members that have left for good would make a cluster that has shrunk look unrelated to its next members.
 * If it names no others, a node that returns to one of its addresses (`askerAt`) needs it to recognize the cluster.
 */
export function withoutLeavers(scope: Scope, roster: Roster | undefined, askerAt: readonly string[]): Scope {
  const left = leaversOf(roster);
  const addresses = scope.addresses.filter((address) => !left.has(address));
  return addresses.length === 0 && shareOf(askerAt, scope.addresses) > 0 ? scope : { ...scope, addresses };
}

/** The addresses of the former members that have left in order. */
export function leaversOf(roster: Roster | undefined): ReadonlySet<string> {
  const left = new Set<string>();
  for (const { members } of roster?.history().slice(-addressesPolledMax) ?? [])
    for (const { addresses, placement } of members)
      for (const address of addresses) {
        if (placement?.departure === "permanent") left.add(address);
        else left.delete(address);
      }
  // A member that is leaving still belongs to its cluster.
  for (const { addresses } of roster?.list() ?? []) for (const address of addresses) left.delete(address);
  return left;
}

/** Whether two cluster incarnations are both known, and differ. */
export function isOtherIncarnation(own: number | null, other: number | undefined): boolean {
  return own !== null && other !== undefined && own !== other;
}

export function lineageAt(applied: number, roster: Roster): Lineage {
  const latest = roster.history().slice(-addressesPolledMax);
  return {
    applied,
    changes: latest.map(({ index, proposedAtMs }) => ({
      index,
      atMs: Math.max(0, Math.floor(proposedAtMs)),
    })),
  };
}

/**
 * Whether two members have different configuration changes among the entries that both have applied. Copies that have run on their
 * own do, because they begin by recording their addresses.
 */
export function hasDiverged(own: Lineage, other: Lineage | undefined): boolean {
  const [first, othersFirst] = [own.changes[0], other?.changes[0]];
  if (other === undefined || first === undefined || othersFirst === undefined) return false;
  const [low, high] = [Math.max(first.index, othersFirst.index), Math.min(own.applied, other.applied)];
  const common = ({ changes }: Lineage): string =>
    changes.flatMap(({ index, atMs }) => (index >= low && index <= high ? [index, atMs] : [])).join();
  return common(own) !== common(other);
}

export type FoundMember = MemberStatusResponse & { readonly address: string };

/** A node without data. */
export type Applicant = {
  readonly name: string;
  readonly addresses: readonly string[];
  readonly scope: Scope;
  readonly mayBootstrap: boolean;
  /** The replicas that act as clients, by address, each with the addresses of its members. */
  readonly clients?: ReadonlyMap<string, readonly string[]>;
};

/**
 * The members of the cluster that a node without data should join, which are none if all belong to other clusters. Returns the
 * conflict as a text if the node may neither join nor ignore them.
 */
export function chooseCluster(
  self: Applicant,
  found: readonly FoundMember[],
): readonly FoundMember[] | string {
  const founders = found.filter(({ founding }) => founding !== null);
  if (founders.length > 0) return founders;
  // A member that has just been added, or is still starting, reports no incarnation.
  const reported = found.find(({ incarnation }) => incarnation !== undefined)?.incarnation;
  const clusters = [...Map.groupBy(found, ({ incarnation = reported }) => incarnation).values()];
  const related = clusters.filter((members) => isOwnCluster(self, members));
  const leading = related.flat().filter(({ hasLeader, tenureMs }) => hasLeader && tenureMs !== 0);
  const own = related.filter(
    ([first]) =>
      !leading.some(
        (other) =>
          yieldsTo(first?.standing, other.standing) &&
          shareOf(other.scope?.addresses ?? [], self.scope.addresses) > 0.5,
      ),
  );
  const chosen = own.length === 1 ? own[0] : own.find((members) => namedShare(self, members) > 0.5);
  if (chosen !== undefined) return chosen;
  if (own.length > 1)
    return `the addresses to join lead to two clusters, at ${own.map(([first]) => first?.address).join(" and at ")}. Stop one of them, or correct ${settingName("--join")}`;
  const doubtful = found.find(
    ({ address, scope }) =>
      self.scope.addresses.includes(address) ||
      self.scope.names === scope?.names ||
      shareOf(self.scope.addresses, scope?.addresses ?? []) > 0.5,
  );
  if (doubtful === undefined) return [];
  return `the member at ${doubtful.address} may belong to another cluster, because its ${settingName("--join")} stands for other addresses. To join it, name its members in ${settingName("--join")}; to bootstrap a new cluster, use addresses that it does not`;
}

function isOwnCluster(self: Applicant, members: readonly FoundMember[]): boolean {
  const { scope: own } = self;
  const share = namedShare(self, members);
  if (share >= 0.5 || (share > 0 && !self.mayBootstrap)) return true;
  if (share > 0) return members.some((member) => !isUnrelated(own, member));
  // The members have dialed this address, or other nodes have mentioned them.
  return members.some(({ scope, contacts, node, requester }) => {
    const known = [...(scope?.addresses ?? self.addresses), ...contacts, ...node.addresses];
    if (shareOf(scope?.addresses ?? [], own.addresses) > 0.5) return true;
    return shareOf(own.addresses, known) > 0.5 && (scope === undefined || requester?.name === self.name);
  });
}

function namedShare({ scope, clients = new Map() }: Applicant, members: readonly FoundMember[]): number {
  const addresses = members.map(({ address }) => address);
  const theirClients = [...clients].filter(([, contacts]) => shareOf(addresses, contacts) > 0);
  return shareOf(scope.addresses, [...addresses, ...theirClients.map(([address]) => address)]);
}

/** The fraction of `addresses` that is among `others`; 0 if there are none. */
function shareOf(addresses: readonly string[], others: readonly string[]): number {
  return addresses.filter((address) => others.includes(address)).length / Math.max(1, addresses.length);
}
