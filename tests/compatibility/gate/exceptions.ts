/**
 * The tests of past releases that fail with this code. Each entry gives the wrong result that was corrected, or the internal detail
 * that the test assumed, or how two releases contradict each other. Any other failure is a break: fix the code.
 */

import type { Exception } from "./verdict.ts";

export const exceptions: readonly Exception[] = [
  {
    correctedResult:
      "A second join() of one process was rejected as if another process had the data. Since 0.4.0 it shares the member.",
    tests: {
      "557648e:packages/cli/test/join.test.ts": [
        "surfaces a crash of its thread, aborts every signal, and starts again with its data",
      ],
    },
    error: /Missing expected rejection.*data-locked/s,
  },
  {
    conflictOfReleases:
      "join() rejected peers without dataDir. Since 0.4.0 that starts a temporary replica, which waits for its peers.",
    tests: {
      "557648e:packages/cli/test/join.test.ts": ["rejects options that would split or expose a cluster"],
    },
    error: "not run",
  },
  {
    correctedResult:
      "lock() failed with an unknown outcome when one response was lost. It repeats the request, and gets the lock.",
    tests: {
      "557648e:packages/client/test/lock.test.ts": [
        "a key from a request that is applied after its wait failed does not block the queue",
      ],
    },
    error: /Missing expected rejection/,
  },
  {
    correctedResult: "The doctor called a cluster healthy whose members had all stopped.",
    tests: {
      "557648e:packages/doctor/test/diagnosis.test.ts": ["an order to end is no trouble"],
      "557648e:packages/doctor/test/outcome.test.ts": ["healthy: a cluster that is shut down"],
    },
    error: /warning down: a b c|the cluster serves nothing/,
  },
  {
    internalDetail: "No gRPC service is ever added.",
    tests: {
      "557648e:packages/etcd-api/test/service.test.ts": [
        "no path is there twice, and every message of a service is listed",
      ],
      "557648e:packages/etcd-api/test/protobufjs.test.ts": ["against protobufjs", "google.protobuf.Any"],
    },
    error: /quorate\.archive\.|did not finish before its parent/,
  },
  {
    internalDetail: 'A log message has the words "remove the data directory".',
    tests: {
      "557648e:packages/member/test/real-moved.test.ts": [
        "a member that was removed while it was away learns it when it comes back",
      ],
    },
    error: "not run",
  },
  {
    internalDetail: "An election timeout that a slow disk has raised returns to its setting within 1.4 s.",
    tests: {
      "557648e:packages/member/test/disk.test.ts": [
        "election timeouts follow a disk that is slow, and come back when it is fast again",
      ],
    },
    error: /!== 150/,
  },
  {
    internalDetail: "A range reads the property `principal` of its options exactly four times.",
    tests: {
      "557648e:packages/store-member/test/auth.test.ts": [
        "a range in many turns is not handed out when the permission goes on the way",
      ],
    },
    error: /3 !== 4/,
  },
  {
    internalDetail: "The workspace's sources compile. The gate has replaced parts of them.",
    tests: {
      "0e20403:tests/quorate/readme-snippets.test.ts": [
        "released workspace exports still compile, except the aliases of higher packages",
      ],
      "c01f57cd:tests/quorate/readme-snippets.test.ts": [
        "released workspace exports still compile, except the aliases of higher packages",
      ],
    },
    error: "not run",
  },
  {
    correctedResult: "put() with both lease and ttlSeconds was rejected, although it worked in 0.3.0.",
    tests: {
      "0e20403:tests/client/coordination.test.ts": ["an invalid argument is named in the error"],
      "0e20403:tests/quorate/join.test.ts": ["an invalid argument is named in the error"],
    },
    error: /ttlSeconds cannot be combined with lease/,
  },
  {
    correctedResult: "getAll() of 6 MB was rejected as too large, although the member had accepted the data.",
    tests: {
      "0e20403:tests/quorate/memory-budget.test.ts": [
        "lists of many times the budget complete through the thread and the gateway, and the metrics name their client",
      ],
    },
    error: /Missing expected rejection/,
  },
  {
    correctedResult:
      "Locks that were held at once shared a lease, so revoking that of one released the others.",
    tests: { "0e20403:tests/client/shared-lease.test.ts": ["the locks of a client share one lease per TTL"] },
    error: /40 !== 2/,
  },
  {
    internalDetail: "A lease always outlives its lock or permit. Only some are kept for reuse.",
    tests: {
      "0e20403:tests/client/shared-lease.test.ts": [
        "a client that closes revokes the leases that it no longer uses",
        "the key of a lock that returns after its release is deleted",
        "the key of a semaphore that returns after its release is deleted",
      ],
    },
    error: "not run",
  },
  {
    internalDetail: "The log is opened with the second lock on its directory. The database takes one before.",
    tests: {
      "0e20403:tests/storage/sync-order.test.ts": [
        "the identity file is synced before its rename, and its directory before it is relied on",
      ],
    },
    error: /is not durable before\s+openat\(.*\/log\/lock"/,
  },
  {
    internalDetail: "The compile cache has more than ten files. The server is bundled as one script.",
    tests: {
      "557648e:packages/cli/test/serve-process.test.ts": [
        "a member saves its compile cache without having to exit",
      ],
    },
    error: "not run",
  },
  {
    correctedResult:
      "A member exited when its volume was full. It waits for room, and then catches up by itself.",
    tests: {
      "0e20403:tests/member/disk.test.ts": [
        "on a full disk a member logs one line and exits with 70, and recovers once there is space",
      ],
      "c01f57cd:tests/member/disk.test.ts": [
        "on a full disk a member logs one line and exits with 70, and recovers once there is space",
      ],
    },
    error: "not run",
  },
];
