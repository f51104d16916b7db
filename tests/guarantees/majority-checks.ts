/** The checks of the three profiles, and of the loss of a majority, of all replicas, of DNS and of the bucket. */

const replicas = "packages/stack-sim/test/outages.test.ts";
const archive = "packages/archive/test/outages.test.ts";

export const majorityChecks = {
  Disks: {
    [replicas]: [
      "disks: a temporary standby does not give up voters that have disks",
      "disks: empty replicas that have seen the cluster start no other when its last member is gone",
      "disks: the survivor is unavailable until the majority returns, and no write is lost",
      "disks: a forced start recovers the survivor once, although its flag stays in place",
    ],
  },
  Archive: {
    [archive]: [
      "a node that reaches only the bucket does not take over from a cluster that serves",
      "a cluster that has lost the bucket stops serving before its successor begins",
      "an owner whose renewal gets its response only after a takeover does not serve",
      "an owner that was paused during a takeover acknowledges no write, not even one in progress",
      "an empty node does not restore an archive whose owner has returned since the decision",
      "a survivor does not continue if the majority has returned since the decision",
    ],
    "packages/stack-sim/test/orchestrator.test.ts": [
      "clients that have lost the race to restore the archive are served by the winner",
    ],
    "packages/archive/test/buckets.test.ts": [
      "probe: rejects a server that ignores a condition, always or only when writes overlap",
    ],
  },
  Temporary: {
    [replicas]: [
      "temporary: a majority that DNS has dropped stops before the survivor continues, with higher tokens",
      "temporary: a partitioned replica does not continue while DNS lists the others",
      "temporary: by default, a partitioned replica does not continue on its own view of DNS",
      "temporary: of two survivors with the same data, only one begins a successor",
      "temporary: crashed voters that DNS lists are not given up, and may restart behind a partition",
      "temporary: voters that were given up, and restart behind a partition, never serve beside the successor",
      "temporary: by default, a reset of the links does not show that voters are gone, even if they have once crashed",
    ],
  },
  "DNS is down": {
    [replicas]: [
      "temporary: by default, a majority keeps its locks and writes while DNS is down",
      "temporary: with recoverAfterMs, replicas keep their locks and write while DNS is down",
      "disks: replicas keep their locks and write while DNS is down",
      "archive: replicas keep their locks and write while DNS is down",
    ],
  },
  "all replicas stop in order, and new ones start": {
    [archive]: ["an orderly stop archives the last write, although the first request for it is lost"],
    [replicas]: [
      "archive: new replicas continue at once after all have closed, and have every write",
      "temporary: new replicas start empty after all have closed, with higher tokens",
      "disks: replicas that all close and start again have every write",
    ],
    "tests/quorate/crashes.test.ts": [
      "a killed replica resumes after a failed start, serves scripts, and is removed by close()",
    ],
  },
  "a majority is lost, and returns with its data": {
    [replicas]: [
      "temporary: a majority that returns before the recovery loses no write",
      "temporary: the survivor continues after 35 s, and the majority joins it when it returns",
      "archive: a majority that returns before the recovery loses no write",
      "disks: the survivor is unavailable until the majority returns, and no write is lost",
    ],
    [archive]: [
      "the survivor continues after a minute with higher revisions, and the majority joins it when it returns",
    ],
  },
  "a majority is lost for good": {
    [replicas]: [
      "temporary: the survivor continues after 35 s, and the majority joins it when it returns",
      "temporary: a majority that DNS has dropped stops before the survivor continues, with higher tokens",
      "temporary: a standby with a disk continues above the tokens of the lost voters",
    ],
    [archive]: [
      "the survivor continues after a minute with higher revisions, and the majority joins it when it returns",
      "a survivor that is behind the archive continues with the archived writes",
    ],
    "packages/operations/test/rescue-revision.test.ts": [
      "rescueCluster skips a billion revisions by default",
    ],
    "tests/recovery/rescue-revisions.test.ts": ["a survivor that lacks acknowledged writes"],
  },
  "all data are lost": {
    [archive]: [
      "new replicas continue a minute after the loss of all data, and lack at most the last 5 s",
      "new replicas wait while the bucket is unreachable, and then continue with the data",
    ],
    [replicas]: [
      "temporary: replicas that lose their data one after another start empty, with higher tokens",
    ],
    "tests/cli/command-restore.test.ts": [
      "restore can bump the revision and mark the history as compacted",
      "three members restored from one snapshot form a cluster with its data",
    ],
  },
  "the bucket is unreachable": {
    [archive]: [
      "an outage of the bucket stops the cluster within 30 s, until the bucket is back",
      "without autoRecover, an outage of the bucket has no effect on members with disks",
      "a node that is the first to reach the bucket after an outage leaves the archive to its owner",
    ],
    [replicas]: [
      "archive: without the bucket, calls fail with no-quorum and locks are lost, until it is back",
    ],
  },
};
