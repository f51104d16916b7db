/**
 * The archive of one server: it takes part in the start of the member, and then runs beside it.
 */

import { resolve, sep } from "node:path";
import type { Recovery } from "@quorate/member";
import type { StoreMember } from "@quorate/store-member";
import type { StoreHost } from "@quorate/store-member/node";
import { ArchiveError } from "./archive-error.ts";
import type { Bucket } from "./buckets/bucket.ts";
import { doubtDirectory, openBucket } from "./buckets/open-bucket.ts";
import type { ArchiveContext, ArchiveMember } from "./context.ts";
import { Objects } from "./format/objects.ts";
import { ArchiveRecovery } from "./recovery/archive-recovery.ts";
import { doubtSecret } from "./secrets.ts";
import { type ArchiveSettings, completeSettings } from "./settings.ts";
import { Archiver } from "./writer/archiver.ts";

export class MemberArchive {
  readonly recovery: Recovery;
  private readonly context: ArchiveContext;

  /**
   * Sends no request. `hasFixedPeers`: the member has a static list of other members. `bucket` replaces the one that the URL names.
   * @throws ArchiveError `invalid`
   */
  constructor(
    host: StoreHost,
    given: string | ArchiveSettings,
    member: ArchiveMember & { readonly hasFixedPeers: boolean },
    bucket?: Bucket,
  ) {
    const settings = completeSettings(given);
    if (settings.leaseMs > 0 && member.hasFixedPeers)
      throw new ArchiveError(
        "invalid",
        "automatic recovery replaces the members, so it needs --join in place of a static member list, or a single member",
      );
    const objects = new Objects(
      host,
      bucket ?? openBucket(host, settings),
      settings.secrets,
      settings.allowsPlain,
    );
    if (`${objects.bucket.name}${sep}`.startsWith(`${resolve(member.dataDir)}${sep}`))
      throw new ArchiveError(
        "invalid",
        `the archive ${objects.bucket.name} would be lost with the data directory; put it on another volume`,
      );
    const doubts = [doubtDirectory(settings.url), typeof given === "string" ? null : doubtSecret(given)];
    for (const text of doubts)
      if (text !== null) member.log("archive-doubtful", text, { archive: objects.bucket.name, error: text });
    this.context = { ...member, host, settings, objects };
    this.recovery = new ArchiveRecovery(this.context);
  }

  /** Call before the member serves clients. */
  attach(storeMember: StoreMember, clusterId: bigint): Archiver {
    return new Archiver(this.context, storeMember, clusterId);
  }
}
