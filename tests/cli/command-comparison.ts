/**
 * Runs one script with etcdctl and with our commands, on two identical etcds. Output and exit codes must match byte for
 * byte.
 */

import assert from "node:assert/strict";
import { runEtcdctl, startEtcd } from "@quorate/testkit/fixtures/etcd";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { type CommandResult, runCommand } from "../support/run-client-command.ts";

/** A script line: its arguments (`$LEASE` is the latest granted lease) and standard input. */
export type ScriptLine = readonly string[] | { readonly args: readonly string[]; readonly stdin: string };

/** Two etcds that give identical responses. */
export type Twins = {
  /** Runs the script against both and compares each line's result. */
  compare(script: readonly ScriptLine[]): Promise<void>;
  readonly theirs: ProcessTestbed;
  readonly ours: ProcessTestbed;
  stop(): Promise<void>;
};

/** Starts both. */
export async function startTwins(): Promise<Twins> {
  const [theirs, ours] = await Promise.all([startEtcd(), startEtcd()]);
  const leases = { theirs: "0", ours: "0" };
  return {
    theirs,
    ours,
    async compare(script) {
      for (const line of script) {
        const { args, stdin } = "args" in line ? line : { args: line, stdin: "" };
        const [expected, got] = await Promise.all([
          runEtcdctl(theirs.hosts, fill(args, leases.theirs), { stdin }),
          runCommand(["--endpoints", ours.hosts, ...fill(args, leases.ours)], { stdin }),
        ]);
        leases.theirs = grantedLease(expected) ?? leases.theirs;
        leases.ours = grantedLease(got) ?? leases.ours;
        const their = plain(expected, theirs.hosts, leases.theirs);
        const our = plain(got, ours.hosts, leases.ours);
        assert.deepEqual(our, their, `${args.join(" ")}\n${got.stderr}`);
        if (got.code !== 0) assertOneLine(got.stderr, args);
      }
    },
    async stop() {
      await Promise.all([theirs.stop(), ours.stop()]);
    },
  };
}

/** Errors are one line that begins as etcdctl's do. */
function assertOneLine(stderr: string, args: readonly string[]): void {
  const lines = stderr.trimEnd().split("\n");
  assert.match(lines.at(-1) ?? "", /^Error: \S/, `${args.join(" ")}: ${stderr}`);
}

function fill(args: readonly string[], lease: string): string[] {
  return args.map((arg) => arg.replace("$LEASE", lease));
}

function grantedLease({ stdout }: CommandResult): string | undefined {
  return /^lease ([0-9a-f]{16}) granted/.exec(stdout)?.[1];
}

/** Masks what always differs: the port, server-chosen lease IDs, times and sizes on disk. */
function plain(
  { stdout, code }: CommandResult,
  endpoint: string,
  lease: string,
): { readonly code: number; readonly stdout: string } {
  const text = stdout
    .replaceAll(endpoint, "ENDPOINT")
    .replaceAll(lease === "0" ? /(?!)/g : new RegExp(`${lease}|${BigInt(`0x${lease}`)}`, "g"), "LEASE")
    .replaceAll(/(remaining\(|"ttl":|"TTL" : )[0-9]+/g, "$1TTL")
    .replaceAll(/"?[0-9]+(?:\.[0-9]+)?(?:Â?µs|ms|s)"?(?=[\s,}])/g, "TOOK")
    .replaceAll(/("dbSize(?:InUse)?":|"DBSize" : )[0-9]+/g, "$1SIZE")
    .replaceAll(/ *[0-9.]+ [kM]B/g, " SIZE");
  return { code, stdout: text };
}
