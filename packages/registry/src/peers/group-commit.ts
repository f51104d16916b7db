/**
 * Acknowledged means kept: an explicit operation is acknowledged when it is on this member's disk, and when the peers that can be
 * reached have it too.
 *
 * Operations that arrive together share a round: one sync, and one message for each peer. One round runs at a time. A peer that
 * does not respond in time does not fail the round, so a partitioned member acknowledges alone.
 */

import type { RegistryJournal, RegistrySeams } from "../seams.ts";
import type { Gossip } from "./gossip.ts";

/** Times in milliseconds. */
export type CommitTiming = {
  /** The longest that a round waits for peers. */
  readonly replicateMs: number;
  /** The longest that a round waits for the disk. */
  readonly syncMs: number;
};

/** Dependencies of a {@link GroupCommit}. */
export type GroupCommitDeps = {
  readonly clock: RegistrySeams["clock"];
  readonly journal: RegistryJournal;
  readonly gossip: Gossip;
  readonly timing: CommitTiming;
};

type Round = { readonly keys: Set<string>; readonly done: PromiseWithResolvers<void> };

/** The pause after a round under concurrent load. A round costs about as much CPU time as several registrations. */
const lingerMs = 3;

/** Makes one member's operations durable and known, in rounds. */
export class GroupCommit {
  private readonly deps: GroupCommitDeps;
  private next: Round | null = null;
  private isRunning = false;
  private busyUntilMs = Number.NEGATIVE_INFINITY;

  constructor(deps: GroupCommitDeps) {
    this.deps = deps;
  }

  /** Resolves when the present record of this key may be acknowledged. @throws Error if the journal fails or takes too long */
  commit(key: string): Promise<void> {
    this.next ??= { keys: new Set(), done: Promise.withResolvers() };
    const round = this.next;
    round.keys.add(key);
    if (!this.isRunning) void this.run();
    return round.done.promise;
  }

  private async run(): Promise<void> {
    this.isRunning = true;
    while (this.next !== null) {
      await this.collect();
      const { keys, done } = this.next;
      this.next = null;
      await this.commitAll([...keys]).then(done.resolve, done.reject);
      // A single caller that waits for each response never has an operation ready at this point.
      if (keys.size > 1 || this.next !== null) this.busyUntilMs = this.deps.clock.now() + lingerMs;
    }
    this.isRunning = false;
  }

  /** Lets operations join the next round: those that the event loop has ready, and under concurrent load those of a moment more. */
  private collect(): Promise<void> {
    const { clock } = this.deps;
    const { promise, resolve } = Promise.withResolvers<void>();
    const waitMs = this.busyUntilMs - clock.now();
    if (waitMs > 0) clock.setTimer(resolve, waitMs);
    else clock.defer(resolve);
    return promise;
  }

  private async commitAll(keys: readonly string[]): Promise<void> {
    const { journal, gossip, timing } = this.deps;
    const [isSynced] = await Promise.all([
      this.within(timing.syncMs, journal.sync()),
      this.within(timing.replicateMs, gossip.replicate(keys)),
    ]);
    if (!isSynced) throw new Error(`the journal was not synced within ${timing.syncMs / 1000} s`);
  }

  /** Whether the work ended in time. */
  private async within(limitMs: number, work: Promise<void>): Promise<boolean> {
    const late = Promise.withResolvers<boolean>();
    const cancel = this.deps.clock.setTimer(() => late.resolve(false), limitMs);
    try {
      return await Promise.race([work.then(() => true), late.promise]);
    } finally {
      cancel();
    }
  }
}
