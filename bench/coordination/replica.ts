/**
 * The program of one replica in the benchmark. It loads the built package, and executes its parent's commands.
 */

import { createRequire } from "node:module";
import { resolve as resolvePath } from "node:path";
import { pathToFileURL } from "node:url";
import type { Client, Singleton } from "@quorate/client";
import type * as Quorate from "@quorate/quorate";
import { type Features, quorateFeatures, redisFeatures } from "../features/systems.ts";
import { trialCommands } from "../features/trial.ts";
import { serveCalls } from "../remote-process.ts";
import { type Contender, measureLoad, quorateContender, redisContender } from "./loads.ts";
import { scheduleCommands } from "./schedule-load.ts";

/** What the replica coordinates through. `checkout` holds the build, and is this repository by default. */
export type Backend =
  | { readonly join: Quorate.JoinOptions; readonly checkout?: string }
  | { readonly endpoints: readonly string[] }
  | { readonly redisPorts: readonly number[]; readonly packagesDir: string };

export type Commands = typeof commands;

/** The system's monotonic clock, which all processes share. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

/** 0.6.0 rejects the option `bootstrap`, unless it is inherited. */
function portable({ bootstrap, ...others }: Quorate.JoinOptions): Quorate.JoinOptions {
  return Object.assign(Object.create({ bootstrap }) as object, others);
}

let client: Client;
let contender: Contender;
let features: Features;
let singleton: Singleton | null = null;
let activated = Promise.withResolvers<number>();

const commands = {
  async open(backend: Backend): Promise<void> {
    if ("redisPorts" in backend) {
      const load = createRequire(`${backend.packagesDir}/`);
      const redis = await redisContender(load, backend.redisPorts);
      [contender, features] = [redis, redisFeatures(load, redis)];
      return;
    }
    const checkout =
      ("join" in backend ? backend.checkout : null) ?? resolvePath(import.meta.dirname, "../..");
    const built = (name: string): string => pathToFileURL(`${checkout}/dist/${name}.js`).href;
    const root = (await import(built("index"))) as typeof Quorate;
    client = await ("join" in backend ? root.join(portable(backend.join)) : root.connect(backend));
    contender = await quorateContender(client, built("express-rate-limit"));
    features = quorateFeatures({ client, root, built }, contender);
  },

  /** Rejects while there is no quorum. */
  async isLeader(): Promise<boolean> {
    await client.get("probe");
    const { leader, header } = await client.maintenance.status();
    return leader === header?.memberId;
  },

  /** Resolves when the singleton has `queueLength` candidates. */
  async campaign(name: string, ttlSeconds: number, queueLength: number): Promise<void> {
    activated = Promise.withResolvers<number>();
    const { resolve } = activated;
    singleton = client.singleton(name, () => resolve(nowMs()), { ttlSeconds, onError: () => undefined });
    while ((await client.count({ prefix: `${client.coordination.prefix}singleton/${name}/` })) < queueLength);
  },

  /** Resolves to the time at which the singleton's task started here. */
  activeAtMs: (): Promise<number> => activated.promise,

  resign: async (): Promise<void> => singleton?.stop(),

  /** Resolves to the time of the call. */
  async close(): Promise<number> {
    const startMs = nowMs();
    await client.close();
    return startMs;
  },

  ...scheduleCommands(() => client),

  ...trialCommands(() => features),

  load: (name: string, durationMs: number) => measureLoad(contender, name, durationMs),
};

serveCalls(commands);
