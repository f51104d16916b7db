/**
 * The dependencies of the loop, and the context that its components share.
 */

import type { NodeId, Outcome, Random, RawNode } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import type { MemberClock } from "../clock.ts";
import type { EventSink, MemberEvent } from "../event.ts";
import type { CompleteLog } from "../member-log.ts";
import type { MemberLimits } from "../options.ts";
import type { Replica } from "../replica/replica.ts";
import type { TickTiming } from "../timing.ts";
import type { MemberTracer } from "../tracer.ts";
import type { LinkErrors } from "./link-errors.ts";

/** The seams and settings that every part of the loop may use. */
type Environment = {
  readonly id: NodeId;
  readonly clock: MemberClock;
  /** Distinguishes this run of the member from all others. */
  readonly nonce: number;
  readonly transport: Transport;
  readonly log: CompleteLog;
  readonly linkErrors: LinkErrors;
  /** The addresses that this member advertises; null if unknown. */
  readonly advertised: readonly string[] | null;
  /** Whether members announce their new addresses themselves. */
  readonly followsMoves: boolean;
  readonly replica: Replica<unknown>;
  readonly limits: MemberLimits;
  readonly timing: TickTiming;
  readonly leaseReads: boolean;
  /** Null if tracing is disabled. */
  readonly tracer: MemberTracer | null;
};

/** The dependencies of an engine. */
export type EngineDeps = Environment & {
  readonly random: Random;
  /** The interval between heartbeats at rest; 0 if this member never rests. */
  readonly restTicks: number;
  /**
   * The cluster incarnation, if this member has no state that records it; null if no member could report it. See
   * `bootstrap.ts`.
   */
  readonly incarnation: number | null;
  /** Whether an earlier process has written the log. */
  readonly isRestarted: boolean;
  readonly events: EventSink | null;
  /** Whether `events` receives an event for every Raft message. */
  readonly messageEvents: boolean;
  /** Durably tells the next start to delete the log and the state. Null if a start cannot do that. */
  readonly markUnused: (() => Promise<void>) | null;
  /** Called with the reason when the member fails. */
  readonly onFailure: (error: Error) => void;
};

/** What each part of the loop can use: the environment, the core and the engine's callbacks. */
export type LoopContext = Environment & {
  readonly node: RawNode;
  readonly isRunning: boolean;
  /** The entries after this index are kept for a backup. */
  readonly keptAfterIndex: number;
  /** See `rest.ts`. */
  readonly rest: {
    silentSinceMs(heardAtMs: number, nowMs: number, peer?: NodeId): number;
    quieten(peers: ReadonlySet<NodeId>, nowMs: number): void;
    isQuiet(peer: NodeId): boolean;
    noteRead(): void;
    end(): void;
  };
  /** @throws MemberError while the member cannot take requests */
  checkRunning(): void;
  emit(event: MemberEvent): void;
  /** Schedules an iteration. */
  wake(): void;
  /** Stops the member after a fatal error. */
  fail(what: string, cause: unknown): void;
  /** Checks the outcome of an input. A rejected input is the peer's problem, unless it is fatal for this member. */
  check(outcome: Outcome): void;
  /** Must be called before the core is used outside an iteration for anything that it measures in ticks. */
  catchUp(): void;
};
