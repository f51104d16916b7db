/** Records a process's file system calls with strace, and works out when each change became durable. */

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname } from "node:path";

/** A successful system call. `start` and `end` are line numbers in the trace, and order the calls of all threads. */
export type Call = {
  readonly kind: "write" | "sync" | "create" | "mkdir" | "rename";
  /** For a rename, the new path. */
  readonly path: string;
  /** For a rename, the old path. */
  readonly from: string;
  /** The call as strace prints it, with the first bytes of written data. */
  readonly text: string;
  /** Whether its descriptor was opened with O_DSYNC or O_SYNC. */
  readonly isSynchronous: boolean;
  readonly start: number;
  readonly end: number;
};

/** The `skip` option for tests that trace. */
export const skip: string | false =
  spawnSync("strace", ["-e", "trace=none", "true"]).status !== 0 && "needs strace and permission to trace";

/** The prefix for a command that is traced into `file`. Writes and syncs are delayed, so that code which does not wait overtakes them. */
export function straceInto(file: string): string[] {
  return [
    ...["strace", "-D", "-f", "--seccomp-bpf", "-y", "-s", "1024", "-o", file],
    ...["-e", "trace=/^(open|openat|mkdir|mkdirat|rename.*|fsync|fdatasync|p?write.*)$"],
    ...["-e", "inject=fsync,fdatasync,pwrite64:delay_enter=10000"],
  ];
}

/** The calls in a trace, in the order in which they returned. */
export function readTrace(file: string): Call[] {
  const calls: Call[] = [];
  const unfinished = new Map<string, { text: string; start: number }>();
  const synchronous = new Map<string, boolean>();
  for (const [end, line] of readFileSync(file, "latin1").split("\n").entries()) {
    const [, thread = "", rest = ""] = /^(\d+) +(.*)/.exec(line) ?? [];
    if (rest.endsWith("<unfinished ...>")) {
      unfinished.set(thread, { text: rest, start: end });
      continue;
    }
    const begun = rest.startsWith("<...") ? unfinished.get(thread) : undefined;
    const text = (begun?.text ?? "") + rest;
    const result = / = (\d+(?:<[^>]*>)?)(?: \(DELAYED\))?$/.exec(text)?.[1];
    if (result === undefined) continue;
    const [, name = "", descriptor = "", target = ""] = /^(\w+)\((\d+<([^>]*)>)?/.exec(text) ?? [];
    const [, from = "", , to = ""] = text.split('"');
    const call = {
      from,
      text,
      isSynchronous: synchronous.get(descriptor) ?? false,
      start: begun?.start ?? end,
      end,
    };
    if (name.startsWith("open")) {
      synchronous.set(result, /O_D?SYNC/.test(text));
      if (text.includes("O_CREAT")) calls.push({ ...call, kind: "create", path: from });
    } else if (name.startsWith("mkdir")) calls.push({ ...call, kind: "mkdir", path: from });
    else if (name.startsWith("rename")) calls.push({ ...call, kind: "rename", path: to });
    else calls.push({ ...call, kind: name.endsWith("sync") ? "sync" : "write", path: target });
  }
  return calls;
}

/** The line from which a change survives a power failure, or Infinity. Data need a sync of their file, and names one of their directory. */
export function durableAt(calls: readonly Call[], change: Call): number {
  if (change.isSynchronous) return change.end;
  const synced = change.kind === "write" ? change.path : dirname(change.path);
  return (
    calls.find(({ kind, path, start }) => kind === "sync" && path === synced && start > change.end)?.end ??
    Infinity
  );
}
