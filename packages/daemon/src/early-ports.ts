/**
 * Opens a member's client ports as the first step of its start.
 *
 * The peer port is not opened early: a starting member dials its peers, which then reconnect immediately.
 */

import { EarlyPorts } from "@quorate/rpc/early-ports";
import type { Given } from "./config/assignment.ts";
import { FlagValues } from "./config/flag-values.ts";
import { DaemonError } from "./daemon-error.ts";
import { readUrls } from "./settings/urls.ts";

/** Opens what it can, for `runDaemon`, which reports invalid URLs and ports in use. The caller closes the result. */
export async function openEarlyPorts({ assignments }: Given): Promise<EarlyPorts> {
  const ports = new EarlyPorts();
  try {
    for (const url of readUrls(new FlagValues(assignments), "listen-client-urls")) await ports.open(url);
  } catch (error) {
    if (!(error instanceof DaemonError)) throw error;
  }
  return ports;
}
