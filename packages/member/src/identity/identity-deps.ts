/**
 * What the parts of the identity guard share.
 */

import type { LifeCycleReason } from "@quorate/foundation/log-events";
import type { NodeId } from "@quorate/raft";
import type { TcpTransport, TransportEvent } from "@quorate/transport";
import type { MemberClock } from "../clock.ts";
import type { MemberEvent } from "../event.ts";
import type { LifeCycle } from "../life-cycle/life-cycle.ts";
import type { Discovery } from "../peer-discovery/discovery.ts";
import { addressesPolledMax } from "../peer-discovery/messages.ts";
import type { Roster } from "../replica/roster.ts";

/** What a running member, or one under repair, knows of itself. */
export type OwnState = {
  readonly roster: Roster;
  readonly incarnation: number | null;
  /** The index up to which the roster is known to be current. */
  readonly applied: number;
  readonly lastIndex: number;
  readonly hasLeader: boolean;
  readonly hasLostQuorum: boolean;
};

/** The same, and whether this process has had a leader. */
export type GuardedState = OwnState & { readonly hasHadLeader: boolean };

export type Refusal = Extract<TransportEvent, { kind: "refused-by-peer" }>;

export type IdentityDeps = {
  readonly id: NodeId;
  /** The member's name in its settings. */
  readonly name: string;
  /** Whether the node had no data at its start. */
  readonly isNew: boolean;
  /** Whether the settings ask for more than one voter. */
  readonly expectsOthers: boolean;
  /** The addresses of the other members in the settings of a static member. */
  readonly configuredPeers: readonly string[];
  readonly life: LifeCycle;
  readonly wallNow: () => number;
  readonly transport: TcpTransport;
  readonly discovery: Discovery;
  readonly clock: MemberClock;
  readonly emit: (event: MemberEvent) => void;
  /** Called once, when the member must stop. */
  readonly onRemoved: (refusal: Refusal) => void;
};

/** An ordinary election takes less. Searches are at least this far apart, unless one is urgent. */
export const searchAfterMs = 500;
/** Restarts and moves cause brief rejections. One that lasts this long is a conflict. */
export const lastingMs = 5000;
/** Longer than the pause between two dials. */
export const recurrenceMs = 3000;
const reportEveryMs = 25_000;

/** Emits a message once it has recurred for a while, and then at intervals for as long as it does. */
export class ConflictLog {
  private readonly conflicts = new Map<string, { expiresAtMs: number; reportAtMs: number }>();
  private readonly deps: IdentityDeps;

  constructor(deps: IdentityDeps) {
    this.deps = deps;
  }

  report(message: string, afterMs = 0, cause?: LifeCycleReason): void {
    if (this.isDue(message, afterMs))
      this.deps.emit({ kind: "membership", step: "identity-conflict", message, cause });
  }

  /** Says why a member that has moved waits. */
  reportWait(reason: string): void {
    if (this.isDue(reason, searchAfterMs)) this.deps.emit({ kind: "join-waiting", reason, cause: "moved" });
  }

  private isDue(message: string, afterMs: number): boolean {
    const { conflicts } = this;
    const nowMs = this.deps.clock.now();
    for (const [key, { expiresAtMs }] of conflicts) if (nowMs > expiresAtMs) conflicts.delete(key);
    if (conflicts.size >= addressesPolledMax && !conflicts.has(message)) return false;
    const { reportAtMs = nowMs + afterMs, expiresAtMs = 0 } = conflicts.get(message) ?? {};
    const isDue = nowMs >= reportAtMs;
    conflicts.set(message, {
      reportAtMs: isDue ? nowMs + reportEveryMs : reportAtMs,
      expiresAtMs: Math.max(expiresAtMs, nowMs + (isDue ? reportEveryMs : recurrenceMs)),
    });
    return isDue;
  }
}
