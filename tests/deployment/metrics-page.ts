/** Generates docs/reference/metrics.md from a member's own `/metrics` and from the alerting rules. */

import { readMetrics } from "@quorate/doctor";
import { parse } from "yaml";

/** A metric in comparable form: a histogram under its base name, with sorted labels. */
export type Metric = { readonly type: string; readonly labels: string; readonly help: string };

type Rule = {
  readonly alert?: string;
  readonly expr: string;
  readonly for?: string;
  readonly labels?: { readonly severity: string };
  readonly annotations?: { readonly summary: string; readonly description: string };
};

/** The labels of the metrics that may have no series in an idle cluster, where a scrape cannot show them. */
const labelsOfLateSeries: Readonly<Record<string, string>> = {
  grpc_server_handling_seconds: "grpc_method,grpc_service,grpc_type",
  quorate_cert_expiry_timestamp_seconds: "file",
  quorate_client_memory_bytes: "client",
  quorate_client_rejections_per_second: "client",
  quorate_client_work_per_second: "client",
  quorate_lock_holds: "kind",
  quorate_lock_lost_total: "kind",
  quorate_lock_oldest_hold_seconds: "kind",
  quorate_lock_oldest_wait_seconds: "kind",
  quorate_lock_rejections_total: "kind",
  quorate_lock_wait_seconds: "kind",
  quorate_lock_waiters: "kind",
  quorate_machine_failing_tasks: "machine,kind",
  quorate_machine_id_bytes: "machine",
  quorate_machine_id_limit_bytes: "machine",
  quorate_machine_log_batches: "machine",
  quorate_machine_overdue_tasks: "machine,kind",
  quorate_machine_problem: "machine,problem,replica",
  quorate_machine_replicas: "machine",
  quorate_machine_state_bytes: "machine",
  quorate_machine_state_limit_bytes: "machine",
  quorate_machine_stopped_replicas: "machine",
  quorate_machine_version: "machine",
  quorate_peer_clock_offset_seconds: "To",
  quorate_peer_departed: "peer",
  quorate_peer_replication_lag_entries: "To",
  quorate_peer_round_trip_seconds: "To",
  quorate_rate_limit_rejections_total: "name",
  quorate_schedule_failing: "schedule",
  quorate_schedule_last_success_timestamp_seconds: "schedule",
  quorate_schedule_lateness_seconds: "schedule",
  quorate_schedule_next_slot_timestamp_seconds: "schedule",
  quorate_schedule_paused: "schedule",
  quorate_schedule_runs_total: "schedule,status",
  quorate_schedule_success_deadline_timestamp_seconds: "schedule",
  quorate_shards_calls_total: "name,outcome",
  quorate_shards_held: "name",
  quorate_shards_moves_total: "name",
  quorate_shards_objects: "name",
  quorate_shards_unheld: "name",
  quorate_votes_refused_total: "candidate,reason",
};

/** A metric stands under the first heading that matches its name. */
const sections: readonly (readonly [heading: string, names: RegExp])[] = [
  ["Scheduled jobs", /^quorate_schedule_/],
  ["Locks and rate limits", /^quorate_(?:lock|rate_limit)_/],
  ["Shards", /^quorate_shards_/],
  ["State machines", /^quorate_machine_/],
  [
    "Leader and elections",
    /^raft_|leader|learner|election|vote|quorum|tolerance|isolated|identity|heartbeat_send/,
  ],
  ["Replication", /proposals|apply_lag|read_indexes/],
  ["Links between members", /peer|^etcd_network_snapshot_/],
  ["Disk and snapshots", /disk|_wal_|_snap|scrub|repairs|durable/],
  ["Backups and the archive", /^quorate_(?:backup|archive)/],
  ["Keys, watches and leases", /mvcc|lease|alarms|quota|hash|apply|range|auth/],
  ["Memory budget", /budget|^quorate_client_(?!connections)/],
  ["Requests", /grpc|request|stream|queue|connections|^etcd_server_health/],
  ["Service registry", /^quorate_registry_/],
  ["Process and versions", /./],
];

export function metricsOf(text: string): ReadonlyMap<string, Metric> {
  const blocks = text.matchAll(/^(?:# HELP \S+ (.*)\n)?# TYPE (\S+) (\S+)\n((?:[^#\n].*\n)*)/gm);
  return new Map(
    Array.from(blocks, ([, help = "", name = "", type = "", series = ""]) => {
      const labels = [...readMetrics(series).values()].flat().flatMap((sample) => Object.keys(sample.labels));
      const names = new Set(labels.filter((label) => label !== "le"));
      return [name, { type, labels: [...names].toSorted().join(","), help }];
    }),
  );
}

function metricTables(scraped: string): string {
  const rows = new Map(sections.map(([heading]): [string, string[]] => [heading, []]));
  const metrics = [...metricsOf(scraped)].filter(([name]) => !name.startsWith("nodejs_"));
  for (const [name, { type, labels, help }] of metrics.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    const shown = labelsOfLateSeries[name] ?? labels;
    const [heading = ""] = sections.find(([, names]) => names.test(name)) ?? [];
    rows.get(heading)?.push(`| \`${name}${shown && `{${shown}}`}\` | ${type} | ${withCodeFlags(help)} |`);
  }
  const tables = Array.from(rows, ([heading, lines]) =>
    [`### ${heading}\n`, "| name | type | meaning |", "|---|---|---|", ...lines].join("\n"),
  );
  return `${tables.join("\n\n")}
| \`nodejs_*\` | any | The standard Node.js metrics of the heap, garbage collection and the event loop. |`;
}

function withCodeFlags(help: string): string {
  return help.replaceAll(/--[a-z=-]+/g, "`$&`");
}

/** Replaces Prometheus's templates with placeholders. Of a condition, the last branch remains. */
function withPlaceholders(template: string): string {
  const names: Readonly<Record<string, string>> = { instance: "ADDRESS", To: "ID", peer: "ID", member: "ID" };
  return template
    .replaceAll(/\{\{ if .*?\{\{ else \}\}|\{\{ end \}\}/g, "")
    .replaceAll(/\{\{ \$labels\.(\w+) \}\}/g, (_all, label: string) => names[label] ?? label.toUpperCase())
    .replaceAll(/\{\{ \$value \| humanizeDuration \}\}/g, "DURATION")
    .replaceAll(/\{\{ \$value \| humanizePercentage \}\}/g, "N %")
    .replaceAll(/\{\{ \$value.*?\}\}/g, "N");
}

function alertSections(rules: string): string {
  const { groups } = parse(rules) as { readonly groups: readonly { readonly rules: readonly Rule[] }[] };
  const alerts = groups.flatMap((group) => group.rules).filter(({ alert }) => alert !== undefined);
  const texts = alerts.map(({ alert, expr, for: duration, labels, annotations }) =>
    [
      `### ${alert}`,
      `Severity: ${labels?.severity}. ${withPlaceholders(annotations?.summary ?? "")}`,
      withPlaceholders(annotations?.description ?? ""),
      `\`\`\`yaml\nexpr: ${expr.trim().replaceAll("\n", "\n  ")}${duration ? `\nfor: ${duration}` : ""}\n\`\`\``,
    ].join("\n\n"),
  );
  return texts.join("\n\n");
}

/** The whole page, from the text of a scrape and of alerts.yaml. `command` runs the test that writes it. */
export function metricsPage(scraped: string, rules: string, command: string): string {
  return `# Metrics and alerts

<!-- Generated from a member's /metrics and deploy/monitoring/alerts.yaml by: QUORATE_UPDATE=1 ${command} -->

This page lists every Prometheus metric of a member, and the [alerts](#alerts) that come with Quorate. [Monitoring](../monitoring.md) shows how to scrape the metrics.

## Metric reference

- Labels are shown in braces. Member IDs in labels are hexadecimal, as \`etcdctl member list\` prints them.
- A metric whose description begins with "Whether" is 1 or 0.
- A histogram has series with the suffixes \`_bucket\`, \`_sum\` and \`_count\`.
- Counters start from zero when a member restarts.
- Some gauges have names that end in \`_total\`, because etcd's do.
- The archive's metrics have no samples unless the member has an archive.

${metricTables(scraped)}

## Alerts

These rules are in [alerts.yaml](../../deploy/monitoring/alerts.yaml). A **critical** alert means that writes fail, or are about to. Investigate a **warning** today, and an **info** alert this week. Words in capitals, such as ADDRESS, stand for actual values.

${alertSections(rules)}

## etcd metrics that Quorate omits

Quorate omits a metric rather than report a made-up value.

| name | reason |
|---|---|
| \`etcd_server_go_version\`, \`go_*\`, \`promhttp_*\`, \`process_network_*\`, \`process_virtual_memory_max_bytes\` | These come from Go and its Prometheus library. Use \`nodejs_*\` instead. |
| \`etcd_debugging_disk_backend_commit_*\` | These measure etcd's database, bbolt. Quorate uses LMDB. |
| \`etcd_debugging_mvcc_index_compaction_pause_*\`, \`…_db_compaction_pause_*\`, \`…_db_compaction_keys_total\` | Quorate removes old versions in short steps, between other work. |
| \`etcd_debugging_snap_save_marshalling_*\` | Quorate has no separate step that encodes a snapshot. |
| \`etcd_debugging_server_watch_send_loop_*\` | Quorate sends the events of all watches of a stream together. |
| \`etcd_debugging_store_*\` | Quorate does not have etcd's v2 API. |
| \`etcd_grpc_proxy_*\` | Quorate does not have etcd's proxy. |
| \`etcd_server_feature_enabled\` for features other than \`InitialCorruptCheck\` | Among the other features, only \`LeaseCheckpoint\` has an effect in Quorate. |
`;
}
