/**
 * Starts a server on Node's seams.
 */

import type { ConsulSettings } from "@quorate/consul";
import { warnOfUnknownOptions } from "@quorate/foundation/options";
import { withStartSignal } from "@quorate/member";
import type { EarlyPorts } from "@quorate/rpc/early-ports";
import type { ServerOptions, ServerSettings } from "@quorate/server";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import type { Server } from "../server.ts";
import { assembleServer } from "./assemble-server.ts";
import { withOwnHost } from "./member-settings.ts";
import { nodeSeams } from "./node-seams.ts";
import { serverSettingNames } from "./setting-names.ts";

/**
 * Starts a server from complete settings, and resolves when it serves clients. Unknown settings and options cause a process warning.
 * @throws Error that names the input and the remedy; nothing is left running
 */
export async function startNodeServer(
  settings: ServerSettings,
  options: ServerOptions,
  consul: ConsulSettings | null = null,
  earlyPorts: EarlyPorts | null = null,
): Promise<Server> {
  warnOfUnknownOptions("startServer", settings, serverSettingNames);
  warnOfUnknownOptions<ServerOptions>("startServer", options, {
    log: true,
    recentLog: true,
    registryBytesMin: true,
    onEvent: true,
    messageEvents: true,
    onStoreEvent: true,
    onAudit: true,
    tracing: true,
    exitOnFailure: true,
    replica: true,
    awaitsInit: true,
    init: true,
    configuredAtMs: true,
    onMember: true,
    signal: true,
    startTimeoutMs: true,
  });
  if (settings.pprof && process.versions["bun"] !== undefined)
    throw new Error(
      "profiles need V8's inspector, which Bun lacks; turn off pprof (--enable-pprof), or use Node",
    );
  const host = makeNodeStoreHost();
  const seams = nodeSeams(host, options, earlyPorts);
  return withStartSignal(host.clock, options, async (signal) => {
    const limited = { ...options, signal, startTimeoutMs: undefined };
    const autopilot = { startTimeoutMs: options.startTimeoutMs, ...settings.autopilot };
    const [resolved, following] = await withOwnHost(host, settings, limited);
    return assembleServer({ ...resolved, autopilot, consul }, following, seams);
  });
}
