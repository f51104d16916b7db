/**
 * Gossip: changes are pushed to the other members immediately, and anti-entropy repairs whatever was missed.
 *
 * Each peer has an outbox with the keys that it has yet to receive. A message carries their current records, and
 * acknowledged keys leave the outbox. Records that a peer did not acknowledge are relayed through the others, which may
 * reach it. Its outbox is then abandoned: when the peer returns, digests are compared and only the differences are
 * sent. A member that learns something that way also compares with the others, which may have missed the same. In
 * addition each peer is compared in rotation, so that no unforeseen cause leaves a lasting difference.
 */

import { type CancelTimer, type Clock, pause } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { RecordChange, RecordStore } from "../record-store.ts";
import { isPast } from "../records/catalog.ts";
import { bucketCount } from "../records/digest.ts";
import { keyOf, type RegistryRecord } from "../records/instance.ts";
import { packRecord } from "../records/packed-tags.ts";
import { compareMarks, type Mark, markOf } from "../records/version.ts";
import type { RegistryLinks } from "../seams.ts";
import {
  countForMessage,
  encodeMessage,
  fieldsOf,
  marksPerAnswerMax,
  type PeerRequest,
  readBucket,
  readMarks,
  readRecords,
  readSums,
  recordsPerMessageMax,
} from "./messages.ts";

/** Gossip timing, in milliseconds. */
export type GossipTiming = {
  /** How long changes are collected before they are sent. */
  readonly gatherMs: number;
  /** Interval between the comparisons in rotation. */
  readonly compareMs: number;
  /** Timeout of a request to a peer. */
  readonly requestTimeoutMs: number;
};

/** The dependencies of {@link Gossip}. */
export type GossipDeps = {
  readonly recordStore: RecordStore;
  readonly links: RegistryLinks;
  readonly clock: Clock;
  readonly timing: GossipTiming;
  /** Called with the error when a peer that is heard does not exchange records. */
  readonly onFailure: (peer: NodeId, error: unknown) => void;
};

/** Marks of the differing records (null where the peer has none), and the bucket to continue with. */
type Differences = { readonly marks: ReadonlyMap<string, Mark | null>; readonly next: number };

type Push = Extract<PeerRequest, { readonly kind: "push" }>;

/** The keys that a peer has yet to receive. */
class Outbox {
  readonly keys = new Set<string>();
  isSending = false;
  /** The peer did not respond, and counts as behind until a comparison succeeds. */
  isBehind = true;
  /** A comparison is in progress; changes made meanwhile go to the outbox again. */
  isComparing = false;
  comparedAtMs = Number.NEGATIVE_INFINITY;
  /** The peer may have missed records that were new to this member. */
  isInDoubt = false;
  /** Its last request failed: no acknowledgement waits for it until one succeeds. */
  isUnresponsive = false;

  /** Whether the outbox is maintained; otherwise a comparison finds the differences. */
  get isKept(): boolean {
    return !this.isBehind || this.isComparing;
  }
}

/** Interval between comparisons with a peer that only may have missed something. */
const doubtMs = 1000;

/** From this many records on, only buckets with lasting differences are compared. */
const manyRecords = 5000;

/** More keys than this are found faster by comparison. */
const keysMax = 20_000;

/** Replicates the records of one member. */
export class Gossip {
  private readonly deps: GossipDeps;
  private readonly outboxes = new Map<NodeId, Outbox>();
  private cancelGathering: CancelTimer | null = null;
  private comparedAtMs: number;
  private turn = 0;
  private isStopped = false;

  constructor(deps: GossipDeps) {
    this.deps = deps;
    this.comparedAtMs = deps.clock.now();
    deps.recordStore.subscribe((change) => this.note(change));
  }

  /** Whether a peer has acknowledged everything that this member knows. */
  isSettled(peer: NodeId): boolean {
    const outbox = this.outboxes.get(peer);
    return outbox !== undefined && !outbox.isBehind && !outbox.isSending && outbox.keys.size === 0;
  }

  /** Call this frequently. Compares with peers that have returned, and with one peer in rotation. */
  tick(isHeard: (peer: NodeId) => boolean): void {
    const { links, clock, timing } = this.deps;
    const peers = links.peers();
    for (const peer of this.outboxes.keys()) if (!peers.includes(peer)) this.outboxes.delete(peer);
    for (const peer of peers) {
      const outbox = this.outboxOf(peer);
      const isDue = outbox.isInDoubt && clock.now() - outbox.comparedAtMs >= doubtMs;
      if (!isHeard(peer)) {
        outbox.isBehind = true;
        outbox.isUnresponsive = true;
      } else if (outbox.isBehind || isDue) {
        void this.compare(peer);
      }
    }
    if (clock.now() - this.comparedAtMs < timing.compareMs) return;
    this.comparedAtMs = clock.now();
    const heard = peers.filter(isHeard);
    const peer = heard[this.turn++ % Math.max(1, heard.length)];
    if (peer !== undefined) void this.compare(peer);
  }

  stop(): void {
    this.isStopped = true;
    this.cancelGathering?.();
  }

  /** Sends everything that is queued. Resolves when each reachable peer has it or has failed to respond. */
  async flush(): Promise<void> {
    this.cancelGathering?.();
    this.cancelGathering = null;
    await Promise.all(this.deps.links.peers().map((peer) => this.send(peer)));
  }

  /**
   * Sends some records immediately, ahead of the queue. Resolves when each reachable peer has them or has failed to
   * respond; missed records then travel by the usual means. Never rejects.
   */
  async replicate(keys: readonly string[]): Promise<void> {
    const peers = this.deps.links.peers().filter((peer) => !this.outboxOf(peer).isUnresponsive);
    if (peers.length === 0 || this.isStopped) return;
    // Later messages are encoded when they are sent, because their records may change until then.
    const firstKeys = this.batchOf(keys, 0);
    const first = this.encodePush(firstKeys, false);
    const replicateTo = async (peer: NodeId): Promise<void> => {
      const outbox = this.outboxOf(peer);
      let wasBehind = true;
      try {
        for (let at = 0; at < keys.length;) {
          wasBehind &&= outbox.isBehind;
          const some = at === 0 ? firstKeys : this.batchOf(keys, at);
          await this.push(peer, outbox, some, at === 0 ? first : this.encodePush(some, false));
          at += some.length;
        }
      } catch (error) {
        this.giveUp(peer, outbox, error, wasBehind);
      }
    };
    await Promise.all(peers.map(replicateTo));
  }

  /** Serves a peer's request about records. */
  answer(
    peer: NodeId,
    question: Extract<PeerRequest, { readonly kind: "push" | "digest" | "compare" | "fetch" }>,
  ): object {
    const { catalog } = this.deps.recordStore;
    switch (question.kind) {
      case "push":
        return this.receive(peer, question);
      case "digest":
        return { sums: Array.from(catalog.digest) };
      case "compare":
        return this.differing(question);
      case "fetch": {
        const keys = this.batchOf(question.keys, 0);
        return { records: this.packed(keys), answered: keys.length };
      }
    }
  }

  /**
   * Compares with a peer, key by key where the digests differ. Returns the peer's marks, null where it has no record.
   * @throws the links' errors; RegistryFormatError
   */
  async differences(peer: NodeId): Promise<ReadonlyMap<string, Mark | null>> {
    const all = new Map<string, Mark | null>();
    for (let from = 0; from < bucketCount;) {
      const { marks, next } = await this.differencesIn(peer, from, bucketCount, null);
      for (const [key, mark] of marks) all.set(key, mark);
      from = next;
    }
    return all;
  }

  /** Fetches a peer's current records of some instances. @throws the links' errors; RegistryFormatError */
  async fetch(peer: NodeId, keys: readonly string[]): Promise<readonly RegistryRecord[]> {
    const records: RegistryRecord[] = [];
    for (let at = 0; at < keys.length;) {
      const answer = fieldsOf(await this.ask(peer, { kind: "fetch", keys: keys.slice(at) }));
      records.push(...readRecords(answer));
      at += Math.max(1, answer.count("answered"));
    }
    return records;
  }

  /** The differences in a range of buckets, and where to continue. `only` restricts the buckets. */
  private async differencesIn(
    peer: NodeId,
    from: number,
    to: number,
    only: readonly number[] | null,
  ): Promise<Differences> {
    const { catalog } = this.deps.recordStore;
    const sums = Array.from(catalog.digest);
    const fields = fieldsOf(await this.ask(peer, { kind: "compare", sums, only, from, to }));
    const marks = new Map<string, Mark | null>();
    for (const bucket of fields.list("buckets", bucketCount, readBucket))
      for (const [key] of catalog.marksIn(bucket)) marks.set(key, null);
    for (const [key, mark] of readMarks(fields)) marks.set(key, mark);
    for (const [key, mark] of marks) {
      const own = catalog.get(key);
      if (own !== undefined && mark !== null && compareMarks(markOf(own), mark) === 0) marks.delete(key);
    }
    return { marks, next: Math.max(from + 1, fields.count("next", bucketCount)) };
  }

  private note({ key, from }: RecordChange): void {
    // The peer that sent a record has also sent it to all others, unless it asks for a relay.
    if (from !== null) return;
    for (const outbox of this.outboxes.values()) if (outbox.isKept) outbox.keys.add(key);
    this.gather();
  }

  private gather(): void {
    this.cancelGathering ??= this.deps.clock.setTimer(() => {
      this.cancelGathering = null;
      for (const peer of this.outboxes.keys()) void this.send(peer);
    }, this.deps.timing.gatherMs);
  }

  /** Sends a peer its outbox, one message at a time. Returns false if the peer did not respond. */
  private async send(peer: NodeId): Promise<boolean> {
    const outbox = this.outboxOf(peer);
    if (outbox.isSending || this.isStopped) return true;
    if (outbox.keys.size > keysMax) outbox.isBehind = true;
    outbox.isSending = true;
    let wasBehind = true;
    let hasAnswered = true;
    try {
      while (outbox.keys.size > 0 && outbox.isKept && !this.isStopped) {
        wasBehind &&= outbox.isBehind;
        await this.sendSome(peer, outbox);
      }
    } catch (error) {
      hasAnswered = false;
      this.giveUp(peer, outbox, error, wasBehind);
    }
    if (!outbox.isKept) outbox.keys.clear();
    outbox.isSending = false;
    return hasAnswered;
  }

  /** A peer failed to respond to another request, so the others are asked immediately to relay changes to it. */
  noteSilence(peer: NodeId, error: unknown): void {
    this.giveUp(peer, this.outboxOf(peer), error);
  }

  /**
   * A peer does not respond; other members may still reach it. `wasBehind`: it was known to be behind when its keys were sent, so the
   * others have been asked to relay them, unless a comparison has succeeded since.
   */
  private giveUp(peer: NodeId, outbox: Outbox, error: unknown, wasBehind = true): void {
    if (!wasBehind || !outbox.isBehind) {
      for (const other of this.outboxes.values()) {
        if (other === outbox || !other.isKept) continue;
        for (const key of outbox.keys) other.keys.add(key);
      }
      this.gather();
    }
    outbox.isBehind = true;
    outbox.isUnresponsive = true;
    this.deps.onFailure(peer, error);
  }

  private sendSome(peer: NodeId, outbox: Outbox): Promise<void> {
    const keys: string[] = [];
    for (const key of outbox.keys) if (keys.push(key) === recordsPerMessageMax) break;
    const some = this.batchOf(keys, 0);
    return this.push(peer, outbox, some, this.encodePush(some, outbox.isComparing));
  }

  /** The keys from a position on whose records fit into one message. */
  private batchOf(keys: readonly string[], from: number): readonly string[] {
    const { catalog } = this.deps.recordStore;
    const some = keys.slice(from, from + recordsPerMessageMax);
    return some.slice(0, countForMessage(some.map((key) => catalog.get(key))));
  }

  /** The records of some keys, as they are sent. */
  private packed(keys: readonly string[]): readonly RegistryRecord[] {
    const { catalog } = this.deps.recordStore;
    return keys
      .map((key) => catalog.get(key))
      .filter((record) => record !== undefined)
      .map(packRecord);
  }

  private encodePush(keys: readonly string[], wereMissed: boolean): Uint8Array {
    const records = this.packed(keys);
    const unreached = [...this.outboxes].filter(([, { isBehind }]) => isBehind).map(([other]) => other);
    return encodeMessage({ kind: "push", records, unreached, wereMissed } satisfies Push);
  }

  private async push(
    peer: NodeId,
    outbox: Outbox,
    keys: readonly string[],
    message: Uint8Array,
  ): Promise<void> {
    // Records that change while in flight are sent again.
    for (const key of keys) outbox.keys.delete(key);
    try {
      const answer = fieldsOf(await this.request(peer, message));
      for (const record of readRecords(answer)) this.deps.recordStore.receive(record, peer);
    } catch (error) {
      for (const key of keys) outbox.keys.add(key);
      throw error;
    }
  }

  /** Synchronizes this member with a peer. */
  private async compare(peer: NodeId): Promise<void> {
    const { recordStore } = this.deps;
    const outbox = this.outboxOf(peer);
    if (outbox.isComparing || this.isStopped) return;
    outbox.isComparing = true;
    outbox.isInDoubt = false;
    outbox.comparedAtMs = this.deps.clock.now();
    try {
      // Concurrent comparisons with several peers start at different buckets, so that no record is fetched twice.
      const peers = this.deps.links.peers();
      const begin = Math.floor((bucketCount * Math.max(0, peers.indexOf(peer))) / Math.max(1, peers.length));
      const only =
        outbox.isBehind || recordStore.catalog.size < manyRecords
          ? null
          : await this.lastingDifferences(peer);
      await this.settle(peer, outbox, begin, bucketCount, only);
      await this.settle(peer, outbox, 0, begin, only);
      outbox.isBehind = false;
    } catch (error) {
      this.giveUp(peer, outbox, error);
    }
    outbox.isComparing = false;
    if (outbox.keys.size > 0) this.gather();
  }

  /**
   * Buckets that differ from a peer's for longer than changes are in flight. Under constant change nearly every bucket
   * differs at any moment, although thousands of its records are equal.
   */
  private async lastingDifferences(peer: NodeId): Promise<readonly number[]> {
    const { recordStore, clock, timing } = this.deps;
    const look = async (): Promise<readonly [Uint32Array, readonly number[]]> => {
      const theirs = readSums(fieldsOf(await this.ask(peer, { kind: "digest" })));
      return [recordStore.catalog.digest.slice(), theirs];
    };
    const [oursBefore, theirsBefore] = await look();
    await pause(clock, timing.gatherMs * 2);
    const [ours, theirs] = await look();
    return recordStore.catalog
      .differences(theirs)
      .filter((bucket) =>
        [bucket * 2, bucket * 2 + 1].every(
          (at) => ours[at] === oursBefore[at] && theirs[at] === theirsBefore[at],
        ),
      );
  }

  /**
   * Resolves the differences in some buckets, a part at a time. Later changes are pushed as usual, so one pass is
   * enough under any rate of change.
   */
  private async settle(
    peer: NodeId,
    outbox: Outbox,
    begin: number,
    end: number,
    only: readonly number[] | null,
  ): Promise<void> {
    const { catalog } = this.deps.recordStore;
    for (let from = begin; from < end && !this.isStopped;) {
      const { marks, next } = await this.differencesIn(peer, from, end, only);
      const wanted: (readonly [string, Mark])[] = [];
      for (const [key, theirs] of marks) {
        if (theirs !== null && isNewer(theirs, catalog.get(key))) wanted.push([key, theirs]);
        else outbox.keys.add(key);
      }
      if (await this.take(peer, wanted)) this.doubtOthers(peer);
      if (!(await this.send(peer))) throw new Error("the peer did not respond");
      from = next;
    }
  }

  /** Fetches a peer's records, except those that have arrived otherwise meanwhile. Returns whether any was new. */
  private async take(peer: NodeId, wanted: readonly (readonly [string, Mark])[]): Promise<boolean> {
    const { recordStore } = this.deps;
    const nowMs = recordStore.nowUs() / 1000;
    let isNews = false;
    for (let at = 0; at < wanted.length; at += recordsPerMessageMax) {
      const some = wanted.slice(at, at + recordsPerMessageMax);
      const keys = some
        .filter(([key, mark]) => isNewer(mark, recordStore.catalog.get(key)))
        .map(([key]) => key);
      if (keys.length === 0) continue;
      for (const record of await this.fetch(peer, keys)) {
        const isForgotten = record.kind === "removal" && isPast(record, nowMs);
        if (!isForgotten && recordStore.receive(record, peer)) isNews = true;
      }
    }
    return isNews;
  }

  /** Other members may have missed what this one missed. */
  private doubtOthers(peer: NodeId): void {
    for (const [other, outbox] of this.outboxes) if (other !== peer) outbox.isInDoubt = true;
  }

  private ask(peer: NodeId, question: PeerRequest): Promise<Uint8Array> {
    return this.request(peer, encodeMessage(question));
  }

  private async request(peer: NodeId, message: Uint8Array): Promise<Uint8Array> {
    const response = await this.deps.links.request(peer, message, this.deps.timing.requestTimeoutMs);
    this.outboxOf(peer).isUnresponsive = false;
    return response;
  }

  private outboxOf(peer: NodeId): Outbox {
    let outbox = this.outboxes.get(peer);
    if (outbox === undefined) {
      outbox = new Outbox();
      this.outboxes.set(peer, outbox);
    }
    return outbox;
  }

  /** The marks in differing buckets: as many whole buckets as fit into one response, and at least one. */
  private differing({ sums, only, from, to }: Extract<PeerRequest, { readonly kind: "compare" }>): object {
    const { catalog } = this.deps.recordStore;
    const buckets: number[] = [];
    const marks: object[] = [];
    for (const bucket of catalog.differences(sums)) {
      if (bucket < from || bucket >= to || only?.includes(bucket) === false) continue;
      const inside = catalog.marksIn(bucket);
      if (buckets.length > 0 && marks.length + inside.length > marksPerAnswerMax)
        return { buckets, marks, next: bucket };
      buckets.push(bucket);
      for (const [key, mark] of inside) marks.push({ key, ...mark });
    }
    return { buckets, marks, next: to };
  }

  /** Merges a peer's records and returns those that are newer here. */
  private receive(peer: NodeId, { records, unreached, wereMissed }: Push): object {
    const { recordStore } = this.deps;
    const nowMs = recordStore.nowUs() / 1000;
    const newer: RegistryRecord[] = [];
    let isNews = false;
    for (const record of records) {
      if (record.kind === "removal" && isPast(record, nowMs)) continue;
      if (recordStore.receive(record, peer)) {
        isNews = true;
      } else {
        const own = recordStore.catalog.get(keyOf(record));
        if (own !== undefined && compareMarks(markOf(own), markOf(record)) > 0) newer.push(own);
      }
    }
    if (wereMissed && isNews) this.doubtOthers(peer);
    this.passOn(records, unreached);
    // A comparison finds those that do not fit.
    return { records: newer.slice(0, countForMessage(newer)).map(packRecord) };
  }

  /** Relays records to the members that their sender could not reach. */
  private passOn(records: readonly RegistryRecord[], unreached: readonly NodeId[]): void {
    for (const other of unreached) {
      const outbox = this.outboxes.get(other);
      if (outbox?.isKept !== true) continue;
      for (const record of records) outbox.keys.add(keyOf(record));
      this.gather();
    }
  }
}

function isNewer(mark: Mark, known: RegistryRecord | undefined): boolean {
  return known === undefined || compareMarks(mark, markOf(known)) > 0;
}
