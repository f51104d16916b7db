/**
 * The program of one replica in the benchmark. It loads the built package or the peer, and executes its parent's commands.
 */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type * as Quorate from "@quorate/quorate";
import { serveCalls } from "../remote-process.ts";
import { type ForwardOptions, startForward } from "./redis-forward.ts";
import { type Message, nowMs, type System } from "./system.ts";

export type Backend = { readonly join: Quorate.JoinOptions } | ForwardOptions;
export type Commands = typeof commands;

const message: Message = { user: 12_345, text: "x".repeat(100) };
const loadBuild = () =>
  import(new URL("../../dist/index.js", import.meta.url).href) as Promise<typeof Quorate>;

let cluster: Awaited<ReturnType<typeof Quorate.join>>;
let system: System;
let isClosing = false;
let load = { callsPerSecond: 0, ended: Promise.resolve() };
/** `holds` has a key and a token for each hold that this process has seen. */
const tally = {
  calls: 0,
  errors: [] as string[],
  closedStreams: 0,
  holds: new Set<string>(),
  longestMs: new Map<string, number>(),
};
let pollers: { stop(): Promise<void>; open: number }[] = [];
let clients: Awaited<ReturnType<typeof Quorate.connect>>[] = [];

function declareRooms(settleMs: number): System {
  const rooms = cluster.shards(
    "rooms",
    () => {
      let count = 0;
      return {
        say: ({ text }: Message) => (count += text.length),
        async *follow(_: null, { signal }: { signal: AbortSignal }) {
          yield count;
          if (!signal.aborted) await once(signal, "abort");
        },
      };
    },
    { settleMs },
  );
  return {
    call: (key, input) => rooms.call(key, "say", input),
    follow: (key) => rooms.stream(key, "follow", () => null),
    holder: (key) => rooms.holder(key),
    close: () => cluster.close(),
  };
}

/** Calls random keys on a schedule that does not wait for results. */
async function runLoad(keys: readonly string[]): Promise<void> {
  const running = new Set<Promise<void>>();
  const call = async (key: string): Promise<void> => {
    const startMs = nowMs();
    await system.call(key, message).catch((error: unknown) => tally.errors.push(String(error)));
    tally.calls++;
    tally.longestMs.set(key, Math.max(tally.longestMs.get(key) ?? 0, nowMs() - startMs));
  };
  for (let [due, lastMs, ticks] = [0, nowMs(), 0]; load.callsPerSecond > 0; ticks++) {
    await sleep(10);
    due += ((nowMs() - lastMs) * load.callsPerSecond) / 1_000;
    for (lastMs = nowMs(); due >= 1; due--) {
      const one: Promise<void> = call(keys[Math.floor(Math.random() * keys.length)] ?? "").finally(() =>
        running.delete(one),
      );
      running.add(one);
    }
    if (ticks % 25 !== 0 && load.callsPerSecond > 0) continue;
    for (const key of keys) {
      const holder = system.holder(key);
      if (holder?.isLocal === true) tally.holds.add(`${key} ${holder.fencingToken}`);
    }
  }
  await Promise.all(running);
}

const commands = {
  /** Without `settleMs`, a replica of `join()` declares no shards. Resolves to the time at which the process could use its system. */
  async open(backend: Backend, settleMs: number | null): Promise<number> {
    if (!("join" in backend)) system = await startForward(backend);
    else {
      cluster = await (await loadBuild()).join(backend.join);
      if (settleMs !== null) system = declareRooms(settleMs);
    }
    return nowMs();
  },

  async isLeader(): Promise<boolean> {
    const { leader, header } = await cluster.maintenance.status();
    return leader === header?.memberId;
  },

  /** Calls each key until it responds. Resolves to the time at which the last one has. */
  async reach(keys: readonly string[]): Promise<number> {
    const reachOne = (key: string): Promise<unknown> =>
      system.call(key, message).catch(() => sleep(10).then(() => reachOne(key)));
    await Promise.all(keys.map(reachOne));
    return nowMs();
  },

  ownOf: (keys: readonly string[]): string[] => keys.filter((key) => system.holder(key)?.isLocal),

  /** Each key has one caller, which awaits each result. */
  async callEach(keys: readonly string[], times: number): Promise<void> {
    const callOne = async (key: string): Promise<void> => {
      for (let left = times; left > 0; left--) await system.call(key, message);
    };
    await Promise.all(keys.map(callOne));
  },

  follow(keys: readonly string[]): void {
    const read = async (items: AsyncIterable<unknown>): Promise<void> => {
      for await (const _ of items);
    };
    for (const key of keys) {
      const items = system.follow?.(key);
      if (items !== undefined)
        void Promise.allSettled([read(items)]).then(() => isClosing || tally.closedStreams++);
    }
  },

  setLoad(keys: readonly string[], callsPerSecond: number): void {
    if (load.callsPerSecond > 0) load.callsPerSecond = callsPerSecond;
    else (load = { ...load, callsPerSecond }).ended = runLoad(keys);
  },

  forgetPauses: (): void => tally.longestMs.clear(),

  async stopLoad() {
    load.callsPerSecond = 0;
    await load.ended;
    return { ...tally, holds: [...tally.holds], longestMs: [...tally.longestMs] };
  },

  close(): Promise<void> {
    isClosing = true;
    return system.close();
  },

  /** Makes this process stand for several. */
  async connect(endpoints: readonly string[], count: number): Promise<void> {
    const { connect } = await loadBuild();
    clients = await Promise.all(
      Array.from({ length: count }, (_, at) =>
        connect({ endpoints: [endpoints[at % endpoints.length] ?? ""] }),
      ),
    );
    await Promise.all(clients.map((client) => client.get("probe")));
  },

  /** Declares listed keys, whose objects do nothing, on this replica or on the first of its clients. */
  list(name: string, keyCount: number, clientCount: number | null): void {
    const keys = Array.from({ length: keyCount }, (_, at) => `tenant-${at}`);
    pollers = (clientCount === null ? [cluster] : clients.slice(0, clientCount)).map((client) => {
      const open = () => {
        poller.open++;
        return { [Symbol.dispose]: () => poller.open-- };
      };
      const shards = client.shards(name, open, { keys });
      const poller = { stop: () => shards.stop(), open: 0 };
      return poller;
    });
  },

  /** How many objects each declaration has. */
  listed: (): number[] => pollers.map(({ open }) => open),

  async unlist(count: number): Promise<void> {
    await Promise.all(pollers.splice(0, count).map((poller) => poller.stop()));
  },

  /** The application's heap and buffers, after a full collection. */
  liveMiB(): number {
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    collect();
    collect();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return (heapUsed + arrayBuffers) / 2 ** 20;
  },
};

serveCalls(commands);
