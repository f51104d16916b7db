/**
 * Starts and stops a replica's work on a machine's timers and effects.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { EffectDelivery, type EffectHandler } from "./effect-delivery.ts";
import { fireTimers } from "./fire-timers.ts";
import { reportTasks } from "./report-tasks.ts";
import type { TaskDeps } from "./task-deps.ts";

/** Fires timers and delivers effects until the machine or its client is closed. A closing client lets running handlers end. */
export class TaskRunner {
  /** Whether no timer is being fired, and no effect is claimed. */
  hasEnded = true;
  private readonly deps: TaskDeps;
  private readonly deliveries: readonly EffectDelivery[];
  private readonly stopping = new AbortController();
  private ended: Promise<unknown> = Promise.resolve();

  constructor(deps: TaskDeps, handlers: Readonly<Record<string, EffectHandler>>) {
    this.deps = deps;
    this.deliveries = Object.entries(handlers).map(
      (entry) => new EffectDelivery(deps, entry, this, this.stopping.signal),
    );
  }

  start(): void {
    const { deps } = this;
    const { context } = deps;
    const { shutdown } = context.coordinator;
    // A job may open a machine while its client closes.
    if (shutdown.isClosing || context.serving.aborted) return;
    const remove = shutdown.add("jobs", {
      subject: `the effects of ${context.subject}`,
      stop: () => this.stop(),
    });
    onAbort(context.serving, () => this.abort(context.serving.reason));
    void reportTasks(deps);
    this.hasEnded = false;
    const loops = [fireTimers(deps, this.stopping.signal), ...this.deliveries.map((one) => one.run())];
    this.ended = Promise.all(loops).then(() => {
      this.hasEnded = true;
      remove();
      context.notify();
    });
  }

  /** Takes no further task, and resolves when those that it has are logged. Never rejects. */
  async stop(): Promise<void> {
    this.stopping.abort();
    await this.ended;
  }

  /** Takes no further task, and aborts the handlers' signals. Their effects are due again at once. */
  abort(reason: unknown): void {
    this.stopping.abort();
    for (const delivery of this.deliveries) delivery.abort(reason);
  }
}
