/**
 * What a registry is told when it is opened.
 */

import { homedir, hostname } from "node:os";
import { join } from "node:path";
import {
  type Client,
  type ClientEvent,
  type ClientOptions,
  type Clock,
  clientOptionNames,
  createClient,
  type Random,
  systemClock,
} from "@quorate/client";
import { warnOfUnknownOptions } from "@quorate/options";

/** `ap`: always available, in every partition. `cp`: consistent, and without a quorum nothing changes. */
export type NamespaceMode = "ap" | "cp";

/** Something that happened behind the caller's back; for logs and metrics. */
export type DiscoveryEvent =
  | ClientEvent
  | { readonly type: "registered"; readonly id: string; readonly fence: number }
  | { readonly type: "registration-lost"; readonly id: string; readonly error: Error }
  /** It is tried again, for ever; told once for each reason. */
  | { readonly type: "registration-refused"; readonly id: string; readonly error: Error }
  /** `unconfirmed`: who may still send calls to it. */
  | { readonly type: "drained"; readonly id: string; readonly unconfirmed: readonly string[] }
  /** An empty list was not believed. */
  | { readonly type: "list-kept"; readonly service: string; readonly member: string }
  /** No member answers: the list is the one that was kept on disk. */
  | { readonly type: "list-from-disk"; readonly service: string; readonly ageMs: number }
  | { readonly type: "list-not-kept"; readonly file: string; readonly error: Error }
  /** An instance gets no calls for a while, since they failed there. */
  | { readonly type: "instance-ejected"; readonly service: string; readonly id: string }
  | { readonly type: "instance-restored"; readonly service: string; readonly id: string };

/** Options of {@link openRegistry}; those of the client of the same name have their meaning there. */
export type RegistryOptions = Omit<ClientOptions, "onEvent"> & {
  /** Default `default`. */
  readonly namespace?: string;
  /**
   * What the program relies on: a namespace of the other mode is refused. Default: whichever it has. An etcd has `cp` only, which
   * must be said.
   */
  readonly mode?: NamespaceMode;
  /** Where this process runs: instances of the same zone come first. Default: unknown. */
  readonly zone?: string;
  /** For people: who this is, when a drain waits for it. Default: the host's name and the number of the process. */
  readonly name?: string;
  /**
   * Where lists of instances are kept for the time without any member; null: nowhere. Default: `$CACHE_DIRECTORY` (as systemd sets
   * it), or `quorate` below `$XDG_CACHE_HOME` or `~/.cache`.
   */
  readonly cacheDir?: string | null;
  /** Hears what happens in the background. What it throws is lost. */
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
  readonly random: Random;
  readonly emit: (event: DiscoveryEvent) => void;
  /** Has somebody hear all events; returns how to end that. */
  readonly hear: (listener: (event: DiscoveryEvent) => void) => () => void;
};

/** Node's timers take no more, and fire at once beyond it. */
export const timerMsMax = 2 ** 31 - 1;

/** A connection to a member takes no longer where members can be reached. */
const dialTimeoutMs = 1_000;
const requestTimeoutMs = 5_000;
/**
 * A member that is gone without a word is noticed within these together. Servers send away who pings sooner than after 5 s, and a
 * timer may ring a millisecond early.
 */
const keepaliveTimeMs = 5_500;
const keepaliveTimeoutMs = 2_000;

/** Makes the client, and fills in the defaults. Throws ClientError `invalid`. */
export function makeContext(options: RegistryOptions): Context {
  const ownNames = { namespace: true, mode: true, zone: true, name: true, cacheDir: true } as const;
  warnOfUnknownOptions<RegistryOptions>("openRegistry", options, { ...clientOptionNames, ...ownNames });
  const { namespace = "default", mode = null, zone = "", name = `${hostname()}/${process.pid}` } = options;
  const { cacheDir = cacheDirDefault(), clock = systemClock, random = Math.random, onEvent } = options;
  const listeners = new Set<(event: DiscoveryEvent) => void>();
  const emit = (event: DiscoveryEvent): void => {
    for (const listener of listeners) listener(event);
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
  return { client, namespace, mode, zone, name, cacheDir, clock, random, emit, hear };
}

function cacheDirDefault(): string {
  const { CACHE_DIRECTORY: given = "", XDG_CACHE_HOME: home = "" } = process.env;
  // systemd names several, with colons between.
  return given.split(":")[0] || join(home || join(homedir(), ".cache"), "quorate");
}
