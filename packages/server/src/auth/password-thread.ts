/**
 * Hashes and compares passwords on one dedicated thread, behind a bounded queue.
 *
 * bcrypt takes 60 ms of CPU time, and Node's thread pool has four threads, which the log's fdatasync also needs. A
 * burst of logins in the pool would delay the log, and a leader that cannot write steps down. Consensus never waits
 * for the dedicated thread. The thread takes a few hundred milliseconds to start, so it is created as soon as the
 * cluster has users, and never otherwise.
 */

import { Worker } from "node:worker_threads";
import { etcdError } from "../protocol/error-table.ts";
import type { PasswordJob, PasswordJobResult } from "./password-job.ts";
import type { PasswordResponse } from "./password-worker.ts";

/** Runs jobs. Rejects with an RpcError when there are too many, or when it is closed. */
export type PasswordThread = {
  run(job: PasswordJob): Promise<PasswordJobResult>;
  /** Starts the thread, so that the first job does not wait for it. */
  prepare(): void;
  close(): void;
};

/** The queue limit: about four seconds of work at cost 10. Further logins are rejected. */
export const passwordJobsMax = 64;

/** Messages are copied. */
const nothingToTransfer: [] = [];

type Waiting = {
  readonly resolve: (result: PasswordJobResult) => void;
  readonly reject: (error: Error) => void;
};

/** A thread of the operating system. */
export class WorkerThread implements PasswordThread {
  private readonly cost: number;
  private worker: Worker | null = null;
  private readonly waiting = new Map<number, Waiting>();
  private nextId = 1;
  private isClosed = false;

  /** `cost`: of the hashes that will be compared. */
  constructor(cost: number) {
    this.cost = cost;
  }

  run(job: PasswordJob): Promise<PasswordJobResult> {
    if (this.isClosed) return Promise.reject(etcdError("serverStopped"));
    if (this.waiting.size >= passwordJobsMax) return Promise.reject(etcdError("tooManyRequests"));
    const worker = this.worker ?? this.open();
    const id = this.nextId++;
    return new Promise((resolve, reject) => {
      this.waiting.set(id, { resolve, reject });
      worker.postMessage({ id, job }, nothingToTransfer);
    });
  }

  prepare(): void {
    if (this.isClosed || this.worker !== null) return;
    // Warm up: the first comparison is several times slower. A failure here will recur in a real job and be reported
    // then.
    this.run({ kind: "verify", password: "", hash: null, cost: this.cost }).catch(() => undefined);
  }

  close(): void {
    this.isClosed = true;
    const { worker } = this;
    this.lose(etcdError("serverStopped"));
    void worker?.terminate();
  }

  private open(): Worker {
    const worker = new Worker(new URL("./password-worker.ts", import.meta.url), {
      // The thread must not inherit the process's flags (inspector, heap sizes, test runners).
      execArgv: [],
      resourceLimits: { maxOldGenerationSizeMb: 64 },
    });
    worker.unref();
    worker.on("message", (answer: PasswordResponse) => this.settle(answer));
    // A thread that died takes its jobs with it; the next job gets a new one.
    worker.on("error", (error: Error) => {
      if (this.worker === worker) this.lose(error);
    });
    worker.on("exit", () => {
      if (this.worker === worker) this.lose(etcdError("serverStopped"));
    });
    this.worker = worker;
    return worker;
  }

  private settle(answer: PasswordResponse): void {
    const waiting = this.waiting.get(answer.id);
    this.waiting.delete(answer.id);
    if ("error" in answer) waiting?.reject(new Error(answer.error));
    else waiting?.resolve(answer.result);
  }

  private lose(error: Error): void {
    this.worker = null;
    for (const { reject } of this.waiting.values()) reject(error);
    this.waiting.clear();
  }
}
