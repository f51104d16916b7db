/** Generates docs/reference/metrics.md from running members, and checks the dashboard and alerts of deploy/monitoring against them. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { after, before, describe, test } from "node:test";
import { op } from "@quorate/client";
import type { Server } from "@quorate/daemon";
import { findFlag } from "@quorate/daemon/config";
import { connect, startServer } from "@quorate/quorate";
import { assertFileHolds, freePorts } from "@quorate/testkit";
import { makeWholeProgram } from "../../packages/cli/src/whole-program.ts";
import { type Metric, metricsOf, metricsPage } from "./metrics-page.ts";

const root = resolve(import.meta.dirname, "../..");
const monitoring = join(root, "deploy/monitoring");
const scratch = mkdtempSync(join(tmpdir(), "quorate-monitoring-"));

/** The reason to skip a test, or false. */
const noPromtool =
  spawnSync("promtool", ["--version"]).error === undefined
    ? false
    : "promtool is not installed (Debian's package prometheus)";

const members: Server[] = [];

async function startMembers(): Promise<void> {
  const ports = await freePorts(6);
  const names = ["a", "b", "c"];
  const urlOf = (at: number): string => `http://127.0.0.1:${ports[at]}`;
  const initialCluster = names.map((name, at) => ({ name, peerUrls: [urlOf(at)] }));
  const starting = names.map((name, at) =>
    startServer(
      {
        ...{ name, initialCluster, dataDir: join(scratch, name) },
        ...{ listenPeerUrls: [urlOf(at)], advertisePeerUrls: [urlOf(at)] },
        ...{ listenClientUrls: [urlOf(at + 3)], advertiseClientUrls: [urlOf(at + 3)] },
      },
      { exitOnFailure: false },
    ),
  );
  members.push(...(await Promise.all(starting)));
}

async function stopMembers(): Promise<void> {
  await Promise.all(members.map((member) => member.stop()));
  rmSync(scratch, { recursive: true });
}

async function scrape(member: Server | undefined): Promise<string> {
  return (await fetch(`${member?.urls[0]}/metrics`)).text();
}

/** Whether a line is one of the series at 0 that exist only because etcd has one for every method and code. */
function isRareCode(line: string): boolean {
  const codes =
    "Canceled|InvalidArgument|NotFound|AlreadyExists|PermissionDenied|Aborted|OutOfRange|Unimplemented|Unauthenticated";
  return (
    line.startsWith("grpc_server_handled_total") && new RegExp(`grpc_code="(${codes})"\\} 0$`).test(line)
  );
}

/** The rows of the documented table. A trailing star in a name is a wildcard. */
function documented(): ReadonlyMap<string, Omit<Metric, "help">> {
  const rows = readFileSync(join(root, "docs/reference/metrics.md"), "utf8").matchAll(
    /^\| `([\w*]+)(?:\{([\w,]+)\})?` \| (gauge|counter|histogram|summary|any) \|/gm,
  );
  return new Map(Array.from(rows, ([, name = "", labels = "", type = ""]) => [name, { type, labels }]));
}

type Panel = { readonly title: string; readonly targets?: readonly { readonly expr: string }[] };

describe("monitoring", () => {
  before(startMembers);
  after(stopMembers);

  describe("metrics", () => {
    test("and alerts have an up-to-date reference page", async () => {
      const command = "npm test -- tests/deployment/monitoring.test.ts";
      const alerts = readFileSync(join(monitoring, "alerts.yaml"), "utf8");
      const page = metricsPage(await scrape(members[0]), alerts, command);
      assertFileHolds(new URL("../../docs/reference/metrics.md", import.meta.url), page, command);
    });

    test("in the docs are exactly those that a member exports", async () => {
      const told = metricsOf(await scrape(members[0]));
      const table = documented();
      const stars = [...table.keys()].filter((name) => name.endsWith("*")).map((name) => name.slice(0, -1));
      const isCovered = (name: string): boolean => stars.some((start) => name.startsWith(start));
      assert.deepEqual(
        [...told.keys()].filter((name) => !table.has(name) && !isCovered(name)),
        [],
        "told, but not in the table",
      );
      for (const [name, { type, labels }] of table) {
        if (name.endsWith("*")) continue;
        const metric = told.get(name);
        assert.ok(metric !== undefined, `${name} is in the table, but not told`);
        assert.equal(metric.type, type, name);
        // Some have no series before something has happened.
        if (metric.labels !== "") assert.equal(metric.labels, labels, name);
      }
    });

    test("have etcd's initial values on a member without clients", async () => {
      const text = await scrape(members[1]);
      for (const line of [
        "etcd_debugging_mvcc_watcher_total 0",
        "etcd_debugging_mvcc_events_total 0",
        "etcd_debugging_mvcc_compact_revision -1",
        "etcd_mvcc_hash_duration_seconds_count 0",
        'etcd_cluster_version{cluster_version="3.7"} 1',
        'grpc_server_handled_total{grpc_type="bidi_stream",grpc_service="etcdserverpb.Lease",grpc_method="LeaseKeepAlive",grpc_code="Canceled"} 0',
      ])
        assert.ok(text.includes(`\n${line}\n`), line);
      assert.equal(text.match(/^etcd_network_known_peers\{.* 1$/gm)?.length, members.length);
    });

    test("count the keys of a revoked lease as deletions of one transaction", async () => {
      const [member] = members;
      const counts = async (): Promise<number[]> => {
        const found = (await scrape(member)).matchAll(/^etcd_mvcc_(?:delete|txn)_total (\d+)$/gm);
        return Array.from(found, ([, value]) => Number(value));
      };
      await using client = await connect({ endpoints: member?.urls ?? [] });
      const lease = await client.lease({ ttlSeconds: 60 });
      for (const key of ["l1", "l2", "l3"]) await client.put(key, "", { lease });
      const before = await counts();
      await lease.revoke();
      assert.deepEqual(
        (await counts()).map((count, at) => count - (before[at] ?? 0)),
        [3, 1],
      );
    });

    test("increase by the operations that were performed", async () => {
      const [member] = members;
      const series = async (): Promise<ReadonlyMap<string, number>> => {
        const lines = (await scrape(member)).matchAll(/^(\w\S+) (\S+)$/gm);
        return new Map(Array.from(lines, ([, name = "", value]) => [name, Number(value)]));
      };
      const before = await series();
      await using client = await connect({ endpoints: member?.urls ?? [] });
      for (const key of ["k1", "k2", "k3"]) await client.put(key, "12345");
      await client.txn().do(op.put("k4", "12345")).commit();
      // Like etcd, `etcd_mvcc_txn_total` counts only this one: it has several operations.
      await client.txn().do(op.delete("none"), op.delete("other")).commit();
      await client.delete("k1");
      await client.get("k2");
      const lease = await client.lease({ ttlSeconds: 60 });
      const present = await series();
      await lease.revoke();
      const expected = {
        etcd_mvcc_put_total: 4,
        etcd_mvcc_txn_total: 1,
        etcd_mvcc_delete_total: 3,
        etcd_mvcc_range_total: 1,
        etcd_debugging_mvcc_total_put_size_in_bytes: 28,
        etcd_debugging_mvcc_keys_total: 3,
        etcd_debugging_mvcc_current_revision: 5,
        etcd_debugging_lease_granted_total: 1,
        'etcd_server_apply_duration_seconds_count{version="v3",op="Put",success="true"}': 3,
        'etcd_server_range_duration_seconds_count{success="true"}': 1,
        'etcd_server_request_duration_seconds_count{type="Put",success="true"}': 3,
        'api_requests_total{method="POST",route="/etcdserverpb.KV/Put",code="OK"}': 3,
      };
      for (const [name, count] of Object.entries(expected))
        assert.equal((present.get(name) ?? 0) - (before.get(name) ?? 0), count, name);
      for (const name of ["etcd_disk_wal_write_bytes_total", "quorate_wal_entries_total"])
        assert.ok((present.get(name) ?? 0) > (before.get(name) ?? 0), name);
    });

    test("have at most 2065 series, excluding etcd's rarely used status codes", async () => {
      const series = (await scrape(members[0]))
        .split("\n")
        .filter((line) => /^\w/.test(line) && !isRareCode(line));
      assert.ok(series.length <= 2065, `${series.length}`);
    });
  });

  describe("dashboard and alerts", () => {
    const alerts = readFileSync(join(monitoring, "alerts.yaml"), "utf8");
    const { panels } = JSON.parse(readFileSync(join(monitoring, "dashboard.json"), "utf8")) as {
      readonly panels: readonly Panel[];
    };
    const queries = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));

    test("use only metrics that exist", () => {
      const table = documented();
      const rules = new Set(Array.from(alerts.matchAll(/record: (\S+)/g), ([, name = ""]) => name));
      const guides = ["docs/monitoring.md", "deploy/monitoring/README.md"].map((path) =>
        readFileSync(join(root, path), "utf8"),
      );
      const named = [...queries, alerts, ...guides].flatMap((text) =>
        Array.from(text.matchAll(/\b(?:etcd|quorate|raft|grpc|process|os)_[a-z_]+/g), ([name]) => name),
      );
      const unknown = named
        .map((name) => name.replace(/_(?:bucket|sum|count)$/, ""))
        .filter((name) => !table.has(name) && !rules.has(name) && !/^grpc_(?:type|method|code)$/.test(name));
      assert.deepEqual(unknown, []);
      assert.ok(named.length > 50);
    });

    test("give remedies whose commands and flags exist", () => {
      const texts = Array.from(alerts.matchAll(/description: (.+)/g), ([, text = ""]) => text);
      assert.equal(texts.length, [...alerts.matchAll(/- alert: /g)].length);
      const program = makeWholeProgram();
      const commands = new Set(program.commands.map((command) => command.name()));
      for (const text of texts) {
        for (const [, command = ""] of text.matchAll(/quorate ([a-z][a-z-]+)/g))
          assert.ok(commands.has(command), `quorate ${command}`);
        for (const [, flag = ""] of text.matchAll(/\(?--([a-z-]+)/g))
          assert.ok(findFlag(flag) !== undefined || ["endpoints", "cluster"].includes(flag), `--${flag}`);
      }
    });

    test("are valid for Prometheus, and each alert fires when it should", { skip: noPromtool }, () => {
      const rules = queries.map((expr, at) => ({
        record: `panel:${at}`,
        expr: expr.replaceAll(/\$__(?:rate_)?interval/g, "5m"),
      }));
      const file = join(scratch, "panels.json");
      writeFileSync(file, JSON.stringify({ groups: [{ name: "panels", rules }] }));
      promtool("check", "rules", join(monitoring, "alerts.yaml"), file);
      promtool("check", "config", join(monitoring, "prometheus.yaml"));
      promtool("test", "rules", join(monitoring, "alerts.test.yaml"));
      const tested = readFileSync(join(monitoring, "alerts.test.yaml"), "utf8");
      for (const [, name = ""] of alerts.matchAll(/- alert: (\w+)/g))
        assert.ok(tested.includes(`alertname="${name}"`), `${name} has no test`);
    });

    test("detect that real members have lost their quorum", { skip: noPromtool }, async () => {
      const [last, ...others] = members;
      assert.ok(last !== undefined);
      const firing = (which: string): string =>
        `count by (alertname) (ALERTS{alertstate="firing", ${which}})`;
      await assertAlerts(members, firing('severity="critical"'), []);
      const { member } = last.storeMember;
      const leaderless = new Promise<void>((found) => {
        member.subscribe(({ source, event }) => {
          if (source === "member" && event.kind === "quorum-lost") found();
        });
      });
      await Promise.all(others.map((other) => other.stop()));
      await leaderless;
      await assertAlerts(members, firing('alertname=~"QuorateNoLeader|QuorateMemberDown"'), [
        { labels: '{alertname="QuorateNoLeader"}', value: 1 },
        { labels: '{alertname="QuorateMemberDown"}', value: 2 },
      ]);
    });
  });
});

/** The alerts that fire if the members' current metrics persist for some minutes. */
async function assertAlerts(
  asked: readonly Server[],
  expr: string,
  samples: readonly object[],
): Promise<void> {
  const rules = join(monitoring, "alerts.yaml");
  const used = new Set(readFileSync(rules, "utf8").match(/\w+/g));
  const series: { series: string; values: string }[] = [];
  for (const member of asked) {
    const labels = `job="quorate-etcd",cluster="c",instance="${member.urls[0]}"`;
    const text = await scrape(member).catch(() => null);
    series.push({ series: `up{${labels}}`, values: `${text === null ? 0 : 1}x10` });
    for (const [, name = "", own = "", value] of (text ?? "").matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      const all = own === "" ? labels : `${labels},${own}`;
      // promtool loads at most 10,000 samples.
      if (used.has(name) && !isRareCode(`${name}{${own}} ${value}`))
        series.push({ series: `${name}{${all}}`, values: `${value}x10` });
    }
  }
  const group = { interval: "1m", input_series: series };
  const expectation = { expr, eval_time: "8m", exp_samples: samples };
  const file = join(scratch, "members.json");
  writeFileSync(
    file,
    JSON.stringify({
      rule_files: [rules],
      evaluation_interval: "1m",
      tests: [{ ...group, promql_expr_test: [expectation] }],
    }),
  );
  promtool("test", "rules", file);
}

function promtool(...args: readonly string[]): void {
  const { status, stdout, stderr } = spawnSync("promtool", args, { encoding: "utf8" });
  assert.equal(status, 0, `${stdout}${stderr}`);
}
