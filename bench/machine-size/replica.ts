/**
 * One replica of the benchmark of a large state. A timer measures the longest time between two iterations of its event loop.
 */

import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type * as Quorate from "@quorate/quorate";
import { type Place, serveCalls } from "../remote-process.ts";

export type Calls = typeof calls;

type Span = { readonly from: number; readonly to: number; readonly bytes: number };

/** The encoding of a record without its name. */
const overheadBytes = 24;
const recordsPerCommand = 500;

const define = ({ defineMachine }: typeof Quorate) =>
  defineMachine({
    initial: { items: new Map<number, { name: string; count: number }>() },
    commands: {
      put({ items }, { from, to, bytes }: Span) {
        for (let id = from; id < to; id++)
          items.set(id, { name: `${id}`.padEnd(bytes - overheadBytes), count: 0 });
      },
    },
  });

let cluster: Awaited<ReturnType<typeof Quorate.join>>;
let open: () => Promise<typeof machine>;
let machine: Quorate.SharedMachine<object, ReturnType<typeof define>["commands"]>;

function now(): { readonly wallMs: number; readonly cpuMs: number } {
  const { user, system } = process.threadCpuUsage();
  return { wallMs: performance.now(), cpuMs: (user + system) / 1000 };
}

let [last, longest] = [now(), { wallMs: 0, cpuMs: 0 }];
setInterval(() => {
  const next = now();
  longest = {
    wallMs: Math.max(longest.wallMs, next.wallMs - last.wallMs),
    cpuMs: Math.max(longest.cpuMs, next.cpuMs - last.cpuMs),
  };
  last = next;
}, 1);

const put = (from: number, records: number, bytes: number): Promise<unknown> =>
  machine.propose(
    "put",
    { from, to: Math.min(records, from + recordsPerCommand), bytes },
    { timeoutMs: 120_000 },
  );

const calls = {
  async start(build: string, { ports, port, dataDir }: Place): Promise<void> {
    const quorate = (await import(pathToFileURL(resolve(build, "dist/index.js")).href)) as typeof Quorate;
    const peers = ports.map((each) => `127.0.0.1:${each}`);
    const place = {
      name: `${port}`,
      host: "127.0.0.1",
      port,
      dataDir,
      secret: "the secret of this benchmark",
    };
    cluster = await quorate.join({ ...place, peers, expect: 3, bootstrap: "auto" });
    open = () => cluster.machine("stock", define(quorate)) as ReturnType<typeof open>;
    machine = await open();
  },

  async grow(records: number, bytes: number): Promise<void> {
    for (let from = 0; from < records; from += recordsPerCommand) await put(from, records, bytes);
  },

  /** Replaces records until the head has named two further checkpoints. */
  async rewrite(records: number, bytes: number): Promise<void> {
    const checkpoints = new Set<string>();
    for (let from = 0; checkpoints.size < 3; from = (from + recordsPerCommand) % records) {
      await put(from, records, bytes);
      const head = (await cluster.get("/quorate/machine/stock/head"))?.json() as {
        checkpoint: { id: string };
      };
      checkpoints.add(head.checkpoint.id);
    }
  },

  async reopen(): Promise<void> {
    await machine.close();
    machine = await open();
  },

  /** The longest blocks since the last call. */
  takeBlocks(): typeof longest {
    const taken = longest;
    longest = { wallMs: 0, cpuMs: 0 };
    return taken;
  },
};

serveCalls(calls);
