/** The checks of what a program can rely on, of long jobs during a deploy, and of a blocked event loop. */

const afterFaults = "packages/stack-sim/test/primitives-after-faults.test.ts";
const longJobs = "packages/stack-sim/test/long-jobs.test.ts";

const coordinationSimulation = {
  "packages/stack-sim/test/coordination.test.ts": [
    "the coordination primitives keep their invariants under faults, and a run repeats exactly",
  ],
};

export const primitiveChecks = {
  "lock, semaphore, singleton": {
    "packages/store-member/test/lease-races.test.ts": [
      "a lease that is renewed while its expiry is being confirmed lasts for its whole TTL",
      "a lease whose revocation has timed out is not renewed, because that may still be committed",
      "a renewal clears the checkpoint of an earlier leader, so that the next one grants the whole TTL",
    ],
    "packages/stack-sim/test/exclusive-holds.test.ts": [
      "a partitioned holder's signal is aborted before the next grant, although its clock is 4.9 % slower",
      "a holder that cannot reconnect after a renewal without a response is aborted before the next grant",
      "a late response to the renewal at a grant does not extend the hold",
      "a partitioned holder whose lease had been idle is aborted before the next grant",
      "a late copy of a release does not free the next hold of the same lease",
      "a release aborts the signal before the next grant, although its response is late",
      "a request whose response is lost still waits for the holder",
      "a waiter whose predecessor gives up still waits for the holder",
      "a waiter whose key is gone is not granted together with another",
      "a holder is aborted when it reconnects, if the deletion of its key has been compacted",
      "every hold ends at once when another cluster may take the place of its own",
      "a waiter gets no token below those that another cluster may have issued",
      "a permit's token exceeds all that were granted before its request, although an earlier response is late",
    ],
    "packages/quorate/test/resumable-directory.test.ts": [
      "a new owner does not get the holds of a guest that still runs",
    ],
    ...coordinationSimulation,
  },
  schedule: {
    [afterFaults]: [
      "a slot starts once although all replicas claim it, and its replica then dies",
      "at-least-once repeats a run that returned after it was lost, and starts every slot of an outage",
      "at-least-once starts a failing slot ten times, and then no more",
    ],
    ...coordinationSimulation,
  },
  "write, counter, transaction": {
    "packages/member/test/proposal-table.test.ts": [
      "a later term does not settle an unacknowledged proposal that overlapped a snapshot",
    ],
    "packages/store-member/test/lagging-member.test.ts": [
      "a write is not acknowledged before it is on the disks of a majority",
      "a forwarded write whose response is lost is applied once",
      "a restarted member does not acknowledge a write with the result of one from before its restart",
      "a range and a read-only transaction at a member that lags include every acknowledged write",
    ],
    "packages/member/test/failover.test.ts": [
      "a leader crash under load loses no acknowledged write and duplicates none",
      "all members crash at once and come back with everything acknowledged",
    ],
    ...coordinationSimulation,
  },
  map: {
    [afterFaults]: [
      "a map that reconnects after a compaction drops the entries that were deleted meanwhile",
      "sync waits for a deletion that the watch brings late",
      "a map does not go back to changes that a sync has overtaken, when its watch resumes",
      "an update runs its function again if the entry is deleted meanwhile",
    ],
    ...coordinationSimulation,
  },
  "rate limit": {
    [afterFaults]: [
      "a rate limit uses no permits that the store has not counted, after a request with an unknown outcome",
      "a replica that closes returns none of the permits that it has used",
      "a window stays used up for a replica whose clock is 30 s behind, whatever the age of the limiter",
      "permits that arrive after their window do not add to the limit of the next",
    ],
    ...coordinationSimulation,
  },
  registry: {
    "packages/store-member/test/lagging-member.test.ts": [
      "the registry's mirror drops a key whose deletion a snapshot has skipped",
    ],
    "packages/registry/test/registry.test.ts": [
      "work on both sides of a partition, and converge as soon as it heals",
    ],
    "packages/registry/test/acknowledged.test.ts": [
      "the last acknowledged operation wins in random histories",
    ],
    "packages/discovery/test/consistent.test.ts": [
      "is consistent at every reachable member at once, and keeps what a partitioned member acknowledged",
      "rejects a deregistration at a partitioned member, instead of reporting the instance as unknown",
    ],
  },
  "the application blocks its event loop": {
    "packages/stack-sim/test/stalled-holder.test.ts": [
      "a stall of less than half the TTL loses no hold, whenever it begins",
      "after a stall beyond the TTL the holds have passed on, and their signals are aborted",
      "throwIfLost throws after a stall beyond the TTL, before any timer has run",
      "a write that times out during a stall has taken effect once, and its outcome is unknown",
    ],
  },
  "a scheduled job of ten minutes": {
    [longJobs]: [
      "a close aborts a scheduled job after 5 s, and by default its run is lost and not repeated",
      "with at-least-once, another replica repeats a job that a close has aborted without a backoff",
      "a close lets a job of ten minutes finish if stopTimeoutMs allows it",
    ],
  },
  "work under a permit, or a singleton's task": {
    [longJobs]: [
      "a close aborts a task or the work of a permit at once, and hands over when it has ended, or after 5 s",
      "a close leaves permits to the scheduled jobs until these have ended",
    ],
  },
};
