/**
 * What the parts of a member's archive share.
 */

import type { CodedLine, LogEventCode } from "@quorate/foundation/log-events";
import type { StoreHost } from "@quorate/store-member/node";
import type { Deployment } from "./deployment.ts";
import type { Objects } from "./format/objects.ts";
import type { CompleteSettings } from "./settings.ts";

export type ArchiveLog = (
  ...line: CodedLine<Extract<LogEventCode, `archive-${string}` | `configuration-${"warning" | "note"}`>>
) => void;

/** The member that an archive belongs to. */
export type ArchiveMember = {
  readonly name: string;
  readonly dataDir: string;
  readonly logDir: string;
  /** Its advertised peer addresses, as `host:port`. */
  readonly addresses: readonly string[];
  /** Empty if it finds its cluster by name; otherwise its machine and directory. */
  readonly place: string;
  readonly deployment: Deployment;
  /** The cluster ID that its next start and its peers without data expect. Absent if any will do. */
  readonly expectedClusterId?: bigint | undefined;
  /** The release of Quorate. */
  readonly release: string;
  readonly interfaceAddresses: () => readonly string[];
  readonly log: ArchiveLog;
};

export type ArchiveContext = ArchiveMember & {
  readonly host: StoreHost;
  readonly settings: CompleteSettings;
  readonly objects: Objects;
};
