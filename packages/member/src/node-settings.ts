/**
 * The settings of every member on Node, and their names, which serve to detect misspelled ones.
 */

import type { TcpLimits, TlsOptions } from "@quorate/transport";
import type { MemberSettings } from "./assemble.ts";

/** Certificates of a member, for mutual TLS; files are read again when they change. See the transport's `TlsOptions`. */
export type TlsFiles = Omit<TlsOptions, "requireClientCert" | "pollMs">;

/** Settings of `startMember`. */
export type StartSettings<Result> = MemberSettings<Result> & {
  /** The directory of the log and snapshots; created if missing. */
  readonly dataDir: string;
  /**
   * `host:port` to listen on for peers. Default: this member's own address in `peers`, or `0.0.0.0:2380` if `join` has names. Port 0
   * takes any free port, which `member.addresses` reports; it needs a cluster of one, or names with ports in `join`.
   */
  readonly listen?: string;
  /**
   * Where peers reach this member, `host:port`. Default: its own addresses in `peers`, else `listen`. If `join` has names and `listen`
   * is a wildcard, the address through which this machine reaches them.
   */
  readonly advertise?: readonly string[];
  /**
   * The cluster's ID, where the data directory takes precedence over the token; see `readMemberIdentity`.
   * Default: derived from the token, and a directory of another cluster is rejected.
   */
  readonly clusterId?: bigint;
  /** Mutual TLS between members. Default: none. */
  readonly tls?: TlsFiles;
  /**
   * A random text of at least 16 characters that all members know. It authenticates and encrypts their links, in place of `tls`.
   * A member needs this, or `tls` with a `caFile`, unless all its addresses and peers are on loopback. Default: none.
   * Several, as an array or one per line, are all accepted; see "Rotating secrets" in docs/security.md.
   */
  readonly secret?: string | readonly string[];
  /**
   * Lets anybody who reaches the peer port act as a member. Beside `secret`, links with and without the secret are accepted, so that
   * a running cluster can get one; see "The cluster secret" in docs/security.md. Default false.
   */
  readonly insecure?: boolean;
  /** Limits of the peer links. */
  readonly linkLimits?: Partial<TcpLimits>;
  /** Size of a log segment in bytes, a multiple of 512. Default 64 MiB. */
  readonly segmentBytes?: number;
  /**
   * Whether the process exits with code 70 and a line on standard error when the member fails, for example on a write
   * error. Default true, because a broken process that keeps responding is worse than a dead one.
   */
  readonly exitOnFailure?: boolean;
  /**
   * Whether a member that finds damage on its disk fails, and repairs itself from its peers at its next start. Default true. Otherwise
   * it runs for as long as it does not need the damaged data, and then has to be replaced.
   */
  readonly autoRepair?: boolean;
  /**
   * Receives the member's log lines from the level `info` upwards. Pass `console`, a pino logger, or an object with `write(level,
   * message, fields)`. Default: warnings, errors and what a start waits for go to standard error.
   */
  readonly log?:
    | {
        write(
          level: "debug" | "info" | "warn" | "error",
          message: string,
          fields?: Readonly<Record<string, unknown>>,
        ): void;
      }
    | Readonly<Record<"info" | "warn" | "error", (...parts: never[]) => unknown>>
    | undefined;
  /** Taken from the state machine. @internal */
  readonly machineIdentity?: string | undefined;
};

/** The settings of `openNodeSeams`: everything but the state machine and the log. */
export type NodeSettings = Omit<StartSettings<unknown>, "stateMachine" | "log">;

/** Checked against `NodeSettings` where it is used. Unknown `limits` are an error of their own. */
export const nodeSettingNames = {
  name: true,
  id: true,
  token: true,
  peers: true,
  clientUrls: true,
  strictReconfig: true,
  join: true,
  bootstrapExpect: true,
  zone: true,
  leaderPriority: true,
  autopilot: {
    stableMs: true,
    deadVoterMs: true,
    deadStandbyMs: true,
    recoverAfterMs: true,
    startTimeoutMs: true,
  },
  replica: true,
  awaitsInit: true,
  init: true,
  foundingWindow: true,
  foundsLocked: true,
  foundingRefusal: true,
  secret: true,
  insecure: true,
  signal: true,
  startTimeoutMs: true,
  origin: true,
  profile: true,
  timing: { heartbeatMs: true, electionMinMs: true, electionMaxMs: true, adaptionMax: true },
  limits: true,
  leaseReads: true,
  restWhenIdle: true,
  tracer: true,
  onEvent: true,
  messageEvents: true,
  dataDir: true,
  listen: true,
  advertise: true,
  clusterId: true,
  tls: {
    certFile: true,
    keyFile: true,
    selfSigned: true,
    clientCertFile: true,
    clientKeyFile: true,
    caFile: true,
    crlFile: true,
    allowedNames: true,
    allowedCommonNames: true,
    allowedHosts: true,
  },
  linkLimits: true,
  segmentBytes: true,
  exitOnFailure: true,
  autoRepair: true,
  machineIdentity: true,
} as const;
