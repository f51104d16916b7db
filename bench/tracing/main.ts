/**
 * `npm run bench -- tracing`: CPU time of a write with tracing off, with a tracer that samples nothing, and with every write traced.
 * Three members in one process, on disks and links in memory and in virtual time, so that nothing is waited for.
 */

import { spawnSync } from "node:child_process";
import {
  AlwaysOffSampler,
  AlwaysOnSampler,
  BatchSpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { tracingWith } from "../../packages/daemon/src/tracing/tracing.ts";
import { percentilesOf } from "../percentiles.ts";

const modes = ["off", "sampled out", "all traced"] as const;
const rounds = 8;
const batch = 100;
const batches = 100;

const [mode] = process.argv.slice(2);
if (mode === undefined) compare();
else console.log(await measure(mode));

/** Alternates the modes, each in its own process, so that other load on the machine affects them equally. */
function compare(): void {
  const times = modes.map((): number[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [at, each] of modes.entries()) {
      const { stdout } = spawnSync(process.execPath, [import.meta.filename, each], { encoding: "utf8" });
      times[at]?.push(Number(stdout));
    }
  }
  const medians = times.map((all) => percentilesOf(all).p50);
  for (const [at, each] of modes.entries()) {
    const ratio = (medians[at] ?? 0) / (medians[0] ?? 1);
    console.log(
      `${each.padEnd(12)} ${(medians[at] ?? 0).toFixed(0).padStart(5)} µs a write  × ${ratio.toFixed(2)}`,
    );
  }
}

/** Microseconds of CPU time for one write, of all three members. */
async function measure(name: string): Promise<number> {
  const cluster = new VirtualCluster({ keepsEvents: false, settings: { messageEvents: false } });
  for (const host of name === "off" ? [] : cluster.hosts.values()) {
    const exporter = {
      export: (_spans: unknown, done: (result: { code: number }) => void) => done({ code: 0 }),
      shutdown: () => Promise.resolve(),
    };
    const provider = new TracerProvider({
      sampler: name === "sampled out" ? new AlwaysOffSampler() : new AlwaysOnSampler(),
      spanProcessors: [new BatchSpanProcessor({ exporter })],
    });
    host.settings = { ...host.settings, tracer: tracingWith(provider.getTracer("bench")).member };
  }
  cluster.startAll();
  await cluster.ready();
  const { running } = await cluster.leader();
  const command = new TextEncoder().encode("1");
  const write = async (count: number): Promise<void> => {
    for (let done = 0; done < count; done++)
      await cluster.run(Promise.all(Array.from({ length: batch }, () => running.propose(command))));
  };
  await write(batches / 4);
  const before = process.cpuUsage();
  await write(batches);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / (batches * batch);
}
