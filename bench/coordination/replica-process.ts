/**
 * The benchmark's handle of a replica's process.
 */

import { fork } from "node:child_process";
import { once } from "node:events";
import type { Commands } from "./replica.ts";

type Reply = { readonly id: number; readonly result?: unknown; readonly error?: string };

/** A process that exits with its parent. */
export class ReplicaProcess {
  readonly child = fork(new URL("./replica.ts", import.meta.url), {
    execArgv: [],
    stdio: ["ignore", "ignore", process.env["QUORATE_BENCH_LOG"] === undefined ? "ignore" : "inherit", "ipc"],
  });
  private readonly exited = once(this.child, "exit");
  private readonly pending = new Map<number, PromiseWithResolvers<unknown>>();
  private nextId = 0;

  constructor() {
    this.child.on("message", ({ id, result, error }: Reply) => {
      if (error === undefined) this.pending.get(id)?.resolve(result);
      else this.pending.get(id)?.reject(new Error(error));
      this.pending.delete(id);
    });
    this.child.on("exit", (code) => {
      for (const { reject } of this.pending.values())
        reject(new Error(`a replica exited with code ${code}; set QUORATE_BENCH_LOG=1 to see its output`));
    });
  }

  call<Name extends keyof Commands>(
    name: Name,
    ...args: Parameters<Commands[Name]>
  ): ReturnType<Commands[Name]> {
    const reply = Promise.withResolvers<unknown>();
    this.pending.set(this.nextId, reply);
    this.child.send([this.nextId++, name, args]);
    return reply.promise as ReturnType<Commands[Name]>;
  }

  async kill(): Promise<void> {
    this.child.kill("SIGKILL");
    await this.exited;
  }
}
