/**
 * How much room this member's volumes have for writes, and how much its peers report. See "Room on the volumes" in the README.
 */

import { type NodeId, none, Role } from "@quorate/raft";
import type { Volume } from "@quorate/storage";
import type { Conditions } from "../loop/conditions.ts";
import type { LoopContext } from "../loop/context.ts";
import { requestKind } from "../peer-requests.ts";

/** `short`: writes that need room wait while the member shrinks. `full`: only the reserve is left, so they are rejected. @internal */
export type SpaceLevel = "enough" | "short" | "full";

/** The database of a durable state machine. @internal */
export type StateVolume = {
  readonly volume: Volume;
  /** The size of the file, with its free pages. */
  fileBytes(): number;
  /** The free pages of the file that a commit can be expected to use, in bytes. */
  reusableBytes(): number;
  /** Discards the history that the settings allow to discard. Never rejects. */
  shrink(): Promise<void>;
};

/** What makes room. Neither promise rejects. */
export type Shrinking = {
  /** Resolves when all that is applied now is committed. */
  commit(): Promise<void>;
  /** Compacts the log. With `keepsNothing`, it keeps only what a responsive follower needs. Resolves to whether one needs any. */
  trim(keepsNothing: boolean): Promise<boolean>;
};

/** In the order of their numbers on the wire. */
const levels: readonly SpaceLevel[] = ["enough", "short", "full"];
/** What a byte of the log takes in the database, with its index and partly filled pages. */
const stateBytesPerLogByte = 1.25;
/** Far more than a member takes in between two measurements. */
const ampleBytes = 512 * 1024 * 1024;
const measuredValidMs = 100;
/** How often an idle member measures, a full one shrinks, and one without enough room tells its peers. */
const repeatMs = 1000;
const reportValidMs = 3 * repeatMs;

/** The room of one member. @internal */
export class DiskSpace {
  /** This member's own level. */
  level: SpaceLevel = "enough";
  /** Set by {@link addState}. */
  state: StateVolume | null = null;
  private readonly loop: LoopContext;
  private readonly conditions: Conditions;
  private readonly steps: Shrinking;
  private measured = { bytes: Number.POSITIVE_INFINITY, atMs: Number.NEGATIVE_INFINITY, lastIndex: 0 };
  /** The peers without enough room. */
  private readonly reports = new Map<NodeId, { readonly level: SpaceLevel; readonly atMs: number }>();
  private repeatAtMs = 0;
  private shrinking: Promise<boolean> | null = null;
  private readonly endWaiting: (() => void)[] = [];

  constructor(loop: LoopContext, conditions: Conditions, steps: Shrinking) {
    this.loop = loop;
    this.conditions = conditions;
    this.steps = steps;
    if (loop.log.volume) this.endWaiting.push(loop.log.volume.allowWaiting());
  }

  /** The volumes of the log and the database, each once. */
  get volumes(): readonly Volume[] {
    return [...new Set([this.loop.log.volume, this.state?.volume].filter((one) => one !== undefined))];
  }

  /** Call once, for a state machine that has a database. */
  addState(state: StateVolume): void {
    this.state = state;
    if (this.loop.isRunning) this.endWaiting.push(state.volume.allowWaiting());
  }

  /** Fails the writes that wait for room, so that the member can stop. */
  stop(): void {
    for (const end of this.endWaiting.splice(0)) end();
  }

  /** Whether a write can pass without further checks. Cheap enough for every write. */
  get isAmple(): boolean {
    if (this.loop.clock.now() - this.measured.atMs > measuredValidMs) this.measure();
    return this.measured.bytes > ampleBytes && this.reports.size === 0;
  }

  /** As {@link isAmple}, for a command that writes up to `bytes`. */
  isAmpleFor(bytes: number): boolean {
    return this.isAmple && bytes < this.measured.bytes;
  }

  /** The level that applies to this member's callers: its own, or that of the voters if no majority has more room. */
  get levelForWrites(): SpaceLevel {
    if (this.level === "full" || this.reports.size === 0) return this.level;
    if (this.stopsMajority("full")) return "full";
    // A full leader is about to hand over.
    const isLeaderShort = this.levelOf(this.loop.node.lead) !== "enough";
    return isLeaderShort || this.stopsMajority("short") ? "short" : this.level;
  }

  /** Whether voters at this level, or a worse one, leave no majority of live voters. */
  stopsMajority(level: SpaceLevel): boolean {
    const { id, node } = this.loop;
    const { voters } = node.config;
    const others = voters.filter((voter) => levels.indexOf(this.levelOf(voter)) < levels.indexOf(level));
    const able = others.filter((voter) => voter === id || this.conditions.health(voter) === "alive");
    return others.length < voters.length && 2 * able.length <= voters.length;
  }

  levelOf(id: NodeId): SpaceLevel {
    return id === this.loop.id ? this.level : (this.reports.get(id)?.level ?? "enough");
  }

  /** The bytes that can be written before only the reserve is left; negative beyond that. It costs a system call. */
  measure(): number {
    const { clock, log, node } = this.loop;
    const pendingBytes = this.pendingBytes();
    // The log cannot use the database's free pages, so it is compacted while it has room for the writes that are on their way.
    const logMarginBytes = Math.min(this.reserveBytes, log.removableBytes(node.lastIndex));
    const bytes = this.roomAfter(pendingBytes, logMarginBytes);
    this.measured = { bytes, atMs: clock.now(), lastIndex: node.lastIndex };
    // Small commits let the log and the history be compacted before they take the room.
    if (16 * pendingBytes > Math.max(bytes, this.reserveBytes)) void this.steps.commit();
    if (this.volumes.some(({ isAwaited }) => isAwaited)) this.setLevel("full");
    else if (bytes < 0 && this.level === "enough") this.setLevel("short");
    // The margin keeps a level from changing with every write.
    else if (bytes >= (this.level === "full" ? this.reserveBytes / 8 : 0)) this.setLevel("enough");
    return bytes;
  }

  /** Whether a write fits behind those that are on their way to the log. The last one may take half of the reserve. */
  fits(bytes: number, earlierBytes: number): boolean {
    const factor = 1 + stateBytesPerLogByte;
    const leftBytes = this.measure() - factor * earlierBytes;
    return leftBytes >= 0 && factor * bytes <= leftBytes + this.reserveBytes / 2;
  }

  /**
   * Whether a deletion that writes this much leaves room for the compaction that frees it. Otherwise neither could ever be committed.
   * If another program has taken the reserve, commits wait for that one anyway. `earlierBytes` are for deletions that are not applied yet.
   */
  fitsDeletion(bytes: number, earlierBytes = 0): boolean {
    const { state, reserveBytes } = this;
    if (state === null || bytes <= reserveBytes / 64) return true;
    if (bytes + earlierBytes + this.pendingBytes() <= this.leftForCommits() - reserveBytes / 8) return true;
    const { totalBytes, freeBytes } = state.volume.measure();
    const ownBytes = [...state.volume.usage().values()].reduce((sum, size) => sum + size, 0);
    return freeBytes < reserveBytes / 2 && totalBytes - freeBytes - ownBytes >= bytes;
  }

  /** The room that a commit of the database can use, the reserve included. It costs a system call. */
  leftForCommits(): number {
    const { state } = this;
    return state === null ? Number.POSITIVE_INFINITY : state.volume.availableBytes() + state.reusableBytes();
  }

  /** The bytes of the leader's entries that fit. It costs a system call. */
  bytesForEntries(): number {
    return this.measure() / (1 + stateBytesPerLogByte);
  }

  /** The bytes of entries that a follower takes at a time when none fit. */
  get stepBytes(): number {
    return Math.max(1, this.reserveBytes / 16);
  }

  /** The steps of {@link shrink} that need no further entry. Never rejects. */
  async makeRoomForEntries(): Promise<void> {
    if (!this.volumes.some(({ isAwaited }) => isAwaited)) await this.commit();
    for (const keepsNothing of [false, true])
      if (this.loop.isRunning && this.measure() <= 0) await this.steps.trim(keepsNothing);
  }

  /** Gives up what this member can, until `hasEnough`. Resolves to whether nothing more can be expected. Never rejects. */
  shrink(
    hasEnough = (): boolean => this.measure() >= 0 && !this.volumes.some((one) => one.isAtHiddenLimit),
  ): Promise<boolean> {
    this.shrinking ??= this.shrinkOnce(hasEnough).finally(() => (this.shrinking = null));
    return this.shrinking;
  }

  /** Takes a peer's report. An unknown level counts as enough room. */
  noteReport(peer: NodeId, bytes: Uint8Array): void {
    const level = levels[bytes[0] ?? 0] ?? "enough";
    if (level === "enough") this.reports.delete(peer);
    else this.reports.set(peer, { level, atMs: this.loop.clock.now() });
  }

  /** Called ten times per second. */
  poll(nowMs: number): void {
    const { measured, level } = this;
    const isDue = nowMs >= this.repeatAtMs;
    if (isDue || level !== "enough" || this.loop.node.lastIndex !== measured.lastIndex) this.measure();
    for (const volume of this.volumes) volume.retry();
    if (this.level === "short" || (this.level === "full" && isDue)) void this.shrink();
    if (!isDue) return;
    this.repeatAtMs = nowMs + repeatMs;
    for (const [peer, { atMs }] of this.reports) if (nowMs - atMs > reportValidMs) this.reports.delete(peer);
    if (this.level !== "enough") this.report();
    if (this.level === "full") this.handOver();
  }

  private get reserveBytes(): number {
    const volume = this.state?.volume ?? this.loop.log.volume;
    // With ample room, the exact size is not worth a system call.
    return volume?.reserveBytes(this.measured.bytes > 2 * ampleBytes ? this.measured.bytes : undefined) ?? 0;
  }

  /** What the database will grow by when the log's entries are committed. A deletion writes more than its entry. */
  private pendingBytes(): number {
    const { log, replica } = this.loop;
    if (replica.durable === null) return 0;
    const { durableIndex, bufferedBytes } = replica.durable;
    return Math.max(stateBytesPerLogByte * log.bytesFrom(durableIndex + 1), bufferedBytes);
  }

  private roomAfter(pendingBytes: number, logMarginBytes = 0): number {
    const { state } = this;
    const { log } = this.loop;
    const { roomBytes, owedBytes } = log.measure();
    if (state === null) return roomBytes;
    const availableBytes = state.volume.availableBytes();
    const takenBytes = pendingBytes + (state.volume === log.volume ? owedBytes : 0);
    const stateBytes = availableBytes - state.volume.reserveBytes(availableBytes) - takenBytes;
    const reusableBytes = stateBytes > ampleBytes ? 0 : state.reusableBytes();
    return Math.min(roomBytes - logMarginBytes, stateBytes + reusableBytes);
  }

  private async shrinkOnce(hasEnough: () => boolean): Promise<boolean> {
    const { loop, steps } = this;
    const { log, replica } = loop;
    const { applied } = replica;
    const follower = { needsLog: false };
    const commit = (): Promise<void> => this.commit();
    const all = [
      commit,
      () => steps.trim(false),
      () => log.shrink().catch((error: unknown) => loop.fail("the log could not be written", error)),
      async () => (follower.needsLog = await steps.trim(true)),
      () => this.state?.shrink(),
      commit,
    ];
    for (const step of all) {
      await step();
      if (!loop.isRunning || hasEnough()) return false;
    }
    // A follower that still needs old segments will soon have them, and a slow commit will free them.
    const isFinal = !follower.needsLog && (replica.durable?.durableIndex ?? applied) >= applied;
    // Entries that have arrived meanwhile are for the next round.
    if (isFinal && this.roomAfter(0) < 0) this.setLevel("full");
    return isFinal;
  }

  /** A commit that waits for room must not hold up the steps that make some. */
  private commit(): Promise<void> {
    return new Promise((resolve) => {
      const cancelTimer = this.loop.clock.setTimer(resolve, repeatMs);
      void this.steps.commit().then(resolve).finally(cancelTimer);
    });
  }

  private setLevel(level: SpaceLevel): void {
    if (level === this.level) return;
    this.level = level;
    this.report();
  }

  /** A lost report is repeated, and an outdated one expires. */
  private report(): void {
    const { transport, isRunning } = this.loop;
    const bytes = Uint8Array.of(levels.indexOf(this.level));
    for (const peer of isRunning ? transport.peers() : [])
      transport.request(peer, requestKind.room, bytes).catch(() => undefined);
  }

  private handOver(): void {
    const { loop, conditions } = this;
    if (loop.node.role !== Role.leader || this.stopsMajority("full")) return;
    const hasRoom = (id: NodeId): boolean => conditions.health(id) === "alive" && this.levelOf(id) !== "full";
    const successor = conditions.bestSuccessor(hasRoom);
    if (successor !== none) loop.node.transferLeadership(successor);
  }
}
