/** The checks of the rows on deploys, on failures that leave a majority, and on fewer than three replicas. */

const ordinary = "packages/stack-sim/test/ordinary-failures.test.ts";
const diskFailures = "packages/stack-sim/test/disk-failures.test.ts";
const leases = "packages/store-member/test/leases.test.ts";
const holds = "packages/store-member/test/holds-after-faults.test.ts";
const crashes = "tests/quorate/crashes.test.ts";
const keptData = "tests/quorate/kept-data.test.ts";

export const deployChecks = {
  "deploy, rollback, scaling or node drain": {
    [ordinary]: [
      "a rolling deploy frees singletons and permits within two seconds, in every profile",
      "a drain, and scaling up and down, pause a singleton for at most two seconds, in every profile",
      "a temporary replica hands its vote over although the leader fails as it closes",
    ],
    "packages/stack-sim/test/slow-handover.test.ts": [
      "five voters that close together pass all votes on, although every disk is slow",
    ],
  },
  "one process crashes, and restarts in place": {
    [holds]: ["a member that becomes the leader for the second time expires leases"],
    [leases]: ["a revocation that was rejected during a failed leadership transfer is retried soon"],
    [ordinary]: [
      "a crashed leader restarts in place, its holds expire, and the others keep theirs, in every profile",
    ],
    [keptData]: ["a killed process restarts in its dataDir"],
  },
  "all processes crash, and restart in place": {
    [ordinary]: [
      "after a crash of all replicas, a singleton resumes after the restart and its TTL, in every profile",
      "the slots that were due while all replicas were down are skipped only by temporary ones",
    ],
    [crashes]: [
      "after a full stop, a restart frees the locks of the crashed process, and keeps its other keys",
      "after a full stop, a schedule does not wait for the crashed process's run",
    ],
  },
  "one replica is paused, partitioned, or lost with its disk": {
    "packages/client/test/lease-expiry.test.ts": [
      "a lease is lost on time if its stream ends during a renewal, and no other opens",
    ],
    [holds]: ["a lease that was renewed after a handover has its whole TTL when the next leader is lost"],
    [ordinary]: [
      "a paused replica loses its singleton after the TTL, and competes again when it resumes",
      "a partitioned leader loses its holds, which are free after the TTL, in every profile",
      "a replica that is lost with its disk is replaced, and its holds are free after the TTL, in every profile",
    ],
  },
  "a member's data are damaged": {
    "packages/store/test/damage.test.ts": ["a flipped bit in any value is detected"],
    [diskFailures]: [
      "a replica repairs its damaged database although closing that fails",
      "a repair whose peers fail during the download completes when they are back",
    ],
    "packages/store-member/test/repair.test.ts": [
      "a member that reads a damaged record stops, and its next start fetches a snapshot",
      "members whose logs are damaged at different entries repair each other without state transfer",
    ],
    "tests/recovery/state-damage.test.ts": [
      "a read of corrupt data is served by another member, and the process repairs itself",
    ],
  },
  "the store reaches its quota": {
    [holds]: [
      "a full store rejects puts and grants, and serves reads, renewals, releases, expiry and deletes",
      "deletes end the alarm each time that the store is full, even after a partition of its member",
    ],
    "tests/quorate/join.test.ts": [
      "compacts large values before they fill the quota, and clears its alarm after deletions",
    ],
  },
  "a volume fills up": {
    "packages/quorate/test/resumable-directory.test.ts": [
      "data that keep filling their volume are given up, unless recoverAfterMs is infinite",
      "data are kept if another program fills the volume, or if they do not fill it three times in a row",
    ],
    "packages/member/test/durable-state.test.ts": [
      "a failed state commit stops the member, and the others continue",
    ],
    [diskFailures]: [
      "a server on a full volume exits without a repair, and returns with its data when there is room",
    ],
    [keptData]: ["a temporary replica whose log cannot grow fails, and resumes with its data"],
  },
  "an upgrade, one member at a time": {
    "tests/quorate/upgrade.test.ts": [
      "an upgrade of one replica at a time keeps the data, and hands a singleton over without its TTL",
    ],
  },
  "one replica": {
    "packages/member/test/readiness.test.ts": [
      "the first stale read of a sole voter has the write that it acknowledged before a crash",
    ],
    [ordinary]: [
      "one replica with a disk has all its data as soon as it is ready again, after a stop and after a crash",
    ],
    [keptData]: ["the data of one replica outlast close() only with a dataDir"],
  },
  "two replicas": {
    [ordinary]: [
      "two replicas both vote, and the crash of one stops the other until it returns, in every profile",
      "of two replicas, one that stops in order stops the other only if they have disks",
    ],
    "tests/quorate/temporary-replicas.test.ts": [
      "replicas with disks keep their votes, are named in an outage, and can leave for good",
    ],
  },
};
