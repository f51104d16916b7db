/**
 * Opens the archive of a server.
 */

import { createHmac } from "node:crypto";
import { resolve } from "node:path";
import type { Bucket, MemberArchive } from "@quorate/archive";
import { packagedBuild } from "@quorate/foundation/packaged-build";
import type { Logger, ServerSettings } from "@quorate/server";
import { DataPaths } from "@quorate/storage";
import type { StoreHost } from "@quorate/store-member/node";
import { peerAddress } from "./member-settings.ts";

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
  const member = {
    ...{ name, dataDir, interfaceAddresses, log },
    logDir: new DataPaths(settings).logDir,
    // 32 bits tell deployments apart, and are too few to confirm a guess of the secret.
    deployment: createHmac("sha256", peerSecret)
      .update(`deployment ${clusterToken}`)
      .digest("hex")
      .slice(0, 8),
    addresses: settings.advertisePeerUrls.map(peerAddress),
    place: isStatic ? `${hostName}:${resolve(dataDir)}` : "",
    hasFixedPeers: isStatic && (initialCluster.length > 1 || clusterState === "existing"),
    release: packagedBuild?.version ?? "checkout",
  };
  return new Archive(host, archive ?? "", member, bucket);
}
