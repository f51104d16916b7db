/**
 * Whether the members' memory stays level under a mixed load with automatic compaction.
 *
 *     --minutes N   how long (default 60); the first ten are for warming up and are not judged
 *     --rate N      operations a second (default 300)
 *     --bytes N     the largest value (default 16384); most are much smaller
 *     --members N   default 3
 *     --slope N     growth that is still level, in MiB a minute (default 0.25)
 *
 * Once a minute it prints for each member what its resident memory consists of. Pages of the mapped database file are counted
 * apart: the system takes them back when somebody needs the room. The verdict is about the peaks of the rest; the exit code is 1
 * when they grow.
 */

import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { type Client, ClientError, compare, connect, op } from "@quorate/client";
import { type ProcessMachine, startTestbed } from "@quorate/testkit/fixtures/processes";

const warmUpMinutes = 10;
const minuteMs = 60_000;
const portionsPerSecond = 20;
const keyCount = 20_000;
const leaseSeconds = 30;
const watchCount = 20;
const inFlightMax = 500;
const mebibyte = 2 ** 20;

/** Resident and used memory by kind, in MiB. */
type Memory = {
  /** The JavaScript heap, and what the threads allocated for themselves. */
  readonly script: number;
  /** The C library's heap: JavaScript's buffers, and what the runtime and LMDB allocated. */
  readonly native: number;
  readonly program: number;
  readonly database: number;
  readonly usedHeap: number;
  readonly usedBuffers: number;
};

type Mapped = "script" | "native" | "program" | "database";

/** Resident MiB of a process, by kind of mapping. */
function mappings(pid: number): Record<Mapped, number> {
  const sums = { script: 0, native: 0, program: 0, database: 0 };
  let kind: Mapped = "script";
  for (const line of readFileSync(`/proc/${pid}/smaps`, "utf8").split("\n")) {
    const head = /^[0-9a-f]+-[0-9a-f]+ \S+ \S+ \S+ \d+\s*(.*)$/.exec(line);
    if (head !== null) kind = kindOf(head[1] ?? "");
    const resident = /^Rss:\s+(\d+) kB/.exec(line);
    if (resident !== null) sums[kind] += Number(resident[1]) / 1024;
  }
  return sums;
}

function kindOf(name: string): Mapped {
  if (name.includes("data.mdb")) return "database";
  if (name === "[heap]") return "native";
  return name.startsWith("/") ? "program" : "script";
}

async function memoryOf(member: ProcessMachine): Promise<Memory> {
  const { pid } = member;
  if (pid === null) throw new Error(`${member.name} has ended:\n${member.output}`);
  const response = await fetch(`${member.clientUrl}/debug/vars`);
  const { memory } = (await response.json()) as { memory: NodeJS.MemoryUsage };
  return {
    ...mappings(pid),
    usedHeap: memory.heapUsed / mebibyte,
    usedBuffers: memory.external / mebibyte,
  };
}

/** The memory that must stay level: everything except the mapped database. */
function ownMemory({ script, native, program }: Memory): number {
  return script + native + program;
}

/**
 * How much the peak rises from the first half of the values to the second, per step. V8 releases and reallocates tens
 * of MiB at a time, which would distort a linear fit.
 */
function growthOf(values: readonly number[]): number {
  const half = Math.floor(values.length / 2);
  return (Math.max(...values.slice(half)) - Math.max(...values.slice(0, half))) / half;
}

/** Runs one operation of the mixed load, selected by `draw`. */
async function operate(client: Client, draw: number): Promise<void> {
  const key = `soak/${Math.floor(Math.random() * keyCount)}`;
  const value = new Uint8Array(Math.floor(Math.random() ** 4 * valueBytesMax)).fill(draw * 255);
  if (draw < 0.35) await client.put(key, value);
  else if (draw < 0.65) await client.get(key);
  else if (draw < 0.75) await client.range({ prefix: key }, { limit: 50 });
  else if (draw < 0.8) await client.count({ prefix: "soak/1" });
  else if (draw < 0.87) await client.delete(key);
  else if (draw < 0.97) {
    await client
      .txn()
      .if(compare.version(key).equals(0))
      .do(op.put(key, value))
      .else(op.get(key), op.delete(`${key}/none`))
      .commit();
  } else {
    const lease = await client.lease({ ttlSeconds: leaseSeconds });
    await client.put(`leased/${lease.id}`, value, { lease: lease.id });
    await lease.revoke();
  }
}

/** Keeps some watches open, and replaces one of them a second. */
async function watchOn(client: Client, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const watch = client.watch({ prefix: `soak/${Math.floor(Math.random() * 100)}` });
    const timer = setTimeout(() => watch.close(), watchCount * 1000);
    try {
      for await (const _ of watch) if (signal.aborted) break;
    } finally {
      clearTimeout(timer);
    }
  }
}

const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "60" },
    rate: { type: "string", default: "300" },
    bytes: { type: "string", default: "16384" },
    members: { type: "string", default: "3" },
    slope: { type: "string", default: "0.25" },
  },
});
const minutes = Number(values.minutes);
const rate = Number(values.rate);
const valueBytesMax = Number(values.bytes);
const slopeMax = Number(values.slope);

const cluster = await startTestbed("quorate", {
  members: Number(values.members),
  args: ["--auto-compaction-mode", "periodic", "--auto-compaction-retention", "1m"],
});
const stopping = new AbortController();
let done = 0;
const failures = new Map<string, number>();
const noteFailure = (error: unknown): void => {
  const kind = error instanceof ClientError ? error.code : String(error);
  failures.set(kind, (failures.get(kind) ?? 0) + 1);
};
let inFlight = 0;
try {
  const clients = await Promise.all(
    cluster.machines.map(({ clientUrl }) => connect({ endpoints: [clientUrl], requestTimeoutMs: 30_000 })),
  );
  const clientAt = (at: number): Client => clients[at % clients.length] as Client;
  const watches = Array.from({ length: watchCount }, (_, at) => watchOn(clientAt(at), stopping.signal));
  for (const watch of watches) watch.catch(noteFailure);
  const load = setInterval(() => {
    for (let count = 0; count < rate / portionsPerSecond && inFlight < inFlightMax; count++) {
      inFlight++;
      operate(clientAt(done + inFlight), Math.random())
        .then(() => done++, noteFailure)
        .finally(() => inFlight--);
    }
  }, 1000 / portionsPerSecond);
  process.stdout.write(
    "MiB             resident = script + native + program + database   used: heap  buffers\n",
  );
  const history = new Map<string, number[]>(cluster.machines.map(({ name }) => [name, []]));
  const begunAtMs = performance.now();
  for (let minute = 1; minute <= minutes; minute++) {
    const waitMs = begunAtMs + minute * minuteMs - performance.now();
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, waitMs)));
    for (const member of cluster.machines) {
      const memory = await memoryOf(member);
      history.get(member.name)?.push(ownMemory(memory));
      const { script, native, program, database, usedHeap, usedBuffers } = memory;
      const parts = [ownMemory(memory) + database, script, native, program, database, usedHeap, usedBuffers];
      const row = parts.map((part) => part.toFixed(1).padStart(10));
      process.stdout.write(`${String(minute).padStart(6)}  ${member.name.padStart(6)}${row.join("")}\n`);
    }
    const failed = [...failures].map(([kind, count]) => `, ${count} failed: ${kind}`).join("");
    process.stdout.write(`${" ".repeat(8)}${done} operations done${failed}\n`);
  }
  clearInterval(load);
  stopping.abort();
  let isLevel = true;
  for (const [name, all] of history) {
    const judged = all.slice(warmUpMinutes);
    if (judged.length < 2) {
      process.stdout.write(`${name}: no verdict before minute ${warmUpMinutes + 2}\n`);
      continue;
    }
    const slope = growthOf(judged);
    if (slope > slopeMax) isLevel = false;
    const verdict = slope > slopeMax ? "GROWS" : "level";
    process.stdout.write(
      `${name}: ${verdict}, ${slope.toFixed(3)} MiB a minute between the peaks after the first ${warmUpMinutes}, without the mapped database\n`,
    );
  }
  if (!isLevel) process.exitCode = 1;
  await Promise.all(clients.map((client) => client.close()));
} finally {
  await cluster.stop();
}
