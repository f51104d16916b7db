/**
 * The composition root: a server of the store (`store-server.ts`) with all its features. The registry, the dashboard and the metrics of
 * machines and schedules are plug-ins. Consul's API has listeners of its own, and is a client of the running server.
 */

import type { MemoryBudget } from "@quorate/budget";
import type { ConsulServer, ConsulSettings } from "@quorate/consul";
import { Dashboard } from "@quorate/dashboard/plug-in";
import { withStartSignal } from "@quorate/member";
import { checkNetworks } from "@quorate/registry-server/address-policy";
import { RegistryPlugIn } from "@quorate/registry-server/plug-in";
import { loggerFor, type ServerOptions, type ServerSettings } from "@quorate/server";
import { LockMetrics } from "../metrics/lock-metrics.ts";
import { MachineMetrics } from "../metrics/machine-metrics.ts";
import { ScheduleMetrics } from "../metrics/schedule-metrics.ts";
import { ScheduleRecordMetrics } from "../metrics/schedule-record-metrics.ts";
import { ShardMetrics } from "../metrics/shard-metrics.ts";
import { ShardRecordMetrics } from "../metrics/shard-record-metrics.ts";
import { Server } from "../server.ts";
import { warnWhileAuthenticationIsOff } from "./access-warning.ts";
import { makeBudget } from "./member-budget.ts";
import type { ServerSeams } from "./server-seams.ts";
import { assembleStoreServer, rpcSeams } from "./store-server.ts";

/** A server's settings, and those of its Consul API and DNS, which are disabled by default. */
export type AssemblySettings = ServerSettings & { readonly consul?: ConsulSettings | null };

/**
 * Starts a server on its seams, and resolves when it serves clients.
 * @throws Error that names the input and the remedy; nothing is left running
 */
export function assembleServer(
  settings: AssemblySettings,
  options: ServerOptions,
  seams: ServerSeams,
): Promise<Server> {
  return withStartSignal(seams.clock, options, (signal) =>
    assembleWithConsul(settings, { ...options, signal }, seams),
  );
}

async function assembleWithConsul(
  { consul: consulSettings = null, ...settings }: AssemblySettings,
  options: ServerOptions,
  seams: ServerSeams,
): Promise<Server> {
  checkNetworks(settings.registry?.checkNetworks ?? []);
  const budget = makeBudget(settings, seams, loggerFor(options.log));
  if (consulSettings === null) return assemble(settings, options, seams, budget, null);
  if (seams.simulatedSockets !== null && (consulSettings.dns ?? null) !== null)
    throw new Error("DNS needs real sockets: leave consul.dns out in a simulation");
  const { log } = options;
  const consul = await (await seams.loadConsul()).listenOn(
    { ...seams, rpc: rpcSeams(seams), budget },
    { ...consulSettings, ...(log === undefined ? {} : { log }) },
  );
  try {
    return await assemble(settings, options, seams, budget, consul);
  } catch (error) {
    await consul.stop();
    throw error;
  }
}

async function assemble(
  settings: ServerSettings,
  options: ServerOptions,
  seams: ServerSeams,
  budget: MemoryBudget,
  consul: ConsulServer | null,
): Promise<Server> {
  const { clock, disk, interfaceAddresses, simulatedSockets: sockets } = seams;
  const registry = new RegistryPlugIn({
    ...{ clock, disk, sockets, interfaceAddresses, budget },
    bytesMin: options.registryBytesMin ?? 0,
    log: options.log,
  });
  const schedules = new ScheduleMetrics(() => clock.now());
  const prefixOf = (): string | undefined => [...schedules.prefixes][0];
  const dashboard = new Dashboard(seams, { isEnabled: settings.dashboard !== false, prefixOf });
  const locks = new LockMetrics(() => clock.now());
  const shards = new ShardMetrics(() => clock.now());
  const fromKeys = [
    new MachineMetrics(prefixOf),
    new ScheduleRecordMetrics(prefixOf),
    new ShardRecordMetrics(prefixOf),
  ];
  const plugIns = [registry, dashboard, ...fromKeys, schedules, locks, shards];
  const storeServer = await assembleStoreServer(settings, options, seams, budget, plugIns);
  try {
    const server = new Server({ ...storeServer, registry: registry.api, schedules, locks, shards, consul });
    await consul?.open(server);
    warnWhileAuthenticationIsOff(server, settings, loggerFor(options.log), clock);
    options.init?.noteServing();
    return server;
  } catch (error) {
    await storeServer.abort();
    throw error;
  }
}
