/**
 * Starts a server's registry with a journal and network health checks.
 */

import { TokenBucket } from "@quorate/foundation";
import type { Sockets } from "@quorate/member/node";
import {
  type JournaledHost,
  type JournaledHostDeps,
  openRegistryHost,
  type RegistryHostDeps,
} from "@quorate/registry-server";
import type { Logger } from "../server-log.ts";
import { HostAddresses, type HostAddressSeams } from "./probes/host-addresses.ts";
import { makeProberOn } from "./probes/prober.ts";

/** Settings of a server's service registry. */
export type RegistryServerSettings = {
  /** Networks (CIDR) that health checks may reach, besides the address that registered the instance. Default none. */
  readonly checkNetworks: readonly string[];
};

/** The dependencies of a server's registry. */
export type StartRegistryDeps = Pick<
  RegistryHostDeps,
  "storeMember" | "clock" | "wallNow" | "random" | "onEvent" | "metrics" | "budget" | "bytesMin"
> & {
  readonly settings: RegistryServerSettings;
  /** For health checks. Null selects Node's. */
  readonly sockets: Sockets | null;
  readonly interfaceAddresses: HostAddressSeams["interfaceAddresses"];
  readonly disk: JournaledHostDeps["disk"];
  readonly dataDir: string;
  readonly log: Logger;
};

/** Starts the registry, with its journal in the data directory. */
export async function startRegistry(deps: StartRegistryDeps): Promise<JournaledHost> {
  const { disk, dataDir, settings, sockets, interfaceAddresses, log, ...others } = deps;
  const {
    clock,
    storeMember: { member },
  } = deps;
  const addresses = new HostAddresses(() => member.members().find(({ id }) => id === member.id), {
    clock,
    interfaceAddresses,
  });
  const prober = makeProberOn(sockets === null ? null : { clock, sockets }, {
    allowedNetworks: settings.checkNetworks,
    host: { member: member.id, addresses },
  });
  const fullWarnings = new TokenBucket({ perSecond: 1 / 60, burst: 1 }, clock.now());
  return await openRegistryHost({
    ...{ ...others, disk, prober, directory: dataDir },
    onFull(reason) {
      if (fullWarnings.take(clock.now())) log("registry-full", reason);
    },
    onWarning: (error, kind) =>
      kind === "omitted"
        ? log("configuration-warning", error)
        : log(kind === "damaged" ? "registry-journal-damaged" : "registry-journal-failed", error, { error }),
  });
}
