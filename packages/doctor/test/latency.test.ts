import assert from "node:assert/strict";
import { test } from "node:test";
import { accountElection, accountWrite, type MemberTimings, readTimings } from "../src/index.ts";

const names = ["a", "b", "c"];

/** A member as its pages tell it: `diskMs` of most writes, `wayMs` to each of the others. */
function member(name: string, diskMs: number, wayMs = 0.2): MemberTimings {
  const id = names.indexOf(name) + 10;
  const metrics = `# HELP event_loop_delay_seconds How late.
event_loop_delay_seconds{quantile="0.5"} 0.0001
event_loop_delay_seconds{quantile="0.99"} 0.002
etcd_disk_wal_fsync_duration_seconds_bucket{le="${diskMs / 2000}"} 0
etcd_disk_wal_fsync_duration_seconds_bucket{le="${(1.5 * diskMs) / 1000}"} 100
etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 100
etcd_disk_wal_fsync_duration_seconds_count 100
raft_election_duration_seconds_sum 0.4
raft_election_duration_seconds_count 2
raft_election_attempts_total ${name === "b" ? 9 : 0}
`;
  const status = {
    id,
    name,
    lead: 10,
    config: { voters: [10, 11, 12] },
    electionMs: { low: 150, high: 300 },
    writeTimes: name === "a" ? { queueMs: 0.1, queueMsMax: 1, commitMs: 4, commitMsMax: 9 } : null,
    peers: names.map((_, at) => ({ id: at + 10, roundTripMs: at + 10 === id ? null : wayMs })),
  };
  return readTimings(`${name}:2379`, metrics, JSON.stringify({ "raft.status": status }));
}

test("a write waits for the slowest member of the quickest majority", () => {
  const own = accountWrite([member("a", 8), member("b", 20), member("c", 1)]);
  assert.equal(own?.title, "Write latency at a: 4.1 ms, at worst 10 ms");
  assert.deepEqual(own?.shares[0], {
    what: "the disk of a",
    ms: 8,
    remedy: "quorate move-leader c --endpoints a:2379",
  });
  const other = accountWrite([member("a", 1), member("b", 20), member("c", 5)]);
  assert.equal(other?.shares[0]?.what, "the disk of c");
  const far = accountWrite([member("a", 1, 30), member("b", 1), member("c", 1)]);
  assert.match(far?.shares[0]?.what ?? "", /^the round trip from a to [bc]$/);
  const busy = accountWrite([member("a", 0.5), member("b", 0.5), member("c", 0.5)]);
  assert.equal(busy?.shares[0]?.what, "waiting for other writes and for CPU");
  assert.equal(accountWrite([member("b", 1), member("c", 1)]), null);
});

test("the election time breakdown includes failure detection, and flags excess campaigns", () => {
  const account = accountElection([member("a", 1), member("b", 40), member("c", 1)]);
  assert.equal(account?.title, "Election time: 200 ms on average over 2, after the failure was detected");
  assert.deepEqual(
    account?.shares.map(({ what, ms }) => [what, Math.round(ms)]),
    [
      ["detecting the leader's failure", 225],
      ["making votes durable (b is the slowest)", 80],
      ["two rounds of votes", 0],
    ],
  );
  assert.match(account?.notes[0] ?? "", /^there were 9 campaigns for 2 leaders/);
});

test("the notes in the write latency breakdown are the doctor's findings", () => {
  const notesAt = (diskMs: number) =>
    accountWrite([member("a", 1), member("b", diskMs), member("c", 1)])?.notes;
  assert.deepEqual(notesAt(20), []);
  assert.match(notesAt(200)?.join() ?? "", /^the disk of b is slow/);
});
