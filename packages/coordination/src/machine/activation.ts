/**
 * The changes of a machine for which commands wait: a migration on request, and the conversion from format 1.
 */

import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { ClientError } from "@quorate/etcd-client/error";
import { compare } from "@quorate/etcd-client/txn";
import { pause } from "@quorate/foundation";
import { messageOf } from "@quorate/machine";
import { ChangeReplica } from "./change-replica.ts";
import type { HeadWriter, WriteLimits } from "./head-writer.ts";
import { InputReplica } from "./input-replica.ts";
import type { LocalState, LogFollower } from "./log-follower.ts";
import type { MachineContext } from "./machine-context.ts";
import { findLagging } from "./machine-errors.ts";
import { machineKeys, readReplicaRecord, stateBytesMax } from "./machine-layout.ts";
import type { Proposer } from "./proposer.ts";
import type { RunningReplicas } from "./running-replicas.ts";
import { Turn } from "./turn.ts";

export type ActivationDeps = {
  readonly context: MachineContext;
  readonly follower: LogFollower;
  readonly replicas: RunningReplicas;
  readonly proposer: Proposer;
  readonly headWriter: HeadWriter;
};

/** Carries out a machine's migration or conversion while its commands wait. Its calls throw ClientError, and must not overlap. */
export class Activation {
  private readonly deps: ActivationDeps;
  private readonly turn: Turn;
  /** The revision at which the running replicas were last found to have this code's version. */
  private checkedRevision = 0;

  constructor(deps: ActivationDeps) {
    this.deps = deps;
    this.turn = new Turn(deps.context, deps.follower, deps.replicas);
  }

  /** Resolves when the machine has the present format, and this code's version is active. */
  async activate(signal?: AbortSignal): Promise<void> {
    const { context, follower, replicas } = this.deps;
    const { caller, clock, random } = context.coordinator;
    for (let failures = 0; ;) {
      signal?.throwIfAborted();
      await replicas.mirror.sync(caller.settings.requestTimeoutMs);
      await follower.sync();
      const state = follower.state as LocalState;
      if (state.misfit !== null) throw state.misfit;
      if (state instanceof ChangeReplica && state.code === context.code.newest) return;
      this.checkedRevision = replicas.mirror.revision;
      const obstacle =
        state instanceof InputReplica
          ? await this.findFormerReplicas()
          : findLagging(context, replicas.serving);
      if (obstacle)
        throw this.failure(
          obstacle,
          "try again when the deploy is complete; a replica that has crashed counts for about 10 s",
        );
      const writing =
        state instanceof ChangeReplica ? this.migrate(state, signal) : this.convert(state, signal);
      if (!(await writing)) await pause(clock, retryDelayMs(++failures, random), context.serving);
    }
  }

  /** Migration: a client of `connect()` makes no peer handshake, so nothing else keeps one of release 0.7.0 out. */
  private async findFormerReplicas(): Promise<string> {
    const { keys, prefix } = this.deps.context;
    const reasons: string[] = [];
    for await (const stored of keys.read({ prefix: prefix + machineKeys.formerReplicas }, {}))
      reasons.push(
        `replica ${readReplicaRecord(stored.text())?.replica ?? stored.keyText()} runs Quorate 0.7.0`,
      );
    return reasons.join("; ");
  }

  /** Resolves to false if another writer has got in the way, as a replica of release 0.8.0 can. */
  private async convert(state: InputReplica, signal: AbortSignal | undefined): Promise<boolean> {
    const { context, headWriter } = this.deps;
    const startMs = context.coordinator.clock.now();
    // A wrong replay is found here, before anything is written.
    await this.replayed(state);
    return this.whileCommandsWait(
      state,
      context.coordinator.clock.now() - startMs,
      signal,
      async (limits) => {
        const copy = await this.replayed(state);
        return copy !== null && headWriter.convert(copy, limits);
      },
    );
  }

  /** The conversion deletes the log, so it stores only a state that a second replay has confirmed. Null if the log has moved on. */
  private async replayed(state: InputReplica): Promise<InputReplica | null> {
    const replay = await state.replayAgain();
    if (replay?.isSame !== false) return replay?.copy ?? null;
    throw this.failure(
      "its log of Quorate 0.7.0 gives another state now than when this replica first ran it, so the machine is not converted",
      "set up all that its commands use before the machine is opened, make them deterministic, and restart",
    );
  }

  private async migrate(state: ChangeReplica, signal: AbortSignal | undefined): Promise<boolean> {
    const { context, headWriter } = this.deps;
    const startMs = context.coordinator.clock.now();
    // Most faulty migrations fail here, before any command waits.
    await this.migrated(state);
    return this.whileCommandsWait(
      state,
      context.coordinator.clock.now() - startMs,
      signal,
      async (limits) => {
        const { position } = state;
        const value = await this.migrated(state);
        return position === state.position && headWriter.migrate(state, value, limits);
      },
    );
  }

  private async migrated(state: ChangeReplica): Promise<object> {
    const { context, replicas } = this.deps;
    try {
      const {
        state: migrated,
        bytes,
        heapBytes,
      } = (await state.migrations.migrate(context.code.newest)).finish();
      const { checkpoint } = state.head;
      if (bytes > Math.max(stateBytesMax, checkpoint.stateBytes))
        throw new Error(`its result exceeds ${stateBytesMax / 2 ** 20} MiB`);
      if (heapBytes - state.stateHeapBytes > Math.max(0, context.memory.roomBytes))
        throw new Error("its result does not fit the client's memory budget");
      replicas.noteMigration(null);
      return migrated.value;
    } catch (cause) {
      context.serving.throwIfAborted();
      const failure = `the migration to version ${context.code.newest.version} fails: ${messageOf(cause)}`;
      replicas.noteMigration(failure);
      throw this.failure(failure, "deploy a corrected migrate, or roll the deploy back", cause);
    }
  }

  /** Runs a write that needs an unchanged log, and no replica that has opened the machine since the latest check of the replicas. */
  private async whileCommandsWait(
    state: LocalState,
    trialMs: number,
    signal: AbortSignal | undefined,
    write: (limits: WriteLimits) => Promise<boolean>,
  ): Promise<boolean> {
    const { context, follower } = this.deps;
    const { prefix, coordinator } = context;
    const former = compare.createRevision({ prefix: prefix + machineKeys.formerReplicas });
    const peers = compare.createRevision({ prefix: prefix + machineKeys.replicas });
    const guards =
      state instanceof InputReplica ? [former.equals(0)] : [peers.lessThan(this.checkedRevision + 1)];
    this.turn.workMs = trialMs + coordinator.caller.settings.requestTimeoutMs;
    try {
      await this.turn.acquire(signal);
      await follower.sync();
      return state === follower.state && (await write({ guards, signal }));
    } finally {
      await this.turn.leave();
    }
  }

  private failure(reason: string, remedy: string, cause?: unknown): ClientError {
    const { code, subject } = this.deps.context;
    return new ClientError(
      "version-inactive",
      `version ${code.newest.version} of ${subject} cannot be activated: ${reason}`,
      { remedy, cause },
    );
  }
}
