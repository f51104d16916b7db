/**
 * Measures the members' longest event-loop iterations:
 * `npm run bench -- event-loop [--short] [--keys N] [--only TEXT,TEXT] [--profile DIR]`.
 *
 * Runs three members as real processes with a million keys of 256 bytes (`--short`: 100,000) and a light write load,
 * and then one kind of heavy work after another. For each kind it prints each member's longest iteration in
 * milliseconds of wall-clock time and (in brackets) of the loop thread's CPU time, which excludes other processes on a
 * busy machine. It also prints whether the term rose, and the longest gap between two acknowledged writes.
 */

import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type Client, connect, op } from "@quorate/client";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { probeOption } from "./delay-probe.ts";
import { LightLoad } from "./light-load.ts";

const { values: options } = parseArgs({
  options: {
    keys: { type: "string" },
    short: { type: "boolean", default: false },
    only: { type: "string", default: "" },
    profile: { type: "string" },
  },
});
const keys = Number(options.keys ?? (options.short ? 100_000 : 1_000_000));
const value = new Uint8Array(256).fill(120);
const valueOf5MB = new Uint8Array(5 * 1024 * 1024).fill(121);
const valueOf20MB = new Uint8Array(20_000_000).fill(122);
const hour = 3_600_000;
const batchKeys = 100;
const batchesInFlight = 16;
/** The time allowed for work that follows the response: followers apply, and the state is flushed to disk. */
const afterMs = 700;
const joinTriesMax = 3000;

/** If `run` resolves with a text, that is printed at the end of the row. */
type Kind = { readonly name: string; run(): Promise<unknown> };

const probes = mkdtempSync(join(tmpdir(), "quorate-event-loop-"));
const profile = options.profile === undefined ? "" : ` --cpu-prof --cpu-prof-dir=${resolve(options.profile)}`;
const cluster = await startTestbed("quorate", {
  environment: { NODE_OPTIONS: probeOption + profile, QUORATE_DELAYS_DIRECTORY: probes },
  args: ["--max-request-bytes=33554432", "--quota-backend-bytes=17179869184"],
});
const endpoints = cluster.endpoints;
const names = cluster.machines.map(({ name }) => name);
const client: Client = await connect({ endpoints, requestTimeoutMs: hour });

/** Writes `count` keys under a prefix, with a lease or without. */
async function fill(prefix: string, count: number, lease = 0n): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < count) {
      const from = next;
      next += batchKeys;
      const puts = Array.from({ length: Math.min(batchKeys, count - from) }, (_, position) =>
        op.put(`${prefix}${String(from + position).padStart(9, "0")}`, value, { lease }),
      );
      await client
        .txn()
        .do(...puts)
        .commit();
    }
  };
  await Promise.all(Array.from({ length: batchesInFlight }, write));
}

async function askGateway(path: string, body: unknown): Promise<void> {
  const response = await fetch(`${endpoints[0]}${path}`, { method: "POST", body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path}: ${response.status} ${text.slice(0, 200)}`);
}

function base64(text: string): string {
  return Buffer.from(text).toString("base64");
}

/** Adds a fourth member, and resolves with its longest iteration when it has caught up. */
async function join4(): Promise<string> {
  const member = await cluster.addMachine("m4");
  const { clientUrl, peerUrl } = member;
  await client.cluster.add([peerUrl]);
  const { revision } = await client.range({ key: "any" });
  member.flags.set("initial-cluster", cluster.initialCluster).set("initial-cluster-state", "existing");
  const begunAtMs = Date.now();
  let readyMs: number | null = null;
  member.start();
  try {
    for (let tries = 0; tries < joinTriesMax; tries++) {
      await new Promise((done) => setTimeout(done, 200));
      if (member.lastExit !== null) throw new Error(`the new member exited with ${member.lastExit}`);
      const seen = await revisionOf(clientUrl);
      if (seen >= 0) readyMs ??= Date.now() - begunAtMs;
      if (seen < revision) continue;
      const { lateMs, usedMs } = longestIteration("m4", begunAtMs + (readyMs ?? 0), Date.now());
      return `m4 responds after ${readyMs} ms; its longest iteration from then on: ${lateMs.toFixed(0)} (${usedMs.toFixed(0)})`;
    }
    throw new Error("the new member did not catch up in time");
  } finally {
    const joined = (await client.cluster.members()).find(({ peerURLs }) => peerURLs.includes(peerUrl));
    if (joined !== undefined) await client.cluster.remove(joined.id);
    // A profile is written only on a graceful exit.
    await member.stop(profile === "" ? "kill" : "gracefully");
  }
}

/** A member's own revision; −1 while it does not respond. */
async function revisionOf(url: string): Promise<number> {
  try {
    const response = await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" });
    const status = (await response.json()) as { header?: { revision?: string } };
    return Number(status.header?.revision ?? -1);
  } catch {
    return -1;
  }
}

function compareSums(): Promise<unknown> {
  return Promise.all(endpoints.map((endpoint) => client.maintenance.hashKv(0, { endpoint })));
}

async function drain(stream: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of stream);
}

const leased = Math.min(100_000, keys / 2);
const doomed = keys * 0.3;
const [leader] = endpoints;
let lease = 0n;

const kinds: readonly Kind[] = [
  { name: "nothing but the light load", run: () => new Promise((done) => setTimeout(done, 2000)) },
  {
    name: `${keys} keys written`,
    run: async () => {
      await fill("all/", keys - doomed);
      await fill("doomed/", doomed);
    },
  },
  {
    name: "all counted, 5 times",
    run: async () => {
      for (let times = 0; times < 5; times++) await client.count({ prefix: "" });
    },
  },
  {
    name: "counted at an old revision",
    run: async () => {
      const { revision } = await client.range({ key: "any" });
      await client.count({ prefix: "" }, { revision: revision - 10 });
    },
  },
  { name: "first 10 of all read", run: () => client.range({ prefix: "" }, { limit: 10 }) },
  {
    name: "newest 10 of all read",
    run: () => client.range({ prefix: "" }, { limit: 10, sortBy: "modRevision", order: "descending" }),
  },
  {
    name: "last 10 by filter",
    run: () => client.range({ prefix: "" }, { limit: 10, minModRevision: 2, order: "descending" }),
  },
  { name: "all read as they were before", run: () => client.range({ prefix: "" }, { revision: 2 }) },
  {
    name: `${keys / 5} keys read at once`,
    run: () => client.range({ prefix: "" }, { limit: keys / 5 }),
  },
  {
    name: "the same in a transaction that writes",
    run: () =>
      client
        .txn()
        .do(op.put("any", "1"), op.range({ prefix: "all/" }, { limit: keys / 5 }))
        .commit(),
  },
  {
    name: "128 writes of 64 KiB in a transaction",
    run: () => {
      const some = new Uint8Array(64 * 1024).fill(122);
      return client
        .txn()
        .do(...Array.from({ length: 128 }, (_, at) => op.put(`large/${at}`, some)))
        .commit();
    },
  },
  {
    name: "5 MB written, 5 times",
    run: async () => {
      for (let times = 0; times < 5; times++) await client.put("huge", valueOf5MB);
    },
  },
  { name: "5 MB read", run: () => client.get("huge") },
  {
    name: "20 MB written, 5 times",
    run: async () => {
      for (let times = 0; times < 5; times++) await client.put("vast", valueOf20MB);
    },
  },
  {
    name: "8 MB of JSON taken (one value)",
    run: () =>
      askGateway("/v3/kv/put", {
        key: base64("json"),
        value: Buffer.alloc(6 * 1024 * 1024).toString("base64"),
      }),
  },
  {
    name: "8 MB of JSON taken (many fields)",
    run: () =>
      askGateway("/v3/kv/txn", {
        compare: Array.from({ length: 100_000 }, (_, at) => ({
          key: base64(`k${at}`),
          version: "0",
          target: "VERSION",
        })),
        success: [],
      }).catch((error: unknown) => {
        // The request is parsed, and then rejected for its number of operations.
        if (!String(error).includes("too many operations")) throw error;
      }),
  },
  {
    name: "8 MB of JSON given",
    run: () =>
      askGateway("/v3/kv/range", {
        key: base64("all/"),
        range_end: base64("all0"),
        limit: String(keys / 50),
      }),
  },
  {
    name: `${leased} keys put under a lease`,
    run: async () => {
      ({ id: lease } = await client.lease({ ttlSeconds: 3600 }));
      await fill("leased/", leased, lease);
    },
  },
  { name: "that lease revoked", run: () => client.revokeLease(lease) },
  { name: `${doomed} keys deleted by prefix`, run: () => client.delete({ prefix: "doomed/" }) },
  { name: "checksums right after that", run: compareSums },
  {
    name: "compaction",
    run: async () => {
      const { revision } = await client.range({ key: "any" });
      await client.compact(revision, { physical: true });
    },
  },
  { name: "checksums compared", run: compareSums },
  {
    name: "a snapshot saved",
    run: () => drain(client.maintenance.snapshot({ endpoint: leader, timeoutMs: hour })),
  },
  {
    name: "defragmented, one after the other",
    run: async () => {
      for (const endpoint of endpoints) await client.maintenance.defragment({ endpoint });
    },
  },
  { name: "a member joins", run: join4 },
];

type Iteration = { readonly lateMs: number; readonly usedMs: number };

/** A member's longest iterations among those that ended in a period. */
function longestIteration(name: string, fromMs: number, toMs: number): Iteration {
  const path = join(probes, `${name}.delays`);
  let [lateMs, usedMs] = [0, 0];
  for (const line of existsSync(path) ? readFileSync(path, "utf8").split("\n") : []) {
    const [atMs = 0, late = 0, used = 0] = line.split(" ").map(Number);
    if (atMs < fromMs || atMs > toMs) continue;
    lateMs = Math.max(lateMs, late);
    usedMs = Math.max(usedMs, Math.min(late, used));
  }
  return { lateMs, usedMs };
}

function row(cells: readonly string[]): void {
  const [name = "", ...rest] = cells;
  process.stdout.write(`${name.padEnd(42)}${rest.map((cell) => ` ${cell.padStart(12)}`).join("")}\n`);
}

async function termNow(): Promise<bigint> {
  const statuses = await client.maintenance.statuses();
  let latest = 0n;
  for (const { status } of statuses)
    if (status !== null && BigInt(status.raftTerm) > latest) latest = BigInt(status.raftTerm);
  return latest;
}

const load = new LightLoad(endpoints);
try {
  const wanted = options.only.split(",");
  const always = `${keys} keys written`;
  row(["longest iteration, ms (CPU time)", ...names, "term rose", "no write, ms", "took, ms"]);
  for (const kind of kinds) {
    if (kind.name !== always && !wanted.some((text) => kind.name.includes(text))) continue;
    const termBefore = await termNow();
    await load.report();
    const fromMs = Date.now();
    const told = await kind.run().catch((error: unknown) => `FAILED: ${String(error).slice(0, 200)}`);
    const tookMs = Date.now() - fromMs;
    await new Promise((done) => setTimeout(done, afterMs));
    const { longestPauseMs } = await load.report();
    const iterations = names.map((name) => longestIteration(name, fromMs, Date.now()));
    row([
      kind.name,
      ...iterations.map(({ lateMs, usedMs }) => `${lateMs.toFixed(0)} (${usedMs.toFixed(0)})`),
      (await termNow()) > termBefore ? "YES" : "no",
      longestPauseMs.toFixed(0),
      `${tookMs}${typeof told === "string" ? `  ${told}` : ""}`,
    ]);
  }
} finally {
  await load.stop();
  await client.close();
  if (options.profile !== undefined)
    await Promise.all(cluster.machines.map((member) => member.stop("gracefully")));
  await cluster.stop();
  rmSync(probes, { recursive: true, force: true });
}
