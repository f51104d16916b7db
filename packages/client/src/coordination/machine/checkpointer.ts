/**
 * Writes a machine's head: ends epochs, stores the checkpoints on which a majority of the replicas agree, and switches versions.
 *
 * Every write compares the head, so replicas that act at once do no harm. A switch is a checkpoint of the migrated state. The log never
 * has a migration, which therefore cannot fail on a replica, or give two replicas different states.
 */

import type { Compare } from "@quorate/etcd-api";
import { pause } from "@quorate/foundation";
import { messageOf } from "@quorate/machine";
import { retryDelayMs } from "../../backoff.ts";
import { type ClientError, isUnreachable, toClientError } from "../../client-error.ts";
import { type Operation, op } from "../../keys/operation.ts";
import { beginTxn, compare } from "../../keys/txn.ts";
import type { Lease } from "../../leases/lease.ts";
import {
  divergenceRemedy,
  type EncodedState,
  encodeState,
  type LocalState,
  type Seal,
} from "./local-state.ts";
import type { LogFollower } from "./log-follower.ts";
import type { MachineContext } from "./machine-context.ts";
import {
  type Agreement,
  checkpointId,
  chunkKey,
  epochPrefix,
  findAgreement,
  type MachineHead,
  machineKeys,
  type ReplicaRecord,
} from "./machine-layout.ts";
import type { RunningReplicas } from "./running-replicas.ts";

/** A migration copies the whole state, so a failed one is not repeated at once. */
const retrySwitchMs = 5_000;
/** How long the watch may take to report the end of a pause, before the deletion is repeated. */
const endedPauseMs = 200;

/** See the top of this file. */
export class Checkpointer {
  /** This replica's digest at the start of the latest epoch. */
  vote: ReplicaRecord["vote"] = null;
  /** Why the latest migration has failed; null if it has not. */
  migrationFailure: string | null = null;
  private readonly context: MachineContext;
  private readonly follower: LogFollower;
  private readonly replicas: RunningReplicas;
  private mayTrySwitch = true;
  /** The version whose latest migration has succeeded. */
  private triedVersion = 0;

  constructor(context: MachineContext, follower: LogFollower, replicas: RunningReplicas) {
    this.context = context;
    this.follower = follower;
    this.replicas = replicas;
    void this.voteAtSeals();
    void this.reportDisputes();
    void this.work();
  }

  /** The error for a replica's calls while all have reported their digests, and none has a majority; otherwise null. */
  get dispute(): ClientError | null {
    const seal = this.follower.state?.seal ?? null;
    if (seal === null || this.agreementOn(seal).kind !== "disputed") return null;
    return this.context.stoppedError(
      "the replicas' states differ at a checkpoint, and none has a majority",
      divergenceRemedy,
    );
  }

  private async reportDisputes(): Promise<void> {
    while (await this.context.until(() => this.dispute !== null)) {
      const { dispute } = this;
      if (dispute !== null) this.context.report(dispute);
      await this.context.until(() => this.dispute === null);
    }
  }

  private agreementOn({ epoch }: Seal): Agreement {
    return findAgreement(this.replicas.all, epoch);
  }

  private async voteAtSeals(): Promise<void> {
    const current = (): EncodedState | null => this.follower.state?.seal?.encoded ?? null;
    const isNew = (): boolean => {
      const [epoch, digest] = [this.follower.state?.seal?.epoch, current()?.digest];
      return digest !== undefined && (this.vote?.epoch !== epoch || this.vote?.digest !== digest);
    };
    // A restored store can begin the same epoch again, with another state.
    const isUndone = (): boolean => {
      const { state } = this.follower;
      return this.vote !== null && state !== null && (state.seal ?? state.head).epoch < this.vote.epoch;
    };
    while (await this.context.until(() => isNew() || isUndone())) {
      const seal = this.follower.state?.seal;
      if (seal?.encoded) this.vote = { epoch: seal.epoch, digest: seal.encoded.digest };
      else if (isUndone()) this.vote = null;
      this.replicas.publish();
    }
  }

  private async work(): Promise<void> {
    const { context } = this;
    const { clock, random } = context.coordinator;
    let [failures, reported] = [0, ""];
    while (await context.until(() => this.nextTask() !== null)) {
      try {
        const hasSucceeded = await this.nextTask()?.();
        failures = hasSucceeded === false ? failures + 1 : 0;
        await this.follower.sync();
      } catch (cause) {
        const error = toClientError(cause);
        if (!context.serving.aborted && !isUnreachable(error) && error.code !== reported)
          context.report(error);
        reported = error.code;
        failures++;
      }
      if (failures > 0) await pause(clock, retryDelayMs(failures, random), context.serving);
    }
  }

  /** A task resolves to false if another replica has got in its way. */
  private nextTask(): (() => Promise<boolean>) | null {
    const { state, isFollowing } = this.follower;
    const { lease, isPaused, pauseHolder } = this.replicas;
    if (pauseHolder?.includes(` ${this.context.id}-`)) return () => this.endFormerPause(pauseHolder);
    if (state === null || !isFollowing || isPaused) return null;
    const { seal, head } = state;
    if (seal !== null) {
      const { encoded } = seal;
      if (encoded === null || !this.isAgreed(seal)) return null;
      const writer = this.replicas.serving.find(
        ({ vote }) => vote?.epoch === seal.epoch && vote.digest === encoded.digest,
      );
      return writer?.isSelf ? () => this.store(state, seal, encoded, head.version) : null;
    }
    if (state.isCheckpointDue) return () => this.endEpoch(state);
    const maySwitch = this.mayTrySwitch && lease !== null && head.version < this.context.definition.version;
    return maySwitch && this.commonVersion() > head.version ? () => this.switchVersion(state, lease) : null;
  }

  private isAgreed(seal: Seal): boolean {
    const agreement = this.agreementOn(seal);
    return agreement.kind === "agreed" && agreement.digest === seal.encoded?.digest;
  }

  /** The newest version that all running replicas have; 0 until this replica knows their versions. */
  private commonVersion(): number {
    const { serving } = this.replicas;
    return serving.some(({ isSelf }) => isSelf) ? Math.min(...serving.map(({ version }) => version)) : 0;
  }

  private endEpoch(
    state: LocalState,
    guards: readonly Compare[] = [],
    ...more: Operation<unknown>[]
  ): Promise<boolean> {
    const next = this.putHead({ ...state.head, epoch: state.head.epoch + 1 });
    return this.write([this.headGuard(state), ...guards], next, ...more);
  }

  /** Writes the chunks, moves the head, and deletes all that is older. */
  private async store(
    state: LocalState,
    { epoch, batches }: Seal,
    { chunks, ...sizes }: EncodedState,
    version: number,
    guards: readonly Compare[] = [],
  ): Promise<boolean> {
    const { prefix, coordinator } = this.context;
    const { head } = state;
    if (state.seal?.epoch !== epoch) return false;
    const id = checkpointId(epoch, `${this.context.id}-${coordinator.nextNumber()}`);
    const [first, own] = [prefix + machineKeys.checkpoints, prefix + chunkKey(id)];
    // The chunks of a writer that has died, or that another one has replaced.
    const deleteOthers = (from: string): Operation<unknown>[] => [
      op.delete({ from, to: own }),
      op.delete({ from: endOf(own), to: endOf(first) }),
    ];
    const isSameHead = this.headGuard(state);
    let conditions = [isSameHead, ...guards];
    for (const [number, chunk] of chunks.entries()) {
      const key = prefix + chunkKey(id, number);
      const deletions = number === 0 ? deleteOthers(endOf(prefix + chunkKey(head.checkpoint.id))) : [];
      if (!(await this.write(conditions, op.put(key, chunk), ...deletions))) return false;
      // Another writer deletes all chunks at once, so the latest one proves that the earlier ones exist.
      conditions = [isSameHead, ...guards, compare.exists(key)];
    }
    return this.write(
      conditions,
      this.putHead({ ...head, version, checkpoint: { id, epoch, batches, chunks: chunks.length, ...sizes } }),
      op.delete({ from: prefix + machineKeys.log, to: prefix + epochPrefix(epoch) }),
      ...deleteOthers(first),
    );
  }

  private async switchVersion(state: LocalState, lease: Lease): Promise<boolean> {
    const { context, follower, replicas } = this;
    const { prefix, coordinator } = context;
    const version = this.commonVersion();
    const noNewReplica = compare
      .createRevision({ prefix: prefix + machineKeys.replicas })
      .lessThan(replicas.mirror.revision + 1);
    const startMs = coordinator.clock.now();
    // Most faulty migrations fail here, before any command waits.
    if (this.triedVersion !== version && (await this.migrate(state, version)) === null) return true;
    if (state.seal !== null || state !== follower.state || replicas.isPaused) return false;
    const waitMs = coordinator.caller.settings.requestTimeoutMs + coordinator.clock.now() - startMs;
    const key = prefix + machineKeys.pause;
    const holder = `${coordinator.replica} ${context.id}-${coordinator.nextNumber()}`;
    const isHeld = compare.value(key).equals(holder);
    const epoch = state.head.epoch + 1;
    try {
      if (!(await this.endEpoch(state, [compare.missing(key), noNewReplica], op.put(key, holder, { lease }))))
        return false;
      // A replica that has diverged must not pass its state on.
      const isReady = (): boolean => state.seal?.epoch === epoch && this.isAgreed(state.seal);
      await context.until(() => isReady() || this.dispute !== null || state !== follower.state, waitMs);
      const seal = state.seal as Seal | null;
      if (seal === null || !isReady() || state.batches !== seal.batches) return false;
      const migrated = await this.migrate(state, version);
      return (
        migrated === null ||
        (await this.store(state, seal, await migrated(), version, [isHeld, noNewReplica]))
      );
    } finally {
      await this.endPause(isHeld, key, lease);
    }
  }

  /** Resolves to a function that encodes the migrated state, or to null if the migration fails. */
  private async migrate(state: LocalState, version: number): Promise<(() => Promise<EncodedState>) | null> {
    const { context } = this;
    try {
      const migration = await state.migrations.migrate(state.runner.codeOf(version));
      if (this.migrationFailure !== null) this.replicas.publish();
      [this.migrationFailure, this.triedVersion] = [null, version];
      return () => encodeState(context, state.runner.withMigrated(migration));
    } catch (cause) {
      context.serving.throwIfAborted();
      const failure = `the migration to version ${version} fails: ${messageOf(cause)}`;
      if (failure !== this.migrationFailure) context.report(new Error(failure, { cause }));
      [this.migrationFailure, this.triedVersion] = [failure, 0];
      this.replicas.publish();
      this.mayTrySwitch = false;
      void pause(context.coordinator.clock, retrySwitchMs, context.serving).then(() => {
        this.mayTrySwitch = true;
        context.notify();
      });
      context.notify();
      return null;
    }
  }

  /** The lease may be renewed for ever, so the deletion is repeated until its outcome is known. */
  private async endPause(isHeld: Compare, key: string, lease: Lease): Promise<void> {
    const { caller, clock, random } = this.context.coordinator;
    for (let failures = 1; !lease.signal.aborted && !caller.lifetime.aborted; failures++) {
      try {
        await beginTxn(caller)
          .if(isHeld)
          .do(op.delete(key))
          .commit({ signal: lease.signal, repeatable: true });
        return;
      } catch {
        await pause(clock, retryDelayMs(failures, random), lease.signal);
      }
    }
  }

  /** A restore or a late write can bring back a pause that this replica has ended, with a lease that it still renews. */
  private async endFormerPause(holder: string): Promise<boolean> {
    const { context, replicas } = this;
    const key = context.prefix + machineKeys.pause;
    await context.until(() => replicas.pauseHolder !== holder, endedPauseMs);
    return replicas.pauseHolder !== holder || this.write([compare.value(key).equals(holder)], op.delete(key));
  }

  private headGuard({ storedHead }: LocalState): Compare {
    return compare.value(storedHead.key).equals(storedHead.value);
  }

  private putHead(head: MachineHead): Operation<unknown> {
    const { prefix, identity } = this.context;
    return op.put(prefix + machineKeys.head, JSON.stringify({ ...head, identity }));
  }

  private async write(guards: readonly Compare[], ...operations: Operation<unknown>[]): Promise<boolean> {
    const { coordinator, serving } = this.context;
    const txn = beginTxn(coordinator.caller)
      .if(...guards)
      .do(...operations);
    return (await txn.commit({ signal: serving, repeatable: true })).succeeded;
  }
}

/** The first key after all that have a prefix, which ends with a slash. */
function endOf(prefix: string): string {
  return `${prefix.slice(0, -1)}0`;
}
