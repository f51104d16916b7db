/**
 * Node's seams of a server: the real clock, disk and network, and LMDB.
 */

import { randomFillSync } from "node:crypto";
import { hostname } from "node:os";
import { systemClock } from "@quorate/foundation/system-clock";
import { clusterIdOf, FoundingWindow, type Recovery } from "@quorate/member";
import { settingName } from "@quorate/member/terms";
import type { EarlyPorts } from "@quorate/rpc/early-ports";
import {
  type Logger,
  loggerFor,
  nodeBackupFiles,
  nodeInterfaceAddresses,
  nodeKeyStore,
  type ServerOptions,
  type ServerSettings,
  WorkerThread,
} from "@quorate/server";
import { Volume } from "@quorate/storage";
import {
  allowNewClusterOn,
  forceNewClusterOn,
  type StartStoreSettings,
  type StoreHost,
  startStoreMemberOn,
} from "@quorate/store-member/node";
import { findIdentity, memberSettings, peerAccess, peerAddress } from "./member-settings.ts";
import { openArchiveOn } from "./server-archive.ts";
import type { MemberWiring, ServerSeams, StartedMember } from "./server-seams.ts";

/** Returns the seams of a server on `host`, which comes from `makeNodeStoreHost`. */
export function nodeSeams(
  host: StoreHost,
  options: ServerOptions,
  earlyPorts: EarlyPorts | null,
): ServerSeams {
  const memberOptions = { configuredAtMs: host.wallNow(), ...options };
  return {
    ...host,
    fillRandom: randomFillSync,
    simulatedSockets: null,
    earlyPorts,
    openPasswords: (cost) => new WorkerThread(cost),
    keyStore: nodeKeyStore,
    backupFiles: nodeBackupFiles,
    volumeOf: (path) => Volume.of(host.disk, path),
    interfaceAddresses: nodeInterfaceAddresses,
    loadConsul: async () => (await import("@quorate/consul")).ConsulServer,
    async openArchive(resolved, log) {
      const { MemberArchive } = await import("@quorate/archive");
      const seams = { hostName: hostname(), interfaceAddresses: nodeInterfaceAddresses };
      // No port may be open during a recovery, and the host's timers would then let the process exit.
      return openArchiveOn(MemberArchive, { ...host, clock: systemClock }, seams, resolved, log);
    },
    measuresProcess: true,
    startMember: (resolved, wiring, recovery) =>
      startMemberOn(host, resolved, wiring, recovery, memberOptions),
  };
}

/** Starts the member of a server on the given host. */
export async function startMemberOn(
  host: StoreHost,
  settings: ServerSettings,
  wiring: MemberWiring,
  recovery: Recovery | undefined,
  { log: target, exitOnFailure = true, replica, awaitsInit, init, configuredAtMs }: ServerOptions,
  tune = (chosen: StartStoreSettings) => chosen,
): Promise<StartedMember> {
  const log = loggerFor(target);
  let logged = "";
  const onWaiting = ({ message }: Error): void => {
    if (message !== logged)
      log("join-waiting", `waiting to join the cluster: ${message}`, { error: message });
    logged = message;
  };
  const own = { ...tune(memberSettings(settings)), ...(awaitsInit && { awaitsInit }) };
  const { bootstrapUntil: until } = settings;
  if (until !== undefined && own.awaitsInit !== true)
    throw new Error("bootstrapUntil needs expect, and cannot be combined with bootstrapExpect");
  const foundingWindow =
    until === undefined
      ? undefined
      : new FoundingWindow(until, configuredAtMs ?? host.wallNow(), () => host.wallNow());
  if (foundingWindow?.isOpen() === true) log("configuration-warning", foundingWindow.describe());
  let clusterId = 0n;
  if (!settings.forceNewCluster) await allowNewClusterOn(host, settings.dataDir);
  const storeMember = await startStoreMemberOn(
    host,
    {
      ...own,
      ...wiring,
      exitOnFailure,
      replica,
      init,
      foundingWindow,
    },
    {
      recovery,
      force: settings.forceNewCluster ? () => forceNewCluster(host, settings, log) : undefined,
      async identify() {
        const identity = await findIdentity(host, settings, onWaiting, wiring.signal);
        clusterId = identity.clusterId ?? clusterIdOf(settings.clusterToken);
        log("identity", "cluster identity", { clusterId: clusterId.toString(16) });
        return identity;
      },
    },
  );
  const { sizeLimitBytes } = storeMember.store;
  if (sizeLimitBytes !== null) {
    const text = `the address space is limited (by ulimit -v, an emulator or a sandbox), so LMDB's map is smaller than 64 GiB: writes are rejected when the database file reaches ${Math.floor(sizeLimitBytes / 2 ** 20)} MiB`;
    log("configuration-warning", text);
  }
  return { storeMember, clusterId };
}

/** Creates a one-member cluster from the member's data. @throws MemberError `refused`, StorageError */
async function forceNewCluster(host: StoreHost, settings: ServerSettings, log: Logger): Promise<void> {
  const { forceNewClusterBumpRevision: bumpRevision, dataDir, walDir } = settings;
  const made = await forceNewClusterOn(
    host,
    {
      dataDir,
      bumpRevision,
      ...(walDir === null ? {} : { walDir }),
    },
    {
      ...peerAccess(settings),
      advertise: settings.advertisePeerUrls.map(peerAddress),
      join: settings.join ?? [],
    },
  );
  log(
    "new-cluster-forced",
    made === null
      ? `no new cluster was created: the data directory is empty, or an earlier start created it. Remove ${settingName("--force-new-cluster")}; the flag takes effect again only after a start without it`
      : `a new cluster was created from the data of ${made.self.name}, which is its only member, with all entries up to ${made.index - 1}. ${settings.join === undefined ? "Add the others with quorate member add and empty data directories" : "Start the others with empty data directories"}, and remove ${settingName("--force-new-cluster")}`,
  );
  if (made === null) return;
  log(
    "new-cluster-forced",
    bumpRevision === undefined
      ? `the data are at revision ${made.revision}, and the new cluster continues above that and the time in microseconds, so fencing tokens keep rising`
      : bumpRevision === 0
        ? `the new cluster continues at revision ${made.revision}, because the bump is 0: later revisions that clients saw are issued again, so fencing tokens can repeat`
        : `the revision was bumped ${bumpRevision > 1e15 ? "" : `by ${bumpRevision} `}to ${made.revision} and the history was compacted: watchers must read again`,
  );
}
