/**
 * Decides how long a member keeps the views from which it sends snapshots. While a view is pinned, the database reuses few pages, so
 * each is released as soon as nobody waits for it.
 */

import type { Snapshot } from "@quorate/raft";
import type { LoopContext } from "./context.ts";
import type { PinnedSnapshot } from "./pinned-snapshot.ts";
import type { TransferEnd } from "./snapshot-retries.ts";

/** How long a snapshot and the log after it are kept once it is no longer requested or awaited. */
export const snapshotKeptMs = 30_000;
/** The same for a view that commits wait for. */
const crowdingKeptMs = 500;
/** How long a refused offer is repeated, besides ten times its pass. Then it is measured again, because the state may have shrunk. */
const refusedKeptMs = 120_000;

type View = {
  readonly pinned: PinnedSnapshot;
  /** `refused`: the view is released, and the offer is repeated to find out, at no cost, when the follower has room. */
  stage: "new" | "offered" | "refused";
  untilMs: number;
};

/** The pinned snapshots of one member. */
export class SnapshotViews {
  /** How long the latest first pass took. */
  passMs = 0;
  private readonly loop: LoopContext;
  private readonly isAwaited: (index: number) => boolean;
  /** The oldest first. Only the last is offered; the others serve the transfers that have begun. */
  private views: View[] = [];
  /** The room that the database took when an offer was last refused, in bytes. */
  private refusedBytes = 0;
  private readonly stateBytes: () => number;
  private logKept = { index: 0, untilMs: 0 };

  /** `isAwaited`: whether the core has sent the snapshot at an index, and waits for the result. */
  constructor(loop: LoopContext, isAwaited: (index: number) => boolean, stateBytes: () => number) {
    this.stateBytes = stateBytes;
    this.loop = loop;
    this.isAwaited = isAwaited;
  }

  /** The index of a snapshot that is about to be offered, or null. */
  get preparedIndex(): number | null {
    const view = this.views.at(-1);
    return view?.stage === "new" && view.pinned.isOpen ? view.pinned.index : null;
  }

  get hasOpen(): boolean {
    return this.views.some(({ pinned }) => pinned.isOpen);
  }

  get isMeasuring(): boolean {
    return this.views.some(({ pinned }) => pinned.isOpen && pinned.content === null);
  }

  /** The index after which the log should be kept, or null. */
  get keptFrom(): number | null {
    const { index, untilMs } = this.logKept;
    const open = this.views.find(({ pinned }) => pinned.isOpen)?.pinned.index ?? null;
    return this.loop.clock.now() < untilMs ? Math.min(index, open ?? index) : open;
  }

  /** Runs the first pass of a new snapshot. Resolves to its size in bytes. */
  async add(pinned: PinnedSnapshot): Promise<number> {
    const { clock, id } = this.loop;
    const view: View = { pinned, stage: "new", untilMs: 0 };
    this.views.push(view);
    const startMs = clock.now();
    const bytes = await pinned.measure(`member ${id.toString(16)}`);
    this.passMs = clock.now() - startMs;
    view.untilMs = clock.now() + snapshotKeptMs;
    return bytes;
  }

  /** The latest snapshot, if it reaches `atLeast` and the log continues from it. A follower may also get a refused offer. */
  offer(atLeast: number, to: "follower" | "repair"): Snapshot | null {
    const view = this.views.at(-1);
    if (view === undefined || view.pinned.content === null || view.pinned.index < atLeast) return null;
    const { pinned } = view;
    if (view.stage === "refused") return to === "follower" ? pinned.snapshot : null;
    if (!pinned.isOpen || pinned.index + 1 < this.loop.log.storage.firstIndex()) return null;
    view.stage = "offered";
    view.untilMs = this.loop.clock.now() + snapshotKeptMs;
    return pinned.snapshot;
  }

  find({ index, term }: { readonly index: number; readonly term: number }): PinnedSnapshot | undefined {
    return this.views.findLast(
      ({ pinned }) => pinned.index === index && pinned.snapshot.metadata.term === term,
    )?.pinned;
  }

  /** A repairing peer has read a part of a snapshot, or its end. Afterwards it needs the log that follows. */
  noteDownload(pinned: PinnedSnapshot, isComplete: boolean): void {
    const untilMs = this.loop.clock.now() + snapshotKeptMs;
    this.logKept = { index: pinned.index, untilMs };
    for (const view of this.views)
      if (view.pinned === pinned) view.untilMs = isComplete && !pinned.isDownloaded ? 0 : untilMs;
  }

  noteTransfer(pinned: PinnedSnapshot, end: TransferEnd): void {
    const view = this.views.find((one) => one.pinned === pinned);
    if (view === undefined || view.stage === "refused" || pinned.isDownloaded) return;
    const nowMs = this.loop.clock.now();
    view.untilMs = end === "interrupted" ? nowMs + snapshotKeptMs : 0;
    if (end !== "refused" || !pinned.isOpen || this.isNeeded(pinned)) return;
    pinned.release();
    view.stage = "refused";
    this.refusedBytes = this.stateBytes();
    view.untilMs = nowMs + refusedKeptMs + 10 * this.passMs;
  }

  /** Stops offering a snapshot that has lost its view. */
  forget(pinned: PinnedSnapshot): void {
    this.views = this.views.filter((view) => view.pinned !== pinned);
  }

  /** Called ten times per second. */
  poll(nowMs: number, holdsCommitsBack: boolean): void {
    for (const { pinned, stage, untilMs: usualMs } of this.views) {
      const untilMs = holdsCommitsBack && pinned.isOpen ? usualMs - snapshotKeptMs + crowdingKeptMs : usualMs;
      const isLost = !pinned.isOpen && stage !== "refused";
      const hasShrunk = stage === "refused" && this.stateBytes() < 0.9 * this.refusedBytes;
      if (!isLost && ((nowMs < untilMs && !hasShrunk) || this.isNeeded(pinned))) continue;
      pinned.release();
      this.forget(pinned);
    }
  }

  releaseAll(): void {
    for (const { pinned } of this.views.splice(0)) pinned.release();
  }

  private isNeeded(pinned: PinnedSnapshot): boolean {
    return pinned.isInUse || this.isAwaited(pinned.index);
  }
}
