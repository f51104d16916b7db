/**
 * A thread for durable writes. All threads of a process share libuv's pool, so a burst of password hashes or image conversions in an
 * application would otherwise look like a stalled disk to its embedded member.
 */

import { MessageChannel, receiveMessageOnPort, Worker } from "node:worker_threads";
import { confirmLocks } from "./lock-holder.ts";

/** `turn` is 1 while the thread has a request. A write is described in shared memory; other calls, and errors, are messages. */
const program = `
const { receiveMessageOnPort, workerData } = process.getBuiltinModule("node:worker_threads");
const { turn, request, bytes, port } = workerData;
const fs = process.getBuiltinModule("node:fs");
for (;;) {
  while (Atomics.load(turn, 0) === 0) Atomics.wait(turn, 0, 0);
  const [handle, length, position] = request;
  try {
    if (length < 0) {
      const [name, ...values] = receiveMessageOnPort(port).message;
      fs[name](...values);
    }
    for (let at = 0; at < length; ) at += fs.writeSync(handle, bytes, at, length - at, position + at);
  } catch ({ code, message }) {
    port.postMessage({ code, message });
  }
  Atomics.store(turn, 0, 0);
  Atomics.notify(turn, 0);
}
`;

/** The log's largest batch, with room for its header. */
const bytesMax = 5 * 1024 * 1024;

export class WriteThread {
  private readonly turn = new Int32Array(new SharedArrayBuffer(4));
  private readonly request = new Float64Array(new SharedArrayBuffer(24));
  private readonly bytes = new Uint8Array(new SharedArrayBuffer(bytesMax));
  private readonly channel = new MessageChannel();
  /** It keeps the process alive only during a write. */
  private readonly worker: Worker;
  private last: Promise<unknown> = Promise.resolve();
  private hasFailed = false;

  constructor() {
    const { turn, request, bytes } = this;
    this.worker = new Worker(program, {
      // It must not inherit the process's loaders and preloaded modules.
      ...{ eval: true, name: "quorate-write", execArgv: [], env: {} },
      workerData: { turn, request, bytes, port: this.channel.port2 },
      transferList: [this.channel.port2],
      resourceLimits: { maxYoungGenerationSizeMb: 1, codeRangeSizeMb: 16 },
    });
    this.worker.on("error", () => {
      this.hasFailed = true;
      Atomics.notify(turn, 0);
    });
    this.worker.unref();
  }

  /**
   * Writes through a file descriptor, after all earlier calls. Resolves to false if the caller must do that itself, because the write is
   * too large or the thread could not start.
   * @throws an error with the code and the message of `node:fs`
   */
  write(handle: number, bytes: Uint8Array, position: number): Promise<boolean> {
    const run = (): Promise<boolean> | false => {
      if (bytes.length > bytesMax) return false;
      this.bytes.set(bytes);
      return this.run([handle, bytes.length, position]);
    };
    return (this.last = this.last.then(run, run));
  }

  /** Calls a function of `node:fs`, with the order, the result and the errors of {@link write}. */
  call(...call: ["renameSync", from: string, to: string] | ["fsyncSync", handle: number]): Promise<boolean> {
    const run = (): Promise<boolean> => this.run([0, -1, 0], call);
    return (this.last = this.last.then(run, run));
  }

  private async run(request: readonly number[], call?: readonly unknown[]): Promise<boolean> {
    const { turn, worker } = this;
    confirmLocks();
    this.request.set(request);
    if (call !== undefined) this.channel.port1.postMessage(call);
    worker.ref();
    Atomics.store(turn, 0, 1);
    Atomics.notify(turn, 0);
    while (!this.hasFailed && Atomics.load(turn, 0) === 1) await Atomics.waitAsync(turn, 0, 1).value;
    worker.unref();
    const failure = receiveMessageOnPort(this.channel.port1)?.message as Error | undefined;
    if (failure !== undefined) throw Object.assign(new Error(failure.message), failure);
    return !this.hasFailed;
  }
}
