/**
 * Routes heartbeats to the member that checks their instance. Most are handled locally; the rest are forwarded in one
 * batch per member.
 */

import type { Clock } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { RegistryLinks } from "../seams.ts";
import { type Beat, type BeatVerdict, beatsPerMessageMax, encodeMessage, fieldsOf } from "./messages.ts";

/** The dependencies of a {@link HeartbeatHandler}. */
export type HeartbeatHandlerDeps = {
  readonly links: RegistryLinks;
  readonly clock: Clock;
  readonly timing: { readonly gatherMs: number; readonly requestTimeoutMs: number };
  /** Processes a heartbeat of an instance that this member owns. */
  readonly take: (beat: Beat) => BeatVerdict;
  /** Makes this member take over an instance whose owner does not respond. */
  readonly adopt: (key: string) => void;
  /** Called before `adopt` with the owner that does not respond. */
  readonly onSilence: (owner: NodeId, error: unknown) => void;
};

type Waiting = { readonly beat: Beat; readonly settle: (verdict: BeatVerdict) => void };

const verdicts = ["taken", "gone", "unknown-instance", "unknown-check"] as const;

/** Accepts heartbeats on behalf of all members. */
export class HeartbeatHandler {
  private readonly deps: HeartbeatHandlerDeps;
  private readonly queues = new Map<NodeId, Waiting[]>();

  constructor(deps: HeartbeatHandlerDeps) {
    this.deps = deps;
  }

  /** Processes heartbeats. `ownerOf` returns the member that checks an instance, or null for this one. */
  report(beats: readonly Beat[], ownerOf: (key: string) => NodeId | null): Promise<readonly BeatVerdict[]> {
    return Promise.all(
      beats.map(async (beat) => {
        const owner = ownerOf(beat.key);
        return owner === null ? this.deps.take(beat) : this.pass(owner, beat);
      }),
    );
  }

  /** Processes the queued heartbeats locally, because they can no longer be forwarded. */
  stop(): void {
    for (const [owner, waiting] of this.queues) {
      this.queues.delete(owner);
      this.takeHere(waiting);
    }
  }

  private pass(owner: NodeId, beat: Beat): Promise<BeatVerdict> {
    const { promise, resolve } = Promise.withResolvers<BeatVerdict>();
    const queue = this.queues.get(owner);
    if (queue === undefined) {
      this.queues.set(owner, [{ beat, settle: resolve }]);
      this.deps.clock.setTimer(() => void this.send(owner), this.deps.timing.gatherMs / 5);
    } else {
      queue.push({ beat, settle: resolve });
    }
    return promise;
  }

  private async send(owner: NodeId): Promise<void> {
    const waiting = this.queues.get(owner) ?? [];
    this.queues.delete(owner);
    const { links, timing } = this.deps;
    for (let at = 0; at < waiting.length; at += beatsPerMessageMax) {
      const some = waiting.slice(at, at + beatsPerMessageMax);
      try {
        const question = encodeMessage({ kind: "beats", beats: some.map(({ beat }) => beat) });
        const answer = fieldsOf(await links.request(owner, question, timing.requestTimeoutMs));
        const said = answer.list("verdicts", some.length, (value) => verdicts.find((word) => word === value));
        for (const [place, { settle }] of some.entries()) settle(said[place] ?? "unknown-instance");
      } catch (error) {
        this.deps.onSilence(owner, error);
        this.takeHere(some);
      }
    }
  }

  private takeHere(waiting: readonly Waiting[]): void {
    for (const { beat, settle } of waiting) {
      this.deps.adopt(beat.key);
      settle(this.deps.take(beat));
    }
  }
}
