/**
 * One process of the benchmark. It runs the same machine with `cluster.machine` or `startMember` of the built package.
 */

import type * as Quorate from "@quorate/quorate";
import { serveCalls } from "../remote-process.ts";
import { defineStock, fillStock, type Stock } from "./stock.ts";

/** Where a process runs, among three. */
export type Place = { readonly ports: readonly number[]; readonly port: number; readonly dataDir: string };

export type Calls = typeof calls;

const built = new URL("../../dist/index.js", import.meta.url).href;
const { defineMachine, join, startMember } = (await import(built)) as typeof Quorate;

const stock = defineStock(defineMachine);

let machine: Stock;
let isLeader: () => boolean;
let id = 0;

const calls = {
  async open(kind: string, { ports, port, dataDir }: Place): Promise<void> {
    const common = { name: `${port}`, dataDir, secret: "the secret of this benchmark" };
    const peers = Object.fromEntries(ports.map((each) => [each, `127.0.0.1:${each}`]));
    if (kind === "startMember") {
      const started = await startMember({ ...common, peers, machine: stock });
      [machine, isLeader] = [started, () => started.member.status().role === "leader"];
      return;
    }
    const founding = { peers: Object.values(peers), expect: 3, bootstrap: "auto" } as const;
    const cluster = await join({ ...common, ...founding, host: "127.0.0.1", port });
    [machine, isLeader] = [await cluster.machine("stock", stock), () => cluster.status().role === "leader"];
  },

  isLeader: (): boolean => isLeader(),

  fill: (records: number): Promise<void> => fillStock(machine, records),

  /** Resolves to the number of commands. Each caller awaits one before it proposes the next. */
  async load(records: number, callers: number, durationMs: number): Promise<number> {
    const endMs = performance.now() + durationMs;
    let commands = 0;
    const call = async (): Promise<void> => {
      for (; performance.now() < endMs; commands++) {
        id = (id + 7919) % records;
        await machine.propose("add", { id, count: 1 });
      }
    };
    await Promise.all(Array.from({ length: callers }, call));
    return commands;
  },

  /** The CPU time of all threads, once this process has applied every command. */
  async cpuUs(): Promise<number> {
    await machine.read(() => null);
    const { user, system } = process.cpuUsage();
    return user + system;
  },
};

serveCalls(calls);
