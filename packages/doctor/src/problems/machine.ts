/**
 * Problems of the machine that a member runs on, as Go and Node report the operating system's errors.
 */

import { noSpaceText } from "@quorate/foundation";
import type { Problems, Situation } from "./problem.ts";
import { clientOf } from "./remedies.ts";

function checkHealth({ product }: Situation): string {
  return `${clientOf(product)} endpoint health --cluster`;
}

/** The port in a failed `listen` call. */
function portIn({ error }: Situation): string {
  return /:(\d{2,5})(?:: bind|\s|$)/.exec(error)?.[1] ?? "PORT";
}

export const machineProblems: Problems = {
  "disk-full": {
    rule: "disk-full",
    severity: "critical",
    pattern: noSpaceText,
    title: "cannot write because its disk is full",
    cause:
      "the file system of its data directory has no free blocks or inodes. This is not the database quota",
    remedy: (situation) => [
      "df -h DATA_DIR; df -i DATA_DIR   # on its machine",
      "free space or grow the volume, but keep every file in the data directory",
      `start ${situation.member} again if it has exited`,
      checkHealth(situation),
    ],
  },
  "http-proxy": {
    rule: "configuration",
    severity: "warning",
    pattern: /failed to do connect handshake|proxyconnect tcp/,
    title: "connects through an HTTP proxy that rejects the connection",
    cause: "HTTP_PROXY or HTTPS_PROXY is set in its environment, and NO_PROXY does not cover the members",
    remedy: (situation) => [
      "add the members' addresses to NO_PROXY, or unset the proxy variables, and restart the process",
      checkHealth(situation),
    ],
  },
  "read-only-disk": {
    rule: "disk-error",
    severity: "critical",
    pattern: /[Rr]ead-only file system|EROFS/,
    title: "cannot write because its file system is read-only",
    cause: "the volume is mounted read-only, or the kernel remounted it after a disk error",
    remedy: ({ member }) => [
      "findmnt -T DATA_DIR; dmesg -T | grep -i -e remount -e 'i/o error'   # on its machine",
      "after a disk error, repair the device and the file system; otherwise correct the mount, the container's volume or the unit's ReadWritePaths",
      `start ${member} again`,
    ],
  },
  "io-error": {
    rule: "disk-error",
    severity: "critical",
    pattern: /[Ii]nput\/output error|structure needs cleaning|stale (?:NFS )?file handle|\bEIO\b|\bESTALE\b/,
    title: "got an I/O error from its disk",
    cause: "the disk or the file system is failing, or a network volume was detached",
    remedy: (situation) => [
      "dmesg -T | tail -n 50; smartctl -a DEVICE   # on its machine",
      `${checkHealth(situation)}   # then take a snapshot from a healthy member`,
      `repair or reattach the volume, then start ${situation.member} again`,
    ],
  },
  "file-too-large": {
    rule: "disk-error",
    severity: "critical",
    pattern: /file too large|EFBIG/,
    title: "cannot grow a file",
    cause: "the process has a file size limit, or the file system does not support files of this size",
    remedy: ({ member }) => [
      `raise the limit (ulimit -f, or LimitFSIZE in the unit), then start ${member} again`,
    ],
  },
  "open-files": {
    rule: "open-files",
    severity: "critical",
    pattern: /[Tt]oo many open files|file descriptor limit\S* of etcd process is too low|\bE[MN]FILE\b/,
    title: "has run out of file descriptors",
    cause: "its limit on open files is too low, or a client opens connections and does not close them",
    remedy: ({ member }) => [
      "grep 'open files' /proc/PID/limits; ss -tn state established   # the limit, and who holds the connections",
      `raise the limit (LimitNOFILE=65536 in the unit, or ulimit -n), then restart ${member}`,
    ],
  },
  "out-of-memory": {
    rule: "out-of-memory",
    severity: "critical",
    pattern: /[Oo]ut of memory|[Cc]annot allocate memory|OOMKilled|oom-kill|OOM killer|ENOMEM/,
    title: "ran out of memory",
    cause:
      "its memory limit is too low for the size of the database, for large range requests or for the number of watchers",
    remedy: ({ product }) => [
      "dmesg -T | grep -i -e oom -e killed   # on its machine; in Kubernetes: kubectl describe pod POD",
      "raise the memory limit, and make clients read large ranges in pages",
      `${clientOf(product)} endpoint status --cluster -w table   # compact and defragment a large database`,
    ],
  },
  permissions: {
    rule: "permissions",
    severity: "critical",
    pattern:
      /(?<!auth|etcdserver|bind): (?:permission denied|operation not permitted)|Access is denied|(?<!listen )\b(?:EACCES|EPERM)\b|exist,? but the permission is|exist without desired file permission/,
    isFatalOnly: true,
    title: "has no permission to use its files",
    cause:
      "the file has another owner or mode than the process needs, as after a restore or a start as root, or SELinux denies access",
    remedy: ({ member }) => [
      "namei -l PATH   # the path in the error; compare with the user that runs the member",
      "chown -R USER DATA_DIR; chmod 700 DATA_DIR   # if the path is in the data directory; in Kubernetes, set fsGroup",
      `start ${member} again`,
    ],
  },
  "address-in-use": {
    rule: "listen-address",
    severity: "critical",
    pattern: /address already in use|Only one usage of each socket address|EADDRINUSE/,
    isFatalOnly: true,
    title: "cannot listen because its port is in use",
    cause:
      "another process, often an earlier instance of this member, listens on the address, or two of its own listen addresses overlap",
    remedy: (situation) => [
      `ss -ltnp 'sport = :${portIn(situation)}'   # on its machine`,
      "stop that process if it is not needed, or give this member another port",
    ],
  },
  "address-not-local": {
    rule: "listen-address",
    severity: "critical",
    pattern: /bind: (?:cannot|can't) assign requested address|listen EADDRNOTAVAIL/,
    title: "cannot listen on an address that its machine does not have",
    cause:
      "the machine's IP address changed, the interface is not up yet, or the address belongs to a NAT gateway or to the container's host",
    remedy: ({ product }) => [
      "ip -brief address   # on its machine",
      "listen on one of these addresses or on 0.0.0.0; only the advertised URLs need the public address",
      `${clientOf(product)} member update ID --peer-urls URL   # if its peer address has changed`,
    ],
  },
  "privileged-port": {
    rule: "listen-address",
    severity: "critical",
    pattern: /bind: permission denied|listen EACCES/,
    title: "is not allowed to listen on its address",
    cause: "the port is below 1024, or a security policy such as SELinux denies it",
    remedy: () => ["use a port above 1023, or allow the process to bind this one"],
  },
};
