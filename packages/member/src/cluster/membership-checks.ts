/**
 * The safety checks that the leader runs before it proposes a membership change.
 *
 * The rules for additions and removals are etcd's strict reconfiguration check: the members that have started and are
 * healthy *now* must form a quorum after the change, or the cluster would stall in the middle of it.
 */

import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import { majoritySize, type NodeId } from "@quorate/raft";
import { addressKey } from "../loop/address-book.ts";
import type { Engine } from "../loop/engine.ts";
import { describeMember, type MemberInfo, type NewMember } from "../replica/roster.ts";

/** The role in which a member is added. */
export type AddedAs =
  /** Added as a learner; the same call promotes it when it has caught up, or removes it again. */
  | "voter"
  /** As a learner, until it is promoted explicitly. */
  | "learner"
  /** As a learner. The call returns, and the leader promotes the member when it has caught up. */
  | "voter-later";

/** The safety checks of membership changes. Leader only. */
export class MembershipChecks {
  private readonly engine: Engine;
  private readonly isStrict: boolean;

  constructor(engine: Engine, isStrict: boolean) {
    this.engine = engine;
    this.isStrict = isStrict;
  }

  /** Null if the member's ID, name and addresses conflict with no other member's. */
  conflict(member: NewMember): MemberError | null {
    const { roster } = this.engine.replica;
    const { id, name = "" } = member;
    if (!Number.isSafeInteger(id) || id <= 0)
      return definiteError("invalid", `${id} is not a valid member ID`);
    if (roster.isRemoved(id)) {
      return definiteError(
        "refused",
        `ID ${id} belonged to a removed member and cannot be reused; choose another name or ID`,
      );
    }
    if (roster.get(id) !== undefined)
      return definiteError("member-exists", `member ${id} is already in the cluster`);
    if (name !== "" && roster.byName(name) !== undefined) {
      return definiteError(
        "name-exists",
        `a member called ${name} is already in the cluster; choose another name`,
      );
    }
    return this.addressConflict(id, member.addresses);
  }

  /** Null if these addresses can be those of this member. */
  addressConflict(id: NodeId, addresses: readonly string[]): MemberError | null {
    if (addresses.length === 0) return definiteError("invalid", `member ${id} needs an address`);
    for (const address of addresses) {
      const key = addressKey(address);
      if (key === null) return definiteError("invalid", `"${address}" is not a valid address; use host:port`);
      const owner = this.ownerOf(key);
      if (owner !== undefined && owner.id !== id) {
        const text = `${address} is already the address of member ${describeMember(owner)}`;
        return definiteError("address-exists", text);
      }
    }
    return null;
  }

  private ownerOf(key: string): MemberInfo | undefined {
    const members = this.engine.replica.roster.list();
    return members.find(({ addresses }) => addresses.some((address) => addressKey(address) === key));
  }

  /** Null if the started and healthy members would form a quorum after a voter is added. */
  additionRisk(): MemberError | null {
    if (!this.isStrict) return null;
    const { config } = this.engine.node;
    // A member awaiting promotion counts as a voter, as etcd's clients expect.
    const voters = [...config.voters, ...this.engine.replica.roster.awaitingVote()];
    const started = voters.filter((id) => this.isStarted(id));
    const size = voters.length + 1;
    // One member cannot have two started before the second is added.
    if (started.length === 1 && size === 2) return null;
    const needed = majoritySize(size);
    if (started.length < needed) {
      const missing = voters.filter((id) => !this.isStarted(id));
      return definiteError(
        "not-enough-started",
        `with one more member, ${needed} of ${size} must be running, but only ${started.length} have ever started (not ${missing.join(", ")}); start those first`,
      );
    }
    const reached = this.engine.progress.healthy(started);
    if (reached.length >= needed) return null;
    const missing = started.filter((id) => !reached.includes(id));
    return definiteError(
      "unhealthy",
      `with one more member, ${needed} of ${size} must respond, but only ${reached.length} do (not ${missing.join(", ")}); bring those back or replace them first`,
    );
  }

  /** Null if another permanent learner is within the limit. Standbys do not count. */
  learnerBound(learnersMax: number): MemberError | null {
    const { roster } = this.engine.replica;
    const learners = this.engine.node.config.learners.filter(
      (id) => roster.get(id)?.awaitsVote !== true && roster.get(id)?.placement === undefined,
    );
    if (learners.length < learnersMax) return null;
    return definiteError(
      "too-many-learners",
      `there are ${learners.length} learners (${learners.join(", ")}), at most ${learnersMax} are allowed; promote or remove one first`,
    );
  }

  /** Null if the rest can commit without this member. */
  removalRisk(id: NodeId): MemberError | null {
    const missing = this.absence(id);
    if (missing !== null) return missing;
    const { config } = this.engine.node;
    if (!config.voters.includes(id)) return null;
    const remaining = config.voters.filter((voter) => voter !== id);
    if (remaining.length === 0)
      return definiteError("not-enough-started", "the last voter cannot be removed");
    if (!this.isStrict) return null;
    const needed = majoritySize(remaining.length);
    const started = remaining.filter((voter) => this.isStarted(voter));
    const alive = this.engine.progress.healthy(started);
    if (alive.length >= needed) return null;
    const unreached = remaining.filter((voter) => !alive.includes(voter));
    return definiteError(
      started.length < needed ? "not-enough-started" : "unhealthy",
      `without member ${id} the cluster needs ${needed} of ${remaining.length} voters, but only ${alive.length} can be reached (not ${unreached.join(", ")}); bring them back or replace them first`,
    );
  }

  /** Null if a learner may become a voter now. */
  promotionRisk(id: NodeId): MemberError | null {
    const missing = this.absence(id);
    if (missing !== null) return missing;
    if (!this.engine.node.config.learners.includes(id))
      return definiteError("not-learner", `member ${id} is a voter, not a learner`);
    const lag = this.lag(id);
    const { promotionLagMax } = this.engine.limits;
    if (lag <= promotionLagMax) return null;
    return definiteError(
      "learner-not-ready",
      `member ${id} has not caught up: ${describeLag(lag)}, at most ${promotionLagMax} allowed`,
    );
  }

  /** Null if the member exists. */
  absence(id: NodeId): MemberError | null {
    const { roster } = this.engine.replica;
    if (roster.get(id) !== undefined) return null;
    return definiteError(
      "member-not-found",
      `there is no member ${id}; members are ${roster.list().map(describeMember).join(", ")}`,
    );
  }

  /** How many entries a member lags behind; Infinity if it is not healthy. */
  lag(id: NodeId): number {
    const { progress, lastIndex } = this.engine.status();
    const known = progress.get(id);
    if (known === undefined || known.match === 0 || !this.engine.progress.isHealthy(id))
      return Number.POSITIVE_INFINITY;
    return lastIndex - known.match;
  }

  /** Whether a member has ever taken part. */
  private isStarted(id: NodeId): boolean {
    const { engine } = this;
    if (id === engine.id || engine.replica.isActive(id)) return true;
    return (engine.status().progress.get(id)?.match ?? 0) > 0;
  }
}

/** Formats a lag for a message. */
export function describeLag(lag: number): string {
  return Number.isFinite(lag) ? `${lag} entries behind` : "no response from it yet, or no progress";
}
