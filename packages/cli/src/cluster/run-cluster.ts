/**
 * `quorate cluster`: validates the options and runs the cluster.
 */

import { readBoundedSync } from "@quorate/foundation/bounded-read";
import { usageError } from "@quorate/terminal/command-error";
import { findConsulPorts, openPlan, type PlanRequest } from "./cluster-plan.ts";
import { LocalCluster } from "./local-cluster.ts";
import { Screen } from "./screen.ts";

/** Flags that the cluster gives each member itself. */
const ownFlags: ReadonlySet<string> = new Set([
  "name",
  "data-dir",
  "config-file",
  "listen-client-urls",
  "advertise-client-urls",
  "listen-peer-urls",
  "initial-advertise-peer-urls",
  "initial-cluster",
  "initial-cluster-state",
  "initial-cluster-token",
  "log-outputs",
  "listen-consul-urls",
  "listen-dns",
]);

/** @throws CommandError */
export async function runCluster(
  request: PlanRequest,
  flags: readonly string[],
  restarts: boolean,
): Promise<void> {
  // Without any there is nothing to check, and the server's settings need not be loaded beside three servers that start.
  if (flags.length > 0) await checkFlags(flags);
  const plan = await openPlan(request);
  const consulPorts = await findConsulPorts(plan);
  const screen = new Screen(process.stdout, process.env);
  process.once("exit", () => screen.end());
  await new LocalCluster({ plan, consulPorts, dataDir: request.dataDir, flags, restarts }, screen).run();
}

/** Validates the members' flags once, instead of letting every member fail. */
async function checkFlags(flags: readonly string[]): Promise<void> {
  const [{ DaemonError, readGiven }, { readSettings }] = await Promise.all([
    import("@quorate/daemon/config"),
    import("@quorate/daemon"),
  ]);
  try {
    const given = readGiven(flags, {}, () => "");
    if (given.wants !== "server") throw usageError("for a member's flags, see quorate serve --help");
    for (const { flag, spelling } of given.assignments.values()) {
      if (ownFlags.has(flag.name))
        throw usageError(`${spelling} differs between members; quorate cluster sets it itself`);
    }
    readSettings(given, () => false, readBoundedSync);
  } catch (error) {
    throw error instanceof DaemonError ? usageError(error.message) : error;
  }
}
