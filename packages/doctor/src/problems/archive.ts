/**
 * Problems of continuous backup. Quorate's vocabulary names them by event code, and the live rules share their texts.
 */

import type { Problem } from "./problem.ts";

const status = "quorate archive status ARCHIVE   # on its machine, with its credentials and secret";

/** The archive's errors state their own remedies. */
const correct = "do what the error says; the members retry by themselves";

export const archiveProblems = {
  "archive-failed": {
    rule: "failed-archive",
    severity: "warning",
    // A member that still has the problem after a start reports it again.
    endedBy: ["archive-works", "started"],
    title: "cannot use its archive",
    cause:
      "the bucket or the directory is unreachable, denies access, or belongs to another cluster. Unsaved writes exist only on the members' disks",
    remedy: () => [correct, status, "quorate snapshot save FILE   # a manual backup until it is fixed"],
  },
  "archive-unusable": {
    rule: "failed-archive",
    severity: "critical",
    title: "has no data, and cannot use its archive",
    cause:
      "the URL, the credentials or the secret are wrong, or the archive is damaged. The member does not start, so that no empty cluster replaces the archived one",
    remedy: ({ member }) => [status, `do what the error says, then start ${member} again`],
  },
  "archive-doubtful": {
    rule: "failed-archive",
    severity: "warning",
    endedBy: ["started"],
    title: "may not archive as intended",
    cause: "the archive's location or secret looks like a slip, such as a variable that was not set",
    remedy: () => ["do what the warning says", status],
  },
  "archive-gap": {
    rule: "archive-gap",
    severity: "warning",
    title: "left a gap in its archive",
    cause:
      "the unsaved log outgrew its limit, or no leader had kept it. The moments in the gap cannot be restored; earlier and later ones can",
    remedy: () => ["quorate archive status ARCHIVE   # the moments that can be restored"],
  },
  "archive-lease-lost": {
    rule: "archive-lease",
    severity: "critical",
    endedBy: ["archive-works", "progress"],
    title: "stopped serving, without a lease on its archive",
    cause:
      "with automatic recovery, members serve only while a leader can write to the archive. The bucket or the leader was unreachable for the outage limit",
    remedy: () => [
      "make the archive writable again, or start the missing members; the cluster then resumes by itself",
      status,
      "to serve meanwhile, if no other node can have taken over: restart all members without --archive-auto-recover",
    ],
  },
  "archive-recovery": {
    rule: "archive-recovery",
    severity: "warning",
    title: "took part in an automatic recovery",
    cause:
      "the majority was down, had lost its data or could not reach the archive, so a new cluster took over. The last writes before that may be lost",
    remedy: () => [
      "quorate archive status ARCHIVE   # the last moment before the recovery",
      "look for removed-ID.* in the members' data directories: they may hold the lost writes",
    ],
  },
} as const satisfies Readonly<Record<string, Problem>>;
