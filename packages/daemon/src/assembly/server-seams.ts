/**
 * The seams of a server: everything that its assembly does not create itself.
 */

import type { MemberArchive } from "@quorate/archive";
import type { ConsulServer } from "@quorate/consul";
import type { MemberClock, Recovery } from "@quorate/member";
import type { Sockets } from "@quorate/member/node";
import type { Random } from "@quorate/raft";
import type { EarlyPorts } from "@quorate/rpc/early-ports";
import type {
  BackupFiles,
  FillRandom,
  KeyStore,
  Logger,
  PasswordThread,
  ServerSettings,
} from "@quorate/server";
import type { Disk, Volume } from "@quorate/storage";
import type { StoreMember, StoreMemberSettings } from "@quorate/store-member";

/** What the server attaches to its member. */
export type MemberWiring = Pick<
  StoreMemberSettings,
  "tracer" | "onEvent" | "messageEvents" | "onStoreEvent" | "onWork" | "encryption" | "signal" | "memory"
>;

/** A running member, and the ID of its cluster. */
export type StartedMember = { readonly storeMember: StoreMember; readonly clusterId: bigint };

/** Everything through which a server reaches the outside. `node-seams.ts` has the real seams, `simulation.ts` the others. */
export type ServerSeams = {
  readonly clock: MemberClock;
  /** Milliseconds since 1970. */
  readonly wallNow: () => number;
  readonly random: Random;
  /** The source of nonces, salts and session IDs. */
  readonly fillRandom: FillRandom;
  /** The sockets of client listeners and health checks. Null selects Node's, with TLS, and Node's timers for their timeouts. */
  readonly simulatedSockets: Sockets | null;
  /** Client ports that are already open. Default none. */
  readonly earlyPorts?: EarlyPorts | null;
  /** Returns the addresses of the host's network interfaces. */
  readonly interfaceAddresses: () => readonly string[];
  /** `cost` is bcrypt's. The server closes the result. */
  readonly openPasswords: (cost: number) => PasswordThread;
  readonly keyStore: KeyStore;
  readonly backupFiles: BackupFiles;
  /** The account of the volume that holds a path. */
  readonly volumeOf: (path: string) => Volume;
  /** Called only if Consul's API or DNS is enabled. */
  readonly loadConsul: () => Promise<typeof ConsulServer>;
  /** Called only if the settings have an archive. */
  readonly openArchive?: (settings: ServerSettings, log: Logger) => Promise<MemberArchive>;
  /** Whether metrics and the dashboard measure the process: CPU time, memory, event-loop delay, descriptors and free disk space. */
  readonly measuresProcess: boolean;
  /** Holds the registry's journal. */
  readonly disk: Disk;
  /** Starts the member on its transport, log and backend. The server owns the member from then on. */
  readonly startMember: (
    settings: ServerSettings,
    wiring: MemberWiring,
    recovery?: Recovery,
  ) => Promise<StartedMember>;
};
