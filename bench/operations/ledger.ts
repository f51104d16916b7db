/**
 * The ledger: one file to which the replicas and the platform append what they do, one JSON line for each event.
 */

import { appendFileSync, openSync, readSync } from "node:fs";
import type { RecipeName } from "./recipes.ts";

export type HoldKind = "lock" | "singleton";

/** Where a bad release throws. `late` is 12 s after the process became ready. */
export type Bug = "before-join" | "after-join" | "late";

/** What a replica reports. `sinceMs` is the time at which the call began. */
export type ReplicaEntry =
  | { readonly what: "ready" | "bug" }
  | { readonly what: "status"; readonly role: string; readonly isHealthy: boolean }
  /** `enter`, `beat` and `leave` each claim that the hold was valid at their time. */
  | { readonly what: "enter" | "beat" | "leave" | "abort"; readonly kind: HoldKind; readonly token: number }
  | { readonly what: "slot"; readonly slotMs: number }
  | { readonly what: "count"; readonly sinceMs: number; readonly value: number }
  | { readonly what: "write"; readonly sinceMs: number; readonly key: string }
  | { readonly what: "audit"; readonly sinceMs: number; readonly keys: readonly string[] }
  | { readonly what: "error"; readonly message: string };

/** What the platform reports about a process. */
type ProcessEntry =
  | { readonly what: "start"; readonly pod: string; readonly bug: Bug | null }
  | { readonly what: "terminate" | "pause" | "resume" }
  /** The code is null after a signal. */
  | { readonly what: "exit"; readonly code: number | null; readonly isExpected: boolean }
  /** The platform delays the next start, because the pod has crashed before. */
  | { readonly what: "back-off"; readonly forMs: number }
  | { readonly what: "lost"; readonly hasLostData: boolean }
  | { readonly what: "log"; readonly line: string };

/** An episode lasts from an operation until the application has recovered and every replica has read the map. */
type EpisodeEntry =
  | { readonly what: "begin"; readonly name: string; readonly recipe: RecipeName }
  | { readonly what: "operation"; readonly name: string; readonly victims: readonly string[] }
  /** From here on, the guarantees permit the episode to lose data. */
  | { readonly what: "excuse"; readonly reason: string }
  | { readonly what: "person"; readonly action: string }
  | { readonly what: "unhealthy" | "unaudited" | "end" };

/** `id` numbers the processes of a run. */
export type Entry = ((ReplicaEntry | ProcessEntry) & { readonly id: number }) | EpisodeEntry;
export type LedgerEvent = Entry & { readonly atMs: number };

/** The name of the first episode, which has no operation. */
export const firstStart = "first-start";
/** The time between two beats of the singleton, and between two slots of the schedule. */
export const [beatEveryMs, slotEveryMs] = [200, 2000];

const path = "/run/ledger";

/** The machine's monotonic clock, which is the same in all processes. */
export function nowMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}

/** Appends an event. The write is synchronous, so the event outlasts a crash. */
export function record(entry: Entry, atMs = nowMs()): void {
  appendFileSync(path, `${JSON.stringify({ atMs, ...entry })}\n`);
}

export function parseLedger(text: string): LedgerEvent[] {
  return text.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line) as LedgerEvent]));
}

/** Follows the ledger, and remembers each process's latest event of each type. */
export class LedgerReader {
  private readonly file = openSync(path, "a+");
  private readonly buffer = Buffer.alloc(4 << 20);
  private readonly events = new Map<string, LedgerEvent>();
  private position = 0;

  /** Returns the complete lines that were appended since the last call. */
  read(): string {
    const bytes = this.buffer.subarray(0, readSync(this.file, this.buffer, { position: this.position }));
    const length = bytes.lastIndexOf("\n") + 1;
    this.position += length;
    const text = bytes.toString("utf8", 0, length);
    for (const event of parseLedger(text))
      if ("id" in event)
        this.events.set([event.id, event.what, "kind" in event ? event.kind : ""].join(), event);
    return text;
  }

  latest<What extends Entry["what"]>(id: number, what: What, kind?: HoldKind) {
    return this.events.get([id, what, kind].join()) as (LedgerEvent & { what: What }) | undefined;
  }
}
