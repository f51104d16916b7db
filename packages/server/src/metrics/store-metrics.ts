/**
 * Metrics of the store: keys, watches, leases, alarms and operation latency.
 */

import { AlarmType, type StoreEvent } from "@quorate/store";
import type { MeasuredWork, StoreMember, StoreStatus } from "@quorate/store-member";
import { Buckets, bucketsBy, exponential, type Labels, type MetricSet, type Series } from "./metric-set.ts";
import { hexOf } from "./peer-metrics.ts";
import { exportVolumes } from "./volume-metrics.ts";

/** A command or a read that takes longer is slow, as in etcd. */
const slowMs = 100;
const workBounds = exponential(0.0001, 2, 20);

/** Work that is no command of the log. */
const otherWork: ReadonlySet<MeasuredWork> = new Set([
  "range",
  "read-txn",
  "hash",
  "defragment",
  "snapshot",
  "clean-up",
]);

const alarmNames: readonly (readonly [string, number])[] = [
  ["NOSPACE", AlarmType.noSpace],
  ["CORRUPT", AlarmType.corrupt],
];

/** The metrics of one store. */
export class StoreMetrics {
  private readonly wallNow: () => number;
  private readonly metricSet: MetricSet;
  private readonly applied = bucketsBy(["version", "op", "success"], workBounds, [
    ["v3", "Put", "true"],
    ["v3", "DeleteRange", "true"],
    ["v3", "Txn", "true"],
  ]);
  /** A cache of the same, keyed by command and outcome. */
  private readonly byCommand = new Map<MeasuredWork, { readonly good: Buckets; readonly bad: Buckets }>();
  private readonly ranges = bucketsBy(["success"], workBounds, [["true"], ["false"]]);
  private readonly rangesGood = this.ranges.of("true");
  private readonly rangesBad = this.ranges.of("false");
  private readonly hashes = new Buckets(exponential(0.01, 2, 15));
  private readonly defragments = new Buckets(exponential(0.1, 2, 13));
  private readonly snapshots = new Buckets(exponential(0.01, 2, 17));
  private readonly cleanUps = new Buckets(exponential(100, 2, 14));
  private readonly leaseTtls = new Buckets(exponential(1, 2, 24));
  private readonly counts = { slow: 0, granted: 0, revoked: 0, cleanedAtMs: 0 };
  private storeMember: StoreMember | null = null;

  constructor(metricSet: MetricSet, wallNow: () => number) {
    this.wallNow = wallNow;
    this.metricSet = metricSet;
    this.exportWork();
    this.exportLeases();
  }

  /** Records the duration of an operation. */
  readonly noteWork = (work: MeasuredWork, durationMs: number, isOk: boolean): void => {
    if (otherWork.has(work)) {
      this.noteOther(work, durationMs, isOk);
      return;
    }
    if (durationMs > slowMs) this.counts.slow++;
    let buckets = this.byCommand.get(work);
    if (buckets === undefined) {
      const op = work.split("-").map(capitalized).join("");
      buckets = { good: this.applied.of("v3", op, "true"), bad: this.applied.of("v3", op, "false") };
      this.byCommand.set(work, buckets);
    }
    (isOk ? buckets.good : buckets.bad).observe(durationMs / 1000);
  };

  /** Records an event of the store. */
  readonly noteEvent = (event: StoreEvent): void => {
    if (event.kind === "lease-removed") this.counts.revoked++;
    if (event.kind !== "lease-changed" || !event.isNew) return;
    this.counts.granted++;
    this.leaseTtls.observe(event.lease.ttlSeconds);
  };

  /** Adds the metrics that are read from the running store. */
  attach(storeMember: StoreMember): void {
    this.storeMember = storeMember;
    this.exportStatus(storeMember);
    this.exportKeys(storeMember);
    this.exportAlarms(storeMember);
    exportVolumes(this.metricSet, storeMember);
  }

  private noteOther(work: MeasuredWork, durationMs: number, isOk: boolean): void {
    const seconds = durationMs / 1000;
    if (work === "range" || work === "read-txn") {
      if (durationMs > slowMs) this.counts.slow++;
      if (work === "range") (isOk ? this.rangesGood : this.rangesBad).observe(seconds);
    } else if (work === "hash") this.hashes.observe(seconds);
    else if (work === "defragment") this.defragments.observe(seconds);
    else if (work === "snapshot") this.snapshots.observe(seconds);
    else {
      this.cleanUps.observe(durationMs);
      this.counts.cleanedAtMs = this.wallNow();
    }
  }

  private exportWork(): void {
    const { metricSet, counts } = this;
    metricSet.counter(
      "etcd_server_slow_apply_total",
      "Commands and reads that took more than 100 ms.",
      () => counts.slow,
    );
    metricSet.histogram(
      "etcd_server_apply_duration_seconds",
      "Time to apply a committed command to the store.",
      () => this.applied,
    );
    metricSet.histogram(
      "etcd_server_range_duration_seconds",
      "Time to read a range of keys, without the round trip to the leader.",
      () => this.ranges,
    );
    metricSet.histogram(
      "etcd_mvcc_hash_rev_duration_seconds",
      "Duration of hashing the keys at a revision.",
      () => this.hashes,
    );
    metricSet.histogram(
      "etcd_disk_backend_defrag_duration_seconds",
      "Duration of a defragmentation.",
      () => this.defragments,
    );
    metricSet.histogram(
      "etcd_disk_backend_snapshot_duration_seconds",
      "Time to send a snapshot to a client, as for snapshot save.",
      () => this.snapshots,
    );
    metricSet.histogram(
      "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
      "Duration of deleting compacted revisions.",
      () => this.cleanUps,
    );
    metricSet.gauge(
      "etcd_debugging_mvcc_db_compaction_last",
      "Unix time at which the last compaction finished; 0 if none has since the start.",
      () => Math.floor(counts.cleanedAtMs / 1000),
    );
  }

  private exportLeases(): void {
    const { metricSet, counts } = this;
    const status = (): StoreStatus | undefined => this.storeMember?.status();
    metricSet.counter("etcd_debugging_lease_granted_total", "Leases granted.", () => counts.granted);
    metricSet.counter(
      "etcd_debugging_lease_revoked_total",
      "Leases revoked or expired.",
      () => counts.revoked,
    );
    metricSet.counter(
      "etcd_debugging_lease_renewed_total",
      "Leases that this leader renewed.",
      () => status()?.leasesRenewed ?? 0,
    );
    metricSet.counter(
      "etcd_debugging_server_lease_expired_total",
      "Expired leases that this leader revoked.",
      () => status()?.leasesExpired ?? 0,
    );
    metricSet.histogram(
      "etcd_debugging_lease_ttl_total",
      "TTLs of the granted leases, in seconds.",
      () => this.leaseTtls,
    );
  }

  private exportStatus(storeMember: StoreMember): void {
    const gauge = (name: string, help: string, value: (status: StoreStatus) => number): void =>
      this.metricSet.gauge(name, help, () => value(storeMember.status()));
    gauge("etcd_server_is_learner", "Whether this member is a learner.", ({ isLearner }) =>
      Number(isLearner),
    );
    gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the database file.", ({ dbSizeBytes }) => dbSizeBytes);
    gauge(
      "etcd_mvcc_db_total_size_in_use_in_bytes",
      "Bytes in use in the database file.",
      ({ dbInUseBytes }) => dbInUseBytes,
    );
    gauge("etcd_debugging_mvcc_current_revision", "Current revision.", ({ revision }) => revision);
    gauge(
      "etcd_debugging_mvcc_compact_revision",
      "Revision of the last compaction; -1 before the first compaction.",
      ({ compactRevision }) => compactRevision,
    );
    gauge("etcd_debugging_mvcc_watcher_total", "Open client watches.", ({ watches }) => watches);
    gauge("quorate_leases", "Leases that exist.", ({ leases }) => leases);
    gauge("quorate_alarms", "Active alarms.", ({ alarms }) => alarms.length);
    gauge(
      "quorate_durable_index",
      "Index of the last log entry whose changes are in the database file.",
      ({ durableIndex }) => durableIndex,
    );
  }

  private exportKeys(storeMember: StoreMember): void {
    const { store } = storeMember;
    const { metricSet } = this;
    const counter = (name: string, help: string, read: () => number): void =>
      metricSet.counter(name, help, read);
    counter("etcd_mvcc_put_total", "Puts, including those in transactions.", () => store.figures().puts);
    counter(
      "etcd_mvcc_range_total",
      "Range reads, including those in transactions and the server's own. A long range counts once per page.",
      () => store.figures().ranges,
    );
    counter(
      "etcd_mvcc_delete_total",
      "Deletions, including those in transactions and the keys of revoked or expired leases.",
      () => store.figures().deletes,
    );
    counter(
      "etcd_mvcc_txn_total",
      "Transactions with more than one operation. A revoked or expired lease with several keys counts as one.",
      () => store.figures().txns,
    );
    counter(
      "etcd_debugging_mvcc_events_total",
      "Events delivered to watches.",
      () => storeMember.status().watchEvents,
    );
    metricSet.gauge(
      "etcd_debugging_mvcc_total_put_size_in_bytes",
      "Bytes of the keys and values that were put.",
      () => store.figures().putBytes,
    );
    metricSet.gauge(
      "etcd_debugging_mvcc_keys_total",
      "Keys that exist. The value is absent while a member counts its keys after a start.",
      () => store.figures().keys,
    );
    metricSet.gauge(
      "etcd_debugging_mvcc_slow_watcher_total",
      "Watches that are behind the current revision.",
      () => store.watches.figures().lagging,
    );
    metricSet.gauge(
      "etcd_debugging_mvcc_pending_events_total",
      "Events waiting to be sent to watchers.",
      () => store.watches.figures().waitingEvents,
    );
    metricSet.gauge(
      "etcd_mvcc_db_open_read_transactions",
      "Read transactions held open by reads, hashes and snapshots.",
      () => store.figures().openReads,
    );
    metricSet.gauge("etcd_disk_defrag_inflight", "Whether the database file is being defragmented.", () =>
      Number(store.figures().isDefragmenting),
    );
    metricSet.gauge(
      "etcd_debugging_auth_revision",
      "Revision of users and roles.",
      () => store.auth.revision,
    );
  }

  private exportAlarms({ member, store }: StoreMember): void {
    const isOn = (memberId: number, type: number): number =>
      Number(store.alarms.some((raised) => raised.alarm === type && raised.memberId === BigInt(memberId)));
    const perMember = (line: (id: number) => readonly (readonly [Labels, number])[]): Series<number> =>
      member.members().flatMap(({ id }) => line(id));
    this.metricSet.gauge(
      "etcd_debugging_server_alarms",
      "Whether the NOSPACE or CORRUPT alarm is active for a member.",
      () =>
        perMember((id) =>
          alarmNames.map(
            ([name, type]) => [{ server_id: hexOf(id), alarm_type: name }, isOn(id, type)] as const,
          ),
        ),
    );
    this.metricSet.gauge(
      "quorate_member_hash_mismatch",
      "Whether a member's data differed from the other members' data, and the alarm is still active. Member 0 means that no majority agreed.",
      () => [
        ...member.members().map(({ id }) => [{ member: hexOf(id) }, isOn(id, AlarmType.corrupt)] as const),
        [{ member: "0" }, isOn(0, AlarmType.corrupt)],
      ],
    );
  }
}

function capitalized(word: string): string {
  return `${word.charAt(0).toUpperCase()}${word.slice(1)}`;
}
