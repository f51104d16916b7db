/**
 * The operator's actions, available at any member. Members are identified by name or by hexadecimal ID, as etcdctl
 * prints it, and a rejection lists each of its reasons.
 */

import { unknownOutcomeText } from "@quorate/foundation";
import {
  type AutopilotState,
  autopilotRequester,
  definiteError,
  failureTolerance,
  type Member,
  MemberError,
  type MemberErrorCode,
  type PeerStatus,
  type Preconditions,
} from "@quorate/member";
import type { Result } from "@quorate/store";
import { peerUrlOf } from "../services/cluster.ts";
import { admitPreconditions, issueDeadline } from "../services/precondition-header.ts";
import type { ConnectionDrain } from "./connection-drain.ts";

/**
 * A member's status as seen by the responding member: `isolated` by an operator, `unreachable`, `unstarted` (added
 * but never run), or `unknown` if the responding member is itself isolated.
 */
export type NodeStatus = "active" | "isolated" | "unreachable" | "unstarted" | "unknown";

/** One member, for people and dashboards. */
export type NodeView = {
  readonly id: string;
  readonly name: string;
  readonly status: NodeStatus;
  readonly role: "leader" | "follower" | "learner";
  /** Whether it is the responding member. */
  readonly isSelf: boolean;
  /** Time since the responding member last heard from it. Null for itself, or if it has not since it started. */
  readonly lastHeardMs: number | null;
  /** Entries by which it lags, according to the leader. Null if unknown. */
  readonly behind: number | null;
  readonly peerURLs: readonly string[];
  readonly clientURLs: readonly string[];
};

/** All members. */
export type NodesView = {
  /** The responding member, and the leader that it knows (null if none). */
  readonly id: string;
  readonly leader: string | null;
  readonly term: number;
  readonly nodes: readonly NodeView[];
  /** For the preconditions of a change that follows at once. */
  readonly deadline: string;
};

/** The requester of a change, and its checked preconditions. */
export type ActionTerms = { readonly by: string; readonly preconditions: Preconditions };

/** A member by ID and name. */
export type NamedNode = { readonly id: string; readonly name: string };

/** What a step-down would do. */
export type StepDownView = {
  readonly leader: NamedNode;
  /** The next leader, or null if no member qualifies. */
  readonly to: NamedNode | null;
  /** The reasons against the step-down, if any. */
  readonly reasons: readonly string[];
  readonly canForce: boolean;
};

/** The autopilot, as the responding member knows it. */
export type AutopilotView = {
  readonly isPaused: boolean;
  readonly wantedVoters: number;
  readonly voters: number;
  /** How many more voters may fail. */
  readonly failureTolerance: number;
  readonly members: readonly (NamedNode & {
    /** A learner, unlike a standby, is managed by an operator. */
    readonly role: "leader" | "voter" | "standby" | "learner";
    readonly status: NodeStatus;
    /** Whether it is reachable and keeps up with the leader's log. */
    readonly isHealthy: boolean;
    readonly zone: string;
    readonly leaderPriority: number;
  })[];
  /** The latest ten, oldest first. `at` is an ISO 8601 time. */
  readonly decisions: readonly { readonly at: string; readonly reason: string }[];
};

/** A rejected operator request. */
export class OperatorError extends Error {
  readonly status: number;
  readonly code: string;
  readonly reasons: readonly string[];
  /** The remedy, or the empty string if the message includes it. */
  readonly remedy: string;

  constructor(
    status: number,
    code: string,
    message: string,
    { reasons = [], remedy = "" }: { readonly reasons?: readonly string[]; readonly remedy?: string } = {},
  ) {
    super(message);
    this.name = "OperatorError";
    this.status = status;
    this.code = code;
    this.reasons = reasons;
    this.remedy = remedy;
  }
}

/** The HTTP status of a member's errors. Any other error is a conflict. */
const statuses: Partial<Readonly<Record<MemberErrorCode, number>>> = {
  "member-not-found": 404,
  invalid: 400,
  "no-leader": 503,
  "no-quorum": 503,
  unreachable: 503,
  isolated: 503,
  stopped: 503,
  removed: 503,
  timeout: 504,
  failed: 500,
};

const stepDownRemedy =
  "bring these members back or wait until they have caught up, name another successor (to), or force it";
const isolateRemedy = "bring the others back first, or force it: writes then fail until this member is back";

/** Hashes all keys that exist at a revision. */
export type DigestReader = (revision: number) => Promise<Result<Uint8Array>>;

/** The hash of a state. Two can be compared only if their `reencryptions` are equal; null means that values were re-encrypted meanwhile. */
export type StateDigest = {
  readonly revision: number;
  readonly sha256: string;
  readonly reencryptions: number | null;
};

/** Serves one member's operators. */
export class OperatorService {
  private readonly member: Member<unknown>;
  private readonly isTls: boolean;
  private readonly readDigest: DigestReader;
  private readonly drain: ConnectionDrain;
  private readonly reencryptions: () => number;

  /** `isTls` selects the scheme of peer URLs. For `readDigest`, see {@link digest}. */
  constructor(
    member: Member<unknown>,
    isTls: boolean,
    readDigest: DigestReader,
    drain: ConnectionDrain,
    reencryptions: () => number = () => 0,
  ) {
    this.reencryptions = reencryptions;
    this.member = member;
    this.isTls = isTls;
    this.readDigest = readDigest;
    this.drain = drain;
  }

  /**
   * Returns the SHA-256 of the keys at a revision, in hex. It must be equal on all members.
   * @throws OperatorError
   */
  async digest(revision: number): Promise<StateDigest> {
    const before = this.reencryptions();
    const digest = await this.withRemedy("", () => this.readDigest(revision));
    const after = this.reencryptions();
    const reencryptions = after === before ? after : null;
    if (digest.ok) return { revision, sha256: Buffer.from(digest.response).toString("hex"), reencryptions };
    const why =
      digest.code === "compacted"
        ? "the revision has been compacted"
        : "this member has not reached that revision";
    throw new OperatorError(
      409,
      digest.code,
      `this member does not have the state at revision ${revision}: ${why}`,
    );
  }

  /** Lists all members. Works without a quorum. */
  async nodes(): Promise<NodesView> {
    const { member } = this;
    // Only the leader knows the lags, so they are omitted without one.
    const lags = member.lead === 0 ? null : await member.lags().catch(() => null);
    const { config, peers, term } = member.status();
    const { lead } = member;
    const nodes = peers.map((peer): NodeView => {
      const isLearner = config.learners.includes(peer.id) && !peer.awaitsVote;
      const heardMs = member.heardAgoMs(peer.id);
      return {
        id: hexOf(peer.id),
        name: peer.name,
        status: this.statusOf(peer),
        role: peer.id === lead ? "leader" : isLearner ? "learner" : "follower",
        isSelf: peer.id === member.id,
        lastHeardMs: heardMs === null ? null : Math.round(heardMs),
        behind: lags?.get(peer.id) ?? null,
        peerURLs: peer.addresses.map((address) => peerUrlOf(address, this.isTls)),
        clientURLs: peer.clientUrls,
      };
    });
    return {
      id: hexOf(member.id),
      leader: lead === 0 ? null : hexOf(lead),
      term,
      nodes,
      deadline: issueDeadline(member),
    };
  }

  /** Checks the header with the preconditions of a change. @throws OperatorError */
  admit(header: string): Promise<Preconditions> {
    return this.withRemedy("", () => admitPreconditions(this.member, header));
  }

  /** Works without a quorum. @throws OperatorError in a static cluster */
  autopilot(): AutopilotView {
    const { member } = this;
    const { autopilot, config, peers } = member.status();
    if (autopilot === undefined)
      throw new OperatorError(409, "refused", "this cluster has no autopilot; start all members with --join");
    const roleOf = ({ id, placement }: PeerStatus): AutopilotView["members"][number]["role"] => {
      if (config.voters.includes(id)) return id === member.lead ? "leader" : "voter";
      return placement === undefined ? "learner" : "standby";
    };
    return {
      isPaused: autopilot.isPaused,
      wantedVoters: autopilot.voters,
      voters: config.voters.length,
      failureTolerance: failureTolerance(member.health()),
      members: peers
        .toSorted((one, other) => (one.name < other.name ? -1 : 1))
        .map((peer) => ({
          ...this.named(peer.id),
          role: roleOf(peer),
          status: this.statusOf(peer),
          isHealthy: peer.isHealthy,
          zone: peer.placement?.zone ?? "",
          leaderPriority: peer.placement?.leaderPriority ?? 0,
        })),
      decisions: member
        .history()
        .filter(({ by }) => by.startsWith(autopilotRequester))
        .slice(-10)
        .map(({ by, proposedAtMs }) => ({
          at: new Date(proposedAtMs).toISOString(),
          reason: by.slice(autopilotRequester.length),
        })),
    };
  }

  /** Resolves when this member has applied the change. @throws OperatorError */
  async setAutopilot(change: Partial<AutopilotState>, by: string): Promise<AutopilotView> {
    await this.change("", () => this.member.setAutopilot(change, { by }));
    return this.withRemedy("", () => this.member.read(() => this.autopilot()));
  }

  /**
   * Returns a member's status, and the reasons not to isolate or stop it now.
   * @throws OperatorError
   */
  async planStatus(
    idOrName: string,
  ): Promise<NamedNode & { readonly status: NodeStatus; readonly reasons: readonly string[] }> {
    const id = this.find(idOrName);
    const reasons = await this.withRemedy("", () => this.member.planIsolation(id));
    const peer = this.member.status().peers.find((each) => each.id === id);
    const status = peer === undefined ? "unknown" : this.statusOf(peer);
    return { ...this.named(id), status, reasons: reasons.map((text) => this.inWords(text)) };
  }

  /**
   * Isolates or reinstates a member, and resolves with its new status.
   * @throws OperatorError
   */
  async setStatus(
    idOrName: string,
    status: "active" | "isolated",
    options: ActionTerms & { readonly force: boolean },
  ): Promise<NamedNode & { readonly status: "active" | "isolated" }> {
    const id = this.find(idOrName);
    await this.change(isolateRemedy, () => this.member.setStatus(id, status, options));
    return { ...this.named(id), status };
  }

  /**
   * Returns the effect of a step-down, and the reasons against it.
   * @throws OperatorError
   */
  async planStepDown(to: string | null): Promise<StepDownView> {
    const wanted = to === null ? undefined : this.find(to);
    const plan = await this.withRemedy("", () => this.member.planStepDown(wanted));
    return {
      leader: this.named(plan.lead),
      to: plan.to === 0 ? null : this.named(plan.to),
      reasons: plan.objections.map((text) => this.inWords(text)),
      canForce: plan.canForce,
    };
  }

  /**
   * Transfers leadership, and resolves with the new leader.
   * @throws OperatorError
   */
  async stepDown(
    to: string | null,
    force: boolean,
    preconditions: Preconditions,
  ): Promise<{ readonly leader: NamedNode }> {
    const options = to === null ? { force } : { force, to: this.find(to) };
    const lead = await this.change(stepDownRemedy, () => this.member.stepDownIf(preconditions, options));
    return { leader: this.named(lead) };
  }

  /** Lets a learner that has caught up take a member's place. @throws OperatorError */
  async replace(
    old: string,
    successor: string,
    terms: ActionTerms,
  ): Promise<{ readonly removed: NamedNode }> {
    const [from, to] = [this.find(old), this.find(successor)];
    const removed = this.named(from);
    // The leader rejects a successor that is not a learner.
    const isLearner = this.member.status().config.learners.includes(to);
    if (isLearner) {
      await this.withRemedy("", () => this.checkCaughtUp(to));
      await this.drain.ask(from, "leave");
    }
    try {
      await this.change("", () => this.member.swapMember(from, to, terms));
    } catch (error) {
      if (isLearner) await this.drain.ask(from, "stay");
      throw error;
    }
    return { removed };
  }

  /**
   * Checks that the learner is ready, before the old member's clients are drained.
   * @throws MemberError
   */
  private async checkCaughtUp(id: number): Promise<void> {
    const lag = (await this.member.lags()).get(id) ?? null;
    // A learner that has died keeps its last lag, so the leader must confirm that it responds.
    if (lag !== null && lag <= this.member.limits.promotionLagMax) return this.member.checkLearner(id);
    const how =
      lag === null ? "the leader does not know its log position yet" : `it is ${lag} entries behind`;
    throw definiteError("learner-not-ready", `member ${id} has not caught up: ${how}; try again when it has`);
  }

  private statusOf({ name, health, isIsolated, placement }: PeerStatus): NodeStatus {
    if (isIsolated) return "isolated";
    if (health === "self") return "active";
    if (this.member.isIsolated) return "unknown";
    if (health !== "failed") return "active";
    return name === "" && placement === undefined ? "unstarted" : "unreachable";
  }

  private find(idOrName: string): number {
    const members = this.member.members();
    const found =
      members.find(({ name }) => name === idOrName && name !== "") ??
      members.find(({ id }) => hexOf(id) === idOrName.toLowerCase().replace(/^(0x)?0*/, ""));
    if (found !== undefined) return found.id;
    const known = members
      .map(({ id, name }) => (name === "" ? hexOf(id) : `${name} (${hexOf(id)})`))
      .join(", ");
    throw new OperatorError(
      404,
      "member-not-found",
      `there is no member ${idOrName.slice(0, 100)}; members are ${known}`,
    );
  }

  private named(id: number): NamedNode {
    return { id: hexOf(id), name: this.member.members().find((each) => each.id === id)?.name ?? "" };
  }

  /** A change that may have taken effect fails with the status 504, so that no client takes it for rejected. */
  private change<Value>(remedy: string, run: () => Promise<Value>): Promise<Value> {
    return this.withRemedy(remedy, () =>
      run().catch((error: unknown) => {
        if (!(error instanceof MemberError) || error.definite) throw error;
        throw new OperatorError(504, error.code, unknownOutcomeText(this.inWords(error.message)));
      }),
    );
  }

  private async withRemedy<Value>(remedy: string, run: () => Promise<Value>): Promise<Value> {
    try {
      return await run();
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      const { code, message, reasons } = error;
      throw new OperatorError(statuses[code] ?? 409, code, this.inWords(message), {
        reasons: reasons.map((text) => this.inWords(text)),
        remedy: code === "refused" && reasons.length > 0 ? remedy : "",
      });
    }
  }

  /** Replaces numeric member IDs in a message with names and hexadecimal IDs. */
  private inWords(text: string): string {
    const names = new Map(this.member.members().map(({ id, name }) => [String(id), name]));
    return text.replace(/\(?\b\d+\b/g, (found) => {
      const isNamed = found.startsWith("(");
      const digits = isNamed ? found.slice(1) : found;
      const name = names.get(digits);
      if (name === undefined) return found;
      const hex = hexOf(Number(digits));
      return isNamed ? `(${hex}` : name === "" ? hex : `${name} (${hex})`;
    });
  }
}

function hexOf(id: number): string {
  return id.toString(16);
}
