/**
 * The replicas that run a machine: this replica's leased record, and what the other records say about their code and their clocks.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { type ClientError, toClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { put, remove } from "@quorate/etcd-client/kv";
import { type Lease, releaseTimeoutMs } from "@quorate/etcd-client/lease";
import { pause } from "@quorate/foundation";
import { clockSkewMsMax } from "@quorate/machine";
import { versionsOf } from "@quorate/machine/define";
import { type KeyChange, Mirror } from "../mirror.ts";
import type { LeaseUse } from "../shared-leases.ts";
import { type MachineContext, probeEveryMs } from "./machine-context.ts";
import { stopCauseOf } from "./machine-keys.ts";
import {
  type IdReport,
  machineKeys,
  type ReplicaRecord,
  readReplicaRecord,
  type TaskReport,
} from "./machine-layout.ts";

/** A replica's record, and when this replica first saw the record, by the monotonic clock. */
export type RunningReplica = ReplicaRecord & {
  readonly id: string;
  readonly isSelf: boolean;
  readonly createRevision: number;
  readonly seenMs: number;
};

const decoder = new TextDecoder();

/** Publishes this replica's record, and reads those of the machine's other replicas. */
export class RunningReplicas {
  readonly mirror: Mirror;
  /** Names this replica in the log. The name includes the revision of the first record, because processes can draw the same random numbers. */
  proposer = "";
  /** The replicas that serve the machine, oldest first. */
  serving: readonly RunningReplica[] = [];
  /** An operator's request for an activation. */
  request: KeyValue | null = null;
  /** The lease of this replica's record; null while it has none. */
  lease: Lease | null = null;
  /** Why the latest write of the record failed; null after a success. */
  error: ClientError | null = null;
  /** Resolves after the close, when the record is deleted or left to expire. */
  readonly ended: Promise<void>;
  private readonly context: MachineContext;
  private readonly key: string;
  private misfit: ClientError | null = null;
  private migrationFailure: string | null = null;
  private tasks: TaskReport | undefined;
  private ids: IdReport | undefined;
  private readonly byKey = new Map<string, RunningReplica>();
  /** Aborted when the record should be written again. */
  private outdated = new AbortController();
  private writtenWallMs = 0;

  constructor(context: MachineContext) {
    this.context = context;
    this.key = context.prefix + machineKeys.replicas + context.keys.id;
    this.mirror = new Mirror(context.coordinator, context.prefix + machineKeys.running, {
      probeEveryMs,
      afterChanges: (changes) => this.note(changes),
    });
    onAbort(context.serving, () => {
      this.mirror.close();
      this.publish();
    });
    onAbort(context.lifetime, () => this.publish());
    this.ended = this.keepRecord();
  }

  /** Whether the replica with this ID has a record. */
  isRunning(id: string): boolean {
    return this.byKey.has(this.context.prefix + machineKeys.replicas + id);
  }

  /** Reports why this replica's code cannot use the state, or null. */
  noteMisfit(misfit: ClientError | null): void {
    if (misfit?.message !== this.misfit?.message) this.publish();
    this.misfit = misfit;
  }

  /** Reports why the latest migration has failed, or null. */
  noteMigration(failure: string | null): void {
    if (failure !== this.migrationFailure) this.publish();
    this.migrationFailure = failure;
  }

  /** Reports the tasks that are overdue or fail, if there are any. */
  noteTasks(report: TaskReport | undefined): void {
    if (JSON.stringify(report) !== JSON.stringify(this.tasks)) this.publish();
    this.tasks = report;
  }

  /** Reports the size and the limit of the IDs. */
  noteIds(report: IdReport): void {
    this.ids = report;
    this.publish();
  }

  /** Requests another write of this replica's record. */
  publish(): void {
    this.outdated.abort();
  }

  private note(changes: readonly KeyChange[]): void {
    const { prefix, coordinator } = this.context;
    for (const { key: bytes, keyValue } of changes) {
      const key = decoder.decode(bytes);
      const record = keyValue && readReplicaRecord(keyValue.text());
      const isSelf = key === this.key;
      if (key === prefix + machineKeys.request) this.request = keyValue;
      if (!key.startsWith(prefix + machineKeys.replicas)) continue;
      if (keyValue === null || record === null) {
        if (this.byKey.delete(key) && isSelf) this.publish();
      } else {
        const { createRevision } = keyValue;
        const id = key.slice(prefix.length + machineKeys.replicas.length);
        this.byKey.set(key, { ...record, id, isSelf, createRevision, seenMs: coordinator.clock.now() });
        // The writer cannot tell an old record from a slow clock, so it needs a new one.
        const isAhead = record.wallMs > this.writtenWallMs + clockSkewMsMax / 2;
        if (!isSelf && (isAhead || keyValue.version === 1)) this.publish();
      }
    }
    this.serving = [...this.byKey.values()]
      .filter(({ stopped }) => stopped === null)
      .sort((one, other) => one.createRevision - other.createRevision);
    this.context.running = this.serving;
    this.context.notify();
  }

  private async keepRecord(): Promise<void> {
    const { coordinator, lifetime } = this.context;
    const { caller, clock, random, sharedLeases } = coordinator;
    for (let failures = 1; !lifetime.aborted; failures++) {
      let use: LeaseUse | null = null;
      try {
        use = await sharedLeases.use(coordinator.ttlSeconds(undefined), { signal: lifetime });
        use.own(this.key);
        await this.writeWhileHeld(use.lease, () => void (failures = 0));
        if (lifetime.aborted)
          await remove(caller, this.key, { timeoutMs: releaseTimeoutMs, repeatable: true });
      } catch (cause) {
        const error = toClientError(cause);
        // The next attempt takes another lease.
        if (error.code !== "lease-not-found" && error.code !== "lease-lost") this.error = error;
        // A write may still arrive, so only the end of the lease surely deletes the record.
        use?.retire();
      }
      this.lease = null;
      this.context.notify();
      await use?.end();
      await pause(clock, retryDelayMs(failures + 1, random), lifetime);
    }
  }

  private async writeWhileHeld(lease: Lease, onWritten: () => void): Promise<void> {
    const { coordinator, lifetime } = this.context;
    const forget = onAbort(lease.signal, () => this.publish());
    try {
      while (!lifetime.aborted && !lease.signal.aborted) {
        this.outdated = new AbortController();
        const record = this.record();
        this.writtenWallMs = record.wallMs;
        const { revision } = await put(coordinator.caller, this.key, JSON.stringify(record), {
          lease,
          repeatable: true,
          signal: lifetime,
        });
        this.proposer ||= `${this.context.keys.id}.${revision.toString(36)}`;
        [this.lease, this.error] = [lease, null];
        onWritten();
        this.context.notify();
        do await pause(coordinator.caller.timers.periodClock, probeEveryMs, this.outdated.signal);
        while (!this.outdated.signal.aborted && this.isRecordCurrent());
      }
    } finally {
      forget();
    }
  }

  /** A late write or a restore can bring back an earlier record. */
  private isRecordCurrent(): boolean {
    return this.context.serving.aborted || this.byKey.get(this.key)?.wallMs === this.writtenWallMs;
  }

  private record(): ReplicaRecord {
    const { coordinator, code, serving, effectNames } = this.context;
    const names = versionsOf(code.newest).map(
      ({ version, commands }) => [version, Object.keys(commands)] as const,
    );
    const stopped = serving.aborted ? toClientError(serving.reason) : this.misfit;
    return {
      replica: coordinator.replica,
      version: code.newest.version,
      migratesTo: code.migratesTo,
      commands: Object.fromEntries(names),
      fields: code.describeFields(),
      ...(effectNames.length > 0 && { effects: effectNames }),
      ...(this.tasks && { tasks: this.tasks }),
      ...(this.ids && { ids: this.ids }),
      migrationFailure: this.migrationFailure,
      stopped: stopped?.message ?? null,
      stopCause: stopped && stopCauseOf(stopped),
      wallMs: coordinator.wallMs(),
    };
  }
}
