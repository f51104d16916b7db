/**
 * One replica: the program of the deployment guide, with work in place of its server. It reports all its work to the ledger.
 * The input line `throw` crashes it, and `audit` makes it report the keys of the map.
 */

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type * as quorate from "@quorate/quorate";
import {
  type Bug,
  beatEveryMs,
  type HoldKind,
  nowMs,
  type ReplicaEntry,
  record,
  slotEveryMs,
} from "./ledger.ts";

export type ApplicationSettings = {
  readonly id: number;
  /** The URL of the build under test. */
  readonly entry: string;
  readonly bug: Bug | null;
  readonly options: quorate.JoinOptions;
  readonly isVerbose: boolean;
};

type Grant = { readonly signal: AbortSignal; readonly fencingToken: number; throwIfLost(): void };

const { id, entry, bug, options, isVerbose } = JSON.parse(process.argv[2] ?? "") as ApplicationSettings;
const stopping = new AbortController();

function report(event: ReplicaEntry, atMs?: number): void {
  record({ id, ...event }, atMs);
}

function reportStatus({ state, role, failureTolerance }: quorate.ClusterStatus): void {
  report({ what: "status", role, isHealthy: state === "healthy" && failureTolerance > 0 });
}

function reportError(error: unknown): void {
  if (!stopping.signal.aborted) report({ what: "error", message: String(error) });
}

function crash(): never {
  report({ what: "bug" });
  throw new Error("a bug of the application");
}

/** Reports the hold until `forMs` have passed or the hold is lost. */
async function hold(kind: HoldKind, grant: Grant, forMs: number): Promise<void> {
  const token = grant.fencingToken;
  const confirm = (what: "enter" | "beat" | "leave"): boolean => {
    // The time is read before the check, so that a pause between the two cannot produce a false claim.
    const atMs = nowMs();
    try {
      grant.throwIfLost();
    } catch {
      return false;
    }
    report({ what, kind, token }, atMs);
    return what !== "leave";
  };
  if (!confirm("enter")) return;
  const reportAbort = (): void => report({ what: "abort", kind, token });
  grant.signal.addEventListener("abort", reportAbort);
  const endMs = nowMs() + forMs;
  do await sleep(Math.min(forMs, beatEveryMs));
  while (confirm(nowMs() < endMs ? "beat" : "leave"));
  grant.signal.removeEventListener("abort", reportAbort);
}

async function repeat(meanPauseMs: number, work: (sinceMs: number) => Promise<unknown>): Promise<void> {
  while (!stopping.signal.aborted) {
    await work(nowMs()).catch(reportError);
    await sleep(meanPauseMs * (0.5 + Math.random()));
  }
}

if (bug === "before-join") crash();
const stopped = new Promise((resolve) => process.on("SIGTERM", resolve).on("SIGINT", resolve));
const { join } = (await import(entry)) as typeof quorate;
const log: NonNullable<quorate.JoinOptions["log"]> = {
  write(level, message, fields) {
    if (level !== "debug") console.error(level, fields?.["event"], message);
  },
};
const cluster = await join({ ...options, onStatus: reportStatus, ...(isVerbose && { log }) });
if (bug === "after-join") crash();

const orders = await cluster.map<number>("orders");
const visits = cluster.counter("visits");
const invoices = cluster.semaphore("invoices", { limit: 1 });
let orderCount = 0;

cluster.singleton("consumer", (grant) => hold("singleton", grant, Number.POSITIVE_INFINITY));
cluster.schedule("report", `*/${slotEveryMs / 1000} * * * * *`, ({ slot }) =>
  report({ what: "slot", slotMs: slot.getTime() }),
);
void repeat(500, () => invoices.run((grant) => hold("lock", grant, 50)));
void repeat(1000, async (sinceMs) => report({ what: "count", sinceMs, value: await visits.add() }));
void repeat(1500, async (sinceMs) => {
  const key = `${id}.${orderCount++}`;
  await orders.set(key, 1);
  report({ what: "write", sinceMs, key });
});

createInterface(process.stdin).on("line", (line) => {
  if (line === "throw") crash();
  const sinceMs = nowMs();
  orders.sync().then(() => report({ what: "audit", sinceMs, keys: [...orders.keys()] }), reportError);
});
process.stdin.unref();
if (bug === "late") setTimeout(crash, 12_000).unref();
reportStatus(cluster.status());
report({ what: "ready" });

await stopped;
stopping.abort();
await cluster.close();
