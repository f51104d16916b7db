/**
 * The thresholds of the rules for a running cluster. The doctor, the dashboard and `why-slow` share them.
 */

export const thresholds = {
  /** Members exchange messages several times a second, so a link without any for this long is broken. */
  silentMs: 3000,
  /** A member that started less than this long ago may still be connecting to its peers. */
  settleMs: 5000,
  /** An election takes less. */
  electionMs: 3000,
  /** A follower that is further behind may need a snapshot soon. */
  lagEntries: 10_000,
  /** A longer pause can cost a leader its leadership. */
  stallMs: 500,
  /** The p99 of the event loop's delay. */
  loopDelayMs: 50,
  /** The p99 of a WAL fsync, and of a commit of etcd's database. */
  syncMs: 100,
  commitMs: 250,
  /** The p99 of fewer samples is one outlier. */
  samplesMin: 100,
  /** Per follower. */
  lateHeartbeatsPerHour: 5,
  /** Not counting those that restarts and transfers explain. */
  leaderChangesPerHour: 4,
  campaignsPerElection: 2,
  /** Between clocks that members compare themselves, and between clocks read from HTTP's Date header, which has whole seconds. */
  clockMs: 50,
  coarseClockMs: 1000,
  /** How far the oldest unsaved write may exceed the permitted lag of the archive. */
  archiveGraceMs: 5000,
  certificateLeftMs: 30 * 86_400_000,
  /** The used share of the quota, the disk, memory or file descriptors. */
  usageHigh: 0.8,
  usageCritical: 0.95,
  /** One client holds much memory: this share of the budget, or this many bytes. */
  clientShare: 1 / 16,
  clientBytes: 128 * 1024 * 1024,
  /** A problem is over if the logs have no sign of it for this long, and is no longer mentioned after `logKeptMs`. */
  logCurrentMs: 120_000,
  logKeptMs: 3_600_000,
} as const;
