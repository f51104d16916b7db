/**
 * The settings of a server. docs/reference/configuration.md lists the flag and the default of each.
 */

import type { ArchiveSettings } from "@quorate/archive";
import type { FormingSettings } from "@quorate/member";
import type { TlsSettings } from "@quorate/rpc";
import { defaultQuotaBytes } from "@quorate/store";
import type { StoreMemberSettings } from "@quorate/store-member";
import type { AuthSettings } from "./auth/auth-settings.ts";
import type { BackupSettings } from "./backups/backups.ts";
import type { ServerEncryption } from "./encryption/keyring.ts";

export type { TlsSettings };

/** One member of a new cluster, or of the one to join. */
export type InitialMember = { readonly name: string; readonly peerUrls: readonly string[] };

/** The settings that the server passes to its member unchanged. */
export type HandedSettings = Required<
  Pick<StoreMemberSettings, "leaseReads" | "autoCompaction" | "corruptCheckMs" | "initialCorruptCheck">
>;

/** Settings of a server's service registry. */
export type RegistryServerSettings = {
  /** Networks (CIDR) that health checks may reach, besides the address that registered the instance. Default none. */
  readonly checkNetworks: readonly string[];
};

/** All settings of one server. Times are in milliseconds and sizes in bytes. */
export type ServerSettings = HandedSettings &
  Omit<
    FormingSettings,
    "replica" | "awaitsInit" | "init" | "foundingWindow" | "foundsLocked" | "foundingRefusal"
  > & {
    /**
     * The number of founders and voters, from 1 to 9, as `bootstrapExpect`. With this setting alone, empty servers found a cluster
     * only when somebody runs `quorate init`. Default 0: this server only joins.
     */
    readonly expect?: number;
    /**
     * With `expect`: until this ISO time, such as `2027-01-09T12:00:00Z`, empty servers found a cluster without `quorate init`, even
     * if their volumes are only missing. A time that has passed, or is more than two days ahead at the start, has no effect. Default: none.
     */
    readonly bootstrapUntil?: string;
    readonly name: string;
    readonly dataDir: string;
    /** The directory of the write-ahead log; null puts it in the data directory. */
    readonly walDir: string | null;
    readonly clusterToken: string;
    /** The ID of the running cluster to join, in place of its token. Used at the first start with `join` or `clusterState: "existing"`. */
    readonly joinClusterId?: bigint;
    readonly initialCluster: readonly InitialMember[];
    readonly clusterState: "new" | "existing";
    /**
     * Names of the other nodes, in place of `initialCluster`: `HOST` or `HOST:PORT`, each resolving to all its A, AAAA
     * or SRV records. Wildcard addresses in the advertised URLs are then replaced with this machine's. Default: none.
     */
    readonly join?: readonly string[];
    /**
     * A random text of at least 16 characters that authenticates and encrypts peer links, in place of `peerTls`. Several, as an array or
     * one per line, are all accepted; see "Rotating secrets" in docs/security.md. Default: none.
     */
    readonly peerSecret?: string | readonly string[];
    /**
     * Lets a member with `join` listen beyond loopback without credentials. Beside `peerSecret`, links with and without the secret are
     * accepted, so that a running cluster can get one. It also lifts the requirements of `rootPassword`, and implies `anonymousClients`.
     * Default false.
     */
    readonly insecure?: boolean;
    /**
     * While authentication is off, lets anybody who reaches a client port read and change all data. Without this setting, a member that has
     * a `rootPassword`, or a client port beyond loopback without client certificates, rejects anonymous callers and is not ready. The peer
     * port is not affected. Default false.
     */
    readonly anonymousClients?: boolean;
    readonly listenPeerUrls: readonly string[];
    readonly advertisePeerUrls: readonly string[];
    readonly listenClientUrls: readonly string[];
    readonly advertiseClientUrls: readonly string[];
    /** Separate URLs for HTTP clients; the client URLs then serve only gRPC. Default none. */
    readonly listenClientHttpUrls?: readonly string[];
    /** Where only /metrics and the health checks are served, besides the client URLs. */
    readonly listenMetricsUrls: readonly string[];
    readonly heartbeatMs: number;
    /** Election timeouts are drawn from [min, max]. */
    readonly electionMinMs: number;
    readonly electionMaxMs: number;
    /**
     * Whether an idle cluster sends only two heartbeats a second, once all its members have this setting. A silent failure of an idle
     * cluster's member is then noticed about half a second later. Default false.
     */
    readonly restWhenIdle?: boolean;
    /** Entries between two log compactions, and entries kept after one. */
    readonly snapshotEntries: number;
    readonly catchUpEntries: number;
    /** 0: etcd's default of 2 GiB; negative: none. */
    readonly quotaBytes: number;
    /** The memory for requests, responses, watches, buffers and caches; see docs/limits.md. Default 0: half of the container's or machine's. */
    readonly memoryBudgetBytes?: number;
    readonly txnOpsMax: number;
    readonly requestBytesMax: number;
    readonly concurrentStreamsMax: number;
    /** A client that pings more often than this, or without an active call, is disconnected. */
    readonly keepaliveMinMs: number;
    /** The server pings a connection after this idle time, and closes it if no response arrives in time. 0 disables pings. */
    readonly keepaliveIntervalMs: number;
    readonly keepaliveTimeoutMs: number;
    readonly clientTls: TlsSettings | null;
    readonly peerTls: TlsSettings | null;
    readonly gateway: boolean;
    /** Whether `/dashboard` is served. Default true. */
    readonly dashboard?: boolean;
    /** Origins whose web pages may call. `*` allows every page. Default: none, so only the member's own pages may call. */
    readonly corsOrigins: readonly string[];
    /**
     * Host names that HTTP requests without credentials may use, besides addresses and the member's own names. `*` accepts all.
     * Default: none, and only browsers and requests on loopback are checked. With a list, all clients are.
     */
    readonly hostWhitelist: readonly string[];
    readonly watchProgressIntervalMs: number;
    /**
     * How often the leader records the remaining TTL of renewed leases whose TTL is longer than this. That of leases that nobody renews is
     * always recorded. Default 0: never.
     */
    readonly leaseCheckpointMs?: number;
    /** Revokes leases right at their deadlines, and adds no election timeout to them after an election. Default false, as in etcd. */
    readonly promptLeaseExpiry?: boolean;
    /** Time between two background scans of the data directory for damage; 0 disables them. Default 6 h. */
    readonly scrubIntervalMs?: number;
    /** Whether a server that finds damage on its disk fails, and repairs itself from its peers at its next start. Default true. */
    readonly autoRepair?: boolean;
    readonly strictReconfigCheck: boolean;
    readonly learnersMax: number;
    readonly forceNewCluster: boolean;
    /**
     * Revisions to skip when `forceNewCluster` takes effect; any number but 0 also compacts all history. By default the cluster continues
     * above both its revision and the time in microseconds, and keeps the history.
     */
    readonly forceNewClusterBumpRevision?: number;
    readonly metrics: "basic" | "extensive";
    readonly pprof: boolean;
    readonly auth: AuthSettings;
    /**
     * The password of the user root in a cluster that this server founds, of 1 to 72 bytes. That cluster has authentication enabled from its
     * first moment. An existing cluster is not changed until you run `quorate auth enable --user root`; see `anonymousClients`. With this
     * setting, a server founds no cluster without `peerSecret` or peer certificates, unless `insecure` is set. With null it also needs
     * `anonymousClients`. Default: a new cluster has authentication off, as in etcd.
     */
    readonly rootPassword?: string | null;
    readonly slowRequestMs: number;
    /** Regular backups of this member's state. Default null: none are made. */
    readonly backups?: BackupSettings | null;
    /** Continuous backup: `s3://BUCKET/PREFIX`, a directory, or that with further settings; see docs/archive.md. Default: none. */
    readonly archive?: string | ArchiveSettings | undefined;
    /** Default: health checks may connect only to the address that registered the instance. */
    readonly registry?: RegistryServerSettings;
    /** Default: no encryption keys, so the member cannot join a cluster that has encrypted values. */
    readonly encryption?: ServerEncryption;
  };

/** The settings that admission, the registry service and the maintenance service need. */
export type BaseSettings = Pick<
  ServerSettings,
  "auth" | "electionMaxMs" | "quotaBytes" | "corsOrigins" | "hostWhitelist" | "advertiseClientUrls"
> &
  Partial<
    Pick<
      ServerSettings,
      | "advertisePeerUrls"
      | "listenClientUrls"
      | "listenClientHttpUrls"
      | "clientTls"
      | "rootPassword"
      | "anonymousClients"
      | "insecure"
    >
  >;

/** The quota in bytes, as it is shown; negative: none. */
export function effectiveQuotaBytes({ quotaBytes }: Pick<ServerSettings, "quotaBytes">): number {
  return quotaBytes === 0 ? defaultQuotaBytes : quotaBytes;
}

/** How long a server waits for what a request needs: as etcd, five seconds and two election timeouts. */
export function requestTimeoutMs({ electionMaxMs }: Pick<ServerSettings, "electionMaxMs">): number {
  return 5000 + 2 * electionMaxMs;
}
