/**
 * Loads the thread's code for pipes when the first one is needed. Most applications never use one.
 */

import type { Socket } from "node:net";
import type { PipeRequest } from "../protocol/messages.ts";
import type { PipeDeps, PipeRole, PipeSwitch } from "./pipe-switch.ts";

/** The methods are those of {@link PipeSwitch}, and keep their order. */
export class LazyPipes {
  private readonly deps: PipeDeps;
  private loaded: PipeSwitch | null = null;
  private loading: Promise<void> | null = null;
  private readonly waiting: ((pipes: PipeSwitch) => void)[] = [];
  private role: PipeRole | null = null;
  private isStopped = false;

  constructor(deps: PipeDeps) {
    this.deps = deps;
  }

  assume(role: PipeRole | null): void {
    this.role = role;
    this.loaded?.assume(role);
  }

  receive(request: PipeRequest): void {
    this.use((pipes) => pipes.receive(request));
  }

  accept(socket: Socket, isLocal: boolean): void {
    this.use((pipes) => void pipes.accept(socket, isLocal));
  }

  stop(): void {
    this.isStopped = true;
    this.loaded?.stop();
  }

  /** Stops, and waits for the pipes to end. */
  async finish(timeoutMs: number): Promise<void> {
    this.stop();
    await this.loading;
    await this.loaded?.untilEnded(timeoutMs);
  }

  private use(action: (pipes: PipeSwitch) => void): void {
    if (this.loaded !== null) return action(this.loaded);
    this.waiting.push(action);
    this.loading ??= this.load();
  }

  private async load(): Promise<void> {
    const pipes = new (await import("./pipe-switch.ts")).PipeSwitch(this.deps);
    this.loaded = pipes;
    pipes.assume(this.role);
    for (const action of this.waiting.splice(0)) action(pipes);
    if (this.isStopped) pipes.stop();
  }
}
