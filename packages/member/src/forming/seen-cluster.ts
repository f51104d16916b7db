/**
 * What a node without data remembers of a cluster. It founds no other until all members of that one are gone.
 */

import type { Candidate } from "../replica/roster.ts";
import { Census, type Counted, lossOf, termsOf } from "./census.ts";
import type { Poll } from "./discovery.ts";
import type { Terms } from "./messages.ts";

export class SeenCluster {
  readonly census = new Census();
  private readonly self: Candidate;
  private seen: { readonly members: readonly Counted[]; readonly terms: Terms | undefined } | null = null;

  constructor(self: Candidate) {
    this.self = self;
  }

  get exists(): boolean {
    return this.seen !== null;
  }

  /**
   * Without `terms`, the cluster is never forgotten. A new node trusts the name as any founder does. One that the cluster has served may
   * only be cut off from it, and needs the application's consent.
   */
  noteMembers(addresses: readonly string[], terms: Terms | undefined, wasServed: boolean): void {
    const loss =
      wasServed && terms?.loss === "name" && !terms.trustsName ? "address" : (terms?.loss ?? "never");
    this.seen = { terms, members: [...new Set(addresses)].map((one) => ({ addresses: [one], loss })) };
  }

  /** Founders may crash before any of them has responded as a member. */
  noteFounders(founders: readonly Candidate[]): void {
    const members = founders.map((one) => ({
      ...one,
      loss: lossOf(one.placement, this.self.placement.names),
    }));
    const terms = termsOf(members);
    if (terms !== undefined) this.seen ??= { members, terms };
  }

  /** Members that have received no data know no terms, so this node's own apply, unless it has learned others. */
  noteEmptyMembers(addresses: readonly string[]): void {
    const { placement } = this.self;
    const members = addresses.map((one) => ({
      addresses: [one],
      placement,
      loss: lossOf(placement, placement.names),
    }));
    this.seen ??= { members, terms: termsOf(members) };
  }

  /** Takes a poll to which no member has responded. Returns true once, when the cluster is gone. */
  expire(poll: Poll, nowMs: number): boolean {
    const { self, seen, graceMs } = this;
    if (seen === null || graceMs === null) return false;
    const responses = new Map(poll.responses);
    for (const [address, { stage }] of poll.foreign)
      if (stage === "member" && !poll.listing.addresses.includes(address)) responses.delete(address);
    if (!this.census.observe({ ...poll, responses, nowMs, graceMs, self, members: seen.members }))
      return false;
    this.seen = null;
    return true;
  }

  /** What happens without an operator, as a sentence or empty. */
  describeOutlook(): string {
    const { graceMs } = this;
    const { obstacle } = this.census;
    return graceMs === null
      ? ""
      : `. When they have been gone for ${graceMs / 1000} s, the replicas start with an empty store by themselves${obstacle === null ? "" : `, but ${obstacle}`}`;
  }

  private get graceMs(): number | null {
    const terms = this.seen?.terms;
    const isAllowed = this.self.placement.recoverAfterMs !== undefined;
    return terms === undefined || terms.loss === "never" || !isAllowed ? null : terms.graceMs;
  }
}
