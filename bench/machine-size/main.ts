/**
 * For how long a large state of `cluster.machine` blocks the event loop: `npm run bench -- machine-size`.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { freePorts } from "@quorate/testkit";
import { readNumber } from "../command-line.ts";
import { RemoteProcess } from "../remote-process.ts";
import { formatNumber, startTable } from "../table.ts";
import type { Calls } from "./replica.ts";

const { values } = parseArgs({
  options: {
    build: { type: "string", default: join(import.meta.dirname, "../..") },
    mebibytes: { type: "string", default: "50" },
    "record-bytes": { type: "string", default: "100" },
  },
});
const recordBytes = readNumber("--record-bytes", values["record-bytes"], 36);
const records = Math.floor((readNumber("--mebibytes", values.mebibytes, 1) * 2 ** 20) / recordBytes);
const folder = mkdtempSync(join(tmpdir(), "quorate-machine-"));
const ports = await freePorts(3);
const replicas = ports.map(() => new RemoteProcess<Calls>(new URL("./replica.ts", import.meta.url)));
const [writer, , restarted] = replicas as [RemoteProcess<Calls>, RemoteProcess<Calls>, RemoteProcess<Calls>];
const print = startTable({ phase: 29, seconds: 7, "longest block, ms": 17, "CPU time, ms": 12 });

async function measure(phase: string, work: () => Promise<unknown>): Promise<void> {
  await Promise.all(replicas.map((one) => one.call("takeBlocks")));
  const startMs = performance.now();
  await work();
  const seconds = (performance.now() - startMs) / 1000;
  const blocks = await Promise.all(replicas.map((one) => one.call("takeBlocks")));
  const longest = (field: "wallMs" | "cpuMs"): string =>
    formatNumber(Math.max(...blocks.map((one) => one[field])));
  print([phase, formatNumber(seconds), longest("wallMs"), longest("cpuMs")]);
}

try {
  await Promise.all(
    replicas.map((one, at) =>
      one.call("start", values.build, { ports, port: ports[at] ?? 0, dataDir: join(folder, `${at}`) }),
    ),
  );
  await measure("growth", () => writer.call("grow", records, recordBytes));
  await measure("commands, and two checkpoints", () => writer.call("rewrite", records, recordBytes));
  await measure("opening", () => restarted.call("reopen"));
} finally {
  await Promise.all(replicas.map((replica) => replica.kill()));
  rmSync(folder, { recursive: true, force: true });
}
