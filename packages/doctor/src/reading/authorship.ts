/**
 * Decides whether a line concerns a member. A journal or a k3s log has the lines of many programs.
 */

import { crashStart, type Line } from "../lines/line.ts";

/**
 * - `member`: a member wrote it.
 * - `system`: systemd or the kernel wrote it about a member's process.
 * - `possible`: it counts if the vocabulary knows it, or if it reports an error.
 * - `other`: it is another program's, and is not about etcd.
 */
export type Author = "member" | "system" | "possible" | "other";

const memberProgram = /^(?!.*(?:ctl|operator|backup|defrag|metrics|readyz)).*(?:etcd|quorate)/i;
/** Programs whose name may precede a member's output. */
const launcher = /^(?:|docker.*|podman|conmon|rkt|(?:ba)?sh|env|node|[\da-f]{12})$/;
const embedder = /^(?:k3s|rke2|k0s)/;
const aboutEtcd = /etcd|\bmvcc\b|\braft\b|:23(?:79|80)\b/i;
const etcdCaller =
  /^(?:etcd\w*|embed|raft\w*|v3\w*|wal|snap|mvcc|backend|membership|osutil|fileutil|traceutil|auth|lease|storage|bbolt)[@/]/;

const service = String.raw`[\w.@-]*(?:etcd|quorate|k3s|rke2-server)(?![\w.@-]*(?:backup|defrag|snapshot|agent))[\w.@-]*`;
const unitLine = new RegExp(
  `^${service}\\.service:? (?=[Mm]ain process exited|Failed with result|A process of this unit)|^(?=Stopping (?:${service}|Lightweight Kubernetes))`,
  "i",
);
const outOfMemory =
  /(?:Out of memory|cgroup out of memory): Kill(?:ed)? process \d+ \((?:etcd|quorate|k3s)[\w-]*\)/;
const diskError = /I\/O error|(?:EXT4-fs|XFS|BTRFS).{0,40}(?:error|[Cc]orruption)/;

/** The author of a line that journald or a container runtime attributes to `program`. */
export function authorOf({ format, product, message, fields }: Line, program: string): Author {
  if (product === "quorate") return "member";
  const isLaunched = program === "" || launcher.test(program);
  const isMember = program !== "" && memberProgram.test(program);
  if (format === "member") {
    const { caller } = fields;
    const isOwn = isLaunched || isMember || embedder.test(program) || !("msg" in fields);
    return isOwn || "local-member-id" in fields || etcdCaller.test(String(caller)) ? "member" : "other";
  }
  if (isMember && format === "unknown") return "member";
  if ((program === "systemd" || program === "") && unitLine.test(message)) {
    if (program === "systemd" || !message.toLowerCase().startsWith("stopping")) return "system";
  }
  if ((program === "kernel" || program === "") && outOfMemory.test(message)) return "system";
  if (program === "systemd") return "other";
  if (program === "kernel") return diskError.test(message) ? "possible" : "other";
  if (crashStart.test(message)) return isLaunched || embedder.test(program) ? "member" : "other";
  if (format === "unknown" && isLaunched) return "possible";
  const { error } = fields;
  return aboutEtcd.test(typeof error === "string" ? `${message} ${error}` : message) ? "possible" : "other";
}

/** A line of systemd or the kernel, without the name of the unit. */
export function systemLine(line: Line): Line {
  const message = line.message
    .replace(unitLine, "")
    .replace(/^main/, "Main")
    .replace(/^Memory cgroup out/, "Out");
  return { ...line, message, level: message.startsWith("Stopping") ? "info" : "error" };
}

/** The line with the level that its words imply, if it has no level of its own. */
export function withImpliedLevel(line: Line): Line {
  if (line.format !== "unknown" || line.level !== "info") return line;
  const word = /(?<![\w/.-])(?:(fatal|panic)|error)(?![\w/-]|\.\w|"?[:=] ?(?:<nil>|null|""))/i.exec(
    line.message,
  );
  if (word === null) return line;
  return { ...line, level: word[1] !== undefined && word.index < 40 ? "fatal" : "error" };
}
