/**
 * Prevents the two harms that a resumed temporary directory could do. Where no survivor may continue, as beside an archive, it would keep
 * new replicas from founding a cluster for ever. And another cluster may have issued higher tokens since it was last used.
 */

import { foundingTimeOf } from "../cluster/bootstrap.ts";
import { waitFor } from "../cluster/waiting.ts";
import type { Judgement } from "../life-cycle/identity-verdicts.ts";
import { judgeResumption } from "../life-cycle/majority-verdicts.ts";
import type { Haste, RecoveryDeps } from "../lost-majority-plug-in.ts";
import type { FoundMember } from "../peer-discovery/affiliation.ts";
import { membersAmong, type Poll } from "../peer-discovery/discovery.ts";
import type { MemberStatusResponse } from "../peer-discovery/messages.ts";

/** How long a start waits to learn whether any member has kept running. */
const pollWaitMs = 5000;

export class ResumedDirectory {
  /** Whether this replica has not served its application yet. */
  isStarting = true;
  private readonly deps: RecoveryDeps;
  private readonly startedAtUs: number;
  /** Each poll chooses between the first two, by whether most addresses have responded or refused. A leader leads to the last for good. */
  private phase: "isolated" | "connected" | "running";
  /** Whether all members had stopped, or some have kept running. The first evidence decides. */
  private stop: "unknown" | "full" | "partial";
  private blocksSinceMs: number | null = null;

  constructor(deps: RecoveryDeps) {
    this.deps = deps;
    this.startedAtUs = deps.wallNow() * 1000;
    [this.phase, this.stop] = deps.isNew ? ["running", "partial"] : ["isolated", "unknown"];
  }

  /** Whether the member has had no leader since it resumed its directory. */
  get isResuming(): boolean {
    return this.phase !== "running";
  }

  get resumedAtMs(): number | undefined {
    return this.stop === "full" ? Math.floor(this.startedAtUs / 1000) : undefined;
  }

  /** After a full stop, the others may have founded a cluster without this member. Under a DNS name, the serving lease awaits them. */
  findCampaignObstacle(mayBeAbandoned: boolean): string | null {
    const { addresses, isEmpty } = this.deps.forming.discovery.listing;
    const isResolved = addresses.length > 0 || isEmpty === true;
    return this.stop !== "unknown" || this.phase !== "isolated" || (isResolved && !mayBeAbandoned)
      ? null
      : "this replica resumes its temporary directory once it reaches most addresses of peers, because they may have founded another cluster. Check its network";
  }

  /** With a leader, the next poll shows whether the stop was a full one. */
  check(hasLeader: boolean): Haste {
    if (!hasLeader) return "routine";
    const haste = this.isResuming ? "now" : "soon";
    this.phase = "running";
    return this.stop === "unknown" ? haste : "routine";
  }

  /** Takes the status of a member of this cluster. */
  noteStatus({ isStarting }: MemberStatusResponse): void {
    if (isStarting !== true) this.noteStop("partial");
  }

  notePoll({ responses, failures, scope }: Poll, hadLeader: boolean): void {
    const { transport } = this.deps.engine;
    // A peer that has a link and has not responded may have run all the time.
    const responders = new Set(membersAmong(responses).map(({ node }) => node.id));
    if (
      hadLeader &&
      transport.peers().every((peer) => responders.has(peer) || !transport.stats(peer)?.connected)
    )
      this.noteStop("full");
    const silent = failures.filter(
      ({ address, sign }) => sign !== "absent" && scope.addresses.includes(address),
    );
    if (this.isResuming) this.phase = 2 * silent.length < scope.addresses.length ? "connected" : "isolated";
  }

  answer(mayBeAbandoned: boolean): Partial<MemberStatusResponse> {
    return { ...(this.isStarting && { isStarting: true }), ...(mayBeAbandoned && { isLeftover: true }) };
  }

  /** After a full stop, has the cluster continue at the clock, as a new one would. Never rejects. */
  async beforeServing(): Promise<void> {
    const { engine, life, wallNow } = this.deps;
    const { roster } = engine.replica;
    await waitFor(engine, () => this.stop !== "unknown" || null, pollWaitMs);
    this.noteStop("partial");
    const canRaise = foundingTimeOf(roster.incarnation) !== null;
    if (this.stop === "full" && canRaise && life.tokens !== null && life.tokens.latest() < this.startedAtUs)
      await life.tokens.raise(Math.floor(wallNow()) * 1000, "keep");
    this.isStarting = false;
  }

  /** Takes a poll while the directory may be abandoned. */
  observe(poll: Poll, isRecovering: boolean, isRival: (other: FoundMember) => boolean): Judgement | null {
    const { engine, life, forming } = this.deps;
    const { recoverAfterMs, startTimeoutMs = Number.POSITIVE_INFINITY } = forming.timing;
    const isLater = (one: FoundMember): boolean =>
      (one.incarnation ?? 0) > (engine.incarnationGuard.incarnation ?? 0);
    // An archive bars founders, so with one only a restored cluster is blocked. An infinite grace period prefers an outage to a loss.
    const blocks =
      recoverAfterMs !== Number.POSITIVE_INFINITY &&
      (life.recovery === null
        ? this.blocksFounders(poll, isRecovering)
        : membersAmong(poll.foreign).some(isRival));
    this.blocksSinceMs = blocks ? (this.blocksSinceMs ?? poll.atMs) : null;
    return judgeResumption({
      isSucceeded:
        this.stop === "unknown" && membersAmong(poll.responses).some((one) => isLater(one) && isRival(one)),
      blockingMs: this.blocksSinceMs === null ? null : poll.atMs - this.blocksSinceMs,
      doAllAddressesRespond: !poll.named.includes(null),
      startTimeoutMs,
    });
  }

  /** Whether the responding nodes would found a cluster if no directory had been resumed. */
  private blocksFounders({ statuses, named }: Poll, isRecovering: boolean): boolean {
    const { expect = 0 } = this.deps.forming.placement;
    const nodes = [...statuses.values()];
    return (
      !isRecovering &&
      expect > 0 &&
      nodes.every((one) => (one.stage === "member" ? one.isLeftover === true : !one.hasSeenCluster)) &&
      new Set(nodes.map(({ node }) => node.id)).size + 1 >= expect &&
      2 * named.filter((id) => id !== null).length > named.length
    );
  }

  private noteStop(stop: "full" | "partial"): void {
    if (this.stop === "unknown") this.stop = stop;
  }
}
