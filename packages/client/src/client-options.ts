/**
 * The options of a client: those of its calls, and those of its primitives.
 */

import {
  type CoordinationOptions,
  type CoordinationSettings,
  resolveCoordination,
} from "@quorate/coordination/coordination-options";
import {
  type ConnectionOptions,
  type Dial,
  resolveSettings,
  type Settings,
} from "@quorate/etcd-client/settings";
import { type OptionNames, warnOfUnknownOptions } from "@quorate/foundation/options";

/** Options of `connect`. */
export type ClientOptions = ConnectionOptions & {
  /**
   * Options that `singleton`, `schedule`, `semaphore`, `map`, `counter` and `rateLimit` share. `lock` and `campaign` ignore them.
   * Default: see its fields.
   */
  readonly coordination?: CoordinationOptions;
};

/** The names of {@link ClientOptions}, used to detect misspelled options. */
export const clientOptionNames: OptionNames<ClientOptions> = {
  endpoints: true,
  tls: { ca: true, certificate: true, key: true, serverName: true, isServerUnchecked: true },
  credentials: { username: true, password: true },
  dialTimeoutMs: true,
  requestTimeoutMs: true,
  keepaliveTimeMs: true,
  keepaliveTimeoutMs: true,
  watchRequiresLeader: true,
  watchBufferEventsMax: true,
  watchBufferBytesMax: true,
  coordination: { prefix: true, replica: true, ttlSeconds: true, keepRevisions: true, onRun: true },
  onEvent: true,
  clock: true,
  random: true,
  dial: true,
};

/** {@link ClientOptions} with defaults applied. */
export type ClientSettings = Settings & { readonly coordination: CoordinationSettings };

/** Fills in the defaults. Throws ClientError `invalid`. */
export function resolveClientSettings(options: ClientOptions, defaultDial: Dial): ClientSettings {
  warnOfUnknownOptions("the client", options, clientOptionNames);
  // A copy would lose the concealed credentials.
  return Object.assign(resolveSettings(options, defaultDial), {
    coordination: resolveCoordination(options.coordination ?? {}),
  });
}
