/**
 * Delivers a machine's effects to this replica's handlers. The log has a claim before a handler starts, and the effect's removal after it has
 * succeeded. So an effect is repeated only after a failure, or if its replica cannot log the success before the claim ends.
 */

import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { ClientError } from "@quorate/etcd-client/error";
import { setWaitTimer } from "@quorate/etcd-client/fake-timers";
import type { WorkOwner } from "@quorate/etcd-client/running-work";
import { aborted, pause } from "@quorate/foundation";
import { beginTrace } from "@quorate/foundation/operation-trace";
import { ByteReader } from "@quorate/foundation/record-reader";
import {
  type Claim,
  handlerMs,
  idOf,
  messageOf,
  readValue,
  type Task,
  type TaskStep,
} from "@quorate/machine";
import { untilDue } from "./due-wait.ts";
import { isWaiting, machineTimeMs, type TaskDeps } from "./task-deps.ts";
import { TaskShare } from "./task-share.ts";

/** What the handler of an effect gets besides the input. */
export type EffectContext = {
  /**
   * The same in each attempt, and different for each effect. Pass it on as an idempotency key. A timer that fires again after a restore
   * gives an equal effect the same ID.
   */
  readonly id: string;
  /** Aborted after 30 s, with a ClientError `timeout`, and when the machine is closed, with `closed`. */
  readonly signal: AbortSignal;
};

/** Carries out an effect. It has succeeded when it returns, or when its promise resolves. */
export type EffectHandler<Input = never> = (input: Input, context: EffectContext) => unknown;

/** How many calls of one handler run at once on a replica. */
const callsMax = 16;

/** Claims the effects of one name, calls their handler, and logs the outcomes. */
export class EffectDelivery {
  private readonly deps: TaskDeps;
  private readonly name: string;
  private readonly handler: EffectHandler;
  private readonly owner: WorkOwner;
  private readonly stopping: AbortSignal;
  private readonly share: TaskShare;
  private readonly calls = new Set<AbortController>();
  /** The claims whose outcomes are not logged yet. */
  private claims = 0;

  constructor(
    deps: TaskDeps,
    [name, handler]: readonly [string, EffectHandler],
    owner: WorkOwner,
    stopping: AbortSignal,
  ) {
    this.deps = deps;
    this.name = name;
    this.handler = handler;
    this.owner = owner;
    this.stopping = stopping;
    this.share = new TaskShare(deps, "effect", (other) => other === name);
  }

  /** Resolves once `stopping` is aborted, and the calls have ended. Never rejects. */
  async run(): Promise<void> {
    const { deps, share, calls, stopping } = this;
    const { context } = deps;
    const { clock, random } = context.coordinator;
    for (let failures = 0; await untilDue(deps, share, stopping, () => calls.size < callsMax);) {
      // Calls that end together are replaced by one entry.
      if (calls.size > 0) await context.keys.nextIteration().catch(() => undefined);
      const effects = [...share.choose(callsMax - calls.size)];
      await Promise.all(effects.map(() => this.claim()));
      failures = isWaiting(deps, effects[0]) ? failures + 1 : 0;
      if (failures > 0) await pause(clock, retryDelayMs(failures, random), stopping);
    }
    await context.until(() => this.claims === 0);
  }

  /** Aborts the signals of the calls that run. */
  abort(reason: unknown): void {
    for (const call of this.calls) call.abort(reason);
  }

  private async claim(): Promise<void> {
    const { proposer, context } = this.deps;
    const choose = () => this.share.choose(callsMax);
    const outcome = await proposer.takeStep({ kind: "claim", name: this.name, choose });
    if (outcome?.kind !== "returned" || outcome.value === undefined) return;
    this.claims++;
    void this.deliver(outcome.value as Claim).then(() => {
      this.claims--;
      context.notify();
    });
  }

  private async deliver({ key, attempts, nowMs }: Claim): Promise<void> {
    const { deps, stopping } = this;
    const task = deps.follower.state?.tasks.get(key) ?? null;
    const leftMs = Math.min(handlerMs, nowMs + handlerMs - machineTimeMs(deps));
    if (task?.attempts !== attempts) return;
    const release = (failure: string | null) => this.log({ kind: "release", key, attempts, failure });
    if (stopping.aborted || leftMs <= 0) return release(null);
    const call = new AbortController();
    const { signal } = call;
    const timeOut = (): void =>
      call.abort(new ClientError("timeout", `its handler has not ended within ${handlerMs / 1_000} s`));
    const cancel = setWaitTimer(deps.context.coordinator.clock, timeOut, leftMs, 0);
    this.calls.add(call);
    const run = { kind: "effect", name: this.name, machine: deps.context.name } as const;
    const { result: called, end } = beginTrace("run", run, () => this.call(task, signal));
    // A handler that ignores its signal must not keep others from running.
    const failure = await Promise.race([called, this.untilGivenUp(signal)]);
    end(failure && { error: failure.cause });
    cancel();
    this.calls.delete(call);
    deps.context.notify();
    if (failure === null) return this.log({ kind: "remove", key });
    void called.then((late) => (late === null ? this.log({ kind: "remove", key }) : undefined));
    if (signal.aborted && (signal.reason as ClientError).code !== "timeout") return release(null);
    const message = messageOf(failure.cause);
    deps.context.report(
      new Error(`the effect ${this.name} with the ID ${idOf(task)} failed: ${message}`, failure),
    );
    return release(message);
  }

  /** Resolves to null after a success. A closing client treats the call like a scheduled job. */
  private async call(task: Task, signal: AbortSignal): Promise<{ readonly cause: unknown } | null> {
    const { work } = this.deps.context.coordinator.shutdown;
    const call = () =>
      this.handler(readValue(new ByteReader(task.input)) as never, { id: idOf(task), signal });
    try {
      await work.call("job", this.owner, { signal, held: [] }, call, aborted(signal));
      return null;
    } catch (cause) {
      return { cause };
    }
  }

  private async untilGivenUp(signal: AbortSignal): Promise<{ readonly cause: unknown }> {
    await aborted(signal);
    return { cause: signal.reason };
  }

  /** Tries until the replica stops, because a success that is not logged is repeated. */
  private async log(step: TaskStep): Promise<void> {
    const { proposer, context } = this.deps;
    const { clock, random } = context.coordinator;
    for (let failures = 1; (await proposer.takeStep(step)) === null; failures++) {
      // A repeated release could end another replica's claim.
      if (this.stopping.aborted || step.kind === "release") return;
      await pause(clock, retryDelayMs(failures, random), this.stopping);
    }
  }
}
