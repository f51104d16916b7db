/**
 * Connects a running member to the nodes that look for a cluster and, if it found its own by name, to its autopilot.
 */

import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import { none } from "@quorate/raft";
import type { AutopilotRequest, Management, ManagementDeps } from "../cluster/peer-server.ts";
import type { IdentityGuard } from "../identity/identity-guard.ts";
import { describeMembership, Presence } from "../identity/presence.ts";
import { RestartRequest } from "../life-cycle/outcome.ts";
import type { MemberRecovery } from "../lost-majority-plug-in.ts";
import type { Discovery } from "../peer-discovery/discovery.ts";
import { type Admitted, decodeQuestion, encodeMessage } from "../peer-discovery/messages.ts";
import type { Forming } from "../peer-discovery/settings.ts";
import { describeShortage, findShortage, latestShortage } from "../peer-discovery/shortage.ts";
import type { Candidate, ClientWhen } from "../replica/roster.ts";
import { settingName } from "../terms.ts";
import { Autopilot } from "./autopilot.ts";
import { Handover } from "./handover.ts";

/** What a member that found its cluster by name keeps using. */
export type SelfForming = Forming & {
  readonly self: Candidate;
  readonly discovery: Discovery;
  /** Whether all names to join are on loopback. */
  readonly joinsLoopback?: boolean;
};

/** How long a node waits for the leader to register it. */
const leaderTimeoutMs = 2500;

export class SelfManagement implements Management {
  readonly handover: Handover | null = null;
  private readonly deps: ManagementDeps;
  private readonly guard: IdentityGuard | null;
  private readonly recovery: MemberRecovery | null;
  private heard = { messages: 0, atMs: 0 };
  /** With lease reads, Raft does not let a learner forget a silent leader. */
  private isLeaderSilent = false;
  /** Null for a static member. */
  private readonly parts: { autopilot: Autopilot; presence: Presence } | null = null;

  constructor(
    deps: ManagementDeps,
    forming: SelfForming | null,
    guard: IdentityGuard | null,
    recovery: MemberRecovery | null,
  ) {
    this.deps = deps;
    this.guard = guard;
    this.recovery = recovery;
    const { replica, incarnationGuard, node, conditions } = deps.engine;
    guard?.start(
      () => ({
        roster: replica.roster,
        incarnation: incarnationGuard.incarnation,
        applied: replica.applied,
        lastIndex: node.lastIndex,
        hasLeader: node.lead !== none && !this.isLeaderSilent,
        hasLostQuorum: conditions.hasLostQuorum,
      }),
      recovery,
    );
    if (guard === null) return;
    conditions.describeExclusion = () => guard.describeExclusion();
    conditions.mayCampaign = (isSoleVoter) =>
      guard.mayResume() && (!isSoleVoter || guard.mayLeadAlone(node.lastIndex));
    if (forming === null) return;
    const { self, discovery, timing, expect } = forming;
    this.handover = new Handover(deps, self, forming.joinsLoopback === true, forming.replica);
    const isStopping = (): boolean => this.isStopping;
    this.parts = {
      autopilot: new Autopilot({
        ...deps,
        timing,
        names: forming.names,
        isStopping,
        voters: expect === "all" ? 0 : expect,
      }),
      presence: new Presence({
        engine: deps.engine,
        self,
        discovery,
        guard,
        register: () => this.register(self),
      }),
    };
  }

  get isStopping(): boolean {
    return this.handover?.hasBegun ?? false;
  }

  get isBusy(): boolean {
    return this.isStopping || this.guard?.isWatching === true;
  }

  poll(nowMs: number): void {
    const { engine } = this.deps;
    if (!engine.conditions.isIsolated && !engine.conditions.expectsRemoval)
      this.guard
        ?.poll()
        ?.catch((error: unknown) =>
          engine.fail(
            error instanceof RestartRequest
              ? "this member must restart"
              : "this member could not check its identity",
            error,
          ),
        );
    this.parts?.autopilot.poll();
    if (this.isStopping) this.handover?.announce();
    else this.parts?.presence.poll();
    if (this.parts !== null) this.watchLeader(nowMs);
  }

  /** A learner never campaigns, so it would believe in a lost leader for ever, and let its clients wait. Only leaders send it messages. */
  private watchLeader(nowMs: number): void {
    const { id, node, conditions, receivedMessages, rest } = this.deps.engine;
    if (receivedMessages !== this.heard.messages || node.lead === none)
      this.heard = { messages: receivedMessages, atMs: nowMs };
    this.isLeaderSilent =
      nowMs - rest.silentSinceMs(this.heard.atMs, nowMs) > 2 * conditions.electionMs.high &&
      ![...node.config.voters, ...node.config.votersOutgoing].includes(id);
    if (this.isLeaderSilent) node.forgetLeader();
  }

  async serve(request: AutopilotRequest): Promise<unknown> {
    if (this.parts === null) throw staticMember("the leader");
    return this.parts.autopilot.serve(request);
  }

  async answerInquiry(bytes: Uint8Array): Promise<Uint8Array | null> {
    const question = decodeQuestion(bytes);
    if (question === null) return null;
    this.handover?.noteInquiry(question.ask === "status" ? question.id : question.candidate.id);
    if (question.ask === "status") {
      const status = describeMembership(this.deps.engine, question);
      return encodeMessage(this.guard?.answer(question, status) ?? status);
    }
    if (this.parts === null) throw staticMember("this member");
    if (this.deps.engine.conditions.hasLostQuorum)
      throw definiteError("no-quorum", this.describeOutage() ?? "this member has no leader");
    // A new member that the name lists would let a side resume that has been given up.
    if (this.recovery?.leaseMs !== undefined) this.deps.engine.checkFence();
    const admitted = await this.register(question.candidate, question.asClient);
    return encodeMessage({ ...admitted, tenureMs: this.recovery?.leaseMs });
  }

  hasRoom(): boolean {
    return this.parts?.autopilot.hasRoom() ?? false;
  }

  /** This member may have missed the changes that moved the votes, so the most advanced one that responds decides. */
  describeOutage(): string | null {
    const { engine } = this.deps;
    if (!engine.conditions.hasLostQuorum) return null;
    // Without links, this member's own view of the voters is no evidence.
    const exclusion = engine.conditions.describeExclusion();
    if (exclusion !== null) return exclusion;
    const responders = this.guard?.responders ?? [];
    if (responders.some(({ hasLeader }) => hasLeader))
      return "the cluster has a leader, but this member has no contact with it. If that lasts, check that the members reach each other in both directions";
    const own = { commit: engine.node.commit, shortage: findShortage(engine) };
    const shortage = latestShortage([own, ...responders]);
    // Without a serving lease, a fence is that of an archive with automatic recovery.
    const recovers = engine.fence !== null && this.recovery?.leaseMs === undefined;
    return shortage && describeShortage({ outlook: this.recovery?.describeOutlook(), ...shortage }, recovers);
  }

  private async register(candidate: Candidate, asClient?: ClientWhen): Promise<Admitted> {
    return (await this.deps.admin({ kind: "register", candidate, asClient }, leaderTimeoutMs)) as Admitted;
  }
}

function staticMember(who: string): MemberError {
  return definiteError(
    "refused",
    `${who} runs without an autopilot; start all members with ${settingName("--join")}`,
  );
}
