/**
 * The registry as a server's plug-in, with a journal, network health checks, metrics and log lines.
 */

import { TokenBucket } from "@quorate/foundation";
import type { Sockets } from "@quorate/member/node";
import type { Router } from "@quorate/rpc";
import {
  loggerFor,
  type MetricSet,
  type PlugIn,
  type ServerCore,
  type ServerLog,
  type Teardown,
} from "@quorate/server";
import { HostAddresses, type HostAddressSeams } from "./probes/host-addresses.ts";
import { makeProberOn } from "./probes/prober.ts";
import type { RegistryApi } from "./registry-api.ts";
import { type JournaledHostDeps, openRegistryHost } from "./registry-host.ts";
import { logRegistryEvents } from "./registry-log.ts";
import { RegistryMetrics } from "./registry-metrics.ts";
import { registerRegistry, registryRules } from "./registry-service.ts";

/** The dependencies of a {@link RegistryPlugIn}. */
export type RegistryPlugInDeps = Required<
  Pick<JournaledHostDeps, "clock" | "disk" | "budget" | "bytesMin">
> & {
  /** For health checks. Null selects Node's. */
  readonly sockets: Sockets | null;
  readonly interfaceAddresses: HostAddressSeams["interfaceAddresses"];
  readonly log: ServerLog | undefined;
};

/** The registry of one server. Its journal is in the data directory. */
export class RegistryPlugIn implements PlugIn {
  readonly accessRules = registryRules;
  private readonly deps: RegistryPlugInDeps;
  private metrics: RegistryMetrics | undefined;
  private started: RegistryApi | null = null;

  constructor(deps: RegistryPlugInDeps) {
    this.deps = deps;
  }

  /** @throws Error before the plug-in has started */
  get api(): RegistryApi {
    if (this.started === null) throw new Error("the registry has not started");
    return this.started;
  }

  addMetrics(metricSet: MetricSet): void {
    this.metrics = new RegistryMetrics(metricSet, this.deps.clock);
  }

  async start(core: ServerCore, teardown: Teardown): Promise<void> {
    const { sockets, interfaceAddresses, log: target, ...others } = this.deps;
    const { storeMember, settings, clock, wallNow, random } = core;
    const { member } = storeMember;
    const log = loggerFor(target);
    const addresses = new HostAddresses(() => member.members().find(({ id }) => id === member.id), {
      clock,
      interfaceAddresses,
    });
    const prober = makeProberOn(sockets === null ? null : { clock, sockets }, {
      allowedNetworks: settings.registry?.checkNetworks ?? [],
      host: { member: member.id, addresses },
    });
    const fullWarnings = new TokenBucket({ perSecond: 1 / 60, burst: 1 }, clock.now());
    const { api, version, backup, stop } = await openRegistryHost({
      ...{ ...others, storeMember, wallNow, random, prober, directory: settings.dataDir },
      metrics: this.metrics,
      onEvent: target === undefined ? () => undefined : logRegistryEvents(log, (id) => member.isLeaving(id)),
      onFull(reason) {
        if (fullWarnings.take(clock.now())) log("registry-full", reason);
      },
      onWarning: (error, kind) =>
        kind === "omitted"
          ? log("configuration-warning", error)
          : log(kind === "damaged" ? "registry-journal-damaged" : "registry-journal-failed", error, {
              error,
            }),
    });
    teardown.add(stop);
    core.registrySection = { version, read: backup };
    this.started = api;
    api.node.expectFollowers();
  }

  addServices(router: Router, core: ServerCore): void {
    registerRegistry(router, core, this.api);
  }

  open(): void {
    // Followers can connect only now.
    this.api.node.expectFollowers();
  }
}
