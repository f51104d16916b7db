/**
 * Connects a running member to the nodes that look for a cluster and, if it found its own by name, to its autopilot.
 */

import { none, Role } from "@quorate/raft";
import type { AutopilotRequest, Management, ManagementDeps } from "../cluster/peer-server.ts";
import { stepDown } from "../cluster/step-down.ts";
import { pause } from "../cluster/waiting.ts";
import type { Discovery } from "../forming/discovery.ts";
import type { IdentityGuard } from "../forming/identity-guard.ts";
import { type Admitted, decodeQuestion, encodeMessage } from "../forming/messages.ts";
import { describeMembership, Presence } from "../forming/presence.ts";
import type { Forming } from "../forming/settings.ts";
import { definiteError, MemberError } from "../member-error.ts";
import type { Candidate } from "../replica/roster.ts";
import { Autopilot } from "./autopilot.ts";

/** What a member that found its cluster by name keeps using. */
export type SelfForming = Forming & { readonly self: Candidate; readonly discovery: Discovery };

/** How long a node waits for the leader to register it, or to find a standby for its vote. */
const leaderTimeoutMs = 2500;
/** Enough to sit out an election with the default timing. */
const handoverAttempts = 10;

export class SelfManagement implements Management {
  isStopping = false;
  private readonly deps: ManagementDeps;
  private readonly guard: IdentityGuard | null;
  private heard = { messages: 0, atMs: 0 };
  /** Null for a static member. */
  private readonly parts: { autopilot: Autopilot; presence: Presence } | null = null;

  constructor(deps: ManagementDeps, forming: SelfForming | null, guard: IdentityGuard | null) {
    this.deps = deps;
    this.guard = guard;
    const { replica, incarnationGuard, node, conditions } = deps.engine;
    guard?.start(() => ({
      roster: replica.roster,
      incarnation: incarnationGuard.incarnation,
      applied: replica.applied,
      lastIndex: node.lastIndex,
      hasLeader: node.lead !== none,
      hasLostQuorum: conditions.hasLostQuorum,
    }));
    if (forming === null || guard === null) return;
    conditions.mayLeadAlone = () => guard.mayLeadAlone(node.lastIndex);
    const { self, discovery, timing, expect } = forming;
    this.parts = {
      autopilot: new Autopilot({ ...deps, timing, voters: expect === "all" ? 0 : expect }),
      presence: new Presence({
        engine: deps.engine,
        self,
        discovery,
        guard,
        register: () => this.register(self),
      }),
    };
  }

  poll(nowMs: number): void {
    if (this.isStopping) return;
    const { engine } = this.deps;
    if (!engine.conditions.isIsolated)
      this.guard
        ?.poll()
        ?.catch((error: unknown) => engine.fail("this member could not check its identity", error));
    this.parts?.autopilot.poll();
    this.parts?.presence.poll();
    if (this.parts !== null) this.watchLeader(nowMs);
  }

  /** A learner never campaigns, so it would believe in a lost leader for ever, and let its clients wait. Only leaders send it messages. */
  private watchLeader(nowMs: number): void {
    const { id, node, conditions, receivedMessages } = this.deps.engine;
    if (receivedMessages !== this.heard.messages || node.lead === none)
      this.heard = { messages: receivedMessages, atMs: nowMs };
    else if (nowMs - this.heard.atMs > 2 * conditions.electionMs.high && node.config.learners.includes(id))
      node.forgetLeader();
  }

  async serve(request: AutopilotRequest): Promise<unknown> {
    if (this.parts === null) throw staticMember("the leader");
    return this.parts.autopilot.serve(request);
  }

  async answerInquiry(bytes: Uint8Array): Promise<Uint8Array | null> {
    const question = decodeQuestion(bytes);
    if (question === null) return null;
    if (question.ask === "status") {
      const status = describeMembership(this.deps.engine, question);
      return encodeMessage(this.guard?.answer(question, status) ?? status);
    }
    if (this.parts === null) throw staticMember("this member");
    if (this.deps.engine.conditions.hasLostQuorum) {
      const remedy =
        "start its voters or, if most of them have lost their data, restart a survivor once with --force-new-cluster";
      throw definiteError("no-quorum", `its cluster has no quorum; ${remedy}`);
    }
    return encodeMessage(await this.register(question.candidate));
  }

  async handOverVote(): Promise<void> {
    const { engine, admin } = this.deps;
    const { id, node, replica, conditions } = engine;
    const hasStandby = node.config.learners.some(
      (other) => replica.roster.get(other)?.placement !== undefined,
    );
    if (this.parts === null || this.isStopping) return;
    this.isStopping = true;
    if (!hasStandby) return;
    // Another member that is stopping may be passing the leadership on, even to this one.
    for (let attempt = 0; attempt < handoverAttempts; attempt++) {
      if (!engine.isRunning || conditions.hasLostQuorum || !node.config.voters.includes(id)) return;
      try {
        if (node.config.voters.length === 1) await admin({ kind: "hand-over", id }, leaderTimeoutMs);
        if (node.config.voters.length === 1) return;
        if (node.role === Role.leader) await stepDown(engine, { force: true });
        await admin({ kind: "hand-over", id }, leaderTimeoutMs);
        if (node.lead !== id) return;
      } catch (error) {
        if (!(error instanceof MemberError && error.definite)) return;
        await pause(engine, 50);
      }
    }
  }

  private async register(candidate: Candidate): Promise<Admitted> {
    return (await this.deps.admin({ kind: "register", candidate }, leaderTimeoutMs)) as Admitted;
  }
}

function staticMember(who: string): MemberError {
  return definiteError("refused", `${who} runs without an autopilot; start all members with --join`);
}
