/**
 * The replicas that run a machine: this replica's leased record, and what the other records say about their code, their states and their clocks.
 */

import { pause } from "@quorate/foundation";
import { clockSkewMsMax, majorityTimeMs } from "@quorate/machine";
import { versionsOf } from "@quorate/machine/define";
import { onAbort } from "../../abort.ts";
import { retryDelayMs } from "../../backoff.ts";
import { type ClientError, toClientError } from "../../client-error.ts";
import { put, remove } from "../../keys/kv.ts";
import { type Lease, releaseTimeoutMs } from "../../leases/lease.ts";
import type { LeaseUse } from "../../leases/shared-leases.ts";
import { type KeyChange, Mirror } from "../mirror.ts";
import { type MachineContext, probeEveryMs } from "./machine-context.ts";
import { machineKeys, type ReplicaRecord, readReplicaRecord } from "./machine-layout.ts";

/** A replica's record, and when this replica first saw the record, by the monotonic clock. */
export type RunningReplica = ReplicaRecord & {
  readonly isSelf: boolean;
  readonly createRevision: number;
  readonly seenMs: number;
};

type Progress = Pick<ReplicaRecord, "batches" | "vote" | "migrationFailure">;

const decoder = new TextDecoder();

/** See the top of this file. */
export class RunningReplicas {
  readonly mirror: Mirror;
  /** All replicas that have a record, including stopped ones, oldest first. */
  all: readonly RunningReplica[] = [];
  /** Names this replica in the log. The name includes the revision of the first record, because processes can draw the same random numbers. */
  proposer = "";
  /** Names the migration for which commands wait; null if there is none. */
  pauseHolder: string | null = null;
  /** The lease of this replica's record; null while it has none. */
  lease: Lease | null = null;
  /** Why the latest write of the record failed; null after a success. */
  error: ClientError | null = null;
  /** Resolves after the close, when the record is deleted or left to expire. */
  readonly ended: Promise<void>;
  private readonly context: MachineContext;
  private readonly key: string;
  private readonly progress: () => Progress;
  private readonly byKey = new Map<string, RunningReplica>();
  /** Aborted when the record should be written again. */
  private outdated = new AbortController();
  private writtenWallMs = 0;

  constructor(context: MachineContext, progress: () => Progress) {
    this.context = context;
    this.progress = progress;
    this.key = context.prefix + machineKeys.replicas + context.id;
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

  /** Whether a replica is migrating the state. */
  get isPaused(): boolean {
    return this.pauseHolder !== null;
  }

  /** The replicas that serve the machine, oldest first. */
  get serving(): readonly RunningReplica[] {
    return this.all.filter(({ stopped }) => stopped === null);
  }

  /** Requests another write of this replica's record. */
  publish(): void {
    this.outdated.abort();
  }

  /**
   * The time for a batch; null if this replica's clock may be too far ahead. A record's time plus its age here is a lower bound of that
   * replica's clock. A slow clock is raised to the majority's, or its commands' IDs would expire early.
   */
  stampMs(): number | null {
    const { coordinator } = this.context;
    const [wallMs, nowMs] = [coordinator.wallMs(), coordinator.clock.now()];
    const others = this.serving.filter(({ isSelf }) => !isSelf).map((one) => one.wallMs + nowMs - one.seenMs);
    const agreedMs = Math.floor(majorityTimeMs([wallMs, ...others]));
    return wallMs > agreedMs + clockSkewMsMax ? null : Math.max(1, wallMs, agreedMs);
  }

  /** Whether the records that were seen since a time prove that this replica's clock is too far ahead, whatever the other clocks show. */
  isClockAhead(sinceMs: number): boolean {
    const { coordinator } = this.context;
    const [wallMs, nowMs] = [coordinator.wallMs(), coordinator.clock.now()];
    const others = this.serving
      .filter(({ isSelf }) => !isSelf)
      .map((one) => (one.seenMs > sinceMs ? one.wallMs + nowMs - one.seenMs : wallMs));
    return wallMs > majorityTimeMs([wallMs, ...others]) + clockSkewMsMax;
  }

  private note(changes: readonly KeyChange[]): void {
    const { prefix, coordinator } = this.context;
    for (const { key: bytes, keyValue } of changes) {
      const key = decoder.decode(bytes);
      const record = keyValue && readReplicaRecord(keyValue.text());
      const isSelf = key === this.key;
      if (key === prefix + machineKeys.pause) this.pauseHolder = keyValue?.text() ?? null;
      else if (keyValue === null || record === null) {
        if (this.byKey.delete(key) && isSelf) this.publish();
      } else {
        const { createRevision } = keyValue;
        this.byKey.set(key, { ...record, isSelf, createRevision, seenMs: coordinator.clock.now() });
        // The writer cannot tell an old record from a slow clock, so it needs a new one.
        const isAhead = record.wallMs > this.writtenWallMs + clockSkewMsMax / 2;
        if (!isSelf && (isAhead || keyValue.version === 1)) this.publish();
      }
    }
    this.all = [...this.byKey.values()].sort((one, other) => one.createRevision - other.createRevision);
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
        // The checkpointer puts this key with the same lease, and deletes it by itself.
        use.own(this.context.prefix + machineKeys.pause);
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
        this.proposer ||= `${this.context.id}.${revision.toString(36)}`;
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
    const stored = this.byKey.get(this.key);
    const { batches, vote } = this.progress();
    return (
      this.context.serving.aborted ||
      (stored?.batches === batches && JSON.stringify(stored.vote) === JSON.stringify(vote))
    );
  }

  private record(): ReplicaRecord {
    const { coordinator, definition, serving } = this.context;
    const names = versionsOf(definition).map(
      ({ version, commands }) => [version, Object.keys(commands)] as const,
    );
    return {
      replica: coordinator.replica,
      version: definition.version,
      commands: Object.fromEntries(names),
      ...this.progress(),
      stopped: serving.aborted ? toClientError(serving.reason).message : null,
      stopCause: this.context.stopCause,
      wallMs: coordinator.wallMs(),
    };
  }
}
