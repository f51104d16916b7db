/**
 * What each rule means and what to do about it, for docs/reference/doctor-rules.md. `rules-page.test.ts` compares the names with those in
 * the source, and takes the severities from there.
 */

/** Rules by the heading under which the page lists them. */
export const ruleDescriptions: Readonly<
  Record<string, Readonly<Record<string, readonly [meaning: string, action: string]>>>
> = {
  "Quorum, network and membership": {
    "no-quorum": [
      "Half of the voters or more are down or unreachable, so writes have stopped.",
      "Start the missing members. If they are gone for good, [recover from a lost majority](../operations.md#lost-majority).",
    ],
    down: [
      "A member cannot be reached, or was shut down and not started again.",
      "Start the member, or correct its address. Read its log with `--logs`.",
    ],
    unresponsive: [
      "A member is connected to its peers, but does not respond to the doctor.",
      "Compare the member's client URL with the address that it listens on.",
    ],
    starting: [
      "A member is still loading its data, or waits for its peers.",
      "Wait. If the member does not finish, read its log.",
    ],
    unstarted: [
      "A member was added to the cluster, and has never started.",
      "Start the member with the peer URL from `quorate member list`, or remove it.",
    ],
    "waiting-to-join": [
      "A member without data waits to join a cluster. The finding gives the reason that the member logged.",
      "Follow the member's own message, which the finding quotes.",
    ],
    isolated: [
      "An operator has isolated a member, so it serves no requests and its vote does not count.",
      "Run `quorate member reinstate` when the member should take part again.",
    ],
    "cut-off": [
      "Running members cannot reach each other in either direction.",
      "Check the network and the firewall between their peer URLs.",
    ],
    "one-way-link": [
      "Messages between two running members arrive in only one direction.",
      "Check the firewall and the routes for the direction that the finding names.",
    ],
    dns: [
      "A peer's host name does not resolve.",
      "Correct the DNS record, or the resolver of the member that reports it.",
    ],
    "unresolved-name": [
      "A peer's host name does not resolve, although the peer was still connected.",
      "Correct the DNS record before the connection breaks.",
    ],
    certificate: [
      "A TLS handshake fails, or a certificate expires soon. The finding names the reason, such as an unknown CA or a wrong name.",
      "[Renew or replace the certificate](../security.md#certificates) of the member at fault.",
    ],
    "wrong-cluster": [
      "Members belong to different clusters, or a member's data belong to an earlier cluster.",
      "Compare the member lists on both sides. Save a snapshot of each side before you discard any data.",
    ],
    "peer-address": [
      "A member's peer URL differs from the one in the member list.",
      "Correct the member's flags. If the member has moved, run `quorate member update`.",
    ],
    "removed-member": [
      "A member that was removed from the cluster is running again, or keeps connecting.",
      "Stop that process. To use its machine again, add it as a new member without data.",
    ],
  },
  Elections: {
    election: ["An election is in progress.", "Run the doctor again in a few seconds."],
    "election-storm": [
      "Elections keep starting, and no member wins.",
      "Check the network and the disks. If both are slow by design, raise the election timeout.",
    ],
    "leader-flips": [
      "The leader changes often, and restarts or transfers do not explain the changes.",
      "Look for slow disks, stalled processes and broken links.",
    ],
    "restless-member": [
      "One member keeps starting elections, or does not follow the leader that the others have.",
      "Check that member's connection to the leader.",
    ],
    "split-votes": [
      "Elections often need more than one round of votes.",
      "Nothing, unless failovers take too long. Then raise the election timeout.",
    ],
    "old-leader": [
      "For a moment, two members were leaders of different terms. This is normal, and is not a split brain.",
      "Nothing.",
    ],
    "two-leaders": [
      "Two members act as leaders. That is critical if both lead the same term, or if both serve reads.",
      "Compare cluster IDs and member lists. Save a snapshot of each side before you stop one.",
    ],
    "double-vote": [
      "One member voted for two candidates in the same term.",
      "Check whether the member lost its data, or whether two processes run with its identity.",
    ],
  },
  "Data and backups": {
    "damaged-data": [
      "The write-ahead log, a snapshot, the database or the registry's journal is corrupt or missing.",
      "Check the disk, and follow the runbook for [damaged data](../operations.md#damaged-data).",
    ],
    "repaired-log": [
      "A member dropped an incomplete last record from its log. This is normal after a crash.",
      "Nothing.",
    ],
    "lost-entries": [
      "A member restarted with a shorter log than it had acknowledged. etcd reports `tocommit is out of range`.",
      "Find out why the disk lost data, and [replace the member](../operations.md#replace-a-member).",
    ],
    "different-data": [
      "Members have different hashes at the same revision, or the CORRUPT alarm is on.",
      "Compare the members with `quorate endpoint hashkv --cluster`, and replace the one that differs.",
    ],
    "hashes-not-comparable": [
      "The members' hashes cannot be compared, for example because their versions differ.",
      "Run the doctor again after the upgrade or the compaction.",
    ],
    "no-space": [
      "The store has reached its quota, or is close to it.",
      "Delete keys or raise the quota, as the runbook for [running out of space](../operations.md#out-of-space) describes.",
    ],
    lagging: [
      "A follower is far behind the leader.",
      "Check that the gap shrinks. If it grows, check the follower's disk and network.",
    ],
    "snapshot-loop": [
      "A follower needs one snapshot after another, because it cannot catch up in time.",
      "Check the follower's disk and network, or keep more log entries on the leader.",
    ],
    "failed-backup": [
      "A backup to `--backup-dir` failed.",
      "Check the directory's space and permissions. Until then, run `quorate snapshot save`.",
    ],
    "failed-archive": [
      "The [archive](../archive.md) cannot be used, or writes wait too long for their upload.",
      "Correct the bucket or its credentials. Until then, run `quorate snapshot save`.",
    ],
    "archive-lease": [
      "Members do not serve, because their lease on the archive has expired.",
      "Make the bucket reachable again.",
    ],
    "archive-gap": [
      "The archive lacks some writes, so some moments cannot be restored.",
      "List the moments that can be restored with `quorate archive status`.",
    ],
    "archive-recovery": [
      "The cluster was recovered automatically from its archive, and may have lost its last writes.",
      "Find the last moment before the recovery with `quorate archive status`.",
    ],
  },
  "Processes and machines": {
    killed: [
      "A process exited without logging a shutdown.",
      "Look for an out-of-memory kill, a failed liveness probe or a power loss.",
    ],
    failed: [
      "A member exited on an error, or dies during every start.",
      "Correct the error that the finding quotes, and start the member again.",
    ],
    "internal-error": [
      "A request or a background task failed unexpectedly.",
      "Report the log line, with its `stack` field and the output of `quorate version`.",
    ],
    "restart-loop": [
      "A member was shut down and restarted several times within a few minutes.",
      "Find out what stops it, such as a liveness probe or a supervisor.",
    ],
    "restarted-together": [
      "So many members restarted at once that the cluster had no quorum.",
      "Restart one member at a time, and wait until it is healthy.",
    ],
    "held-up": [
      "A process stalled, because it was paused, swapped out, short of CPU or busy with one long task.",
      "Check the machine for swapping and CPU limits, and [record a profile](../monitoring.md#profiles).",
    ],
    "slow-event-loop": [
      "A member's event loop is often late.",
      "Give the process more CPU, or record a profile.",
    ],
    "disk-full": [
      "The volume of a member is full. Quorate's finding lists what takes the room.",
      "[Free some space](../operations.md#out-of-space), or enlarge the volume.",
    ],
    "disk-error": [
      "The disk returned an I/O error, or is mounted read-only.",
      "Read the kernel's log, and repair or replace the disk.",
    ],
    permissions: [
      "The member is denied access to a file or directory.",
      "Correct the owner and the mode of the path that the finding quotes.",
    ],
    "data-directory": [
      "The data directory is locked, belongs to another member, or is on an unsuitable file system.",
      "Give each member its own directory on a local file system.",
    ],
    "low-resources": [
      "A member has almost used up its disk or its memory.",
      "Free some space, or raise the limit.",
    ],
    "out-of-memory": [
      "A member ran out of memory, or reached its memory budget.",
      "Raise the memory limit, or store less data.",
    ],
    "open-files": [
      "A member has run out of file descriptors, or is close to that.",
      "Raise the limit of open files, and look for a client that leaks connections.",
    ],
    "connection-limit": [
      "A member rejects connections, because it has reached its limit.",
      "Look for a client that leaks connections, or raise the limit.",
    ],
    clock: [
      "A member's clock differs from those of the others, or has jumped.",
      "Run time synchronization, such as chrony, on every machine.",
    ],
  },
  Configuration: {
    configuration: [
      "A setting is invalid, or an HTTP proxy is in the way.",
      "Correct the setting that the error names.",
    ],
    "listen-address": [
      "A port is in use, or an address does not belong to the machine.",
      "Stop the other process, or correct the listen URL.",
    ],
    version: [
      "An upgrade or a downgrade is not supported.",
      "Start the earlier version again, and [upgrade](../upgrades.md) one release at a time.",
    ],
    "encryption-key": [
      "A member lacks an encryption key, or cannot load its keys.",
      "Give every member the same [keys](../encryption.md).",
    ],
    monitoring: [
      "The time server, the trace export or the log output fails.",
      "Correct the address or the path that the finding quotes.",
    ],
  },
  "Load and jobs": {
    "failing-schedule": [
      "Recent runs of a schedule have failed or were missed, or no running replica has the job.",
      "Read the errors with `quorate schedule list NAME`. If the job was removed on purpose, run `quorate schedule remove NAME`.",
    ],
    "stopped-machine": [
      "A replica has stopped serving a state machine, for example because its code lacks the active version.",
      "Read the reason with `quorate machine list`, and deploy the code that the replica lacks.",
    ],
    "unconverted-machine": [
      "A state machine still has the format of Quorate 0.7.0, so its commands are rejected.",
      "Check the state that the application reads, and run `quorate machine activate NAME`. Edit no command until then.",
    ],
    "inactive-machine-version": [
      "A new version of a state machine is not active: nobody has activated it, a running replica lacks it, or its migration fails.",
      "Finish the deploy or correct the migration, and run `quorate machine activate NAME`. `quorate machine list` shows a migration's error.",
    ],
    "large-machine": [
      "The state of a machine, or the IDs of its commands, are near their size limit or have reached it.",
      "Propose commands that remove data, or split the machine. For IDs, shorten `idRetentionMs`, or run `quorate machine free-ids NAME`.",
    ],
    "stuck-machine-tasks": [
      "Timers or effects of a state machine fail, or are overdue.",
      "Correct the cause that `quorate machine list` shows, and then run `quorate machine retry-task NAME TASK`. Or give the task up with `quorate machine drop-task NAME TASK`.",
    ],
    "slow-disk": [
      "A member's disk is slow to sync.",
      "Give the member a faster disk. If the member is the leader, transfer its leadership.",
    ],
    "shared-disk": [
      "The disks of several members are slow at the same moments.",
      "Check whether the members share one disk, and separate them.",
    ],
    "slow-leader": [
      "The leader sends its heartbeats late.",
      "Check the leader's CPU and disk, and transfer its leadership.",
    ],
    "slow-requests": [
      "An etcd log shows slow requests, and no cause.",
      "Check the disks of that member and of the leader.",
    ],
    "dear-requests": [
      "Clients read large ranges of keys. The finding names the keys and the clients.",
      "Make those clients read in pages, or watch the keys instead.",
    ],
    "heavy-client": [
      "One client holds much of a member's [memory budget](../limits.md), or has its calls rejected.",
      "Find the client by the address in the finding, and reduce its load.",
    ],
    overloaded: [
      "A member drops requests or Raft messages.",
      "Check the disks, the CPU and the network, or reduce the load.",
    ],
    "rejected-requests": [
      "A member rejects requests, for example because they are too large.",
      "Correct the client, or raise the limit that the error names.",
    ],
    "auth-failures": ["Clients send invalid tokens or passwords.", "Correct the clients' credentials."],
  },
};
