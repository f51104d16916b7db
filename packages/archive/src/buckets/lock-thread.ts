/**
 * Locks a directory as `NodeDisk.lock` does, but in a thread of its own. That lock is synchronous, and an archive may be on a network
 * volume that hangs.
 */

import { Worker } from "node:worker_threads";
import { DiskError, type DiskLock, holdLock, joinPath, lockName } from "@quorate/storage";

/** A request with a path takes the lock `id`, and one without releases it. The response is null or an error. */
const program = `
const { parentPort } = process.getBuiltinModule("node:worker_threads");
process.emitWarning = () => undefined;
const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
const held = new Map();
parentPort.on("message", ({ id, path }) => {
  let failure = null;
  try {
    if (path !== undefined)
      held.set(id, new DatabaseSync(path)).get(id).exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
  } catch (error) {
    failure = { isBusy: error.errcode === 5, message: error.message };
  }
  if (path === undefined || failure !== null) {
    held.get(id)?.close();
    held.delete(id);
  }
  parentPort.postMessage(failure);
});
`;

type Failure = { readonly isBusy: boolean; readonly message: string } | null;

let worker: Worker | null = null;
let locks = 0;
/** In the order of the requests. The thread keeps the process alive only while there are any. */
const pending: ((failure: Failure) => void)[] = [];

/** @throws DiskError `locked`, `io` */
export async function lockInThread(directory: string): Promise<DiskLock> {
  const id = ++locks;
  const path = joinPath(directory, lockName);
  const failure = await send({ id, path });
  if (failure !== null) throw new DiskError(failure.isBusy ? "locked" : "io", path, failure.message);
  return holdLock(directory, { release: async () => void (await send({ id })) });
}

function send(request: { readonly id: number; readonly path?: string }): Promise<Failure> {
  worker ??= startWorker();
  worker.ref();
  worker.postMessage(request, []);
  return new Promise((resolve) => pending.push(resolve));
}

function startWorker(): Worker {
  // It must not inherit the process's loaders and preloaded modules.
  const started = new Worker(program, { eval: true, name: "quorate-lock", execArgv: [], env: {} });
  started.on("message", (failure: unknown) => {
    pending.shift()?.(failure as Failure);
    if (pending.length === 0) started.unref();
  });
  started.on("error", ({ message }: Error) => {
    worker = null;
    for (const resolve of pending.splice(0)) resolve({ isBusy: false, message });
  });
  return started;
}
