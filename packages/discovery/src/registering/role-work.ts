/**
 * The work that runs under a role. The role is renewed until that work has ended.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import type { ClientError } from "@quorate/client";
import type { Context } from "../settings.ts";

/** A function of the application that may still run. `result` settles when it has ended. */
type Callback = { readonly name: string; readonly result: Promise<unknown> };

/** After this time, a wait for work is reported. */
const reportMs = 5_000;

/** The callbacks from which the current code was called, outermost first. */
const callers = new AsyncLocalStorage<readonly Callback[]>();

/** Calls a function of the application, which counts as work of each of `works` until it has ended. */
export function runAsWork<Result>(
  works: readonly RoleWork[],
  name: string,
  run: () => Promise<Result>,
): Promise<Result> {
  const { promise: result, resolve } = Promise.withResolvers<Result>();
  const callback = { name, result };
  for (const work of works) work.add(callback);
  resolve(works.length === 0 ? run() : callers.run([...(callers.getStore() ?? []), callback], run));
  return result;
}

/** The running work of one registration. It has none without a role. */
export class RoleWork {
  private readonly context: Context;
  private readonly id: string;
  private readonly stopping = new AbortController();
  private readonly running = new Set<Promise<unknown>>();
  private readonly callbacks = new Set<Callback>();
  private readonly forgotten = Promise.withResolvers<void>();
  private waiting: Promise<void> | null = null;

  constructor(context: Context, id: string) {
    this.context = context;
    this.id = id;
  }

  /** Aborted when this process asks the work to stop. */
  get signal(): AbortSignal {
    return this.stopping.signal;
  }

  get isRunning(): boolean {
    return this.running.size > 0;
  }

  /** Whether the current code runs in one of the callbacks, which would wait for itself. */
  get isCaller(): boolean {
    return callers.getStore()?.some((callback) => this.callbacks.has(callback)) === true;
  }

  stop(reason: ClientError): void {
    this.stopping.abort(reason);
  }

  /** Counts as work until the returned function is called. */
  begin(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.running.add(promise);
    return () => {
      this.running.delete(promise);
      resolve();
    };
  }

  /** Counts a callback as work until it has ended. */
  add(callback: Callback): void {
    const end = this.begin();
    const remove = (): void => {
      this.callbacks.delete(callback);
      end();
    };
    this.callbacks.add(callback);
    callback.result.then(remove, remove);
  }

  /** Ends all waits, because the role is left to expire. */
  forget(): void {
    this.running.clear();
    this.forgotten.resolve();
  }

  /** Resolves when no work runs. Call it after {@link stop}. */
  ended(): Promise<void> {
    this.waiting ??= this.wait().finally(() => {
      this.waiting = null;
    });
    return this.waiting;
  }

  private async wait(): Promise<void> {
    const { clock, emit } = this.context;
    const cancel = clock.setTimer(() => {
      emit({ type: "role-waiting", id: this.id, waitsFor: [...this.callbacks].map(({ name }) => name) });
    }, reportMs);
    while (this.isRunning) await Promise.race([Promise.all(this.running), this.forgotten.promise]);
    cancel();
  }
}
