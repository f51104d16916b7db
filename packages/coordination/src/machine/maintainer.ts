/**
 * A replica's background work on a machine: checkpoints, an operator's request for an activation, and entries that are due without a
 * command. The replica that has run longest makes a checkpoint, and another takes over after a silence.
 */

import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { isUnreachable, toClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { pause } from "@quorate/foundation";
import { Activation, type ActivationDeps } from "./activation.ts";
import { ChangeReplica } from "./change-replica.ts";
import { InputReplica } from "./input-replica.ts";
import type { LocalState } from "./log-follower.ts";
import { activateRemedy, findLagging, unconvertedError } from "./machine-errors.ts";
import { type ActivationRequest, machineKeys, readRequest } from "./machine-layout.ts";

/** For so long no chunk must have been stored, times the number of replicas that have run longer. */
const silenceMs = 2_000;

/** Resolves to false if another replica has got in its way. */
type Task = () => Promise<boolean>;

/** Runs a machine's checkpoints, activations and due entries in the background. */
export class Maintainer {
  private readonly deps: ActivationDeps;
  private readonly activation: Activation;
  private readonly onRequest: (signal: AbortSignal) => Promise<void>;
  /** The writes of the head take turns, because each would delete the other's chunks. */
  private last: Promise<unknown> = Promise.resolve();
  /** The state whose head has this code's version, or has had it. Code that disagrees must not make two replicas write for ever. */
  private versioned: ChangeReplica | null = null;
  private failures = 0;

  /** `onRequest` carries out an operator's request for an activation. */
  constructor(deps: ActivationDeps, onRequest: (signal: AbortSignal) => Promise<void>) {
    this.deps = deps;
    this.onRequest = onRequest;
    this.activation = new Activation(deps);
  }

  /** Does what the first calls should find done, as far as the store allows that now, and starts the background work. */
  async start(): Promise<void> {
    const { follower } = this.deps;
    for (let step = 0; step < 3 && follower.state instanceof ChangeReplica; step++) {
      const task = this.findUrgentTask(follower.state);
      if (task === null || !(await this.run(task).catch(() => false))) break;
    }
    void this.work();
  }

  /** See `Activation.activate`. */
  activate(signal: AbortSignal): Promise<void> {
    return this.exclusively(() => this.activation.activate(signal));
  }

  private async work(): Promise<void> {
    const { context } = this.deps;
    const { clock, random } = context.coordinator;
    let reported = "";
    while (await context.until(() => this.findTask() !== null)) {
      try {
        const task = this.findTask();
        this.failures = task === null || (await this.run(task)) ? 0 : this.failures + 1;
      } catch (cause) {
        const error = toClientError(cause);
        const isNews = !isUnreachable(error) && !error.isTransient && error.code !== reported;
        if (isNews && !context.serving.aborted) context.report(error);
        reported = error.code;
        this.failures++;
      }
      if (this.failures > 0) await pause(clock, retryDelayMs(this.failures, random), context.serving);
    }
  }

  private async run(task: Task): Promise<boolean> {
    const hasSucceeded = await task();
    await this.deps.follower.sync();
    return hasSucceeded;
  }

  private exclusively<Result>(work: () => Promise<Result>): Promise<Result> {
    const done = this.last.then(work);
    this.last = done.catch(() => undefined);
    return done;
  }

  private findTask(): Task | null {
    const { follower, replicas } = this.deps;
    const { state } = follower;
    if (state === null || !follower.isFollowing) return null;
    this.warn(state);
    const { request } = replicas;
    if (request !== null && this.isAddressed(request)) return () => this.respond(request);
    // A checkpoint would make a wrong replay permanent, so only an activation stores a state of format 1.
    if (state instanceof InputReplica) return null;
    return state.isCheckpointDue ? () => this.trimAfterSilence(state) : this.findUrgentTask(state);
  }

  private findUrgentTask(state: ChangeReplica): Task | null {
    const { replicas, proposer, headWriter } = this.deps;
    if (replicas.lease === null) return null;
    if (state.misfit === null && this.versioned !== state) {
      const { version, head } = state;
      if (version !== head.version)
        return async () => {
          const isWritten = await this.exclusively(() => headWriter.setVersion(state, version));
          if (isWritten) this.versioned = state;
          return isWritten;
        };
      this.versioned = state;
    }
    return state.isEntryDue && !state.isLogFull ? () => proposer.proposeNothing().then(() => true) : null;
  }

  /** Stores a checkpoint if that is still due when no other replica is storing one. */
  private async trimAfterSilence(state: ChangeReplica): Promise<boolean> {
    const { context, follower, replicas, headWriter } = this.deps;
    const { keys, prefix } = context;
    const { head } = state;
    const isOver = (): boolean => follower.state !== state || state.head !== head || !state.isCheckpointDue;
    const rank = (): number => {
      const at = replicas.serving.findIndex(({ isSelf }) => isSelf);
      return Math.min(3, at === -1 ? 3 : at) + Math.min(1, this.failures);
    };
    const latestChunk = async (): Promise<number> => {
      let revision = 0;
      for await (const { modRevision } of keys.read(
        { prefix: prefix + machineKeys.checkpoints },
        { keysOnly: true },
      ))
        revision = Math.max(revision, modRevision);
      return revision;
    };
    // Most checkpoints are stored within the first wait, which needs no read.
    for (let seen: number | null = null; rank() > 0;) {
      const waitMs = (rank() * silenceMs) / (seen === null ? 4 : 1);
      if ((await context.until(isOver, waitMs)) || context.serving.aborted) return true;
      const latest = await latestChunk();
      if (latest === seen) break;
      seen = latest;
    }
    return this.exclusively(() => (isOver() ? Promise.resolve(true) : headWriter.trim(state)));
  }

  private isAddressed(stored: KeyValue): boolean {
    const request = readRequest(stored.text());
    if (request === null || request.failure !== undefined) return false;
    const able = this.deps.replicas.serving.find(({ version }) => version >= request.version);
    return able?.isSelf === true;
  }

  private async respond(stored: KeyValue): Promise<boolean> {
    const { context, replicas } = this.deps;
    const { key, modRevision, lease } = stored;
    const withdrawn = new AbortController();
    let isDone = false;
    void context
      .until(() => isDone || replicas.request === null)
      .then(() => withdrawn.abort(new Error("the request was withdrawn")));
    let response: ReturnType<typeof op.put | typeof op.delete> = op.delete(key);
    try {
      await this.onRequest(withdrawn.signal);
    } catch (cause) {
      const request: ActivationRequest = {
        version: context.code.newest.version,
        failure: toClientError(cause).message,
      };
      response = op.put(key, JSON.stringify(request), { lease });
    }
    isDone = true;
    context.notify();
    await context.keys.write([compare.modRevision(key).equals(modRevision)], response);
    await replicas.mirror.sync(context.coordinator.caller.settings.requestTimeoutMs);
    return true;
  }

  private warn(state: LocalState): void {
    const { context, replicas } = this.deps;
    const { code, subject } = context;
    if (state instanceof InputReplica) context.warn("format", unconvertedError(context).message);
    else if (
      state.misfit === null &&
      state.code !== code.newest &&
      findLagging(context, replicas.serving) === null
    )
      context.warn(
        "version",
        `version ${code.newest.version} of ${subject} is waiting for its migration; ${activateRemedy}`,
      );
  }
}
