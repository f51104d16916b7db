import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { stripVTControlCharacters } from "node:util";
import { until } from "@quorate/testkit";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { commandOfLine, commandsOfKeys } from "../src/cluster/cluster-input.ts";
import { type MemberStatus, queryStatus, readMetrics, readStatus } from "../src/cluster/member-status.ts";
import { type MemberRow, statusTable } from "../src/cluster/status-table.ts";

const status = (memberId: string, more: Partial<MemberStatus> = {}): MemberStatus => ({
  memberId,
  leader: "2",
  term: 7,
  commit: 120_345,
  applied: 120_345,
  dbBytes: 20_480,
  isLearner: false,
  errors: [],
  ...more,
});

const row = (name: string, port: number, more: Partial<MemberRow>): MemberRow => ({
  name,
  clientUrl: `http://127.0.0.1:${port}`,
  pid: 12_345,
  ended: null,
  status: null,
  isChosen: false,
  ...more,
});

const rows: readonly MemberRow[] = [
  row("m1", 2379, { status: status("1", { applied: 120_300, errors: ["memberID:1 alarm:NOSPACE"] }) }),
  row("m2", 22379, { status: status("2", { dbBytes: 1_234_567 }), isChosen: true }),
  row("m3", 32379, { ended: "was killed by SIGKILL", pid: null }),
  row("m4", 42379, {}),
  row("m5", 52379, { status: status("5", { leader: "0", isLearner: true, dbBytes: 999_600_000 }) }),
];

test("the table fits 80 columns", () => {
  assert.deepEqual(statusTable(rows, { columns: 80, isColoured: false }), [
    "  NAME    PID  CLIENTS          ROLE      TERM  COMMIT  LAG  DB SIZE  HEALTH",
    "  m1    12345  127.0.0.1:2379   follower     7  120345   45  20.5 kB  NOSPACE",
    "> m2    12345  127.0.0.1:22379  leader       7  120345    0   1.2 MB  ok",
    "  m3        –  127.0.0.1:32379  down         –       –    –        –  SIGKILL",
    "  m4    12345  127.0.0.1:42379  starting     –       –    –        –  no status",
    "  m5    12345  127.0.0.1:52379  learner      7  120345    0   1.0 GB  no leader",
  ]);
});

test("a wide terminal shows more, a narrow one less, and no line is wider than it", () => {
  assert.equal(
    statusTable(rows, { columns: 120, isColoured: false })[1],
    "  m1    12345  http://127.0.0.1:2379   follower     7  120345   45  m2      20.5 kB  NOSPACE",
  );
  assert.doesNotMatch(statusTable(rows, { columns: 70, isColoured: false })[0] ?? "", /DB SIZE/);
  for (let columns = 20; columns < 130; columns++)
    for (const line of statusTable(rows, { columns, isColoured: false }))
      assert.ok(line.length < columns, `${columns}`);
});

test("colours mark the leader and dead members without changing the layout", () => {
  const coloured = statusTable(rows, { columns: 80, isColoured: true });
  assert.ok(coloured[2]?.startsWith("\u001b[32m> m2"));
  assert.ok(coloured[3]?.startsWith("\u001b[31m  m3"));
  assert.deepEqual(
    coloured.map((line) => stripVTControlCharacters(line)),
    statusTable(rows, { columns: 80, isColoured: false }),
  );
});

test("a status is parsed from gateway JSON that omits zero values", () => {
  assert.deepEqual(
    readStatus({
      header: { member_id: "3" },
      leader: "2",
      raftTerm: "7",
      raftIndex: "9",
      raftAppliedIndex: "8",
      dbSize: "512",
    }),
    {
      memberId: "3",
      leader: "2",
      term: 7,
      commit: 9,
      applied: 8,
      dbBytes: 512,
      isLearner: false,
      errors: [],
    },
  );
  assert.deepEqual(readStatus({}), {
    memberId: "0",
    leader: "0",
    term: 0,
    commit: 0,
    applied: 0,
    dbBytes: 0,
    isLearner: false,
    errors: [],
  });
});

test("key presses are parsed into commands", () => {
  assert.deepEqual(commandsOfKeys("k"), [{ kind: "kill", name: null }]);
  assert.deepEqual(commandsOfKeys("2k\u001b[B\u001b[A\u001bRx"), [
    { kind: "choose", position: 1 },
    { kind: "kill", name: null },
    { kind: "move", by: 1 },
    { kind: "move", by: -1 },
    { kind: "unchoose" },
    { kind: "restart", name: null },
  ]);
  assert.deepEqual(commandsOfKeys("\u0003q"), [{ kind: "quit" }, { kind: "quit" }]);
});

test("input lines are parsed into commands", () => {
  assert.deepEqual(commandOfLine("kill m2"), { kind: "kill", name: "m2" });
  assert.deepEqual(commandOfLine(" S "), { kind: "stop", name: null });
  assert.deepEqual(commandOfLine("quit"), { kind: "quit" });
  assert.equal(commandOfLine("dance"), null);
  assert.equal(commandOfLine("constructor"), null);
  assert.equal(commandOfLine(""), null);
});

test("the status is read from /metrics if the status call needs authentication", async (context) => {
  const metrics = [
    "# TYPE etcd_server_id gauge",
    'etcd_server_id{server_id="a1"} 1',
    "etcd_server_has_leader 1",
    "etcd_server_is_leader 0",
    "etcd_server_proposals_committed_total 9",
    "etcd_server_proposals_applied_total 8",
    "etcd_mvcc_db_total_size_in_bytes 512",
    "raft_term 7",
    "quorate_alarms 1",
  ].join("\n");
  const server = createServer((request, response) => {
    const isMetrics = request.url === "/metrics";
    response.writeHead(isMetrics ? 200 : 400).end(isMetrics ? metrics : "{}");
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  context.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  assert.deepEqual(await queryStatus(`http://127.0.0.1:${port}`, 10_000), {
    ...status("a1", { term: 7, commit: 9, applied: 8, dbBytes: 512, errors: ["alarm"] }),
    leader: "?",
  });
  assert.equal(readMetrics(metrics.replace("is_leader 0", "is_leader 1"))?.leader, "a1");
  assert.equal(readMetrics(""), null);
});

test("a member that has metrics but does not serve clients yet has no status", {
  timeout: 60_000,
}, async () => {
  // After a restart without its peer, a member waits some election timeouts for a leader before it serves.
  const all = await clusterSettings(["a", "b"]);
  const [settings, peer] = all;
  assert.ok(settings !== undefined && peer !== undefined);
  const first = await Promise.all(all.map((one) => startTestServer(one)));
  await Promise.all(first.map((server) => server.stop()));
  const [url = ""] = settings.listenClientUrls;
  const starting = startTestServer({ ...settings, electionMinMs: 10_000, electionMaxMs: 20_000 });
  const metrics = (): Promise<string> => fetch(`${url}/metrics`).then((response) => response.text());
  await until(async () => readMetrics(await metrics().catch(() => "")));
  const early = await queryStatus(url, 10_000);
  await Promise.all([starting, startTestServer(peer)]);
  assert.equal(early, null);
  assert.notEqual(await queryStatus(url, 10_000), null);
});
