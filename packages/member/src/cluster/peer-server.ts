/**
 * Serves the requests of peers, including the administrative calls that followers forward to the leader.
 */

import { actionLifetimeMs, errorMessage, pause } from "@quorate/foundation";
import { encodeText } from "@quorate/foundation/bytes";
import {
  definiteError,
  indeterminateError,
  MemberError,
  type MemberErrorCode,
} from "@quorate/foundation/member-error";
import { decodeText } from "@quorate/foundation/record-reader";
import { type NodeId, none, Role } from "@quorate/raft";
import { TransportError, type TransportHandlers } from "@quorate/transport";
import type { Engine } from "../loop/engine.ts";
import { type Drain, decodeProposals, encodePlacement, requestKind } from "../peer-requests.ts";
import type { AutopilotState, Candidate, ClientWhen, Departure } from "../replica/roster.ts";
import { encodeTail } from "../tail-survey.ts";
import { tickMs } from "../timing.ts";
import { ApplicationRequests } from "./application-requests.ts";
import { type BootstrapRequest, decodeBootstrapRequest, encodeBootstrapResponse } from "./bootstrap.ts";
import {
  type IsolateRequest,
  Isolation,
  type IsolationDeps,
  type LeaveRequest,
  type PlanIsolationRequest,
} from "./isolation.ts";
import { answerLookUp, decodeLookUpQuestion, encodeLookUpAnswer } from "./look-up.ts";
import { MembershipChanger, type MembershipRequest, VotePromoter } from "./membership-change.ts";
import { MembershipChecks } from "./membership-checks.ts";
import { type Instant, PreconditionChecker, type Preconditions } from "./preconditions.ts";
import { takeRemovalNotice } from "./removal-notice.ts";
import { planStepDown, type StepDownOptions, stepDown } from "./step-down.ts";
import { waitFor } from "./waiting.ts";

/** An administrative request. The leader handles all of them except `leave` and `clock`, which any member handles. */
export type AdminRequest =
  | {
      readonly kind: "membership";
      readonly request: MembershipRequest;
      readonly by: string;
      readonly timeoutMs: number;
      /** The trace context from the member that received the request. */
      readonly carried?: string;
      readonly preconditions?: Preconditions | undefined;
    }
  | {
      readonly kind: "step-down";
      readonly options: StepDownOptions;
      readonly preconditions?: Preconditions | undefined;
    }
  /** Reads the member's monotonic clock, as an `Instant`. */
  | { readonly kind: "clock" }
  | { readonly kind: "plan-step-down"; readonly to?: NodeId }
  /** Queries how many entries each other member lags behind. Fails if `learner` is not ready to vote. */
  | { readonly kind: "lags"; readonly learner?: NodeId }
  | AutopilotRequest
  | IsolateRequest
  | PlanIsolationRequest
  | LeaveRequest;

/** A request to the leader's autopilot. */
export type AutopilotRequest =
  /** Adds a node as a standby, or updates a member's entry. */
  | { readonly kind: "register"; readonly candidate: Candidate; readonly asClient?: ClientWhen | undefined }
  /** A member is about to stop, and asks for a `HandoverVerdict`. */
  | {
      readonly kind: "hand-over";
      readonly id: NodeId;
      readonly departure: Departure;
      readonly stop: "close" | "exit";
    }
  | { readonly kind: "set-autopilot"; readonly change: Partial<AutopilotState>; readonly by: string };

/** The part of a member that deals with joining nodes and the autopilot. */
export type Management = {
  /** Whether this member must not be given a vote or the leadership any more. */
  readonly isStopping: boolean;
  /** Whether it needs all of its polls, so that the member must not rest. */
  readonly isBusy: boolean;
  /** Called ten times per second. */
  poll(nowMs: number): void;
  /** Serves a request on the leader. @throws MemberError */
  serve(request: AutopilotRequest): Promise<unknown>;
  /** Null for an inquiry of another kind. @throws FormatError, MemberError */
  answerInquiry(bytes: Uint8Array): Promise<Uint8Array | null>;
  /** This member's departure; see `Handover`. Null for a static member. */
  readonly handover: {
    readonly drain: Drain;
    begin(isPermanent?: boolean): void;
    exit(): void;
    complete(): Promise<string | null>;
    leave(): Promise<boolean>;
  } | null;
  /** Whether a replica that acts as a client would be admitted now. */
  hasRoom(): boolean;
  /** While the quorum is lost: which members are needed, and the way out. Null if that is not known. */
  describeOutage(): string | null;
};

export type ManagementDeps = {
  readonly engine: Engine;
  readonly changer: MembershipChanger;
  readonly checks: MembershipChecks;
  readonly wallNow: () => number;
  readonly admin: PeerServer["admin"];
};

type AdminResponse =
  | { readonly ok: true; readonly value: unknown }
  | {
      readonly ok: false;
      readonly code: MemberErrorCode;
      readonly definite: boolean;
      readonly message: string;
      readonly reasons?: readonly string[];
    };

/** How a member sends isolation inquiries, and persists its own isolation. */
export type IsolationSeams = Pick<IsolationDeps, "mark" | "inquire">;

/** The time allowed for the leader's poll of the voters and for a leadership transfer. */
const isolateTimeoutMs = 15_000;
const leaderless = "no leader is known: an election is in progress, or the cluster has no majority";
/** How long to wait until an isolation is visible at members that did not take part in it. */
const isolationSeenMs = 3000;

/** How long the read for an anonymous look-up may wait. */
const lookUpTimeoutMs = 2000;

/** Serves the requests that other members send to this one. */
export class PeerServer {
  readonly application: ApplicationRequests;
  readonly isolation: Isolation;
  readonly checker: PreconditionChecker;
  readonly management: Management;
  private readonly engine: Engine;
  private readonly changer: MembershipChanger;
  private readonly wallNow: () => number;
  private readonly loggedAtStart: number;
  private readonly answerRepair: (bytes: Uint8Array) => Promise<Uint8Array>;

  constructor(
    engine: Engine,
    wallNow: () => number,
    isStrict: boolean,
    seams: IsolationSeams,
    manage: (deps: ManagementDeps) => Management,
    answerRepair: (bytes: Uint8Array) => Promise<Uint8Array>,
  ) {
    this.answerRepair = answerRepair;
    this.engine = engine;
    this.loggedAtStart = engine.status().lastIndex;
    this.wallNow = wallNow;
    this.application = new ApplicationRequests(engine);
    this.checker = new PreconditionChecker(engine, Math.floor(wallNow()));
    this.isolation = new Isolation({
      engine,
      checker: this.checker,
      ...seams,
      ask: (peer, request) => this.askPeer(peer, request, isolateTimeoutMs),
    });
    const checks = new MembershipChecks(engine, isStrict);
    this.changer = new MembershipChanger(engine, checks);
    const promoter = new VotePromoter(engine, this.changer, checks, wallNow);
    this.management = manage({
      engine,
      changer: this.changer,
      checks,
      wallNow,
      admin: this.admin.bind(this),
    });
    engine.conditions.polled.push(promoter, this.management);
  }

  get snapshotter(): Engine["snapshotter"] {
    return this.engine.snapshotter;
  }

  /** The transport's handlers, except those for snapshots. */
  handlers(): Omit<Required<TransportHandlers>, "snapshotSource" | "snapshotSink"> {
    return {
      onMessage: (message) => this.engine.receive(message),
      onNote: (peer, bytes) => this.engine.tracer?.hear(peer, bytes),
      onUnreachable: (peer) => this.engine.reportUnreachable(peer),
      onSnapshotResult: (peer, ok) => this.engine.reportSnapshot(peer, ok),
      onSnapshotProgress: () => undefined,
      // Proposals are frequent, and create their own promise.
      onRequest: (peer, kind, bytes, _timeoutMs, omitResponse) =>
        kind === requestKind.propose
          ? this.answerProposals(peer, bytes, omitResponse)
          : this.answer(peer, kind, bytes),
      onInquiry: async (bytes) =>
        (await this.answerOperator(bytes)) ??
        (await this.management.answerInquiry(bytes)) ??
        this.answerInquiry(bytes),
      onIsolatedInquiry: async (bytes) => {
        const answer = await this.answerOperator(bytes);
        if (answer !== null) return answer;
        const text = "this member is isolated, and accepts only its operator's requests";
        throw new TransportError("refused", text, false);
      },
    };
  }

  private async answer(peer: NodeId, kind: number, bytes: Uint8Array): Promise<Uint8Array> {
    switch (kind) {
      case requestKind.room:
        this.engine.diskSpace.levels.noteReport(peer, bytes);
        return new Uint8Array(0);
      case requestKind.probe:
        this.engine.progress.noteReport(peer, bytes);
        if (this.isolation.isLeaving)
          throw new TransportError("refused", "this member is being isolated", false);
        if (!this.engine.isRunning || this.management.isStopping)
          throw new TransportError("refused", "this member is stopping", false);
        return new Uint8Array(0);
      case requestKind.drain:
        return encodeText(this.management.handover?.drain ?? "none");
      case requestKind.freshness:
        return this.answerFreshness(peer, decodeBootstrapRequest(bytes));
      case requestKind.admin:
        return encodeText(
          JSON.stringify(await this.answerAdmin(JSON.parse(decodeText(bytes)) as AdminRequest)),
        );
      case requestKind.application:
        return this.application.answer(peer, bytes);
      case requestKind.tail:
        return encodeTail(this.engine.tailGuard.tail, this.engine.incarnationGuard.incarnation);
      case requestKind.removal:
        takeRemovalNotice(this.engine, peer, bytes);
        return new Uint8Array(0);
      case requestKind.repair:
        return this.answerRepair(bytes);
      default:
        throw new TransportError(
          "refused",
          `this member does not support requests of kind ${kind}; upgrade it`,
          false,
        );
    }
  }

  private async answerOperator(bytes: Uint8Array): Promise<Uint8Array | null> {
    try {
      return await this.isolation.answer(bytes);
    } catch (error) {
      if (error instanceof MemberError) throw new TransportError("refused", error.message, false);
      throw error;
    }
  }

  /**
   * Responds to a process without an identity with its member ID and the member list. The response comes from a
   * linearizable read, so it never names a member that was removed before the request.
   */
  private async answerInquiry(bytes: Uint8Array): Promise<Uint8Array> {
    const question = decodeLookUpQuestion(bytes);
    try {
      const query = (): Uint8Array =>
        encodeLookUpAnswer(
          answerLookUp(question, this.engine.replica.roster.list(), this.engine.node.config),
        );
      return await this.engine.read(query, "linearizable", lookUpTimeoutMs);
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      throw new TransportError(
        "refused",
        `the member cannot read its member list now: ${error.message}`,
        false,
      );
    }
  }

  /**
   * Reports the requester as unknown only after everything that was in the log at startup has been applied or replaced,
   * because those entries may mention it. Until then the request is rejected, and the requester retries.
   */
  private answerFreshness(peer: NodeId, { list }: BootstrapRequest): Uint8Array {
    const isKnown = this.knows(peer);
    const { incarnation } = this.engine.incarnationGuard;
    if (incarnation === null || (!isKnown && this.engine.replica.applied < this.loggedAtStart)) {
      throw new TransportError(
        "refused",
        "this member has just started and has not applied its log yet",
        false,
      );
    }
    const { roster } = this.engine.replica;
    const isOtherList = list !== 0 && !roster.hadVoters(list);
    const isRemoved = roster.isRemoved(peer);
    return encodeBootstrapResponse({
      isKnown,
      stage: "born",
      incarnation,
      follows: none,
      isOtherList,
      isRemoved,
    });
  }

  private knows(peer: NodeId): boolean {
    const { replica } = this.engine;
    if (replica.isActive(peer) || replica.roster.isRemoved(peer)) return true;
    const known = this.engine.status().progress.get(peer);
    return this.engine.node.role === Role.leader && known !== undefined && known.match > 0;
  }

  private answerProposals(peer: NodeId, bytes: Uint8Array, omitResponse?: () => void): Promise<Uint8Array> {
    if (!this.engine.isRunning || this.engine.conditions.isIsolated) {
      return Promise.resolve(
        encodePlacement(definiteError("stopped", "this member is not accepting proposals")),
      );
    }
    return new Promise((resolve) => {
      const { term, batch, carried = null } = decodeProposals(bytes);
      const { engine } = this;
      const answer = (placement: Parameters<typeof encodePlacement>[0]): void =>
        resolve(encodePlacement(placement));
      engine.spaceGate.passProposals(batch, () => {
        if (engine.isRunning)
          engine.proposals.takeRemote({ peer, term, batch, carried, answer, omitResponse });
        else answer(definiteError("stopped", "this member is not accepting proposals"));
      });
    });
  }

  private async answerAdmin(request: AdminRequest): Promise<AdminResponse> {
    try {
      return { ok: true, value: await this.runAdmin(request) };
    } catch (error) {
      if (error instanceof MemberError) {
        const { code, definite, message, reasons } = error;
        return { ok: false, code, definite, message, reasons };
      }
      throw error;
    }
  }

  private async runAdmin(request: AdminRequest): Promise<unknown> {
    switch (request.kind) {
      case "clock":
        return this.checker.now();
      case "step-down": {
        const { options, preconditions } = request;
        return stepDown(this.engine, options, preconditions && (() => this.checker.check(preconditions)));
      }
      case "plan-step-down":
        return planStepDown(this.engine, request.to);
      case "lags":
        if (request.learner !== undefined) await this.changer.checkReady(request.learner);
        return this.lags();
      case "isolate":
        return this.isolation.isolate(request);
      case "plan-isolation":
        return this.isolation.plan(request);
      case "leave":
        return this.isolation.leave(request);
      case "membership":
        return this.changeMembership(request);
      case "register":
      case "hand-over":
      case "set-autopilot":
        return this.management.serve(request);
      default:
        throw definiteError("refused", "this member does not support that request; upgrade it");
    }
  }

  /** By member; null: nothing is known of its log. */
  private lags(): Readonly<Record<NodeId, number | null>> {
    const { progress, lastIndex } = this.engine.status();
    return Object.fromEntries(
      [...progress].map(([id, { match }]) => [
        id,
        id === this.engine.id ? 0 : match > 0 ? lastIndex - match : null,
      ]),
    );
  }

  private async changeMembership(request: Extract<AdminRequest, { kind: "membership" }>): Promise<unknown> {
    const { by, timeoutMs, preconditions } = request;
    const check = (): void => this.checker.check(preconditions);
    if (this.removesSelf(request.request) && this.engine.conditions.bestSuccessor() !== none) {
      // A leader that removed itself would be the only member to know that the change is committed, and the others
      // could wait for its vote forever. So it transfers leadership first, and its successor removes it.
      await stepDown(this.engine, { force: true }, check);
      const forwarded = { ...request, preconditions: preconditions && { ...preconditions, lead: undefined } };
      const config = await this.admin(forwarded, timeoutMs * 2);
      this.engine.conditions.noteRemoval("it transferred leadership, and the new leader removed it");
      return config;
    }
    const change = (): Promise<unknown> =>
      this.changer.change(request.request, { by, timeoutMs, wallNow: this.wallNow, check });
    const { tracer } = this.engine;
    return tracer === null ? change() : tracer.change(request.request.kind, request.carried ?? null, change);
  }

  private removesSelf(request: MembershipRequest): boolean {
    const { id } = this.engine;
    if (request.kind === "remove") return request.id === id;
    return (request.kind === "replace" || request.kind === "swap") && request.old === id;
  }

  /** Carries out an admin request here or at the leader. */
  async admin(request: AdminRequest, timeoutMs: number): Promise<unknown> {
    this.engine.checkRunning();
    const { node } = this.engine;
    if (node.role === Role.leader) return this.runAdmin(request);
    if (node.lead === none)
      throw definiteError("no-leader", "no leader is known; try again after the election");
    return this.askPeer(node.lead, request, timeoutMs);
  }

  /** The same for operators' requests that can wait: an election is sat out. */
  async adminAfterElection(request: AdminRequest, timeoutMs: number): Promise<unknown> {
    const { engine } = this;
    const { electionTicks, electionSpreadTicks } = engine.timing;
    const deadlineMs = engine.clock.now() + 3 * (electionTicks + electionSpreadTicks) * tickMs;
    for (;;) {
      try {
        return await this.admin(request, timeoutMs);
      } catch (error) {
        const mayPass = error instanceof MemberError && error.code === "no-leader" && error.definite;
        if (!mayPass || engine.clock.now() >= deadlineMs) throw error;
        await pause(engine.clock, 50);
      }
    }
  }

  /** Checks the preconditions of an action, and returns them with the deadline on this member's clock. @throws MemberError */
  async admitAction(preconditions: Preconditions): Promise<Preconditions> {
    let { deadline } = preconditions;
    const issuer = deadline?.member;
    // Behind a load balancer, a client gets the deadline from one member and sends its request to another.
    if (deadline !== undefined && issuer !== undefined && issuer !== this.engine.id)
      deadline = await this.checker.toOwnClock(deadline, () => this.readClock(issuer, actionLifetimeMs));
    const own = { ...preconditions, deadline };
    this.checker.check(own);
    return own;
  }

  /** @throws MemberError, always definite */
  private async readClock(peer: NodeId, timeoutMs: number): Promise<Instant> {
    try {
      return (await this.send(peer, { kind: "clock" }, timeoutMs)) as Instant;
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      throw error.definite
        ? error
        : definiteError(peer === this.engine.node.lead ? "no-leader" : "unreachable", error.message);
    }
  }

  /** A request with a deadline is sent only after the peer has responded with its clock. */
  private async askPeer(peer: NodeId, request: AdminRequest, timeoutMs: number): Promise<unknown> {
    if (!("preconditions" in request) || request.preconditions?.deadline === undefined)
      return this.send(peer, request, timeoutMs);
    const { checker } = this;
    const { preconditions } = request;
    const own = request.preconditions.deadline;
    const reading = await this.readClock(peer, Math.ceil(checker.remainingMs(own)));
    checker.check(preconditions);
    const deadline = checker.toClockOf(reading, own);
    return this.send(peer, { ...request, preconditions: { ...preconditions, deadline } }, timeoutMs);
  }

  private async send(peer: NodeId, request: AdminRequest, timeoutMs: number): Promise<unknown> {
    const { node, transport, rest } = this.engine;
    let answer: AdminResponse;
    try {
      const bytes = encodeText(JSON.stringify(request));
      const reply = await rest.follow(transport.request(peer, requestKind.admin, bytes, { timeoutMs }));
      answer = JSON.parse(decodeText(reply)) as AdminResponse;
    } catch (error) {
      const who = peer === node.lead ? "the leader" : `member ${peer}`;
      const text = `${who} did not respond: ${errorMessage(error)}`;
      if (error instanceof TransportError && !error.indefinite)
        throw definiteError(peer === node.lead ? "no-leader" : "unreachable", text);
      throw indeterminateError("timeout", text);
    }
    if (answer.ok) return answer.value;
    const { code, definite, message, reasons = [] } = answer;
    throw new MemberError(code, definite, message, { reasons });
  }

  /** Returns the objections to isolating a member now. */
  async planIsolation(id: NodeId): Promise<readonly string[]> {
    const { conditions, replica, id: self } = this.engine;
    if (id === self && conditions.isIsolated) return [];
    if (replica.roster.get(id) === undefined)
      throw definiteError("member-not-found", `there is no member ${id}`);
    try {
      return (await this.adminAfterElection(
        { kind: "plan-isolation", id },
        isolateTimeoutMs,
      )) as readonly string[];
    } catch (error) {
      if (error instanceof MemberError && error.code === "no-leader") return [leaderless];
      throw error;
    }
  }

  /**
   * Isolates a member through the current leader; without a leader, only if forced. Resolves when the member is
   * isolated, and usually when that is visible here.
   */
  async isolate(request: Omit<IsolateRequest, "kind">): Promise<void> {
    const { engine } = this;
    const { conditions, replica, id: self } = engine;
    const { id, force, by, preconditions } = request;
    const isSeen = (): true | null =>
      (id === self ? conditions.isIsolated : conditions.isPeerIsolated(id)) ? true : null;
    if (id === self && conditions.isIsolated) return;
    if (replica.roster.get(id) === undefined)
      throw definiteError("member-not-found", `there is no member ${id}`);
    try {
      await this.adminAfterElection({ kind: "isolate", ...request }, isolateTimeoutMs);
    } catch (error) {
      // The links may have closed before the response was sent.
      if (isSeen() === null) {
        if (!(error instanceof MemberError) || error.code !== "no-leader") throw error;
        if (!force) {
          const reasons = [leaderless];
          throw definiteError("refused", `the member was not isolated: ${reasons.join("; ")}`, { reasons });
        }
        await (id === self
          ? this.isolation.leave(request)
          : this.askPeer(
              id,
              { kind: "leave", force, by, preconditions: { deadline: preconditions?.deadline } },
              isolateTimeoutMs,
            ));
      }
    }
    await waitFor(engine, isSeen, isolationSeenMs);
  }
}
