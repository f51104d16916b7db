/**
 * Findings about continuous backup, from logs and from a running cluster.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { blankReading, examine, type Reading, readMetrics } from "../src/index.ts";
import { cluster, examineLogs, found, type QuorateLine, quorate } from "./written-logs.ts";

const denied = "s3://backups/main denies access; check the credentials";
const failed: QuorateLine = [10, 1, "", { level: "error", event: "archive-failed", error: denied }];
const fenced: QuorateLine = [35, 1, "", { level: "error", event: "archive-lease-lost" }];
const resumed: QuorateLine = [50, 1, "", { event: "archive-resumed" }];

const foundIn = (...lines: QuorateLine[]): readonly string[] => found(examineLogs(cluster({ a: lines })));

test("logs: a failing archive and a lost lease are reported with the error, and resolved when it works again", () => {
  assert.deepEqual(foundIn(failed, fenced), ["critical archive-lease: a", "warning failed-archive: a"]);
  assert.deepEqual(foundIn(failed, fenced, resumed), ["warning archive-lease: a", "info failed-archive: a"]);
  assert.equal(
    examineLogs(cluster({ a: [failed] })).findings[0]?.title,
    `a cannot use its archive: ${denied}`,
  );
});

test("logs: a gap stays a warning after the archive has resumed", () => {
  assert.deepEqual(foundIn([10, 1, "", { level: "warn", event: "archive-gap" }], resumed), [
    "warning archive-gap: a",
  ]);
});

test("logs: a restart for a recovery is no crash, and a restore without loss is no problem", () => {
  const restart = { level: "error", event: "member-failing", reason: "archive-recovery", error: "" };
  const restored = { level: "warn", event: "archive-recovery", newRevision: 1e9 };
  assert.deepEqual(foundIn([70, 1, "", restart], [71, 1, "", restored]), ["warning archive-recovery: a"]);
  assert.deepEqual(foundIn([71, 1, "", { ...restored, complete: true }]), []);
});

test("logs: the conflict with a returning member is part of a recovery, but a later one is not", () => {
  const restored = { level: "warn", event: "archive-recovery", newRevision: 1e9 };
  const conflict = { level: "warn", event: "identity-conflict", error: "another cluster" };
  assert.deepEqual(foundIn([70, 1, "", restored], [75, 1, "", conflict]), ["warning archive-recovery: a"]);
  assert.match(foundIn([70, 1, "", restored], [900, 1, "", conflict]).join(), /critical wrong-cluster/);
});

test("logs: a start that fails for its archive is critical", () => {
  const lines = [
    ...quorate("a", [[0, 0, "starting"]]),
    `quorate: ${denied} (event=start-failed reason=archive)`,
  ];
  assert.deepEqual(found(examineLogs({ "a.log": lines })), ["critical failed-archive: a"]);
});

type State = { lag?: number; limit?: number; lease?: number; leader?: string; errors?: readonly string[] };

/** The findings for the members a, b and c. */
function examined(...states: readonly State[]) {
  const readings = states.map(({ lag = 0, limit = 5, lease, leader = "a", errors = [] }, at): Reading => {
    const name = "abc".charAt(at);
    const leaseLine = lease === undefined ? "" : `quorate_archive_lease_seconds ${lease}`;
    return {
      ...{ ...blankReading, name, endpoint: name, readMs: lease === 0 || leader === "" ? null : 1 },
      status: { id: name, leader, term: 2, index: 9, dbBytes: 1, version: "3.7.4", errors },
      metrics: readMetrics(
        `quorate_archive_lag_seconds ${lag}\nquorate_archive_lag_limit_seconds ${limit}\n${leaseLine}`,
      ),
    };
  });
  const { findings } = examine(readings, readings.length, 0);
  return findings.map(
    ({ severity, rule, members, cause }) => `${severity} ${rule} ${members.join()}: ${cause}`,
  );
}

test("live: a late archive is one finding at the leader, relative to the permitted lag", () => {
  const late = { lag: 40, errors: [`archive: ${denied}`] };
  assert.deepEqual(examined(late, late, late), [`warning failed-archive a: ${denied}`]);
  assert.deepEqual(examined({ lag: 7 }, { lag: 7 }, {}), []);
  assert.deepEqual(examined({ lag: 400, limit: 600 }, {}, {}), []);
  assert.doesNotMatch(examined({}, {}, { lag: 400, leader: "" }).join(), /archive/);
});

test("live: an expired lease is blamed instead of the quorum, unless there is no leader to renew it", () => {
  const expired = { lease: 0, errors: [`archive: ${denied}`] };
  assert.deepEqual(examined(expired, expired, expired), [`critical archive-lease a,b,c: ${denied}`]);
  const leaderless = { lease: 0, leader: "" };
  assert.match(examined(leaderless, leaderless, leaderless).join("\n"), /^critical no-quorum.*$/);
});

test("live: a scheduled backup is reported for as long as its last attempt has failed", () => {
  for (const hasFailed of [0, 1]) {
    const counts = 'quorate_backups_total{result="made"} 1\nquorate_backups_total{result="failed"} 1';
    const reading: Reading = {
      ...{ ...blankReading, name: "a", endpoint: "a", readMs: 1 },
      status: { id: "a", leader: "a", term: 2, index: 9, dbBytes: 1, version: "3.7.4", errors: [] },
      metrics: readMetrics(`${counts}\nquorate_backup_last_failed ${hasFailed}`),
    };
    assert.equal(
      examine([reading], 1, 0).findings.filter(({ rule }) => rule === "failed-backup").length,
      hasFailed,
    );
  }
});
