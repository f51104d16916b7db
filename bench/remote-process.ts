/** Calls from a benchmark to the functions of a child process. */

import { fileURLToPath } from "node:url";
import { Subprocess } from "@quorate/testkit";

/** Where a replica's process runs, among the others. */
export type Place = { readonly ports: readonly number[]; readonly port: number; readonly dataDir: string };

type Functions = Readonly<Record<string, (...args: never[]) => unknown>>;
type Reply = { readonly id: number; readonly result?: unknown; readonly error?: string };

/** The parent's side. The module must call {@link serveCalls}. */
export class RemoteProcess<Served extends Functions> {
  readonly process: Subprocess;
  private readonly pending = new Map<number, PromiseWithResolvers<unknown>>();
  private nextId = 0;

  constructor(module: URL, interpreter = process.execPath) {
    this.process = new Subprocess([interpreter, fileURLToPath(module)], {
      stdio: ["ignore", "pipe", "pipe", "ipc"],
    });
    this.process.child.on("message", ({ id, result, error }: Reply) => {
      if (error === undefined) this.pending.get(id)?.resolve(result);
      else this.pending.get(id)?.reject(new Error(error));
      this.pending.delete(id);
    });
    void this.process.ended.then(({ code, signal }) => {
      for (const { reject } of this.pending.values())
        reject(new Error(`a process exited with ${signal ?? code}:\n${this.process.output.slice(-4000)}`));
    });
  }

  call<Name extends keyof Served>(name: Name, ...args: Parameters<Served[Name]>) {
    const reply = Promise.withResolvers<unknown>();
    this.pending.set(this.nextId, reply);
    this.process.child.send([this.nextId++, name, args], (error) => error && reply.reject(error));
    return reply.promise as Promise<Awaited<ReturnType<Served[Name]>>>;
  }

  async kill(): Promise<void> {
    await this.process.stop();
  }
}

/** The child's side. */
export function serveCalls(functions: Functions): void {
  const call = async (name: string, args: never[]): Promise<unknown> => functions[name]?.(...args);
  process.on("message", ([id, name, args]: [number, string, never[]]) => {
    call(name, args).then(
      (result) => process.send?.({ id, result }),
      (error: unknown) => process.send?.({ id, error: String(error) }),
    );
  });
}
