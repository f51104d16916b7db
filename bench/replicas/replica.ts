/**
 * One replica of the benchmark of a growing cluster.
 */

import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type * as Quorate from "@quorate/quorate";
import { type Place, serveCalls } from "../remote-process.ts";

export type Calls = typeof calls;

let cluster: Awaited<ReturnType<typeof Quorate.join>> | undefined;
let logLines = 0;

const calls = {
  async start(build: string, { ports, port, dataDir }: Place): Promise<void> {
    const { join } = (await import(pathToFileURL(resolve(build, "dist/index.js")).href)) as typeof Quorate;
    cluster = await join({
      ...{ name: `${port}`, host: "127.0.0.1", port, dataDir, secret: "the secret of this benchmark" },
      ...{ peers: ports.map((each) => `127.0.0.1:${each}`), expect: 3, bootstrap: "auto" },
      log: { write: () => void logLines++ },
    });
  },

  /** Totals since the start. The CPU time is that of all threads. */
  usage(): { readonly cpuMs: number; readonly logLines: number } {
    const { user, system } = process.cpuUsage();
    return { cpuMs: (user + system) / 1000, logLines };
  },

  /** The members that this replica hears, with itself. */
  countRunning: (): number =>
    cluster?.status().members.filter(({ state }) => state === "running").length ?? 0,

  /** Adds one to a shared counter, and returns the sum. */
  add: async (): Promise<number | undefined> => cluster?.counter("replicas").add(1),
};

serveCalls(calls);
