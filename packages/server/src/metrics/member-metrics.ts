/**
 * Metrics of consensus, the log and certificates, with etcd's names where etcd has them. Rare occurrences are counted
 * from events; current state is read at scrape time.
 */

import {
  failureTolerance,
  LeaderLoss,
  type LeaderLossReason,
  type MemberClock,
  type MemberStatus,
  type SourcedEvent,
  tickMs,
} from "@quorate/member";
import type { CertificateEnd } from "@quorate/member/node";
import type { StoreMember } from "@quorate/store-member";
import type { Instruments } from "./instruments.ts";
import { Buckets, countsBy, exponential, type MetricSet } from "./metric-set.ts";
import { hexOf, PeerMetrics } from "./peer-metrics.ts";
import { StoreMetrics } from "./store-metrics.ts";

type MemberEvent = Extract<SourcedEvent, { source: "member" }>["event"];
type RaftEvent = Extract<SourcedEvent, { source: "raft" }>["event"];
type StorageEvent = Extract<SourcedEvent, { source: "storage" }>["event"];

/** Seconds: powers of two from 0.25 ms to 8 s, of which etcd has those from 1 ms. */
const diskBounds = exponential(0.000_25, 2, 16);
const snapshotBounds = exponential(0.001, 2, 14);
const electionBounds = [0.05, 0.1, 0.15, 0.2, 0.3, 0.5, 0.75, 1, 2, 5, 10, 30];

const lossReasons: Readonly<Record<LeaderLossReason, string>> = {
  "heartbeat-timeout": "heartbeat_timeout",
  "higher-term": "higher_term",
  "no-quorum": "no_quorum",
  stepdown: "stepdown",
  transfer: "transfer",
};
/** Indexed by Raft's refusal codes. `lease` means that the voter still hears from a leader. */
const refusalReasons = [
  "none",
  "stale_term",
  "already_voted",
  "leader_known",
  "last_term_behind",
  "log_shorter",
];
const leaseReason = "lease";

/** The values that are constant for a server. */
export type MemberFacts = {
  readonly memberId: number;
  readonly version: string;
  readonly clusterVersion: string;
  readonly quotaBytes: number;
  /** Whether this member compares its data with the others' before it serves. */
  readonly initialCorruptCheck: boolean;
};

/** The metrics of one member. */
export class MemberMetrics {
  readonly store: StoreMetrics;
  private readonly peers: PeerMetrics;
  private readonly clock: MemberClock;
  private readonly metricSet: MetricSet;
  private readonly fsync = new Buckets(diskBounds);
  private readonly write = new Buckets(diskBounds);
  private readonly commit = new Buckets(diskBounds);
  private readonly elections = new Buckets(electionBounds);
  private readonly ownSnapshots = { sync: new Buckets(snapshotBounds), save: new Buckets(snapshotBounds) };
  private readonly takenSnapshots = {
    sync: new Buckets(exponential(0.001, 2, 14)),
    save: new Buckets(exponential(0.1, 2, 10)),
  };
  private readonly loss = new LeaderLoss();
  private readonly losses = countsBy(
    ["reason"],
    Object.values(lossReasons).map((reason) => [reason]),
  );
  private readonly promotionFailures = countsBy(["Reason"], [["learner-not-ready"]]);
  private readonly refusals = countsBy(["candidate", "reason"], []);
  /** Ends of the certificates towards members, by file. */
  private readonly certificates = new Map<string, number>();
  private readonly clientCertificates: () => readonly CertificateEnd[];
  private readonly counts = {
    attempts: 0,
    leaderChanges: 0,
    failedProposals: 0,
    lateHeartbeats: 0,
    identityConflicts: 0,
    slowReads: 0,
    failedReads: 0,
    preVotesRefusedHere: 0,
    promotions: 0,
    walBytes: 0,
    walEntries: 0,
  };
  private readonly wallNow: () => number;
  private lastScrub = { atMs: 0, damaged: 0 };
  private isRestoring = false;
  private electionSince: number | null = null;
  private storeMember: StoreMember | null = null;

  /** `clientCertificates`: those in use towards clients. */
  constructor(
    metricSet: MetricSet,
    { clock, wallNow }: Instruments,
    clientCertificates: () => readonly CertificateEnd[],
  ) {
    this.clock = clock;
    this.wallNow = wallNow;
    this.clientCertificates = clientCertificates;
    this.metricSet = metricSet;
    this.peers = new PeerMetrics(this.metricSet, clock);
    this.store = new StoreMetrics(this.metricSet, wallNow);
    this.exportLog();
    this.exportConsensus();
    this.exportVotes();
    this.exportStatus();
  }

  /** Records an event of the member. Most come from Raft and are ignored. */
  note(sourced: SourcedEvent): void {
    const lost = this.loss.take(sourced);
    if (lost !== null) this.losses.of(lossReasons[lost.reason]).count++;
    if (sourced.source === "raft") this.noteRaft(sourced.event);
    else if (sourced.source === "storage") this.noteStorage(sourced.event);
    else if (sourced.source === "member") this.noteMember(sourced.event);
    else if (sourced.event.kind === "tls-in-use")
      this.certificates.set(sourced.event.file, sourced.event.notAfterMs);
    else this.peers.note(sourced.event);
  }

  /** Adds the metrics that are read from the running member. */
  attach(storeMember: StoreMember, facts: MemberFacts): void {
    this.storeMember = storeMember;
    this.exportFacts(facts);
    this.peers.attach(storeMember.member);
    this.store.attach(storeMember);
  }

  /** Stops sampling. */
  close(): void {
    this.peers.close();
  }

  private noteMember(event: MemberEvent): void {
    const { counts } = this;
    switch (event.kind) {
      case "state-flushed":
        this.commit.observe(event.durationMs / 1000);
        break;
      case "scrub-finished":
        this.lastScrub = { atMs: this.wallNow(), damaged: event.damaged };
        break;
      case "leader-changed":
        this.noteLeader(event.lead);
        break;
      case "membership":
        if (event.step === "identity-conflict" || event.step === "other-birth") counts.identityConflicts++;
        break;
      case "heartbeat-late":
        counts.lateHeartbeats += event.peers;
        break;
      case "read-index-slow":
        counts.slowReads++;
        break;
      case "read-index-failed":
        counts.failedReads += event.reads;
        break;
      case "snapshot-restoring":
      case "snapshot-restored":
        this.isRestoring = event.kind === "snapshot-restoring";
        break;
      case "learner-promoted":
        counts.promotions++;
        break;
      case "promotion-refused":
        this.promotionFailures.of(event.cause).count++;
        break;
      default:
        break;
    }
  }

  private noteRaft(event: RaftEvent): void {
    const { counts } = this;
    switch (event.kind) {
      case "campaign-started":
        counts.attempts++;
        this.electionSince ??= this.clock.now();
        break;
      case "proposal-dropped":
        counts.failedProposals++;
        break;
      case "vote-refused":
        this.refusals.of(hexOf(event.candidate), refusalReasons[event.refusal] ?? "none").count++;
        break;
      case "vote-ignored":
        this.refusals.of(hexOf(event.candidate), leaseReason).count++;
        break;
      case "vote-received":
        // A candidate sends pre-vote requests first, so a refused pre-vote ends its campaign.
        if (!event.granted) counts.preVotesRefusedHere++;
        break;
      default:
        break;
    }
  }

  private noteStorage(event: StorageEvent): void {
    if (event.kind === "batch-durable") {
      this.counts.walBytes += event.bytes;
      this.counts.walEntries += event.entries;
      this.write.observe(event.writeMs / 1000);
      this.fsync.observe(event.syncMs / 1000);
    } else if (event.kind === "snapshot-durable") {
      const { sync, save } = event.isReceived ? this.takenSnapshots : this.ownSnapshots;
      sync.observe(event.syncMs / 1000);
      save.observe(event.saveMs / 1000);
    }
  }

  private noteLeader(lead: number): void {
    if (lead === 0) {
      this.electionSince ??= this.clock.now();
      return;
    }
    this.counts.leaderChanges++;
    if (this.electionSince !== null) this.elections.observe((this.clock.now() - this.electionSince) / 1000);
    this.electionSince = null;
  }

  private exportLog(): void {
    const { metricSet, counts, ownSnapshots, takenSnapshots } = this;
    metricSet.histogram(
      "etcd_disk_wal_fsync_duration_seconds",
      "Time to sync a batch of the write-ahead log, until this process sees the completion.",
      () => this.fsync,
    );
    metricSet.histogram(
      "etcd_disk_wal_write_duration_seconds",
      "Time to write a batch to the write-ahead log, before the sync.",
      () => this.write,
    );
    metricSet.gauge(
      "etcd_disk_wal_write_bytes_total",
      "Bytes written to the write-ahead log.",
      () => counts.walBytes,
    );
    metricSet.counter(
      "quorate_wal_entries_total",
      "Entries written to the write-ahead log.",
      () => counts.walEntries,
    );
    metricSet.histogram(
      "etcd_disk_backend_commit_duration_seconds",
      "Time to commit a batch of changes to the database file.",
      () => this.commit,
    );
    metricSet.histogram(
      "etcd_snap_fsync_duration_seconds",
      "Duration of syncing a snapshot that this member created.",
      () => ownSnapshots.sync,
    );
    metricSet.histogram(
      "etcd_debugging_snap_save_total_duration_seconds",
      "Duration of writing a snapshot that this member created.",
      () => ownSnapshots.save,
    );
    metricSet.histogram(
      "etcd_snap_db_fsync_duration_seconds",
      "Duration of syncing a snapshot received from another member.",
      () => takenSnapshots.sync,
    );
    metricSet.histogram(
      "etcd_snap_db_save_total_duration_seconds",
      "Duration of receiving a snapshot, from its first byte.",
      () => takenSnapshots.save,
    );
    metricSet.gauge(
      "etcd_server_snapshot_apply_in_progress_total",
      "Whether a snapshot from the leader is being applied.",
      () => Number(this.isRestoring),
    );
  }

  private exportConsensus(): void {
    const { metricSet, counts } = this;
    const counter = (name: string, help: string, read: () => number): void =>
      metricSet.counter(name, help, read);
    counter(
      "raft_election_attempts_total",
      "Elections that this member started, whether it won them or not.",
      () => counts.attempts,
    );
    counter("raft_leader_changes_total", "Leader changes seen by this member.", () => counts.leaderChanges);
    counter(
      "etcd_server_leader_changes_seen_total",
      "Leader changes seen by this member.",
      () => counts.leaderChanges,
    );
    counter(
      "etcd_server_proposals_failed_total",
      "Proposed writes that were dropped, usually because there was no leader.",
      () => counts.failedProposals,
    );
    counter(
      "etcd_server_heartbeat_send_failures_total",
      "Heartbeats that this leader sent later than twice their interval.",
      () => counts.lateHeartbeats,
    );
    counter(
      "quorate_identity_conflicts_total",
      "Reports of a copy of a member or of a second cluster, repeated while the conflict lasts.",
      () => counts.identityConflicts,
    );
    counter(
      "etcd_server_slow_read_indexes_total",
      "Requests to confirm a linearizable read that got no response and were retried.",
      () => counts.slowReads,
    );
    counter(
      "etcd_server_read_indexes_failed_total",
      "Linearizable reads that failed because no majority confirmed them.",
      () => counts.failedReads,
    );
    counter(
      "etcd_server_learner_promote_successes",
      "Learners promoted while this member was the leader.",
      () => counts.promotions,
    );
    metricSet.counter(
      "etcd_server_learner_promote_failures",
      "Failed learner promotions.",
      () => this.promotionFailures,
    );
    metricSet.histogram(
      "raft_election_duration_seconds",
      "Time that this member was without a leader, for each election.",
      () => this.elections,
    );
    metricSet.counter(
      "quorate_leader_lost_total",
      "How often this member lost its leader. The reason is heartbeat_timeout, higher_term, no_quorum, stepdown or transfer.",
      () => this.losses,
    );
  }

  private exportVotes(): void {
    const { metricSet, counts } = this;
    metricSet.counter(
      "quorate_votes_refused_total",
      "Votes and pre-votes that this member refused. The reason lease means that this member still had contact with a leader.",
      () => this.refusedVotes(),
    );
    metricSet.counter(
      "quorate_prevote_rejected_total",
      "This member's vote and pre-vote requests that others refused.",
      () => counts.preVotesRefusedHere,
    );
    metricSet.gauge(
      "quorate_cert_expiry_timestamp_seconds",
      "Unix time at which a certificate in use expires. A file with several CAs reports the first expiry.",
      () => {
        const ends = new Map(this.certificates);
        for (const { file, notAfterMs } of this.clientCertificates()) ends.set(file, notAfterMs);
        return Array.from(ends, ([file, endMs]) => [{ file }, endMs / 1000] as const);
      },
    );
  }

  private refusedVotes(): typeof this.refusals {
    const { member } = this.storeMember ?? {};
    for (const { id } of member?.members() ?? [])
      if (id !== member?.id)
        for (const reason of [...refusalReasons.slice(1), leaseReason]) this.refusals.of(hexOf(id), reason);
    return this.refusals;
  }

  private exportFacts(facts: MemberFacts): void {
    const { metricSet } = this;
    const fact = (name: string, help: string, label: string, value: string): void =>
      metricSet.gauge(name, help, () => [[{ [label]: value }, 1]]);
    fact("etcd_server_id", "This member's ID, as a label.", "server_id", hexOf(facts.memberId));
    fact(
      "etcd_server_version",
      "The etcd version that this member reports.",
      "server_version",
      facts.version,
    );
    const majorMinor = facts.clusterVersion.split(".", 2).join(".");
    fact(
      "etcd_cluster_version",
      "The etcd version of the cluster, as MAJOR.MINOR.",
      "cluster_version",
      majorMinor,
    );
    metricSet.gauge(
      "etcd_server_quota_backend_bytes",
      "Storage quota in bytes; 0 or less if there is none.",
      () => facts.quotaBytes,
    );
    metricSet.gauge("etcd_server_feature_enabled", "Whether an etcd feature is enabled.", () => [
      [{ name: "InitialCorruptCheck", stage: "ALPHA" }, Number(facts.initialCorruptCheck)],
    ]);
  }

  private exportStatus(): void {
    const { metricSet } = this;
    const gauge = (name: string, help: string, value: (status: MemberStatus) => number): void =>
      metricSet.gauge(name, help, () => {
        const status = this.status();
        return status === null ? 0 : value(status);
      });
    gauge("etcd_server_has_leader", "Whether this member knows a leader.", ({ lead }) => Number(lead !== 0));
    gauge("etcd_server_is_leader", "Whether this member is the leader.", ({ role }) =>
      Number(role === "leader"),
    );
    gauge(
      "etcd_server_proposals_committed_total",
      "Index of the last committed entry.",
      ({ commit }) => commit,
    );
    gauge(
      "etcd_server_proposals_applied_total",
      "Index of the last applied entry.",
      ({ applied }) => applied,
    );
    gauge(
      "etcd_server_proposals_pending",
      "Log entries that are written but not yet committed.",
      ({ lastIndex, commit }) => lastIndex - commit,
    );
    gauge("raft_term", "The Raft term of this member.", ({ term }) => term);
    gauge(
      "quorate_apply_lag",
      "Committed log entries that this member has not yet applied.",
      ({ commit, applied }) => commit - applied,
    );
    gauge(
      "quorate_quorum_lost",
      "Whether this member has been unable to reach a majority for a while.",
      (status) => Number(status.hasLostQuorum),
    );
    metricSet.gauge(
      "quorate_failure_tolerance",
      "How many more voters may fail before the cluster loses its majority. Only healthy voters count. The value is 0 without a leader.",
      () => (this.storeMember === null ? null : failureTolerance(this.storeMember.member.health())),
    );
    metricSet.gauge(
      "quorate_scrub_last_timestamp_seconds",
      "Unix time at which the last scan for damage ended; 0 before the first scan.",
      () => this.lastScrub.atMs / 1000,
    );
    metricSet.gauge(
      "quorate_scrub_damaged",
      "The number of damaged parts that the last scan found. The three parts are the log, the snapshot and the database.",
      () => this.lastScrub.damaged,
    );
    metricSet.counter(
      "quorate_repairs_total",
      "How often this member has repaired its data, over all its restarts.",
      () => this.storeMember?.member.repairCount ?? null,
    );
    gauge("quorate_disk_stalled", "Whether the disk has stopped responding.", (status) =>
      Number(status.isDiskStalled),
    );
    gauge("quorate_isolated", "Whether an operator isolated this member.", ({ isIsolated }) =>
      Number(isIsolated),
    );
    metricSet.gauge(
      "quorate_election_timeout_seconds",
      "Time without a leader after which this member starts an election.",
      () => {
        const { timing } = this.storeMember?.member ?? {};
        return timing === undefined ? null : (timing.electionTicks * tickMs) / 1000;
      },
    );
    metricSet.gauge(
      "quorate_leader_info",
      "The leader as seen by this member; ID 0 if there is none.",
      () => {
        const status = this.status();
        if (status === null) return null;
        const { lead, peers } = status;
        const name = peers.find(({ id }) => id === lead)?.name ?? "";
        return [[{ leader_id: hexOf(lead), leader_name: name }, 1]];
      },
    );
  }

  private readonly status = oncePerScrape(
    () => this.storeMember?.member.status() ?? null,
    (forget) => this.clock.defer(forget),
  );
}

/** Caches a read for all metrics of one scrape. */
function oncePerScrape<Value>(read: () => Value, defer: MemberClock["defer"]): () => Value {
  let value: { readonly now: Value } | null = null;
  return () => {
    if (value === null) {
      value = { now: read() };
      defer(() => {
        value = null;
      });
    }
    return value.now;
  };
}
