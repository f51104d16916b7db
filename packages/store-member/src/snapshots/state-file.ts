/**
 * Builds a database from a snapshot file of Quorate or etcd.
 */

import { nodeSha256 } from "@quorate/storage";
import { Store } from "@quorate/store";
import { beginCluster, floorOf } from "../begin-cluster.ts";
import type { StoreHost } from "../host.ts";
import { importEtcd } from "./etcd-import.ts";
import type { SnapshotFile } from "./snapshot-file.ts";

/** The lowest log index of a restored state. A member without the snapshot starts at 1, and must be behind it. */
const leastIndex = 2;

/** Progress reporting and cancellation. */
export type ProgressSettings = {
  /** Called with the bytes read so far and the total. */
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
  /** Aborts the operation, and removes its partial output. */
  readonly signal?: AbortSignal;
};

/** Makes the database. `leap`: revisions to leave out, if an operator has chosen them. @throws StorageError `corrupt`, StoreError */
export async function makeState(
  host: StoreHost,
  path: string,
  snapshot: SnapshotFile,
  leap: number | undefined,
  progress: Progress,
): Promise<{ readonly index: number; readonly revision: number }> {
  const made = await fill(host, path, snapshot, leap, progress);
  const file = await host.disk.open(path, "write");
  try {
    await file.datasync();
  } finally {
    await file.close();
  }
  return made;
}

async function fill(
  host: StoreHost,
  path: string,
  snapshot: SnapshotFile,
  leap: number | undefined,
  progress: Progress,
): Promise<{ readonly index: number; readonly revision: number }> {
  const backend = await host.openBackend({ path, isDraft: true });
  try {
    if (snapshot.kind === "etcd") {
      const before = progress.doneBytes;
      await snapshot.explain(() =>
        importEtcd(snapshot.bolt(), backend, leastIndex, (bytes) => progress.reach(before + bytes)),
      );
    }
    const store = new Store({ backend, sha256: nodeSha256 });
    if (snapshot.kind === "quorate") await snapshot.explain(() => takeState(store, snapshot, progress));
    if (store.appliedIndex < leastIndex) store.advance(leastIndex, Math.max(1, store.appliedTerm));
    const revision = beginCluster(store, floorOf(leap));
    await persisted(store);
    return { index: store.appliedIndex, revision };
  } finally {
    await backend.close();
  }
}

async function takeState(store: Store, snapshot: SnapshotFile, progress: Progress): Promise<void> {
  const writer = store.restore();
  const settled = (isLast: boolean): Promise<void> =>
    new Promise((resolve, reject) => {
      writer.settle(isLast, (error) => (error === null ? resolve() : reject(error)));
    });
  for await (const chunk of snapshot.state()) {
    writer.write(chunk);
    await settled(false);
    progress.add(chunk.length);
  }
  await settled(true);
  writer.finish();
}

/** Resolves when the store's file has everything. */
function persisted(store: Store): Promise<void> {
  return new Promise((resolve, reject) => {
    store.entrust({
      beforeFlush: () => undefined,
      flushEnded: (error) => (error === null ? resolve() : reject(error)),
    });
    store.flush();
    if (!store.flushing) resolve();
  });
}

/** Counts the bytes read. The file is read twice: to verify its SHA-256, and to parse it. */
export class Progress {
  doneBytes = 0;
  private readonly settings: ProgressSettings;
  private readonly totalBytes: number;

  constructor(settings: ProgressSettings, contentBytes: number) {
    this.settings = settings;
    this.totalBytes = 2 * contentBytes;
  }

  add(bytes: number): void {
    this.reach(this.doneBytes + bytes);
  }

  /** @throws whatever the signal was aborted with */
  reach(doneBytes: number): void {
    this.doneBytes = doneBytes;
    this.settings.signal?.throwIfAborted();
    this.settings.onProgress?.(doneBytes, this.totalBytes);
  }
}
