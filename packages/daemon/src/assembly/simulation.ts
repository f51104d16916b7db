/**
 * `@quorate/daemon/assembly`, which is not published: the composition root, and all its seams built from a simulated clock, random
 * source, disk and network.
 *
 * These features have no seam, so a deterministic run must not use them: signed tokens, TLS, DNS, WebSockets, health
 * checks over HTTP/2, `/debug/pprof`, `/debug/vars`, and in Consul's API `filter` expressions and gzip for bodies above 16 KiB.
 * Node's streams schedule their events with `process.nextTick`, so a simulation must let that queue drain.
 */

import { type Bucket, MemberArchive } from "@quorate/archive";
import { ConsulServer } from "@quorate/consul";
import type { Sockets } from "@quorate/member/node";
import {
  type BackupFiles,
  type FillRandom,
  inlinePasswords,
  type KeySource,
  type KeyStore,
  parseKeys,
  type ServerOptions,
} from "@quorate/server";
import { type Disk, DiskError, type HostDisk, Volume } from "@quorate/storage";
import { SnapshotFile, type StartStoreSettings, type StoreHost } from "@quorate/store-member/node";
import type { Server } from "../server.ts";
import { type AssemblySettings, assembleServer } from "./assemble-server.ts";
import { startMemberOn } from "./node-seams.ts";
import { openArchiveOn } from "./server-archive.ts";
import type { ServerSeams } from "./server-seams.ts";

export { InitHandler, type InitReport } from "@quorate/member";
export type { ServerOptions, ServerSettings } from "@quorate/server";
export type { Server } from "../server.ts";
export { defaultServerSettings } from "../settings/settings.ts";
export { supervise } from "../supervisor.ts";
export {
  type AssemblySettings,
  assembleServer,
} from "./assemble-server.ts";
export type { MemberWiring, ServerSeams, StartedMember } from "./server-seams.ts";

/** What a simulation provides for one incarnation of a server. */
export type SimulatedHost = Pick<ServerSeams, "clock" | "wallNow" | "random" | "startMember"> & {
  readonly disk: HostDisk;
  readonly sockets: Sockets;
};

/** Thresholds of a server's member that no flag sets. */
export type MemberTuning = Pick<
  StartStoreSettings,
  "limits" | "linkLimits" | "watchLimits" | "rangePageRows" | "flushEntriesMax"
>;

/**
 * Starts a whole server, including its member, on a simulated host. A member that fails never exits the process. `bucket` stands for
 * the one that the setting `archive` names.
 * @throws Error that names the input and the remedy; nothing is left running
 */
export function startSimulatedServer(
  host: StoreHost,
  settings: AssemblySettings,
  options: ServerOptions,
  tuning: MemberTuning = {},
  bucket?: Bucket,
): Promise<Server> {
  const startMember: ServerSeams["startMember"] = (resolved, wiring, recovery) =>
    startMemberOn(host, resolved, wiring, recovery, { ...options, exitOnFailure: false }, (chosen) => ({
      ...chosen,
      ...tuning,
      limits: { ...chosen.limits, ...tuning.limits },
      linkLimits: { ...chosen.linkLimits, ...tuning.linkLimits },
    }));
  const seams = { hostName: "", interfaceAddresses: () => [], bucket };
  const openArchive: ServerSeams["openArchive"] = async (resolved, log) =>
    openArchiveOn(MemberArchive, host, seams, resolved, log);
  return assembleServer(settings, options, { ...simulatedSeams({ ...host, startMember }), openArchive });
}

/** Returns seams that use nothing but `host`. Key files and backups are on its disk. */
export function simulatedSeams(host: SimulatedHost): ServerSeams {
  const { sockets, ...seams } = host;
  const { clock, random, disk } = host;
  const fillRandom: FillRandom = (bytes) => {
    for (let at = 0; at < bytes.length; at++) bytes[at] = random.below(256);
    return bytes;
  };
  return {
    ...seams,
    fillRandom,
    openPasswords: () => inlinePasswords(clock, fillRandom),
    keyStore: keyStoreOn(disk),
    backupFiles: backupFilesOn(disk),
    volumeOf: (path) => Volume.of(disk, path),
    simulatedSockets: sockets,
    interfaceAddresses: () => [],
    loadConsul: async () => ConsulServer,
    measuresProcess: false,
  };
}

function keyStoreOn(disk: Disk): KeyStore {
  const textOf = async (source: KeySource): Promise<string> => {
    if (source.kind !== "file")
      throw new Error("a simulated server cannot run a key command; use a key file");
    const file = await disk.open(source.path, "read");
    try {
      const bytes = new Uint8Array(await file.size());
      return new TextDecoder().decode(bytes.subarray(0, await file.read(bytes, 0)));
    } finally {
      await file.close();
    }
  };
  return {
    read: async (source) => parseKeys(await textOf(source), "the key file"),
    fingerprint: (source) => textOf(source).catch(() => ""),
    isPipe: async () => false,
  };
}

function backupFilesOn(disk: Disk): BackupFiles {
  return {
    createDirectory: (dir) => disk.createDirectory(dir),
    list: (dir) => disk.list(dir),
    async create(path) {
      await disk.remove(path).catch((error: unknown) => {
        if (!(error instanceof DiskError && error.code === "not-found")) throw error;
      });
      const file = await disk.open(path, "create");
      let position = 0;
      return {
        async append(bytes) {
          await file.write(bytes, position);
          position += bytes.length;
        },
        datasync: () => file.datasync(),
        close: () => file.close(),
      };
    },
    openSnapshot: (path) => SnapshotFile.open(path, disk),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    syncDirectory: (dir) => disk.syncDirectory(dir),
    async size(path) {
      const file = await disk.open(path, "read");
      try {
        return await file.size();
      } finally {
        await file.close();
      }
    },
  };
}
