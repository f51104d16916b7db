/**
 * The options of a registry, and the context built from them.
 */

import { homedir, hostname } from "node:os";
import { join } from "node:path";
import {
  type Client,
  ClientError,
  type ClientEvent,
  type ClientOptions,
  clientOptionNames,
  createClient,
  type Random,
  toClock,
} from "@quorate/client";
import { emitWarning } from "@quorate/etcd-client/warning";
import { type Clock, describeMiswrittenOption } from "@quorate/foundation";
import { warnOfUnknownOptions } from "@quorate/foundation/options";

/** `ap`: available on every side of a partition. `cp`: consistent; changes need a quorum. */
export type NamespaceMode = "ap" | "cp";

/** A background event, for logs and metrics. */
export type DiscoveryEvent =
  | ClientEvent
  | { readonly type: "registered"; readonly id: string; readonly fence: number }
  | { readonly type: "registration-lost"; readonly id: string; readonly error: Error }
  /** The registration is retried indefinitely. Emitted once per reason. */
  | { readonly type: "registration-refused"; readonly id: string; readonly error: Error }
  /** `unconfirmed`: the clients that may still send calls to the instance. */
  | { readonly type: "drained"; readonly id: string; readonly unconfirmed: readonly string[] }
  /** The holder of a role has waited 5 s for these callbacks, and keeps the role until they end. Without `onEvent`, it is a warning. */
  | { readonly type: "role-waiting"; readonly id: string; readonly waitsFor: readonly string[] }
  /** An empty list was not trusted, and the previous list was kept. */
  | { readonly type: "list-kept"; readonly service: string; readonly member: string }
  /** No member responds, so the list comes from the disk cache. */
  | { readonly type: "list-from-disk"; readonly service: string; readonly ageMs: number }
  | { readonly type: "list-not-kept"; readonly file: string; readonly error: Error }
  /** An instance is ejected from load balancing for a while because calls to it failed. */
  | { readonly type: "instance-ejected"; readonly service: string; readonly id: string }
  | { readonly type: "instance-restored"; readonly service: string; readonly id: string };

/** Options of {@link openRegistry}. Options shared with the client mean the same as there. */
export type RegistryOptions = Omit<ClientOptions, "onEvent"> & {
  /** Default `default`. */
  readonly namespace?: string;
  /**
   * The mode that the program relies on; a namespace of the other mode is rejected. Default: either. etcd supports only
   * `cp`, which must be set explicitly.
   */
  readonly mode?: NamespaceMode;
  /** The zone of this process. Instances in the same zone are preferred. Default: unknown. */
  readonly zone?: string;
  /** Identifies this client to operators when a drain waits for it. Default: the host name and process ID. */
  readonly name?: string;
  /**
   * The directory that caches instance lists for times when no member is reachable; null disables the cache. Default:
   * `$CACHE_DIRECTORY` (as systemd sets it), or `quorate` below `$XDG_CACHE_HOME` or `~/.cache`.
   */
  readonly cacheDir?: string | null;
  /** For the simulator: the time since 1970, in milliseconds, that records on etcd show. @internal */
  readonly wallNow?: () => number;
  /** Receives background events. Errors that it throws are ignored. */
  readonly onEvent?: (event: DiscoveryEvent) => void;
};

/** What all parts of one registry share. */
export type Context = {
  readonly client: Client;
  readonly namespace: string;
  readonly mode: NamespaceMode | null;
  readonly zone: string;
  readonly name: string;
  readonly cacheDir: string | null;
  readonly clock: Clock;
  readonly wallNow: () => number;
  readonly random: Random;
  readonly emit: (event: DiscoveryEvent) => void;
  /** Subscribes to all events. Returns a function that unsubscribes. */
  readonly hear: (listener: (event: DiscoveryEvent) => void) => () => void;
};

/** A connection to a member takes no longer where members can be reached. */
const dialTimeoutMs = 1_000;
const requestTimeoutMs = 5_000;
/**
 * An unresponsive member is detected within the sum of these two. Servers disconnect clients that ping more often than
 * every 5 s, and a timer may fire a millisecond early.
 */
const keepaliveTimeMs = 5_500;
const keepaliveTimeoutMs = 2_000;

/** Makes the client, and fills in the defaults. Throws ClientError `invalid`. */
export function makeContext(options: RegistryOptions): Context {
  const ownNames = {
    namespace: true,
    mode: true,
    zone: true,
    name: true,
    cacheDir: true,
    wallNow: true,
  } as const;
  warnOfUnknownOptions<RegistryOptions>("openRegistry", options, { ...clientOptionNames, ...ownNames });
  const miswritten = describeMiswrittenOption(options);
  if (miswritten !== null) throw new ClientError("invalid", miswritten);
  const { namespace = "default", mode = null, zone = "", name = `${hostname()}/${process.pid}` } = options;
  const { cacheDir = cacheDirDefault(), random = Math.random, onEvent } = options;
  const clock = toClock(options.clock);
  const { wallNow = Date.now } = options;
  const listeners = new Set<(event: DiscoveryEvent) => void>();
  const emit = (event: DiscoveryEvent): void => {
    for (const listener of listeners) listener(event);
    if (event.type === "role-waiting" && onEvent === undefined) {
      const text = `${event.id} keeps its role until its work has ended, and waits for ${event.waitsFor.join(" and ")}`;
      emitWarning(text, { code: "QUORATE_ROLE_WAITING" });
    }
    try {
      onEvent?.(event);
    } catch {
      // A listener's trouble is not the registry's.
    }
  };
  const hear = (listener: (event: DiscoveryEvent) => void): (() => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };
  const times = { dialTimeoutMs, requestTimeoutMs, keepaliveTimeMs, keepaliveTimeoutMs };
  const forClient = Object.fromEntries(Object.entries(options).filter(([key]) => key in clientOptionNames));
  const client = createClient({ ...times, clock, ...forClient, endpoints: options.endpoints, onEvent: emit });
  return { client, namespace, mode, zone, name, cacheDir, clock, wallNow, random, emit, hear };
}

function cacheDirDefault(): string {
  const { CACHE_DIRECTORY: given = "", XDG_CACHE_HOME: home = "" } = process.env;
  // systemd names several, with colons between.
  return given.split(":")[0] || join(home || join(homedir(), ".cache"), "quorate");
}
