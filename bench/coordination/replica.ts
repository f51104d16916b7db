/**
 * The program of one replica in the benchmark. It loads the built package, and executes its parent's commands.
 */

import { createRequire } from "node:module";
import type { Client, Singleton } from "@quorate/client";
import type * as Quorate from "@quorate/quorate";
import { serveCalls } from "../remote-process.ts";
import { type Contender, measureLoad, quorateContender, redisContender } from "./loads.ts";
import { scheduleCommands } from "./schedule-load.ts";

/** What the replica coordinates through. */
export type Backend =
  | { readonly join: Quorate.JoinOptions }
  | { readonly endpoints: readonly string[] }
  | { readonly redisPorts: readonly number[]; readonly packagesDir: string };

export type Commands = typeof commands;

/** The system's monotonic clock, which all processes share. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const built = (name: string): string => new URL(`../../dist/${name}.js`, import.meta.url).href;

let client: Client;
let contender: Contender;
let singleton: Singleton | null = null;
let activated = Promise.withResolvers<number>();

const commands = {
  async open(backend: Backend): Promise<void> {
    if ("redisPorts" in backend) {
      contender = await redisContender(createRequire(`${backend.packagesDir}/`), backend.redisPorts);
      return;
    }
    const { join, connect } = (await import(built("index"))) as typeof Quorate;
    client = await ("join" in backend ? join(backend.join) : connect(backend));
    contender = await quorateContender(client, built("express-rate-limit"));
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

  load: (name: string, durationMs: number) => measureLoad(contender, name, durationMs),
};

serveCalls(commands);
