/**
 * Opens the archive of a server.
 */

import { resolve } from "node:path";
import type { Bucket, MemberArchive } from "@quorate/archive";
import { readBoundedSync } from "@quorate/foundation/bounded-read";
import { packagedBuild } from "@quorate/foundation/packaged-build";
import { clusterIdOf } from "@quorate/member";
import type { Logger, ServerSettings } from "@quorate/server";
import { DataPaths } from "@quorate/storage";
import type { StoreHost } from "@quorate/store-member/node";
import { peerAddress, standaloneToken } from "./member-settings.ts";

/** What an archive takes from its machine, besides the host. */
export type ArchiveSeams = {
  readonly hostName: string;
  readonly interfaceAddresses: () => readonly string[];
  /** Replaces the bucket that the URL names. */
  readonly bucket?: Bucket | undefined;
};

/** The class is passed in, because a server loads it only if it has an archive. @throws ArchiveError `invalid` */
export function openArchiveOn(
  Archive: typeof MemberArchive,
  host: StoreHost,
  { hostName, interfaceAddresses, bucket }: ArchiveSeams,
  settings: ServerSettings,
  log: Logger,
): MemberArchive {
  const { name, dataDir, peerSecret = "", clusterToken, initialCluster, clusterState, archive } = settings;
  const isStatic = settings.join === undefined;
  const addresses = settings.advertisePeerUrls.map(peerAddress);
  const member = {
    ...{ name, dataDir, interfaceAddresses, log },
    logDir: new DataPaths(settings).logDir,
    deployment: {
      secret: peerSecret,
      insecure: settings.insecure === true,
      // The token of `join()` without peers only marks its directory. A server with the default token may continue its archive.
      token: clusterToken === standaloneToken ? "etcd-cluster" : clusterToken,
      authorities: authoritiesOf(settings),
      peers: settings.join ?? addresses,
    },
    addresses,
    expectedClusterId:
      isStatic && clusterToken !== standaloneToken
        ? undefined
        : (settings.joinClusterId ?? clusterIdOf(clusterToken)),
    place: isStatic ? `${hostName}:${resolve(dataDir)}` : "",
    hasFixedPeers: isStatic && (initialCluster.length > 1 || clusterState === "existing"),
    release: packagedBuild?.version ?? "checkout",
  };
  return new Archive(host, archive ?? "", member, bucket);
}

/** Each trusted CA, with the names that it may certify. The file is read at every call, because it may be replaced. */
function authoritiesOf({ peerTls }: ServerSettings): () => readonly string[] {
  if (!peerTls?.caFile) return () => [];
  const { caFile, allowedCn, allowedHostnames } = peerTls;
  const names = [...allowedCn, ...allowedHostnames].sort().join();
  let certificates: readonly string[] = [];
  return () => {
    try {
      certificates =
        readBoundedSync(caFile)
          .toString("latin1")
          .match(/(?<=BEGIN CERTIFICATE-----)[^-]+/g) ?? certificates;
    } catch {
      // The transport reports the file, and also keeps its last contents.
    }
    return certificates.map((text) => `${text.replaceAll(/\s/g, "")} ${names}`);
  };
}
