/**
 * A node without data founds no cluster while one that it has seen may exist. This finds out when all members of that one are gone.
 */

import type { ClusterExpiry, Sighting } from "../lost-majority-plug-in.ts";
import type { Poll } from "../peer-discovery/discovery.ts";
import type { Heard } from "../peer-discovery/messages.ts";
import type { Candidate } from "../replica/roster.ts";
import { type Counted, lossOf, termsOf } from "./member-roll.ts";
import { SurvivorPoll } from "./survivor-poll.ts";

export class SeenCluster implements ClusterExpiry {
  private readonly survivors = new SurvivorPoll();
  private readonly self: Candidate;

  constructor(self: Candidate) {
    this.self = self;
  }

  hear(id: number, hasLeader: boolean, nowMs: number): void {
    this.survivors.hear(id, hasLeader, nowMs);
  }

  report(nowMs: number): Heard {
    return this.survivors.report(nowMs);
  }

  isGone(cluster: Sighting, poll: Poll, nowMs: number): boolean {
    const counted = this.count(cluster);
    const responses = new Map(poll.responses);
    for (const [address, { stage }] of poll.foreign)
      if (stage === "member" && !poll.listing.addresses.includes(address)) responses.delete(address);
    return (
      counted !== null && this.survivors.observe({ ...poll, ...counted, responses, nowMs, self: this.self })
    );
  }

  describeOutlook(cluster: Sighting): string {
    const counted = this.count(cluster);
    const { obstacle } = this.survivors;
    return counted === null
      ? ""
      : `. When they have been gone for ${counted.graceMs / 1000} s, the replicas start with an empty store by themselves${obstacle === null ? "" : `, but ${obstacle}`}`;
  }

  /** Null if the cluster is never forgotten. */
  private count(cluster: Sighting): { members: readonly Counted[]; graceMs: number } | null {
    let members: readonly Counted[];
    if ("members" in cluster)
      members = cluster.members.map((one) => ({
        ...one,
        loss: lossOf(one.placement, this.self.placement.names),
      }));
    else {
      // A new node trusts DNS as any founder does. One that the cluster has served may only be partitioned, and needs the application's consent.
      const { loss = "never", trustsName } = cluster.terms ?? {};
      const own = cluster.wasServed && loss === "name" && !trustsName ? "address" : loss;
      members = [...new Set(cluster.addresses)].map((one) => ({ addresses: [one], loss: own }));
    }
    const terms = "members" in cluster ? termsOf(members) : cluster.terms;
    return terms === undefined || terms.loss === "never" ? null : { members, graceMs: terms.graceMs };
  }
}
