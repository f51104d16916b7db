/**
 * Sends this member's indexes to the others, who keep the greater ones.
 *
 * An index that rose here goes to every peer, also if it came from a peer: that peer may have stopped, or may not reach everybody.
 * A peer that may have missed a message gets the whole table. While nothing changes, nothing is sent.
 */

import type { Clock } from "@quorate/foundation";
import { backoffMs } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { IndexTable } from "../index-table.ts";
import type { RegistryLinks } from "../seams.ts";
import { encodeMessage, type IndexesRequest, topicsPerMessageMax } from "./messages.ts";

/** What an {@link IndexExchange} needs. */
export type IndexExchangeDeps = {
  readonly table: IndexTable;
  readonly links: RegistryLinks;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
};

/**
 * An index is held back for this long, so that its change arrives first. If the index arrived first, the change would raise
 * it again, and watchers would wake twice.
 */
const holdBackMs = 200;
const retryBackoff = { firstMs: 200, maxMs: 5000 };

/** What a peer has not been sent yet. */
class Outbox {
  readonly topics = new Map<string, number>();
  /** The floor that the peer has been sent. */
  floor = 1;
  needsTable = true;
  /** The peer has been asked for its table. */
  hasAsked = false;
  isSending = false;
  failures = 0;
  retryAtMs = Number.NEGATIVE_INFINITY;
}

type Batch = { readonly atMs: number; readonly topics: ReadonlyMap<string, number> };

/** The exchange of one member. */
export class IndexExchange {
  private readonly deps: IndexExchangeDeps;
  private readonly outboxes = new Map<NodeId, Outbox>();
  private changed = new Map<string, number>();
  private readonly held: Batch[] = [];
  private isStopped = false;

  constructor(deps: IndexExchangeDeps) {
    this.deps = deps;
    deps.table.subscribe((topic) => {
      if (topic !== null) this.changed.set(topic, deps.table.get(topic));
    });
  }

  /** Sends what is due. To be called about ten times a second. */
  tick(isHeard: (peer: NodeId) => boolean): void {
    const { table, links, clock } = this.deps;
    const nowMs = clock.now();
    if (this.changed.size > 0) {
      this.held.push({ atMs: nowMs, topics: this.changed });
      this.changed = new Map();
    }
    const due = this.held.splice(0, this.held.findLastIndex(({ atMs }) => nowMs - atMs >= holdBackMs) + 1);
    const peers = links.peers();
    for (const peer of this.outboxes.keys()) if (!peers.includes(peer)) this.outboxes.delete(peer);
    for (const peer of peers) {
      const outbox = this.outboxOf(peer);
      if (!isHeard(peer)) {
        outbox.needsTable = true;
        outbox.topics.clear();
        // Records go first after a partition, too.
        outbox.retryAtMs = nowMs + holdBackMs;
        continue;
      }
      if (!outbox.needsTable)
        for (const { topics } of due) for (const [topic, index] of topics) outbox.topics.set(topic, index);
      const isDue =
        (outbox.needsTable ? table.size : outbox.topics.size) > 0 ||
        table.floor > outbox.floor ||
        (table.isOpen && !outbox.hasAsked);
      if (isDue && !outbox.isSending && nowMs >= outbox.retryAtMs) void this.send(peer, outbox);
    }
  }

  /** Merges a peer's indexes into this member's. */
  receive(peer: NodeId, { floor, topics, wantsTable }: IndexesRequest): void {
    const { table, clock } = this.deps;
    table.raiseFloor(floor);
    for (const [topic, index] of topics) table.merge(topic, index);
    if (!wantsTable) return;
    const outbox = this.outboxOf(peer);
    outbox.needsTable = true;
    outbox.floor = 1;
    outbox.retryAtMs = clock.now() + holdBackMs;
  }

  stop(): void {
    this.isStopped = true;
  }

  private async send(peer: NodeId, outbox: Outbox): Promise<void> {
    const { table, clock } = this.deps;
    outbox.isSending = true;
    try {
      // An empty message first: the table is copied only for a peer that responds.
      if (outbox.needsTable) await this.request(peer, outbox, []);
      const topics = outbox.needsTable ? table.entries() : [...outbox.topics];
      outbox.needsTable = false;
      outbox.topics.clear();
      let at = 0;
      do {
        await this.request(peer, outbox, topics.slice(at, at + topicsPerMessageMax));
        at += topicsPerMessageMax;
      } while (at < topics.length && !this.isStopped);
      outbox.failures = 0;
    } catch {
      outbox.needsTable = true;
      outbox.topics.clear();
      outbox.floor = 1;
      outbox.retryAtMs = clock.now() + backoffMs(++outbox.failures, retryBackoff);
    }
    outbox.isSending = false;
  }

  private async request(peer: NodeId, outbox: Outbox, topics: IndexesRequest["topics"]): Promise<void> {
    const { table, links, requestTimeoutMs } = this.deps;
    const { floor, isOpen } = table;
    const question: IndexesRequest = {
      kind: "indexes",
      floor,
      topics,
      wantsTable: isOpen && !outbox.hasAsked,
    };
    // Before the request: a peer that restarts and asks meanwhile resets it.
    outbox.floor = floor;
    await links.request(peer, encodeMessage(question), requestTimeoutMs);
    outbox.hasAsked = isOpen;
  }

  private outboxOf(peer: NodeId): Outbox {
    let outbox = this.outboxes.get(peer);
    if (outbox === undefined) {
      outbox = new Outbox();
      this.outboxes.set(peer, outbox);
    }
    return outbox;
  }
}
