/**
 * Routes heartbeats to the member that checks their instance. Most are handled locally; the rest are forwarded in one
 * batch per member. If that member no longer checks an instance, the sender fetches its record and forwards again.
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
  /** The member that checks an instance; null: this one does, or there is no such instance. */
  readonly otherChecker: (key: string) => NodeId | null;
  /** Whether a heartbeat would change a status in this member's record. */
  readonly isChange: (beat: Beat) => boolean;
  /** When a request that is sent now times out, in microseconds since 1970. */
  readonly timeoutUs: () => number;
  /** Merges another member's records of these instances. */
  readonly pull: (member: NodeId, keys: readonly string[]) => Promise<void>;
  /** Processes a heartbeat at this member. */
  readonly take: (beat: Beat) => BeatVerdict;
  /** Makes this member take over an instance whose owner does not respond. */
  readonly adopt: (key: string) => void;
  /** Called before `adopt` with the owner that does not respond. */
  readonly onSilence: (owner: NodeId, error: unknown) => void;
};

type Waiting = {
  readonly beat: Beat;
  /** Null: it was not applied, and this member has fetched the record that says where to send it. */
  readonly settle: (verdict: BeatVerdict | null) => void;
};

/** `moved`: the receiver has a newer record, and has not applied the heartbeat. */
const verdicts = ["taken", "gone", "unknown-instance", "unknown-check", "moved"] as const;
/** How often a heartbeat is forwarded before this member processes it itself. */
const forwardsMax = 3;

/** Accepts heartbeats on behalf of all members. */
export class HeartbeatHandler {
  private readonly deps: HeartbeatHandlerDeps;
  private readonly queues = new Map<NodeId, Waiting[]>();

  constructor(deps: HeartbeatHandlerDeps) {
    this.deps = deps;
  }

  /** Processes heartbeats. `route` returns the member that checks the instance, or null for this one, before each attempt. */
  report(beats: readonly Beat[], route: (beat: Beat) => NodeId | null): Promise<readonly BeatVerdict[]> {
    return Promise.all(
      beats.map(async (beat) => {
        for (let forwards = 0; forwards < forwardsMax; forwards++) {
          const owner = route(beat);
          if (owner === null) return this.deps.take(beat);
          const verdict = await this.pass(owner, beat);
          if (verdict !== null) return verdict;
        }
        return this.takeHere(beat);
      }),
    );
  }

  /** Processes heartbeats that another member has forwarded. `isOvertaken`: whether one would undo a later report. */
  answer(beats: readonly Beat[], isOvertaken: (beat: Beat) => boolean): readonly (typeof verdicts)[number][] {
    const { otherChecker, take } = this.deps;
    const returned = new Set(
      beats.filter((beat) => otherChecker(beat.key) !== null || isOvertaken(beat)).map(({ key }) => key),
    );
    return beats.map((beat) => (returned.has(beat.key) ? "moved" : take(beat)));
  }

  /** Processes the queued heartbeats locally, because they can no longer be forwarded. */
  stop(): void {
    for (const [owner, waiting] of this.queues) {
      this.queues.delete(owner);
      for (const { beat, settle } of waiting) settle(this.takeHere(beat));
    }
  }

  private pass(owner: NodeId, beat: Beat): Promise<BeatVerdict | null> {
    const { promise, resolve } = Promise.withResolvers<BeatVerdict | null>();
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
    const { links, timing, isChange, otherChecker, pull } = this.deps;
    for (let at = 0; at < waiting.length; at += beatsPerMessageMax) {
      let open = waiting.slice(at, at + beatsPerMessageMax);
      try {
        const question = encodeMessage({
          kind: "beats",
          beats: open.map(({ beat }) => beat),
          timeoutUs: this.deps.timeoutUs(),
        });
        const answer = fieldsOf(await links.request(owner, question, timing.requestTimeoutMs));
        const said = answer.list("verdicts", open.length, (value) => verdicts.find((word) => word === value));
        // The heartbeats of an instance stay together, so that a repeated one does not overtake a later one.
        const moved = keysOf(open.filter((_, place) => said[place] === "moved"));
        const changed = keysOf(open.filter(({ beat }, place) => said[place] === "taken" && isChange(beat)));
        open = open.filter(({ beat: { key }, settle }, place) => {
          const verdict = said[place] ?? "unknown-instance";
          if (verdict === "moved" || (verdict === "taken" && changed.has(key))) return true;
          settle(verdict);
          return false;
        });
        await pull(owner, [...keysOf(open)]);
        // The instance may have moved meanwhile, with a record that lacks the reported status.
        const dropped = keysOf(open.filter(({ beat }) => otherChecker(beat.key) !== owner && isChange(beat)));
        for (const { beat, settle } of open)
          settle(moved.has(beat.key) || dropped.has(beat.key) ? null : "taken");
      } catch (error) {
        this.deps.onSilence(owner, error);
        for (const { beat, settle } of open) settle(this.takeHere(beat));
      }
    }
  }

  private takeHere(beat: Beat): BeatVerdict {
    this.deps.adopt(beat.key);
    return this.deps.take(beat);
  }
}

function keysOf(waiting: readonly Waiting[]): ReadonlySet<string> {
  return new Set(waiting.map(({ beat }) => beat.key));
}
