/**
 * Problems that only Quorate's members report. Its vocabulary names them by event code, so they have no patterns.
 */

import type { Problem, Problems, Situation } from "./problem.ts";
import { replaceMember } from "./remedies.ts";

/** Steps for a member whose files cannot be trusted: the others have the data, unless it was alone. */
function recoverData({ member, hasPeers }: Situation): readonly string[] {
  const disk =
    "dmesg -T | tail -n 50; smartctl -a DEVICE   # on its machine: find the cause before you reuse the disk";
  const restore =
    "keep a copy of the data directory, then: quorate snapshot restore BACKUP --data-dir NEW_DIR";
  if (hasPeers === false) return [disk, restore];
  return [
    disk,
    ...replaceMember("quorate", member, "high"),
    `only if no other member has the data: ${restore}`,
  ];
}

function corrupt(what: string): Problem {
  return {
    rule: "damaged-data",
    severity: "critical",
    title: `has a damaged ${what}`,
    cause: "its disk lost or changed data that it had acknowledged, or another program changed its files",
    remedy: recoverData,
  };
}

const reportBug = "report it with the `stack` field of this line and the output of: quorate version";

export const quorateProblems: Problems = {
  "corrupt-log": corrupt("write-ahead log"),
  "corrupt-snapshot": corrupt("snapshot"),
  "corrupt-state": corrupt("database file"),
  "file-repaired": {
    rule: "damaged-data",
    severity: "warning",
    title: "repaired a damaged file from its other files",
    cause: "a power failure interrupted a write, or its disk changed data",
    remedy: () => ["smartctl -a DEVICE   # on its machine", "quorate endpoint hashkv --cluster"],
  },
  "repair-waiting": {
    rule: "damaged-data",
    severity: "critical",
    isOutcome: true,
    title: "cannot finish repairing its data",
    cause: "the members that have a good copy are down, or every copy is damaged at the same place",
    remedy: () => [
      "start the other members; the repair continues by itself",
      "only if no good copy exists: restore a backup, or start with --auto-repair=false to serve what is intact",
    ],
  },
  "repaired-from-peers": {
    rule: "damaged-data",
    severity: "warning",
    isOutcome: true,
    title: "repaired its damaged data",
    cause: "its disk changed or lost data. The damaged files are kept as damaged-N.* in its data directory",
    remedy: () => ["dmesg -T | tail -n 50; smartctl -a DEVICE   # on its machine"],
  },
  "tail-lost": {
    rule: "damaged-data",
    severity: "warning",
    isOutcome: true,
    title: "lost acknowledged log entries, which the leader replicates again",
    cause: "its disk lost writes that it had synced, or it started from an older copy of its data directory",
    remedy: () => ["dmesg -T | tail -n 50; smartctl -a DEVICE   # on its machine"],
  },
  "registry-full": {
    rule: "out-of-memory",
    severity: "warning",
    title: "rejects new instances",
    cause: "the registry has used up its part of the memory budget",
    remedy: () => ["quorate registry list   # deregister unused instances, or raise --memory-budget"],
  },
  "registry-journal-damaged": {
    rule: "damaged-data",
    severity: "warning",
    title: "set its damaged registry journal aside",
    cause: "its disk changed the file. The other members supply the records that it lost",
    remedy: () => ["dmesg -T | tail -n 50; smartctl -a DEVICE   # on its machine"],
  },
  "registry-journal-unwritable": {
    rule: "disk-error",
    severity: "critical",
    title: "cannot write its registry journal, and acknowledges no change to an AP namespace",
    cause: "its data directory is full or no longer writable",
    remedy: () => ["df -h DATA_DIR; ls -la DATA_DIR   # on its machine; the member retries by itself"],
  },
  "directory-locked": {
    rule: "data-directory",
    severity: "critical",
    title: "cannot start because another process uses its data directory",
    cause: "an earlier process of this member is still running, or two members have the same --data-dir",
    remedy: () => [
      "pgrep -af 'quorate.* serve'   # on its machine",
      "stop the other process, or give each member its own --data-dir",
    ],
  },
  "wrong-directory": {
    rule: "data-directory",
    severity: "critical",
    title: "was given a data directory that is not its own",
    cause: "--name, --data-dir or --initial-cluster-token changed, or the wrong volume is mounted",
    remedy: () => [
      "start it with the --name and the token that created the directory, or correct --data-dir",
      "if the directory is etcd's: quorate snapshot restore DATA_DIR/member/snap/db --skip-hash-check --data-dir NEW_DIR",
    ],
  },
  "newer-format": {
    rule: "version",
    severity: "critical",
    title: "cannot read data that a newer release wrote",
    cause: "it was downgraded, or the other members use a feature that its release does not have",
    remedy: ({ member }) => [
      "quorate version   # on the other machines",
      `start ${member} with the newer release; its data is intact`,
    ],
  },
  "no-common-protocol": {
    rule: "version",
    severity: "critical",
    title: "has no protocol version in common with a peer",
    cause: "their releases are too far apart",
    remedy: () => [
      "quorate version   # on both machines",
      "upgrade all members to 0.8.0 first, one release at a time, or stop all members and upgrade them together",
    ],
  },
  "bad-settings": {
    rule: "configuration",
    severity: "critical",
    title: "cannot start with its settings",
    cause: "a flag, an environment variable or the configuration file is invalid",
    remedy: () => ["correct the setting that the error names; quorate serve --help lists them all"],
  },
  "listen-denied": {
    rule: "listen-address",
    severity: "critical",
    title: "cannot listen on one of its addresses",
    cause: "its machine does not have the address, or its user may not use the port",
    remedy: () => [
      "ip -brief address   # on its machine",
      "listen on one of these addresses or on 0.0.0.0, with a port above 1023",
    ],
  },
  "wrong-peer-address": {
    rule: "peer-address",
    severity: "critical",
    title: "reports that a peer URL leads to the wrong member",
    cause: "two members swapped addresses, a DNS record is stale, or a data directory was copied",
    remedy: () => [
      "quorate member list -w table   # compare with each member's --listen-peer-urls",
      "quorate member update ID --peer-urls URL   # for an address that has changed",
    ],
  },
  "identity-conflict": {
    rule: "wrong-cluster",
    severity: "critical",
    isMutual: true,
    title: "reports a copy of a member, or a second cluster",
    cause:
      "a data directory was cloned, another cluster uses an address in --join, or a new cluster was forced beside this one",
    remedy: () => [
      "quorate endpoint status -w table --endpoints ADDRESS   # on each side: compare the members and revisions",
      "stop the copy or the unwanted cluster, or correct --join. Keep its data directories until you know that no write in them is needed",
    ],
  },
  "member-list-conflict": {
    rule: "peer-address",
    severity: "warning",
    title: "does not match its entry in the member list",
    cause: "it was started with another peer URL, or with a name that another member has",
    remedy: () => [
      "quorate member list -w table",
      "correct its flags, or if it has moved: quorate member update ID --peer-urls URL",
    ],
  },
  "encryption-key": {
    rule: "encryption-key",
    severity: "critical",
    title: "lacks an encryption key",
    cause: "its key file cannot be read, or does not have every key that the stored values need",
    remedy: ({ member }) => [
      "quorate encryption status   # the keys that are in use",
      `give ${member} the same keys as the other members, then restart it or send it SIGHUP`,
    ],
  },
  "encryption-keys-stale": {
    rule: "encryption-key",
    severity: "warning",
    title: "could not reload its encryption keys",
    cause: "the key file or command changed and is invalid. The member keeps its keys only until it restarts",
    remedy: ({ member }) => [`correct the file or the command, then send ${member} SIGHUP`],
  },
  "key-rotation-blocked": {
    rule: "encryption-key",
    severity: "warning",
    confidence: "medium",
    title: "cannot proceed with a key rotation",
    cause:
      "a member is down or does not have the new key yet; this is normal while keys are being distributed",
    remedy: () => ["quorate encryption status", "give every member the same keys"],
  },
  "heap-limit": {
    rule: "out-of-memory",
    severity: "critical",
    title: "ran out of JavaScript heap",
    cause: "Node's heap limit is too low for its watchers, leases, registry or concurrent requests",
    remedy: ({ member }) => [
      `start ${member} with NODE_OPTIONS=--max-old-space-size=MEGABYTES, below the memory limit of its machine or container`,
      "watch process_resident_memory_bytes; if it grows under a constant load, report it as a bug",
    ],
  },
  "address-space": {
    rule: "out-of-memory",
    severity: "critical",
    title: "cannot map its database file",
    cause: "the address space of its process is limited",
    remedy: ({ member }) => [
      `lift the limit (ulimit -v, or LimitAS in the unit), then start ${member} again`,
    ],
  },
  "uncaught-exception": {
    rule: "failed",
    severity: "critical",
    title: "crashed on an uncaught exception",
    cause: "this is a bug in Quorate. The member exited so that its data on disk stays consistent",
    remedy: ({ member }) => [`start ${member} again`, reportBug],
  },
  "internal-error": {
    rule: "internal-error",
    severity: "warning",
    title: "failed a request or a background task unexpectedly",
    cause: "this is probably a bug in Quorate. The member keeps running",
    remedy: () => [reportBug],
  },
  "connection-limit": {
    rule: "connection-limit",
    severity: "warning",
    title: "rejects new clients because too many are connected",
    cause:
      "a client opens connections and does not close them, or there are more clients than the limit allows",
    remedy: () => ["ss -tn state established   # on its machine: who holds the connections"],
  },
  "systemd-notify": {
    rule: "configuration",
    severity: "warning",
    title: "cannot notify systemd",
    cause: "Quorate's optional dependencies are not installed, or the notification socket is not accessible",
    remedy: () => ["install the optional dependencies, or use Type=exec in the unit"],
  },
  "time-server": {
    rule: "monitoring",
    severity: "warning",
    title: "cannot query its time server",
    cause: "the server's name is wrong, UDP port 123 is blocked, or the server is not synchronized",
    remedy: () => ["check the time server's address and the firewall; the cluster works without it"],
  },
  tracing: {
    rule: "monitoring",
    severity: "warning",
    title: "cannot export traces",
    cause: "the collector is down, or its address is wrong",
    remedy: () => ["check the collector and --distributed-tracing-address; the cluster works without it"],
  },
  "log-lines-dropped": {
    rule: "monitoring",
    severity: "warning",
    title: "dropped log lines, so this diagnosis may be incomplete",
    cause: "the reader of its log stalled, or the disk of the log file is full",
    remedy: () => ["check the target of --log-outputs"],
  },
  "audit-lines-dropped": {
    rule: "monitoring",
    severity: "warning",
    title: "dropped lines of its audit log",
    cause: "the reader of the audit log stalled, or its disk is full",
    remedy: () => ["check the target of --audit-log"],
  },
};
