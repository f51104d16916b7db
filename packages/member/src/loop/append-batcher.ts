/**
 * Saves the replication messages that nobody waits for. Under a light load, each one costs its receiver a wake-up, and
 * often a disk write, for a single entry.
 *
 * - A leader announces each commit with an empty append, a *notice*. It waits for the next append if one is expected.
 * - A follower that consents to a lag (`lag-consent.ts`) gets entries and commits with the next heartbeat, unless the quorum or its own
 *   callers need them. This applies during a series of writes, while enough voters are *prompt*: they acknowledge entries within `holdMs`.
 *   If an entry is not committed in that time, every follower gets it.
 * - Any other follower is delayed only during a stream of writes, by `holdMs`, and not if the quorum needs it or its clients write or read.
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
  none,
} from "@quorate/raft";
import { consentsToLag } from "./lag-consent.ts";

/** The longest delay of an append that somebody may wait for. */
const holdMs = 5;
/** The longest delay of any other append, for a member that gets no more heartbeats, or few. */
const lagMsMax = 100;
/**
 * A write that follows the last within `holdMs` earns a point. A later one costs `gapPoints`, or all of them after `pauseMs`.
 * From `streamPoints` on, the writes count as a stream.
 */
const gapPoints = 8;
const streamPoints = 16;
const pointsMax = 48;
const pauseMs = 50;
/** Followers lag only after this many writes without a pause. An isolated write would not share a disk write with any other. */
const seriesWritesMin = 16;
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
  consents: boolean;
  /** The entry whose acknowledgement is being timed, or 0, and when it was sent. */
  timedIndex: number;
  timedAtMs: number;
  /** Whether the last timed acknowledgement came within `holdMs`. */
  wasPrompt: boolean;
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
  /** Whether they wait for the next heartbeat. */
  lags: boolean;
  /** Since when they have had an uncommitted entry, and the commit index has not risen. */
  stalledSinceMs: number;
};

type Core = { readonly config: ConfState; status(): { readonly transferee: NodeId } };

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
  private seriesWrites = 0;
  /** Every follower awaits the commit of a membership change. */
  private changeIndex = 0;
  private cancel: (() => void) | null = null;
  private cancelLag: (() => void) | null = null;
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
  noteMessage(message: Message): void {
    const { type, from, index, reject } = message;
    const follower = this.followers.get(from);
    if (follower === undefined) return;
    if (type === MessageType.MsgHeartbeatResp) {
      follower.consents = consentsToLag(message);
      if (follower.consents || follower.held?.lags !== true) return;
      const due: Message[] = [];
      flush(follower, this.clock.now(), due);
      this.transmit(due);
    } else if (type === MessageType.MsgAppResp && !reject) {
      follower.match = index;
      if (follower.timedIndex === 0 || index < follower.timedIndex) return;
      follower.timedIndex = 0;
      follower.wasPrompt = this.clock.now() - follower.timedAtMs < holdMs;
    }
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
        follower.consents = false;
        flush(follower, nowMs, due);
        due.push(message);
      } else if (message.type === MessageType.MsgHeartbeat) {
        this.joinHeartbeat(message, nowMs, due);
        due.push(message);
      } else if (message.type === MessageType.MsgTimeoutNow) {
        this.flushAll(nowMs, due);
        due.push(message);
      } else if (message.type !== MessageType.MsgAppResp || !this.isRepeated(message, nowMs))
        due.push(message);
    }
    if (hasAppends) this.choose(nowMs, due);
    this.setTimers(nowMs);
    if (due.length > 0) this.transmit(due);
  }

  /** Sends everything that waits, and forgets the followers. */
  reset(): void {
    const due: Message[] = [];
    const nowMs = this.clock.now();
    this.flushAll(nowMs, due);
    if (due.length > 0) this.transmit(due);
    this.setTimers(nowMs);
    this.followers.clear();
    this.lastIndex = 0;
    this.points = 0;
    this.seriesWrites = 0;
    this.changeIndex = 0;
  }

  private followerOf(id: NodeId): Follower {
    let follower = this.followers.get(id);
    if (follower === undefined) {
      follower = {
        sent: 0,
        told: 0,
        match: 0,
        awaitedFrom: 0,
        awaitedTo: 0,
        attendedUntilMs: 0,
        consents: false,
        timedIndex: 0,
        timedAtMs: 0,
        wasPrompt: false,
        held: null,
      };
      this.followers.set(id, follower);
    }
    return follower;
  }

  private flushAll(nowMs: number, due: Message[]): void {
    for (const follower of this.followers.values()) flush(follower, nowMs, due);
  }

  /** Sends what waits for a heartbeat, unless the heartbeat says as much. */
  private joinHeartbeat({ to, commit }: Message, nowMs: number, due: Message[]): void {
    const follower = this.followerOf(to);
    const { held } = follower;
    if (held?.lags !== true) return;
    if (held.entries.length === 0 && commit >= held.commit && follower.match >= follower.sent)
      flush(follower, nowMs, []);
    // Each round of reads has heartbeats too, and must not cost a disk write.
    else if (nowMs - held.sinceMs >= holdMs) flush(follower, nowMs, due);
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
      this.seriesWrites = gapMs < pauseMs ? this.seriesWrites + 1 : 1;
      this.appendedAtMs = nowMs;
    }
    const follower = this.followerOf(to);
    const bytes = entriesBytes(entries);
    const before = follower.held;
    const fits =
      before?.first.term === term && endOf(before) === index && before.bytes + bytes <= this.bytesMax;
    if (!fits) flush(follower, nowMs, due);
    follower.held ??= {
      first: message,
      sinceMs: nowMs,
      entries: [],
      commit,
      appends: 0,
      bytes: 0,
      lags: false,
      stalledSinceMs: nowMs,
    };
    const { held } = follower;
    if (commit > held.commit || !hasUncommitted(held)) held.stalledSinceMs = nowMs;
    held.commit = commit;
    if (entries.length > 0) held.appends++;
    held.bytes += bytes;
    for (const entry of entries) held.entries.push(entry);
    if (held.bytes >= this.bytesMax || held.appends >= heldAppendsMax) flush(follower, nowMs, due);
  }

  /** Sends what a caller or the quorum needs. */
  private choose(nowMs: number, due: Message[]): void {
    const { voters } = this.core.config;
    // The leader is the remaining member of the quorum.
    let missing = voters.length >> 1;
    const candidates = voters.map((id) => this.followers.get(id)).filter((one) => one !== undefined);
    const prompt = candidates.filter((follower) => isPrompt(follower, nowMs));
    const allowsLag =
      this.seriesWrites > seriesWritesMin &&
      prompt.length >= missing &&
      this.core.status().transferee === none;
    let isHolding = false;
    for (const follower of this.followers.values()) {
      const { held } = follower;
      if (held === null) continue;
      held.lags = allowsLag && this.mayLag(follower, held);
      if (!this.isAwaited(follower, held) && (held.lags || this.mayWait(follower, held, nowMs)))
        isHolding = true;
      else flush(follower, nowMs, due);
    }
    if (!isHolding) return;
    const counted = allowsLag ? prompt : candidates;
    for (const { sent } of counted) if (sent >= this.lastIndex) missing--;
    for (; missing > 0; missing--) {
      // A follower that is slow or down falls behind the others, and so loses its place.
      let best: Follower | null = null;
      for (const follower of counted) {
        if (follower.held === null || follower.held.entries.length === 0) continue;
        if (best === null || follower.match > best.match) best = follower;
      }
      if (best === null) break;
      flush(best, nowMs, due);
    }
  }

  /** Whether a membership change or the follower's own callers wait for the appends. */
  private isAwaited({ told, sent, awaitedFrom, awaitedTo }: Follower, held: Held): boolean {
    if (told < this.changeIndex || this.core.config.votersOutgoing.length > 0) return true;
    return told < awaitedTo && (held.commit >= awaitedFrom || sent < awaitedTo);
  }

  /** Whether the appends may wait for a heartbeat. Those to a follower that is catching up, or being probed, may not. */
  private mayLag({ consents, sent, told, match }: Follower, held: Held): boolean {
    if (!consents || held.first.index !== sent || endOf(held) !== this.lastIndex) return false;
    // The core also probes a follower whose acknowledgement is still on its way.
    return held.entries.length > 0 || held.commit > told || match < sent;
  }

  /** Whether the appends may wait for `holdMs`. */
  private mayWait({ told, sent, attendedUntilMs }: Follower, held: Held, nowMs: number): boolean {
    const isSpared = this.points >= streamPoints && nowMs >= attendedUntilMs;
    if (held.entries.length > 0) return isSpared;
    // An append that announces no commit is a probe. An uncommitted entry will be followed by another notice.
    return held.commit > told && (isSpared || held.commit < sent);
  }

  /** A timer that nothing needs is canceled, because it would cost a wake-up. */
  private setTimers(nowMs: number): void {
    let dueMs = Number.POSITIVE_INFINITY;
    let isHolding = false;
    for (const { held } of this.followers.values()) {
      if (held === null) continue;
      isHolding = true;
      dueMs = Math.min(dueMs, dueMsOf(held));
    }
    if (dueMs === Number.POSITIVE_INFINITY) {
      this.cancel?.();
      this.cancel = null;
    } else this.cancel ??= this.clock.setTimer(this.expire, Math.max(0, dueMs - nowMs));
    if (!isHolding) {
      this.cancelLag?.();
      this.cancelLag = null;
    } else this.cancelLag ??= this.clock.setTimer(this.endLag, lagMsMax);
  }

  private readonly expire = (): void => {
    this.cancel = null;
    // Timers are accurate to a millisecond.
    this.sendHeld((held, nowMs) => dueMsOf(held) < nowMs + 1);
  };

  /** Sends what waits for a heartbeat. */
  readonly endLag = (): void => {
    this.cancelLag?.();
    this.cancelLag = null;
    this.sendHeld(({ lags }) => lags);
  };

  private sendHeld(isDue: (held: Held, nowMs: number) => boolean): void {
    const nowMs = this.clock.now();
    const due: Message[] = [];
    for (const follower of this.followers.values())
      if (follower.held !== null && isDue(follower.held, nowMs)) flush(follower, nowMs, due);
    this.setTimers(nowMs);
    if (due.length > 0) this.transmit(due);
  }
}

function isPrompt({ wasPrompt, timedIndex, timedAtMs }: Follower, nowMs: number): boolean {
  return wasPrompt && (timedIndex === 0 || nowMs - timedAtMs < holdMs);
}

/** When the appends must be sent; infinity if only a heartbeat is awaited. */
function dueMsOf(held: Held): number {
  if (!held.lags) return held.sinceMs + holdMs;
  return hasUncommitted(held) ? held.stalledSinceMs + holdMs : Number.POSITIVE_INFINITY;
}

function hasUncommitted(held: Held): boolean {
  return held.entries.length > 0 && held.commit < endOf(held);
}

function endOf({ first, entries }: Held): number {
  return first.index + entries.length;
}

/** Adds what waits for a follower to `due`, as one append. */
function flush(follower: Follower, nowMs: number, due: Message[]): void {
  const { held } = follower;
  if (held === null) return;
  const { first, entries, commit } = held;
  follower.held = null;
  follower.sent = endOf(held);
  follower.told = commit;
  if (entries.length > 0 && follower.timedIndex === 0) {
    follower.timedIndex = follower.sent;
    follower.timedAtMs = nowMs;
  }
  follower.awaitedFrom = Math.max(follower.awaitedFrom, commit + 1);
  const isSingle = entries.length === first.entries.length && commit === first.commit;
  due.push(isSingle ? first : makeMessage(MessageType.MsgApp, { ...first, entries, commit }));
}
