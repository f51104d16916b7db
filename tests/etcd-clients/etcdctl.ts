/**
 * Runs Debian's etcdctl, and makes what it prints comparable between two clusters.
 */

import { Subprocess } from "@quorate/testkit";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";

/** What a run printed. */
export type Printed = { readonly code: number | null; readonly stdout: string; readonly stderr: string };

/** Options of a run. */
export type RunOptions = {
  readonly stdin?: string;
  /** Sends SIGINT when this appears in the output, for commands that never exit. */
  readonly until?: string;
  /** Called once when this appears in the output. */
  readonly onText?: { readonly text: string; readonly run: () => void };
  readonly timeoutMs?: number;
  /** Endpoints; default: all of the cluster's. */
  readonly endpoints?: string;
};

const timeoutMsDefault = 15_000;

/** Runs etcdctl against a cluster. A run that times out is killed, which is noted in its output. */
export function etcdctl(
  cluster: ProcessTestbed,
  args: readonly string[],
  options: RunOptions = {},
): Promise<Printed> {
  return runClient("etcdctl", ["--endpoints", options.endpoints ?? cluster.hosts, ...args], options);
}

/** Runs a client command with the environment of etcd's v3 API. */
export async function runClient(
  command: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<Printed> {
  const { stdin, until, onText, timeoutMs = timeoutMsDefault } = options;
  const client = new Subprocess([command, ...args], { env: { ...process.env, ETCDCTL_API: "3" } });
  const { child } = client;
  // The comparison is exact, so it needs the raw text instead of lines.
  let stdout = "";
  let stderr = "";
  let hasSeenText = false;
  const timer = setTimeout(() => {
    stdout += "(killed: it did not end in time)\n";
    client.signal("SIGKILL");
  }, timeoutMs);
  child.stdout?.on("data", (chunk: Buffer) => {
    stdout += chunk.toString();
    if (onText !== undefined && !hasSeenText && stdout.includes(onText.text)) {
      hasSeenText = true;
      onText.run();
    }
    if (until !== undefined && stdout.includes(until)) client.signal("SIGINT");
  });
  child.stderr?.on("data", (chunk: Buffer) => {
    stderr += chunk.toString();
  });
  // `watch -i` exits at the end of its input, whether or not the events have arrived.
  if (until !== undefined && stdin !== undefined) child.stdin?.write(stdin);
  else child.stdin?.end(stdin ?? "");
  const { code } = await client.ended;
  clearTimeout(timer);
  if (child.pid === undefined) throw new Error(client.output);
  // Further output before the signal arrives depends on timing.
  if (until !== undefined && stdout.includes(until))
    stdout = stdout.slice(0, stdout.indexOf(until) + until.length);
  return { code, stdout, stderr };
}
