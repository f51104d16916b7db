/**
 * Saves the replication messages that nobody waits for. Under a light load, each one costs its receiver a wake-up, and
 * often a disk write, for a single entry.
 *
 * - A leader announces each commit with an empty append, a *notice*. It waits for the next append if one is expected.
 * - During a stream of writes, only as many followers as a quorum needs get each entry at once. The others get several
 *   entries in one append. A follower whose own clients write or read is not delayed.
 * - A follower does not repeat an acknowledgement that it has just sent, as it would for every notice.
 *
 * Correctness does not depend on any of this: messages may be delayed or lost anyway (Raft §5.1).
 */

import type { Clock } from "@quorate/foundation";
import {
  type ConfState,
  type Entry,
  entriesBytes,
  type Message,
  MessageType,
  makeMessage,
  type NodeId,
} from "@quorate/raft";

/** The longest delay of an append. */
const holdMs = 5;
/**
 * A write that follows the last within `holdMs` earns a point. A later one costs `gapPoints`, or all of them after `pauseMs`.
 * From `streamPoints` on, the writes count as a stream.
 */
const gapPoints = 8;
const streamPoints = 16;
const pointsMax = 48;
const pauseMs = 50;
/** An append of this size is worth a message of its own. */
const heldBytesMax = 64 * 1024;
/** Far below the core's window of unacknowledged appends, which must not fill up. */
const heldAppendsMax = 16;
/** A follower counts as having clients for this long after it has forwarded a write or a read. */
const attendedMs = 1000;
/** A later acknowledgement may answer a probe, so it is sent even if it is a repetition. */
const repeatMs = 20;

type Follower = {
  /** The last entry and the commit index that it was sent, and the last entry that it has acknowledged. */
  sent: number;
  told: number;
  match: number;
  /** The first and last entry whose commit its callers await. */
  awaitedFrom: number;
  awaitedTo: number;
  attendedUntilMs: number;
  held: Held | null;
};

/** Consecutive appends to one follower. */
type Held = {
  readonly first: Message;
  readonly sinceMs: number;
  readonly entries: Entry[];
  commit: number;
  appends: number;
  bytes: number;
};

type Core = { readonly config: ConfState };

/** Filters the messages between one member's core and its links. */
export class AppendBatcher {
  private readonly clock: Clock;
  private readonly core: Core;
  private readonly bytesMax: number;
  private readonly transmit: (messages: readonly Message[]) => void;
  private readonly followers = new Map<NodeId, Follower>();
  /** The last entry in any append, and when it first appeared. */
  private lastIndex = 0;
  private appendedAtMs = 0;
  private points = 0;
  /** Every follower awaits the commit of a membership change. */
  private changeIndex = 0;
  private cancel: (() => void) | null = null;
  private acknowledgement: Message | null = null;
  private acknowledgedAtMs = 0;

  constructor(
    clock: Clock,
    core: Core,
    messageBytesMax: number,
    transmit: (messages: readonly Message[]) => void,
  ) {
    this.clock = clock;
    this.core = core;
    this.bytesMax = Math.min(heldBytesMax, messageBytesMax);
    this.transmit = transmit;
  }

  /** Notes that callers at `peer` await the commit of these entries. */
  noteProposed(peer: NodeId, firstIndex: number, lastIndex: number): void {
    const follower = this.followerOf(peer);
    if (follower.told >= follower.awaitedTo) follower.awaitedFrom = firstIndex;
    follower.awaitedTo = lastIndex;
    follower.attendedUntilMs = this.clock.now() + attendedMs;
  }

  /** Notes a membership change. Nothing is delayed until it is committed. */
  noteChange(index: number): void {
    this.reset();
    this.changeIndex = index;
  }

  /** Notes a peer's message. */
  noteMessage({ type, from, index, reject }: Message): void {
    const follower = type === MessageType.MsgAppResp && !reject ? this.followers.get(from) : undefined;
    if (follower !== undefined) follower.match = index;
  }

  /** Sends the messages, except those that can wait or are superfluous. */
  send(messages: readonly Message[]): void {
    const nowMs = this.clock.now();
    const due: Message[] = [];
    let hasAppends = false;
    for (const message of messages) {
      if (message.type === MessageType.MsgApp) {
        hasAppends = true;
        this.hold(message, nowMs, due);
      } else if (message.type === MessageType.MsgReadIndexResp) {
        // The response is useful only to a follower that knows the commit index.
        const follower = this.followerOf(message.to);
        follower.attendedUntilMs = nowMs + attendedMs;
        flush(follower, due);
        due.push(message);
      } else if (message.type !== MessageType.MsgAppResp || !this.isRepeated(message, nowMs))
        due.push(message);
    }
    if (hasAppends) this.choose(nowMs, due);
    if (due.length > 0) this.transmit(due);
  }

  /** Sends everything that waits, and forgets the followers. */
  reset(): void {
    const due: Message[] = [];
    for (const follower of this.followers.values()) flush(follower, due);
    if (due.length > 0) this.transmit(due);
    this.cancel?.();
    this.cancel = null;
    this.followers.clear();
    this.lastIndex = 0;
    this.points = 0;
    this.changeIndex = 0;
  }

  private followerOf(id: NodeId): Follower {
    let follower = this.followers.get(id);
    if (follower === undefined) {
      follower = { sent: 0, told: 0, match: 0, awaitedFrom: 0, awaitedTo: 0, attendedUntilMs: 0, held: null };
      this.followers.set(id, follower);
    }
    return follower;
  }

  private isRepeated(message: Message, nowMs: number): boolean {
    const before = this.acknowledgement;
    const isSame = before?.index === message.index && before.term === message.term && !message.reject;
    if (isSame && nowMs - this.acknowledgedAtMs < repeatMs) return true;
    this.acknowledgement = message.reject ? null : message;
    this.acknowledgedAtMs = nowMs;
    return false;
  }

  /** Adds an append to those that wait for its follower. */
  private hold(message: Message, nowMs: number, due: Message[]): void {
    const { to, term, index, entries, commit } = message;
    if (index + entries.length > this.lastIndex) {
      this.lastIndex = index + entries.length;
      const gapMs = nowMs - this.appendedAtMs;
      if (gapMs < holdMs) this.points = Math.min(this.points + 1, pointsMax);
      else this.points = gapMs < pauseMs ? Math.max(this.points - gapPoints, 0) : 0;
      this.appendedAtMs = nowMs;
    }
    const follower = this.followerOf(to);
    const bytes = entriesBytes(entries);
    const before = follower.held;
    const fits =
      before?.first.term === term && endOf(before) === index && before.bytes + bytes <= this.bytesMax;
    if (!fits) flush(follower, due);
    follower.held ??= { first: message, sinceMs: nowMs, entries: [], commit, appends: 0, bytes: 0 };
    const { held } = follower;
    held.commit = commit;
    if (entries.length > 0) held.appends++;
    held.bytes += bytes;
    for (const entry of entries) held.entries.push(entry);
    if (held.bytes >= this.bytesMax || held.appends >= heldAppendsMax) flush(follower, due);
  }

  /** Sends what a caller or the quorum needs, and sets the timer for the rest. */
  private choose(nowMs: number, due: Message[]): void {
    let isHolding = false;
    for (const follower of this.followers.values()) {
      if (follower.held === null) continue;
      if (this.mayWait(follower, follower.held, nowMs)) isHolding = true;
      else flush(follower, due);
    }
    if (!isHolding) return;
    const { voters } = this.core.config;
    // The leader is the remaining member of the quorum.
    let missing = voters.length >> 1;
    for (const id of voters) if ((this.followers.get(id)?.sent ?? 0) >= this.lastIndex) missing--;
    for (; missing > 0; missing--) {
      // A follower that is slow or down falls behind the others, and so loses its place.
      let best: Follower | null = null;
      for (const id of voters) {
        const follower = this.followers.get(id);
        if (follower === undefined || follower.held === null || follower.held.entries.length === 0) continue;
        if (best === null || follower.match > best.match) best = follower;
      }
      if (best === null) break;
      flush(best, due);
    }
    this.cancel ??= this.clock.setTimer(this.expire, holdMs);
  }

  private mayWait(follower: Follower, held: Held, nowMs: number): boolean {
    const { told, sent, awaitedFrom, awaitedTo } = follower;
    if (told < this.changeIndex || this.core.config.votersOutgoing.length > 0) return false;
    if (told < awaitedTo && (held.commit >= awaitedFrom || sent < awaitedTo)) return false;
    const mayLag = this.points >= streamPoints && nowMs >= follower.attendedUntilMs;
    if (held.entries.length > 0) return mayLag;
    // An append that announces no commit is a probe. An uncommitted entry will be followed by another notice.
    return held.commit > told && (mayLag || held.commit < sent);
  }

  private readonly expire = (): void => {
    const nowMs = this.clock.now();
    const due: Message[] = [];
    let oldestMs = Number.POSITIVE_INFINITY;
    for (const follower of this.followers.values()) {
      if (follower.held === null) continue;
      // Timers are accurate to a millisecond.
      if (nowMs - follower.held.sinceMs > holdMs - 1) flush(follower, due);
      else oldestMs = Math.min(oldestMs, follower.held.sinceMs);
    }
    const isHolding = oldestMs !== Number.POSITIVE_INFINITY;
    this.cancel = isHolding ? this.clock.setTimer(this.expire, oldestMs + holdMs - nowMs) : null;
    if (due.length > 0) this.transmit(due);
  };
}

function endOf({ first, entries }: Held): number {
  return first.index + entries.length;
}

/** Adds what waits for a follower to `due`, as one append. */
function flush(follower: Follower, due: Message[]): void {
  const { held } = follower;
  if (held === null) return;
  const { first, entries, commit } = held;
  follower.held = null;
  follower.sent = endOf(held);
  follower.told = commit;
  follower.awaitedFrom = Math.max(follower.awaitedFrom, commit + 1);
  const isSingle = entries.length === first.entries.length && commit === first.commit;
  due.push(isSingle ? first : makeMessage(MessageType.MsgApp, { ...first, entries, commit }));
}
