/**
 * One replica of the benchmark of saturated links.
 */

import { once } from "node:events";
import { join as joinPath } from "node:path";
import { setImmediate as nextIteration, setTimeout as sleep } from "node:timers/promises";
import { join } from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { type Place, serveCalls } from "../remote-process.ts";
import type { ThreadReport } from "./probed-thread.ts";

export type Calls = typeof calls;
export type Load = "none" | "local" | "remote";

const keys = Array.from({ length: 48 }, (_, at) => `key-${at}`);
const inFlight = 64;
const probes = new BroadcastChannel("probes");
let shards: Awaited<ReturnType<typeof declare>> | undefined;
let lostHolds = 0;

async function declare({ ports, port, dataDir }: Place, heartbeatMs: number) {
  process.env["TESTED_QUORATE_THREAD"] = joinPath(import.meta.dirname, "probed-thread.ts");
  const cluster = await join({
    ...{ name: `${port}`, host: "127.0.0.1", port, dataDir, secret: "the secret of this benchmark" },
    ...{ peers: ports.map((each) => `127.0.0.1:${each}`), expect: 3, bootstrap: "auto" },
    // A member with a timing of its own does not rest.
    server: { heartbeatMs },
    log: { write: () => undefined },
  });
  const open = ({ signal }: { readonly signal: AbortSignal }) => {
    signal.addEventListener("abort", () => lostHolds++);
    return { echo: (bytes: Uint8Array) => bytes };
  };
  return cluster.shards("echo", open, { keys, settleMs: 0 });
}

function keysOf(isLocal: boolean): string[] {
  return keys.filter((key) => shards?.holder(key)?.isLocal === isLocal);
}

async function readProbes(): Promise<ThreadReport> {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a channel has no origin
  probes.postMessage(null);
  const [{ data }] = (await once(probes, "message")) as [{ readonly data: ThreadReport }];
  return data;
}

const calls = {
  /** Resolves when the keys are balanced. */
  async start(place: Place, heartbeatMs: number): Promise<void> {
    shards = await declare(place, heartbeatMs);
    await until(
      () => keysOf(true).length === keys.length / 3 && keysOf(false).length === (2 * keys.length) / 3,
    );
  },

  /** Calls its own keys, or those of the other replicas, as fast as it can. */
  async run(load: Load, seconds: number, bytes: number) {
    const [targets, input] = [keysOf(load === "local"), new Uint8Array(bytes)];
    await readProbes();
    const [endMs, cpuBefore] = [performance.now() + 1000 * seconds, process.cpuUsage()];
    let [succeeded, failed] = [0, 0];
    lostHolds = 0;
    const keepCalling = async (key: string): Promise<void> => {
      while (performance.now() < endMs) {
        await shards?.call(key, "echo", input).then(
          () => succeeded++,
          () => failed++,
        );
        // Local calls alone would never let the lease be renewed.
        if (load === "local") await nextIteration();
      }
    };
    const callers = Array.from({ length: load === "none" ? 0 : inFlight }, (_, at) =>
      keepCalling(targets[at % targets.length] ?? ""),
    );
    await Promise.all([sleep(1000 * seconds), ...callers]);
    const { user, system } = process.cpuUsage(cpuBefore);
    return { ...(await readProbes()), succeeded, failed, lostHolds, cpuUs: user + system };
  },
};

serveCalls(calls);
