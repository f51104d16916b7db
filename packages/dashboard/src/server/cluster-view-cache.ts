/**
 * Caches each member's last report and its age. Members are polled only while a dashboard is open, once for all
 * viewers.
 */

import type { ServerCore } from "@quorate/server";
import { issueDeadline } from "@quorate/server";
import { AlarmType } from "@quorate/store";
import type { ClusterView, KnownMember, MemberView } from "../view.ts";
import { idText } from "./member-history.ts";
import { byName } from "./own-view.ts";
import type { PeerQueries } from "./peer-queries.ts";

/** A younger view is served from the cache. */
const freshMs = 700;
/** How long to wait for slow members. After that, their previous reports are shown with their age. */
const slowMemberMs = 400;

type Report = { readonly view: MemberView; readonly atMs: number; readonly via: number };

/** Caches one member's view of the cluster. */
export class ClusterViewCache {
  private readonly core: ServerCore;
  private readonly peers: PeerQueries;
  private readonly reports = new Map<number, Report>();
  private readonly errors = new Map<number, string>();
  private refreshing: Promise<void> | null = null;
  private refreshedAtMs = Number.NEGATIVE_INFINITY;

  constructor(core: ServerCore, peers: PeerQueries) {
    this.core = core;
    this.peers = peers;
  }

  /** Returns the view, refreshed if it is stale. */
  async look(): Promise<Omit<ClusterView, "user" | "mayAdminister">> {
    if (this.core.clock.now() - this.refreshedAtMs > freshMs) {
      this.refreshing ??= this.refresh().finally(() => {
        this.refreshing = null;
      });
      const timeout = Promise.withResolvers<void>();
      const cancel = this.core.clock.setTimer(timeout.resolve, slowMemberMs);
      await Promise.race([this.refreshing, timeout.promise]).finally(cancel);
    }
    return this.clusterView();
  }

  private async refresh(): Promise<void> {
    const outcomes = await this.peers.ask(() => ({ kind: "view", afterMs: 0 }));
    const atMs = this.core.clock.now();
    this.refreshedAtMs = atMs;
    for (const id of this.reports.keys()) if (!outcomes.has(id)) this.reports.delete(id);
    this.errors.clear();
    for (const [id, outcome] of outcomes) {
      if (outcome.ok) this.reports.set(id, { view: outcome.answer, atMs, via: outcome.via });
      else this.errors.set(id, outcome.error);
    }
  }

  private clusterView(): Omit<ClusterView, "user" | "mayAdminister"> {
    const { storeMember, clusterId } = this.core;
    const { member, store } = storeMember;
    const { config, peers, autopilot } = member.status();
    return {
      self: idText(member.id),
      clusterId: clusterId.toString(16),
      nowMs: this.core.wallNow(),
      deadline: issueDeadline(member),
      ...(autopilot && { autopilot: { voters: autopilot.voters, isPaused: autopilot.isPaused } }),
      voters: [config.voters, config.votersOutgoing]
        .filter((voters) => voters.length > 0)
        .map((voters) => voters.map(idText)),
      members: peers
        .filter(({ id }) => !member.hasDeparted(id))
        .toSorted((one, other) => byName.compare(one.name, other.name) || one.id - other.id)
        .map(({ id, name, addresses, clientUrls, role, awaitsVote, isIsolated, placement }): KnownMember => {
          const report = this.reports.get(id);
          return {
            id: idText(id),
            name,
            peerAddresses: addresses,
            clientUrls,
            role,
            awaitsVote,
            isIsolated,
            ...(placement && { leaderPriority: placement.leaderPriority }),
            view: report?.view ?? null,
            ageMs: report === undefined ? null : this.core.clock.now() - report.atMs,
            error: this.errors.get(id) ?? "",
            via: report === undefined || report.via === id ? "" : idText(report.via),
          };
        }),
      alarms: store.alarms.map(({ memberId, alarm }) => ({
        member: memberId === 0n ? "" : memberId.toString(16),
        alarm:
          alarm === AlarmType.noSpace ? "NOSPACE" : alarm === AlarmType.corrupt ? "CORRUPT" : String(alarm),
      })),
    };
  }
}
