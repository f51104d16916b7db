/**
 * One process's copy of the keys of one name: the plan, the processes and the holds.
 */

import type { Coordinator } from "../coordinator.ts";
import { KeySummary } from "../key-summary.ts";
import { type KeyChange, Mirror } from "../mirror.ts";
import {
  type HoldRecord,
  type Plan,
  type ProcessRecord,
  readHold,
  readPlan,
  readProcess,
  shardId,
  shardKeys,
  shardOf,
} from "./shard-layout.ts";

/** A process's record. Its `firstRevision` is never 0. */
export type KnownProcess = ProcessRecord & {
  readonly id: string;
  readonly text: string;
  readonly lease: bigint;
};

export type KnownHold = HoldRecord & {
  readonly shard: string;
  readonly token: number;
  readonly lease: bigint;
};

/** Gets the shards whose holds have changed, and whether the plan or a process has. */
export type ViewListener = (shards: readonly string[], hasPlanInputChanged: boolean) => void;

const probeEveryMs = 5_000;
const decoder = new TextDecoder();

/** Follows the keys of one name, for its holder and its callers in this process. */
export class ShardView {
  /** Ends with a slash. */
  readonly prefix: string;
  readonly subject: string;
  readonly mirror: Mirror<KeySummary>;
  readonly listeners = new Set<ViewListener>();
  readonly processes = new Map<string, KnownProcess>();
  /** By the shard's ID. */
  readonly holds = new Map<string, KnownHold>();
  plan: Plan | null = null;
  /** The plan's key, also if it cannot be read; the revision is 0 if there is none. */
  storedPlan = { text: "", revision: 0 };
  private planned: Set<string> | null = null;

  /** Throws ClientError `invalid`, `closed`. */
  constructor(coordinator: Coordinator, name: string) {
    this.prefix = `${coordinator.keyOf("shards", name)}/`;
    this.subject = `shards "${name}"`;
    this.mirror = new Mirror(coordinator, this.prefix, {
      probeEveryMs,
      summarize: (keyValue, bytes) => new KeySummary(keyValue, bytes),
      afterChanges: (changes) => this.note(changes),
    });
  }

  /** The hold of a key's shard. It may be of the mode that the plan has just left. */
  holdOf(key: string): KnownHold | undefined {
    const mode = this.plan?.mode ?? "hash";
    return (
      this.holds.get(shardOf(mode, key)) ?? this.holds.get(shardOf(mode === "hash" ? "key" : "hash", key))
    );
  }

  /** Whether the plan has a list of keys without this one. */
  isUnlisted(key: string): boolean {
    if (this.plan?.mode !== "key") return false;
    this.planned ??= new Set(this.plan.seats.flatMap(({ stack }) => stack));
    return !this.planned.has(key);
  }

  /** The IDs of the shards that the plan gives a process. */
  plannedFor(process: string): Set<string> {
    const { plan } = this;
    return new Set(
      plan?.seats.find(({ id }) => id === process)?.stack.map((name) => shardId(plan.mode, name)),
    );
  }

  private note(changes: readonly KeyChange[]): void {
    const shards: string[] = [];
    // The claims of one write have the same text.
    let last = { text: "", record: readHold("") };
    for (const { key, keyValue } of changes) {
      const rest = decoder.decode(key).slice(this.prefix.length);
      const text = keyValue?.text() ?? "";
      if (rest.startsWith(shardKeys.held)) {
        const shard = rest.slice(shardKeys.held.length);
        if (keyValue === null) this.holds.delete(shard);
        else {
          if (text !== last.text) last = { text, record: readHold(text) };
          const { process, serial, sinceMs } = last.record;
          this.holds.set(shard, {
            process,
            serial,
            sinceMs,
            shard,
            token: keyValue.createRevision,
            lease: keyValue.lease,
          });
        }
        shards.push(shard);
      } else if (rest.startsWith(shardKeys.processes)) {
        const [id, record] = [rest.slice(shardKeys.processes.length), readProcess(text)];
        // A key without a lease is a copy, which no process owns.
        if (keyValue === null || record === null || keyValue.lease === 0n) this.processes.delete(id);
        else
          this.processes.set(id, {
            ...record,
            firstRevision: record.firstRevision || keyValue.createRevision,
            id,
            text,
            lease: keyValue.lease,
          });
      } else if (rest === shardKeys.plan) {
        [this.plan, this.planned] = [readPlan(text), null];
        this.storedPlan = { text, revision: keyValue?.modRevision ?? 0 };
      }
    }
    for (const listener of [...this.listeners]) listener(shards, shards.length < changes.length);
  }
}
