/**
 * A sandbox has its own network, mounts and process IDs, and no route to the outside. All its processes end with the first one.
 */

import { spawnSync } from "node:child_process";

const flags = [
  ...(process.getuid?.() === 0 ? [] : ["--user", "--map-root-user"]),
  ...["--net", "--mount", "--pid", "--mount-proc", "--kill-child"],
];

/** The start of a command that runs in a new sandbox. */
export const sandboxCommand: readonly string[] = ["unshare", ...flags];

/** Creates a network namespace in a sandbox, and runs the shell command `probe`. Returns the error, or null if both work. */
export function sandboxFailure(probe: string): string | null {
  const script = `mount -t tmpfs tmpfs /run && ip netns add probe && ${probe}`;
  const { status, stderr, error } = spawnSync("unshare", [...flags, "sh", "-c", script], {
    encoding: "utf8",
  });
  return status === 0 ? null : (error?.message ?? stderr.trim());
}
