/**
 * Measures this member's volumes and acts on the assessment: it commits, compacts, reports to its peers and hands leadership over.
 */

import { type NodeId, none, Role } from "@quorate/raft";
import type { Volume } from "@quorate/storage";
import { requestKind } from "../../peer-requests.ts";
import type { Conditions } from "../conditions.ts";
import type { LoopContext } from "../context.ts";
import { type Assessment, assess, type Sizes, type SpaceLevel } from "./assess.ts";
import { levelsOnWire, PeerLevels } from "./peer-levels.ts";

/** The database of a durable state machine. @internal */
export type StateVolume = {
  readonly volume: Volume;
  /** The size of the file, with its free pages. */
  fileBytes(): number;
  /** The size of its pages in use. */
  inUseBytes(): number;
  /** The free pages of the file that a commit can be expected to use, in bytes. */
  reusableBytes(): number;
  /** Discards the history that the settings allow to discard. Never rejects. */
  shrink(): Promise<void>;
};

/** What makes room. No promise rejects. */
type Steps = {
  /** Resolves when the write of the delivered entries has ended. */
  untilWritten(): Promise<void>;
  /** Resolves when all that is applied now is committed. */
  commit(): Promise<void>;
  /** Compacts the log. With `keepsNothing`, it keeps only what a responsive follower needs. Resolves to whether a follower needs any entry. */
  trim(keepsNothing: boolean): Promise<boolean>;
};

/** What other packages may read. @internal */
export type DiskSpaceStatus = {
  readonly volumes: readonly Volume[];
  readonly levels: Readonly<Pick<PeerLevels, "own" | "of" | "forWrites" | "stopsMajority">>;
};

/** How often an idle member measures, a full one shrinks, and one without enough room reports to its peers. */
const repeatMs = 1000;
const reportValidMs = 3 * repeatMs;

/** The disk space of one member. @internal */
export class DiskSpace {
  readonly levels: PeerLevels;
  readonly steps: Steps;
  /** Set by {@link addState}. */
  state: StateVolume | null = null;
  /** The result of the latest {@link update}. */
  latest = { isAmple: true, roomBytes: Infinity, atMs: -Infinity, lastIndex: 0 };
  private readonly loop: LoopContext;
  private readonly conditions: Conditions;
  private repeatAtMs = 0;
  /** The applied index at which a snapshot has found no room. */
  private stuckIndex: number | null = null;
  private shrinking: Promise<boolean> | null = null;
  private readonly endWaiting: (() => void)[] = [];

  constructor(loop: LoopContext, conditions: Conditions, steps: Steps) {
    this.loop = loop;
    this.conditions = conditions;
    this.steps = steps;
    this.levels = new PeerLevels(loop, conditions);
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

  /** Changes nothing. It costs system calls. */
  measure(): Sizes {
    const { log, node, replica } = this.loop;
    const { durable } = replica;
    const volume = this.state?.volume ?? log.volume;
    const availableBytes = volume?.availableBytes() ?? Infinity;
    const { roomBytes, owedBytes } = log.measure();
    return {
      isAwaited: this.isAwaited,
      reserveBytes: volume?.reserveBytes(availableBytes) ?? 0,
      logRoomBytes: roomBytes,
      removableBytes: log.removableBytes(node.lastIndex),
      uncommittedBytes: durable === null ? 0 : log.bytesFrom(durable.durableIndex + 1),
      bufferedBytes: durable?.bufferedBytes ?? 0,
      availableBytes,
      owedBytes: volume === log.volume ? owedBytes : 0,
      database: this.state,
    };
  }

  /** The part of {@link poll} that writes cannot wait for, because they can fill a small volume between two polls. */
  update(): Assessment {
    const assessment = assess(this.measure(), this.levels.own);
    const { isAmple, roomBytes } = assessment;
    this.latest = { isAmple, roomBytes, atMs: this.loop.clock.now(), lastIndex: this.loop.node.lastIndex };
    if (assessment.needsCommit) void this.steps.commit();
    this.setLevel(assessment.level);
    return assessment;
  }

  /** Called ten times per second. */
  poll(nowMs: number): void {
    const { levels, loop } = this;
    const isDue = nowMs >= this.repeatAtMs;
    if (isDue || levels.own !== "enough" || loop.node.lastIndex !== this.latest.lastIndex) this.update();
    for (const volume of this.volumes) volume.retry();
    if (levels.own === "short" || (levels.own === "full" && isDue)) void this.shrink();
    if (levels.own === "enough" && !this.latest.isAmple) void loop.log.keepSpare();
    if (!isDue) return;
    this.repeatAtMs = nowMs + repeatMs;
    for (const [peer, { atMs }] of levels.reports)
      if (nowMs - atMs > reportValidMs) levels.reports.delete(peer);
    if (this.reportedLevel !== "enough") this.report();
    if (levels.own === "full") this.handOver();
  }

  /** Notes whether the leader's snapshot has found room. */
  noteSnapshot(hasRoom: boolean): void {
    this.stuckIndex = hasRoom ? null : this.loop.replica.applied;
  }

  /** A member without room for the snapshot that it needs helps no majority, so its peers must make all the room that they can. */
  private get reportedLevel(): SpaceLevel {
    const { own } = this.levels;
    return own === "enough" && this.stuckIndex === this.loop.replica.applied ? "short" : own;
  }

  /** The steps of {@link shrink} that need no further entry. Never rejects. */
  async makeRoomForEntries(): Promise<void> {
    if (!this.isAwaited) await this.commit();
    for (const keepsNothing of [false, true])
      if (this.loop.isRunning && this.update().roomBytes <= 0) await this.steps.trim(keepsNothing);
  }

  /** Frees space step by step, until `hasEnough`. Resolves to true if every step has run and no more can be freed. Never rejects. */
  shrink(
    hasEnough = (): boolean => this.update().hasRoom && !this.volumes.some((one) => one.isAtHiddenLimit),
  ): Promise<boolean> {
    this.shrinking ??= this.shrinkOnce(hasEnough).finally(() => (this.shrinking = null));
    return this.shrinking;
  }

  private get isAwaited(): boolean {
    return this.volumes.some(({ isAwaited }) => isAwaited);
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
    if (isFinal && assess(this.measure(), this.levels.own).isExhausted) this.setLevel("full");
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
    if (level === this.levels.own) return;
    this.levels.own = level;
    this.report();
  }

  /** A lost report is repeated, and an outdated one expires. */
  private report(): void {
    const { transport, isRunning } = this.loop;
    const bytes = Uint8Array.of(levelsOnWire.indexOf(this.reportedLevel));
    for (const peer of isRunning ? transport.peers() : [])
      transport.request(peer, requestKind.room, bytes).catch(() => undefined);
  }

  private handOver(): void {
    const { loop, conditions } = this;
    if (loop.node.role !== Role.leader || this.levels.stopsMajority("full")) return;
    const hasRoom = (id: NodeId): boolean =>
      conditions.health(id) === "alive" && this.levels.of(id) !== "full";
    const successor = conditions.bestSuccessor(hasRoom);
    if (successor !== none) loop.node.transferLeadership(successor);
  }
}
