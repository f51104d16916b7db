/**
 * A thread for durable writes. All threads of a process share libuv's pool, so a burst of password hashes or image conversions in an
 * application would otherwise look like a stalled disk to its embedded member.
 */

import { MessageChannel, receiveMessageOnPort, Worker } from "node:worker_threads";
import { confirmLocks } from "./lock-holder.ts";

/** `turn` is 1 while the thread has a request. Only errors are sent as messages. */
const program = `
const { turn, request, bytes, errors } = process.getBuiltinModule("node:worker_threads").workerData;
const { writeSync } = process.getBuiltinModule("node:fs");
for (;;) {
  while (Atomics.load(turn, 0) === 0) Atomics.wait(turn, 0, 0);
  const [handle, length, position] = request;
  try {
    for (let at = 0; at < length; ) at += writeSync(handle, bytes, at, length - at, position + at);
  } catch ({ code, message }) {
    errors.postMessage({ code, message });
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
  private readonly errors = new MessageChannel();
  /** It keeps the process alive only during a write. */
  private readonly worker: Worker;
  private last: Promise<unknown> = Promise.resolve();
  private hasFailed = false;

  constructor() {
    const { turn, request, bytes } = this;
    this.worker = new Worker(program, {
      // It must not inherit the process's loaders and preloaded modules.
      ...{ eval: true, name: "quorate-write", execArgv: [], env: {} },
      workerData: { turn, request, bytes, errors: this.errors.port2 },
      transferList: [this.errors.port2],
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
    const run = (): Promise<boolean> => this.run(handle, bytes, position);
    return (this.last = this.last.then(run, run));
  }

  private async run(handle: number, bytes: Uint8Array, position: number): Promise<boolean> {
    const { turn, worker } = this;
    if (bytes.length > bytesMax) return false;
    confirmLocks();
    this.bytes.set(bytes);
    this.request.set([handle, bytes.length, position]);
    worker.ref();
    Atomics.store(turn, 0, 1);
    Atomics.notify(turn, 0);
    while (!this.hasFailed && Atomics.load(turn, 0) === 1) await Atomics.waitAsync(turn, 0, 1).value;
    worker.unref();
    const failure = receiveMessageOnPort(this.errors.port1)?.message as Error | undefined;
    if (failure !== undefined) throw Object.assign(new Error(failure.message), failure);
    return !this.hasFailed;
  }
}
