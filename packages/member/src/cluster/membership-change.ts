/**
 * Membership changes, one call each. New members join as learners, are promoted when they have caught up, and are
 * rolled back if they do not (thesis §4.2.1). Runs on the leader.
 */

import { definiteError, indeterminateError, MemberError } from "@quorate/foundation/member-error";
import {
  type ConfChangeSingle,
  ConfChangeTransition,
  ConfChangeType,
  type ConfState,
  type NodeId,
  Role,
} from "@quorate/raft";
import type { Engine } from "../loop/engine.ts";
import {
  type ChangeContext,
  describeMember,
  encodeChangeContext,
  type NewMember,
} from "../replica/roster.ts";
import { type AddedAs, describeLag, type MembershipChecks } from "./membership-checks.ts";
import { waitFor } from "./waiting.ts";

/** A requested membership change. */
export type MembershipRequest =
  /** `learnersMax` limits the learners without a pending promotion, this one included. */
  | {
      readonly kind: "add";
      readonly member: NewMember;
      readonly as: AddedAs;
      readonly learnersMax?: number | undefined;
    }
  /** Promotes a learner to a voter; rejected unless the learner has caught up. */
  | { readonly kind: "promote"; readonly id: NodeId }
  | { readonly kind: "remove"; readonly id: NodeId }
  /** Adds a member, lets it catch up, and swaps it for another in one joint change. */
  | { readonly kind: "replace"; readonly old: NodeId; readonly member: NewMember }
  /** Replaces a member with a learner that has caught up, in one joint change. */
  | { readonly kind: "swap"; readonly old: NodeId; readonly id: NodeId }
  /** Changes a member's addresses. */
  | { readonly kind: "update"; readonly id: NodeId; readonly addresses: readonly string[] };

/** The requester and the timeout of a change. */
export type ChangeTerms = {
  readonly by: string;
  readonly timeoutMs: number;
  readonly wallNow: () => number;
  /** Called before each proposal, which it may reject by throwing. */
  readonly check?: () => void;
};

/** The member data that accompanies a change. */
export type Said = Pick<ChangeContext, "members" | "awaitingVote" | "autopilot">;

const nothingSaid: Said = { members: [], awaitingVote: [] };

/** How long a leader waits for contact with newly started members before it rejects a change because of them. */
const acquaintanceMs = 1000;

/** Carries out one request after another; see the module. */
export class MembershipChanger {
  private readonly engine: Engine;
  private readonly checks: MembershipChecks;
  private work: "none" | "request" | "promotion" = "none";

  constructor(engine: Engine, checks: MembershipChecks) {
    this.engine = engine;
    this.checks = checks;
  }

  get isBusy(): boolean {
    return this.work !== "none";
  }

  /**
   * Carries out a request; returns the configuration it led to.
   * @throws MemberError `change-pending`, `rolled-back`, `no-leader`, and what speaks against it: `member-exists`, …
   */
  async change(request: MembershipRequest, terms: ChangeTerms): Promise<ConfState> {
    this.checkLeads();
    if (this.work === "promotion") {
      // No caller requested this change, so it must not cause a caller's change to be rejected.
      const { requestTimeoutMs } = this.engine.limits;
      await waitFor(this.engine, () => (this.work === "promotion" ? null : true), requestTimeoutMs);
      this.checkLeads();
    }
    return this.occupied("request", () => this.carryOut(request, terms));
  }

  /** Promotes a learner that waits for its vote; see `VotePromoter`. */
  async promoteWaiting(id: NodeId, terms: ChangeTerms): Promise<void> {
    this.checkLeads();
    await this.occupied("promotion", () => this.promote(id, terms));
  }

  /**
   * Resolves when this leader has applied every earlier change, so that a decision can rely on the configuration.
   * @throws MemberError `no-leader`, `change-pending`
   */
  async untilIdle(): Promise<void> {
    const { node, limits } = this.engine;
    const isDone = (): true | null => node.role !== Role.leader || this.isIdle() || null;
    await waitFor(this.engine, isDone, limits.requestTimeoutMs / 4);
    this.checkIdle();
  }

  /** Proposes a change that was decided just now, from the current configuration. It never waits for another one. */
  async proposeNow(changes: readonly ConfChangeSingle[], said: Said, terms: ChangeTerms): Promise<void> {
    this.checkIdle();
    await this.occupied("promotion", () => this.propose(changes, said, terms));
  }

  private isIdle(): boolean {
    return !this.isBusy && !this.engine.node.isChangePending;
  }

  private checkIdle(): void {
    this.checkLeads();
    if (!this.isIdle()) throw changePending();
  }

  private checkLeads(): void {
    if (this.engine.node.role !== Role.leader)
      throw definiteError("no-leader", "this member is not the leader");
  }

  private async occupied<Value>(work: "request" | "promotion", run: () => Promise<Value>): Promise<Value> {
    if (this.work !== "none") throw changePending();
    this.work = work;
    try {
      return await run();
    } finally {
      this.work = "none";
    }
  }

  private async carryOut(request: MembershipRequest, terms: ChangeTerms): Promise<ConfState> {
    switch (request.kind) {
      case "add":
        return this.add(request, terms);
      case "promote":
        return this.promote(request.id, terms);
      case "remove":
        refuseFor(this.checks.removalRisk(request.id));
        return this.propose([{ type: ConfChangeType.removeNode, nodeId: request.id }], nothingSaid, terms);
      case "replace":
        return this.replace(request, terms);
      case "swap":
        return this.swap(request, terms);
      case "update": {
        const { id, addresses } = request;
        refuseFor(this.checks.absence(id) ?? this.checks.addressConflict(id, addresses));
        const said = { members: [{ id, addresses }], awaitingVote: [] };
        return this.propose([{ type: ConfChangeType.updateNode, nodeId: id }], said, terms);
      }
    }
  }

  private async add(
    request: Extract<MembershipRequest, { kind: "add" }>,
    terms: ChangeTerms,
  ): Promise<ConfState> {
    const { member, as, learnersMax } = request;
    refuseFor(this.checks.conflict(member));
    if (as === "learner") {
      if (learnersMax !== undefined) refuseFor(this.checks.learnerBound(learnersMax));
    } else {
      await this.checkAddition();
    }
    await this.addLearner(member, as === "voter-later", terms);
    if (as !== "voter") return this.engine.node.config;
    return afterFirstStep(member, async () => {
      await this.catchUpOrRollBack(member.id, terms);
      return this.propose([{ type: ConfChangeType.addNode, nodeId: member.id }], nothingSaid, terms);
    });
  }

  private async checkAddition(): Promise<void> {
    const isFine = (): true | null => (this.checks.additionRisk() === null ? true : null);
    if (isFine() === null) await waitFor(this.engine, isFine, acquaintanceMs);
    refuseFor(this.checks.additionRisk());
  }

  private async replace(
    request: Extract<MembershipRequest, { kind: "replace" }>,
    terms: ChangeTerms,
  ): Promise<ConfState> {
    const { old, member } = request;
    refuseFor(this.checks.absence(old) ?? this.checks.conflict(member));
    await this.addLearner(member, false, terms);
    return afterFirstStep(member, async () => {
      await this.catchUpOrRollBack(member.id, terms);
      return this.propose(
        [
          { type: ConfChangeType.addNode, nodeId: member.id },
          { type: ConfChangeType.removeNode, nodeId: old },
        ],
        nothingSaid,
        terms,
      );
    });
  }

  /** A learner is replaced by a learner, unless it was added as a voter and still awaits its vote. */
  private async swap(
    { old, id }: Extract<MembershipRequest, { kind: "swap" }>,
    terms: ChangeTerms,
  ): Promise<ConfState> {
    refuseFor(this.checks.absence(old));
    if (old === id)
      throw definiteError("invalid", `member ${id} cannot replace itself; name another learner`);
    await this.checkReady(id, terms.timeoutMs);
    const { node, replica } = this.engine;
    const isVoter = node.config.voters.includes(old) || replica.roster.get(old)?.awaitsVote === true;
    const promotion = { type: ConfChangeType.addNode, nodeId: id };
    const removal = { type: ConfChangeType.removeNode, nodeId: old };
    return this.propose(isVoter ? [promotion, removal] : [removal], nothingSaid, terms);
  }

  private async addLearner(member: NewMember, awaitsVote: boolean, terms: ChangeTerms): Promise<void> {
    const name = describeMember({ id: member.id, name: member.name ?? "" });
    this.report("add-learner", `${name} joins as learner${awaitsVote ? ", until it has caught up" : ""}`);
    const said = { members: [member], awaitingVote: awaitsVote ? [member.id] : [] };
    await this.propose([{ type: ConfChangeType.addLearnerNode, nodeId: member.id }], said, terms);
  }

  private async promote(id: NodeId, terms: ChangeTerms): Promise<ConfState> {
    try {
      const config = await this.makeVoter(id, terms);
      this.engine.emit({ kind: "learner-promoted", peer: id });
      return config;
    } catch (error) {
      const cause = error instanceof MemberError ? error.code : "failed";
      this.engine.emit({ kind: "promotion-refused", peer: id, cause });
      throw error;
    }
  }

  private async makeVoter(id: NodeId, terms: ChangeTerms): Promise<ConfState> {
    await this.checkReady(id, terms.timeoutMs);
    return this.propose([{ type: ConfChangeType.addNode, nodeId: id }], nothingSaid, terms);
  }

  /** Rejects a learner that is not ready to vote. @throws MemberError `learner-not-ready`, `not-learner`, `member-not-found` */
  async checkReady(id: NodeId, timeoutMs = acquaintanceMs): Promise<void> {
    const risk = this.checks.promotionRisk(id);
    if (risk?.code === "learner-not-ready") {
      // The learner's process can report readiness before its acknowledgement arrives here.
      const isReady = (): true | null => (this.checks.promotionRisk(id) === null ? true : null);
      await waitFor(this.engine, isReady, Math.min(acquaintanceMs, timeoutMs));
    }
    refuseFor(this.checks.promotionRisk(id));
  }

  private async catchUpOrRollBack(id: NodeId, terms: ChangeTerms): Promise<void> {
    const { promotionLagMax } = this.engine.limits;
    const caughtUp = await waitFor(
      this.engine,
      () =>
        this.engine.node.role !== Role.leader
          ? "deposed"
          : this.checks.lag(id) <= promotionLagMax
            ? "ready"
            : null,
      terms.timeoutMs,
    );
    if (caughtUp === "ready") return;
    if (caughtUp === "deposed" || !this.engine.isRunning) {
      throw indeterminateError(
        "no-leader",
        `leadership was lost while member ${id} caught up; it is a learner now: promote or remove it`,
      );
    }
    const lag = this.checks.lag(id);
    this.report(
      "roll-back",
      `member ${id} did not catch up within ${terms.timeoutMs} ms and is being removed`,
    );
    await this.propose([{ type: ConfChangeType.removeNode, nodeId: id }], nothingSaid, {
      ...terms,
      by: `${terms.by} (roll-back)`,
    });
    throw definiteError(
      "rolled-back",
      `member ${id} did not catch up within ${terms.timeoutMs} ms (${describeLag(lag)}) and was removed; its ID cannot be reused`,
    );
  }

  /** Proposes one change and waits until the resulting configuration is in effect and no longer joint. */
  private async propose(
    changes: readonly ConfChangeSingle[],
    said: Said,
    terms: ChangeTerms,
  ): Promise<ConfState> {
    const { limits } = this.engine;
    await this.waitForQuiet(limits.requestTimeoutMs);
    terms.check?.();
    await this.engine.proposals.submitChange(
      (origin) => ({
        transition: ConfChangeTransition.auto,
        changes,
        context: encodeChangeContext({ ...said, by: terms.by, atMs: terms.wallNow(), origin }),
      }),
      Math.max(terms.timeoutMs, limits.requestTimeoutMs),
    );
    const left = await waitFor(
      this.engine,
      () => (this.engine.node.config.votersOutgoing.length === 0 ? true : null),
      terms.timeoutMs,
    );
    if (left === null) {
      throw new MemberError(
        "timeout",
        false,
        "the joint configuration was entered but not left in time; it will be left when both majorities are reachable",
      );
    }
    return this.engine.node.config;
  }

  /** Waits until no earlier change is unapplied: the leader's own (leaving a joint configuration) among them. */
  private async waitForQuiet(timeoutMs: number): Promise<void> {
    const quiet = await waitFor(
      this.engine,
      () => (this.engine.node.isChangePending ? null : true),
      timeoutMs,
    );
    if (quiet === null)
      throw definiteError(
        "change-pending",
        "an earlier membership change has not been applied yet; try again later",
      );
  }

  private report(step: string, message: string): void {
    this.engine.emit({ kind: "membership", step, message });
  }
}

/** A failure after the learner was added has already had an effect, unless the addition was rolled back. */
async function afterFirstStep<Value>(member: NewMember, rest: () => Promise<Value>): Promise<Value> {
  try {
    return await rest();
  } catch (error) {
    if (!(error instanceof MemberError) || !error.definite || error.code === "rolled-back") throw error;
    throw indeterminateError(
      error.code,
      `${error.message}; ${describeMember({ id: member.id, name: member.name ?? "" })} is a learner now: promote or remove it`,
    );
  }
}

function changePending(): MemberError {
  return definiteError("change-pending", "another membership change is in progress; wait until it finishes");
}

function refuseFor(risk: MemberError | null): void {
  if (risk !== null) throw risk;
}

/** After a promotion that did not work: an election, mostly. */
const promoteAgainAfterMs = 500;

/**
 * Completes pending promotions: the leader promotes each learner that was added as a future voter when it has caught
 * up. The mark is part of the replicated roster, so it survives leader changes. Nothing is rolled back.
 */
export class VotePromoter {
  private readonly engine: Engine;
  private readonly changer: MembershipChanger;
  private readonly checks: MembershipChecks;
  private readonly wallNow: () => number;
  private notBeforeMs = 0;

  constructor(engine: Engine, changer: MembershipChanger, checks: MembershipChecks, wallNow: () => number) {
    this.engine = engine;
    this.changer = changer;
    this.checks = checks;
    this.wallNow = wallNow;
  }

  /** Called ten times per second. */
  poll(): void {
    const { node, clock, limits, replica } = this.engine;
    if (node.role !== Role.leader || this.changer.isBusy || node.isChangePending) return;
    if (clock.now() < this.notBeforeMs) return;
    const ready = replica.roster.awaitingVote().find((id) => this.checks.promotionRisk(id) === null);
    if (ready === undefined) return;
    const terms = { by: "leader", timeoutMs: limits.requestTimeoutMs, wallNow: this.wallNow };
    this.changer.promoteWaiting(ready, terms).catch((error: unknown) => {
      if (!(error instanceof MemberError)) {
        this.engine.fail("a learner could not be promoted", error);
        return;
      }
      this.notBeforeMs = clock.now() + promoteAgainAfterMs;
    });
  }
}
