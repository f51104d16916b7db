/**
 * Migration: release 0.2.0 stored other members' records without their indexes. This fetches them from the peers.
 *
 * Anti-entropy does not find them, because the records' versions are equal.
 */

import type { NodeId } from "@quorate/raft";
import type { RecordStore } from "../record-store.ts";
import { keyOf } from "../records/instance.ts";
import type { Gossip } from "./gossip.ts";
import { recordsPerMessageMax } from "./messages.ts";

/** Attempts per peer. After that, an instance shows the first index here until it changes. */
const attemptsMax = 10;

/** Runs after a start from such a journal. */
export class IndexMigration {
  private readonly recordStore: RecordStore;
  private readonly gossip: Gossip;
  /** The attempts that are left for each peer. */
  private readonly attempts: Map<NodeId, number>;
  private isRunning = false;

  constructor(recordStore: RecordStore, gossip: Gossip, peers: readonly NodeId[]) {
    this.recordStore = recordStore;
    this.gossip = gossip;
    this.attempts = new Map(peers.map((peer) => [peer, attemptsMax]));
  }

  /** Continues the migration with a reachable peer. */
  tick(isHeard: (peer: NodeId) => boolean): void {
    const peer = [...this.attempts.keys()].find(isHeard);
    if (peer !== undefined && !this.isRunning) void this.fetchFrom(peer);
  }

  private async fetchFrom(peer: NodeId): Promise<void> {
    const { recordStore, gossip, attempts } = this;
    const keys = [...recordStore.catalog.all()]
      .filter(({ kind, indexes }) => kind === "instance" && indexes === undefined)
      .map(keyOf);
    const left = (attempts.get(peer) ?? 0) - 1;
    attempts.delete(peer);
    this.isRunning = true;
    try {
      for (let at = 0; at < keys.length; at += recordsPerMessageMax)
        for (const record of await gossip.fetch(peer, keys.slice(at, at + recordsPerMessageMax)))
          recordStore.addIndexes(record);
    } catch {
      if (left > 0) attempts.set(peer, left);
    }
    this.isRunning = false;
  }
}
