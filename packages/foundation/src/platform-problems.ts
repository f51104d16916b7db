/**
 * Why a member cannot run in this process: the runtime, Node's permission model, or the C library. Each text names the remedy. This entry
 * needs Node.
 */

import { nodeVersionProblem } from "./node-version.ts";

export { platformCauseOf } from "./platform-cause.ts";

/** What a member does in this process. */
export type Needs = {
  /** Whether this thread syncs files. */
  readonly syncs?: boolean;
  readonly scopes?: readonly (keyof typeof flags)[];
  /** The directory in which it reads and writes files. */
  readonly directory?: string;
};

const flags = { worker: "--allow-worker", addon: "--allow-addons", net: "--allow-net" } as const;

/** An error message, or null if a member can run. */
export function platformProblem(needs: Needs): string | null {
  const deno = process.versions["deno"];
  // Deno claims to be a recent Node.
  if (deno !== undefined)
    return `quorate cannot run a member under Deno ${deno}, whose threads do not share open files. Run this program with Node.`;
  return nodeVersionProblem() ?? permissionProblem(needs);
}

function permissionProblem({ syncs = false, scopes = [], directory }: Needs): string | null {
  const permission = process.permission as NodeJS.ProcessPermission | undefined;
  if (permission === undefined) return null;
  if (syncs && isSyncDenied())
    return "Node's permission model disables fsync, which a member needs. Remove --permission, or use join() and pass Node's flags on the command line, not in NODE_OPTIONS.";
  const missing: string[] = scopes.filter((one) => !permission.has(one)).map((one) => flags[one]);
  for (const access of ["read", "write"])
    if (directory !== undefined && !permission.has(`fs.${access}`, `${directory}/share`))
      missing.push(`--allow-fs-${access}=${directory}/*`);
  if (missing.length === 0) return null;
  return `Node's permission model denies what a member needs. Start Node with ${missing.join(" ")}`;
}

/** No flag allows it, and only some releases deny it. The descriptor does not exist. */
function isSyncDenied(): boolean {
  try {
    process.getBuiltinModule("node:fs").fsyncSync(2 ** 31 - 1);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ERR_ACCESS_DENIED";
  }
}
