/**
 * For how long a member may serve although others could give it up. It has no I/O. See "A lost majority" in the README.
 */

import type { Listing } from "./discovery.ts";

/**
 * What a poll has found at an address.
 * - `ours`: a node that has noted that this cluster has a leader.
 * - `other`: any other node, except a `rival`: a member of a cluster that may serve in this one's place.
 * - `absent`: the host reports that nothing listens.
 */
export type Contact = "ours" | "other" | "rival" | "absent";

/** What a member knows at one moment. Addresses are `host:port`, and times are on the monotonic clock. */
export type TenureView = {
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

const never = Number.NEGATIVE_INFINITY;

export class Tenure {
  /** After a lapse: for how long each replica has been out of contact, while this side was listed and had a leader. */
  readonly waited: Map<string, number>;
  private readonly graceMs: number;
  /** A seventh of the grace period. The name gives a tenure of two steps, and contact one of four. */
  private readonly stepMs: number;
  private listedUntilMs = never;
  private contactUntilMs = never;
  /** The addresses at which a replica may run, each with the time for which the name has omitted it. */
  private readonly omittedForMs = new Map<string, number>();
  /** The last response that has listed this side while it had a leader, and the last that has renewed the tenure. */
  private listedAtMs = never;
  private renewedAtMs = never;
  private listingAtMs = never;
  /** The last renewal by an earlier process. */
  inheritedAtMs = never;
  /** Whether the name omits this side now, and whether it has since the last renewal. */
  isOmitted = false;
  wasOmitted = false;

  /** `waited` is that of an earlier process. */
  constructor(graceMs: number, waited: Iterable<readonly [string, number]> = []) {
    this.waited = new Map(waited);
    this.graceMs = graceMs;
    this.stepMs = graceMs / 7;
  }

  /** The member serves only before this time. */
  get untilMs(): number {
    return Math.max(this.listedUntilMs, this.contactUntilMs);
  }

  /** The renewal that a later process may count on. */
  get lastRenewalAtMs(): number {
    return this.wasOmitted ? never : Math.max(this.renewedAtMs, this.inheritedAtMs);
  }

  /** Whether a successor may have begun, so that only a poll renews the tenure. */
  hasLapsed(nowMs: number): boolean {
    return nowMs >= this.untilMs + this.stepMs;
  }

  /** Shares the tenure of another member of the cluster, or begins that of a founder. */
  adopt(untilMs: number): void {
    if (!this.isOmitted) this.listedUntilMs = Math.max(this.listedUntilMs, untilMs);
  }

  /** Renews the tenure if it can. Returns the addresses of the replicas that are out of contact. */
  observe(view: TenureView): readonly string[] {
    const { atMs, hasLeader, listing, contacts, members } = view;
    const { stepMs } = this;
    const hasLapsed = this.hasLapsed(atMs);
    const isOurs = (address: string): boolean =>
      view.self.includes(address) ||
      contacts?.get(address) === "ours" ||
      (!hasLapsed && view.linked.includes(address));
    const isSilent = (address: string): boolean => {
      const contact = contacts?.get(address);
      const isDown = contact === "absent" || (this.omittedForMs.get(address) ?? 0) > 0;
      if (!hasLapsed && isDown && view.exited?.includes(address) === true) return false;
      // A successor does not know a member that has joined since, which cannot recognize it without the name.
      const isMissing = contact === "absent" || (hasLapsed && contact === "other");
      return !isOurs(address) && (contact === undefined || (isMissing && members.includes(address)));
    };
    const isNamed = listing.addresses.some(isOurs);
    // A member that was given up resumes once the name has listed it for the grace period.
    const isListed = isNamed && !listing.addresses.some((one) => view.givenUp.has(one) && isSilent(one));
    // A successor stops only for a listed member that it has given up. A node without data may be its client.
    const isMemberNamed = listing.addresses.some(
      (one) => isOurs(one) && (view.self.includes(one) || view.linked.includes(one)),
    );
    const lost = this.findAwaited(view, hasLapsed ? isMemberNamed : isNamed).filter(isSilent);
    const { waited } = this;
    const isRival = (address: string): boolean => contacts?.get(address) === "rival";
    // New replicas found a cluster without waiting for a side that the name omits.
    const isReplaced = view.isBound && !isNamed && listing.isComplete && listing.addresses.some(isRival);
    if (isReplaced) {
      [this.isOmitted, this.wasOmitted] = [true, true];
      [this.listedUntilMs, this.contactUntilMs] = [never, never];
    }
    const hasRival = isReplaced || (hasLapsed && [...(contacts?.keys() ?? [])].some(isRival));
    for (const address of waited.keys())
      if (!hasLapsed || hasRival || !isSilent(address)) waited.delete(address);
    if (!hasLeader || hasRival) {
      this.listedAtMs = never;
      return lost;
    }
    // New replicas may found a cluster beside an exempt member too, so it stops if it learns that the name omits its side.
    const needsName = (): boolean => view.isBound && (view.isExempt !== true || this.isOmitted);
    if (needsName() && hasLapsed && contacts === null) return lost;
    if (isListed) this.isOmitted = false;
    else if (contacts !== null && listing.isComplete) {
      this.isOmitted = true;
      this.wasOmitted ||= view.isListingOutdated !== true;
      this.inheritedAtMs = never;
      this.listedUntilMs = never;
      waited.clear();
    }
    const mayResume = !this.wasOmitted && isMemberNamed;
    if (isListed && hasLapsed && mayResume) {
      const passedMs = this.listedAtMs === never ? 0 : Math.max(0, listing.atMs - this.listedAtMs);
      if (passedMs > 2 * stepMs) waited.clear();
      for (const address of lost)
        waited.set(address, Math.min(this.graceMs, (waited.get(address) ?? -passedMs) + passedMs));
    }
    if (isListed) this.listedAtMs = Math.max(this.listedAtMs, listing.atMs);
    if (!needsName() || lost.length === 0) {
      this.contactUntilMs = Math.max(this.contactUntilMs, atMs + 4 * stepMs);
      this.wasOmitted = false;
    }
    // A slow name server may leave a gap that ends the tenure, and is still too short for a successor.
    // So may a restart. Replicas could have founded a cluster meanwhile, so no process may run at the other addresses.
    const isUnbroken =
      atMs - this.renewedAtMs < 6 * stepMs ||
      (atMs - this.inheritedAtMs < 6 * stepMs && lost.every((one) => contacts?.get(one) === "absent"));
    const isLeftBehind = (address: string): boolean =>
      listing.isComplete && view.standbys?.includes(address) === true && !listing.addresses.includes(address);
    const hasWaited = lost.every(
      (address) => isLeftBehind(address) || (waited.get(address) ?? 0) >= this.graceMs,
    );
    if (isListed && (!hasLapsed || (mayResume && (isUnbroken || hasWaited)))) {
      this.adopt(listing.atMs + 2 * stepMs);
      this.renewedAtMs = Math.max(this.renewedAtMs, listing.atMs);
      this.wasOmitted = false;
    }
    return lost;
  }

  /** A replica is awaited until the name has omitted it for the grace period, while it listed this side. */
  private findAwaited({ listing, members, isExcused }: TenureView, isNamed: boolean): readonly string[] {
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
