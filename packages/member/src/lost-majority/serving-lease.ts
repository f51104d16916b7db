/**
 * For how long a member may serve although others could give it up. It has no I/O.
 */

import type { Listing } from "../peer-discovery/discovery.ts";

/**
 * What a poll has found at an address.
 * - `ours`: a node that has noted that this cluster has a leader.
 * - `other`: any other node, except a `rival`: a member of a cluster that may serve in this one's place.
 * - `absent`: the host reports that nothing listens.
 */
export type Contact = "ours" | "other" | "rival" | "absent";

/** What a member knows at one moment. Addresses are `host:port`, and times are on the monotonic clock. */
export type LeaseView = {
  /** When the poll began; without one, the present. */
  readonly atMs: number;
  readonly hasLeader: boolean;
  /** Whether the name could make others give up all the voters that this member has links to. */
  readonly isBound: boolean;
  /** Whether others give this member up only if they have seen its process end, which none has. */
  readonly isExempt?: boolean;
  readonly listing: Listing;
  /** Whether the name has never listed this member, and still lists one that has left in order. It has then dropped nobody. */
  readonly isListingOutdated?: boolean;
  readonly self: readonly string[];
  /** The other members, and those with a working link. */
  readonly members: readonly string[];
  readonly linked: readonly string[];
  /** After a restart: the standbys. One that the name omits is not waited for, since a deploy leaves such members behind. */
  readonly standbys?: readonly string[];
  /** The standbys that have announced their exit. One is awaited only while the name lists it and a process may run there. */
  readonly exited?: readonly string[];
  /** Whether no replica is expected at an address, for example because its member has left in order. */
  readonly isExcused: (address: string) => boolean;
  /** The members of the clusters that this one has succeeded. */
  readonly givenUp: ReadonlySet<string>;
  /** Silent addresses are missing. Null without a poll. */
  readonly contacts: ReadonlyMap<string, Contact> | null;
};

/**
 * Whether DNS lists this side of the cluster, and whether it has dropped the side since the last renewal. Only a side that was not
 * dropped may resume by waiting, because new replicas do not wait for a dropped one.
 */
type DnsState = "listed" | "unlisted" | "dropped" | "relisted";

/** `outdated`: a response omits this side, but is older than this member. */
const dnsTransitions: Record<DnsState, Record<"lists" | "omits" | "outdated" | "renewal", DnsState>> = {
  listed: { lists: "listed", omits: "dropped", outdated: "unlisted", renewal: "listed" },
  unlisted: { lists: "listed", omits: "dropped", outdated: "unlisted", renewal: "unlisted" },
  dropped: { lists: "relisted", omits: "dropped", outdated: "dropped", renewal: "unlisted" },
  relisted: { lists: "relisted", omits: "dropped", outdated: "dropped", renewal: "listed" },
};

const never = Number.NEGATIVE_INFINITY;

export class ServingLease {
  /** After a lapse: for how long each replica has been out of contact, while this side was listed and had a leader. */
  readonly waited: Map<string, number>;
  private readonly graceMs: number;
  /** A seventh of the grace period. DNS gives a lease of two steps, and contact one of four. */
  private readonly stepMs: number;
  private listedUntilMs = never;
  private contactUntilMs = never;
  /** The addresses at which a replica may run, each with the time for which the name has omitted it. */
  private readonly omittedForMs = new Map<string, number>();
  /** The last response that has listed this side while it had a leader, and the last that has renewed the lease. */
  private listedAtMs = never;
  private renewedAtMs = never;
  private listingAtMs = never;
  /** The last renewal by an earlier process. */
  private inheritedAtMs: number;
  private dns: DnsState = "listed";

  /** `waited` and `renewedAtMs` are those of an earlier process. */
  constructor(graceMs: number, waited: Iterable<readonly [string, number]> = [], renewedAtMs = never) {
    this.inheritedAtMs = renewedAtMs;
    this.waited = new Map(waited);
    this.graceMs = graceMs;
    this.stepMs = graceMs / 7;
  }

  /** The member serves only before this time. */
  get untilMs(): number {
    return Math.max(this.listedUntilMs, this.contactUntilMs);
  }

  get isOmitted(): boolean {
    return this.dns === "unlisted" || this.dns === "dropped";
  }

  get wasDropped(): boolean {
    return this.dns === "dropped" || this.dns === "relisted";
  }

  /** The renewal that a later process may count on. */
  get lastRenewalAtMs(): number {
    return this.wasDropped ? never : Math.max(this.renewedAtMs, this.inheritedAtMs);
  }

  /** Whether a successor may have begun, so that only a poll renews the lease. */
  hasLapsed(nowMs: number): boolean {
    return nowMs >= this.untilMs + this.stepMs;
  }

  /** Shares the lease of another member of the cluster, or begins that of a founder. */
  adopt(untilMs: number): void {
    if (!this.isOmitted) this.listedUntilMs = Math.max(this.listedUntilMs, untilMs);
  }

  /** Renews the lease if it can. Returns the addresses of the replicas that are out of contact. */
  observe(view: LeaseView): readonly string[] {
    const { atMs, listing, contacts } = view;
    const hasLapsed = this.hasLapsed(atMs);
    const isSilent = (address: string): boolean => this.isSilent(view, hasLapsed, address);
    const listedHere = listing.addresses.filter((address) => isInContact(view, hasLapsed, address));
    const isNamed = listedHere.length > 0;
    // A member that was given up resumes once DNS has listed it for the grace period.
    const isListed = isNamed && !listing.addresses.some((one) => view.givenUp.has(one) && isSilent(one));
    // A successor stops only for a listed member that it has given up. A node without data may be its client.
    const isMemberNamed = listedHere.some((one) => view.self.includes(one) || view.linked.includes(one));
    const lost = this.findAwaited(view, hasLapsed ? isMemberNamed : isNamed).filter(isSilent);
    const hasRival = this.noteRivals(view, hasLapsed, isNamed);
    for (const address of this.waited.keys())
      if (!hasLapsed || hasRival || !isSilent(address)) this.waited.delete(address);
    if (!view.hasLeader || hasRival) this.listedAtMs = never;
    else if (!hasLapsed || contacts !== null || !this.needsDns(view)) {
      this.followDns(view, isListed);
      const mayResume = !this.wasDropped && isMemberNamed;
      if (isListed && hasLapsed && mayResume) this.countWait(listing, lost);
      if (isListed) this.listedAtMs = Math.max(this.listedAtMs, listing.atMs);
      if (!this.needsDns(view) || lost.length === 0) this.renewByContact(atMs);
      if (isListed && (!hasLapsed || (mayResume && this.excludesSuccessor(view, lost))))
        this.renewByDns(listing);
    }
    return lost;
  }

  private isSilent(view: LeaseView, hasLapsed: boolean, address: string): boolean {
    const contact = view.contacts?.get(address);
    const isDown = contact === "absent" || (this.omittedForMs.get(address) ?? 0) > 0;
    if (!hasLapsed && isDown && view.exited?.includes(address) === true) return false;
    if (isInContact(view, hasLapsed, address)) return false;
    // A successor does not know a member that has joined since, which cannot recognize it without DNS.
    const isMissing = contact === "absent" || (hasLapsed && contact === "other");
    return contact === undefined || (isMissing && view.members.includes(address));
  }

  /** New replicas may found a cluster beside an exempt member too, so it stops if it learns that DNS omits its side. */
  private needsDns({ isBound, isExempt }: LeaseView): boolean {
    return isBound && (isExempt !== true || this.isOmitted);
  }

  /** Returns whether another cluster prevents a renewal. One that DNS lists in this one's place ends the lease at once. */
  private noteRivals(
    { isBound, listing, contacts }: LeaseView,
    hasLapsed: boolean,
    isNamed: boolean,
  ): boolean {
    const isRival = (address: string): boolean => contacts?.get(address) === "rival";
    const isReplaced = isBound && !isNamed && listing.isComplete && listing.addresses.some(isRival);
    if (!isReplaced) return hasLapsed && [...(contacts?.keys() ?? [])].some(isRival);
    this.dns = dnsTransitions[this.dns].omits;
    [this.listedUntilMs, this.contactUntilMs] = [never, never];
    return true;
  }

  /** Only a poll with a complete response shows an omission, because any listed node that responds counts for this side. */
  private followDns({ contacts, listing, isListingOutdated }: LeaseView, isListed: boolean): void {
    if (isListed) this.dns = dnsTransitions[this.dns].lists;
    else if (contacts !== null && listing.isComplete) {
      this.dns = dnsTransitions[this.dns][isListingOutdated === true ? "outdated" : "omits"];
      [this.inheritedAtMs, this.listedUntilMs] = [never, never];
      this.waited.clear();
    }
  }

  /** The wait must be unbroken, so a gap between two responses begins it again. */
  private countWait(listing: Listing, lost: readonly string[]): void {
    const { waited } = this;
    const passedMs = this.listedAtMs === never ? 0 : Math.max(0, listing.atMs - this.listedAtMs);
    if (passedMs > 2 * this.stepMs) waited.clear();
    for (const address of lost)
      waited.set(address, Math.min(this.graceMs, (waited.get(address) ?? -passedMs) + passedMs));
  }

  /** After a lapse: whether the gap was too short for a successor, or any successor has stopped by now. */
  private excludesSuccessor(
    { atMs, listing, contacts, standbys }: LeaseView,
    lost: readonly string[],
  ): boolean {
    const isRecent = (renewedAtMs: number): boolean => atMs - renewedAtMs < 6 * this.stepMs;
    if (isRecent(this.renewedAtMs)) return true;
    // Replicas could have founded a cluster during a restart, so no process may run at the other addresses.
    if (isRecent(this.inheritedAtMs) && lost.every((one) => contacts?.get(one) === "absent")) return true;
    const isLeftBehind = (address: string): boolean =>
      listing.isComplete && standbys?.includes(address) === true && !listing.addresses.includes(address);
    return lost.every((address) => isLeftBehind(address) || (this.waited.get(address) ?? 0) >= this.graceMs);
  }

  private renewByContact(atMs: number): void {
    this.contactUntilMs = Math.max(this.contactUntilMs, atMs + 4 * this.stepMs);
    this.dns = dnsTransitions[this.dns].renewal;
  }

  private renewByDns({ atMs }: Listing): void {
    this.adopt(atMs + 2 * this.stepMs);
    this.renewedAtMs = Math.max(this.renewedAtMs, atMs);
    this.dns = dnsTransitions[this.dns].renewal;
  }

  /** A replica is awaited until the name has omitted it for the grace period, while it listed this side. */
  private findAwaited({ listing, members, isExcused }: LeaseView, isNamed: boolean): readonly string[] {
    const { omittedForMs, graceMs } = this;
    const passedMs = isNamed ? Math.min(Math.max(0, listing.atMs - this.listingAtMs), this.stepMs) : 0;
    if (isNamed) this.listingAtMs = Math.max(this.listingAtMs, listing.atMs);
    for (const [address, ms] of omittedForMs) {
      if (ms >= graceMs && !members.includes(address)) omittedForMs.delete(address);
      // A truncated response may omit the same member every time.
      else if (listing.isComplete || !members.includes(address))
        omittedForMs.set(address, Math.min(graceMs, ms + passedMs));
    }
    for (const address of members) if (!omittedForMs.has(address)) omittedForMs.set(address, 0);
    for (const address of listing.addresses) omittedForMs.set(address, 0);
    return [...omittedForMs].flatMap(([address, ms]) =>
      ms < graceMs && !isExcused(address) ? [address] : [],
    );
  }
}

/** After a lapse only a poll counts, because it tells the other node that this cluster has a leader. */
function isInContact({ self, contacts, linked }: LeaseView, hasLapsed: boolean, address: string): boolean {
  return (
    self.includes(address) || contacts?.get(address) === "ours" || (!hasLapsed && linked.includes(address))
  );
}
