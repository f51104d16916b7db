/**
 * Gathers the evidence on whether a running member was removed, or its cluster replaced by a rescued one.
 */

import type { Verdict } from "@quorate/storage";
import { isRemovalProven, judgeRemoval, type Membership } from "../life-cycle/identity-verdicts.ts";
import { isOtherIncarnation } from "../peer-discovery/affiliation.ts";
import { membersAmong, type Poll } from "../peer-discovery/discovery.ts";
import {
  type ConflictLog,
  type GuardedState,
  type IdentityDeps,
  lastingMs,
  type Refusal,
} from "./identity-deps.ts";

const replacedRemedy =
  "If the other cluster is the right one, move this member's data directory away; otherwise stop the other cluster. Then restart this member.";

export class RemovalWatch {
  membership: Membership = "member";
  /** The latest rejection as removed, until a search has disproved it. */
  rejection: Refusal | null = null;
  private readonly deps: IdentityDeps;
  private readonly log: ConflictLog;
  private readonly exclude: (verdict: Verdict) => Promise<void>;
  private hasOutlivedAccuser = false;

  constructor(deps: IdentityDeps, log: ConflictLog, exclude: (verdict: Verdict) => Promise<void>) {
    this.deps = deps;
    this.log = log;
    this.exclude = exclude;
  }

  /** Whether the removal is still in question, so that a search also probes all peers. */
  get isOpen(): boolean {
    return this.rejection !== null || this.isReplaced;
  }

  /** The members of a replaced cluster must not elect a leader while the search runs. */
  noteRejection(refusal: Refusal, hasHadLeader: boolean): void {
    if (this.membership === "member" && !hasHadLeader && this.rejection === null) this.membership = "accused";
    this.rejection = refusal;
  }

  /** Takes the responses of a search, which began with `rejection`. */
  async observe(state: GuardedState, responses: Poll["responses"], rejection: Refusal | null): Promise<void> {
    const { id, life, onRemoved } = this.deps;
    const { isStatic } = life.settings;
    const related = membersAmong(responses);
    const members = related.filter((one) => !isOtherIncarnation(state.incarnation, one.incarnation));
    const [address] =
      [...responses].find(([, one]) =>
        "stage" in one ? one.stage === "member" && one.isRemoved : one.cause === "removed",
      ) ?? [];
    const witness = members.find(({ isRemoved }) => isRemoved);
    const stranger = address === undefined ? "none" : "other-cluster";
    const accuser = witness === undefined ? stranger : "own-cluster";
    const isWorking =
      (state.hasHadLeader && !state.hasLostQuorum) || members.some((one) => one.hasLeader && !one.isRemoved);
    const isProven = state.roster.isRemoved(id) || isRemovalProven(state.incarnation, related);
    this.hasOutlivedAccuser ||= !isProven && accuser === "other-cluster" && isWorking && state.hasLeader;
    const { hasOutlivedAccuser } = this;
    const { membership, replacement } = judgeRemoval({
      isProven,
      accuser,
      isWorking,
      hasOutlivedAccuser,
      isStatic,
    });
    if (replacement === "revoke") await life.revokeReplacement();
    else if (replacement === "record") await this.exclude("replaced");
    if (!isProven && this.isReplaced)
      this.log.report(
        `${address === undefined ? "" : `at ${address}, `}${life.explain("replaced")}`,
        0,
        "replaced",
      );
    else if (!isProven && accuser !== "none")
      this.log.report(
        `the member at ${address} reports that this one was removed, but is not known to belong to the same cluster incarnation: it may have been rescued, or forced to be a new cluster. This member keeps its data${isWorking ? "" : isStatic ? " and stops" : " and waits"}. ${replacedRemedy}`,
        // Some members apply a removal a moment later than others.
        accuser === "own-cluster" ? lastingMs : 0,
        "accused",
      );
    // A rejection that arrived during this search is examined by the next.
    if (membership !== "removed" && rejection === null && this.rejection !== null) return;
    this.membership = membership;
    if (membership !== "removed") {
      if (accuser === "none") this.rejection = null;
      return;
    }
    life.noteRemoval(isProven);
    if (!isStatic) await life.noteVerdict("removed");
    onRemoved({
      ...{ kind: "refused-by-peer", cause: "removed", peer: witness?.node.id ?? 0, address: address ?? "" },
      ...{ text: `member ${id} was removed from the cluster`, remedy: "" },
      ...rejection,
      ...(!isProven &&
        witness === undefined && { remedy: this.isReplaced ? life.explain("replaced") : replacedRemedy }),
    });
  }

  private get isReplaced(): boolean {
    return this.deps.life.contents.verdict === "replaced";
  }
}
