/**
 * Rebuilds this member's database from the damaged ones of all members, and serves its own damaged one to them. The store's README
 * has the method.
 */

import { nextIteration, type ReconstructionHelp, type StateReconstructor } from "@quorate/member";
import { DamagedCopy, Rebuilder } from "@quorate/store";
import type { OpenBackend, StoreHost } from "./host.ts";

/**
 * Opens the damaged database at `path`. `reconstruct` leaves its result at `reconstructedPath`, synced. Null if nothing in the database can be used.
 * @throws StoreError `corrupt` if its pages are too damaged to be read, `io`
 */
export async function openStoreReconstructor(
  host: StoreHost,
  path: string,
  reconstructedPath: string,
): Promise<StateReconstructor | null> {
  const backend = await host.openBackend({ path, isDamaged: true });
  let copy: DamagedCopy | null = null;
  try {
    const steps = DamagedCopy.open(backend);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) await nextIteration(host.clock);
    copy = step.value;
  } finally {
    if (copy === null) await backend.close();
  }
  return copy && new StoreReconstructor(host, backend, copy, reconstructedPath);
}

class StoreReconstructor implements StateReconstructor {
  private readonly host: StoreHost;
  private readonly backend: OpenBackend;
  private readonly copy: DamagedCopy;
  private readonly rebuilder: Rebuilder;
  private readonly reconstructedPath: string;
  private isClosed = false;

  constructor(host: StoreHost, backend: OpenBackend, copy: DamagedCopy, reconstructedPath: string) {
    this.host = host;
    this.backend = backend;
    this.copy = copy;
    this.rebuilder = new Rebuilder(copy);
    this.reconstructedPath = reconstructedPath;
  }

  async answer(question: Uint8Array): Promise<Uint8Array> {
    await nextIteration(this.host.clock);
    return this.isClosed ? new Uint8Array(0) : this.copy.answer(question);
  }

  async reconstruct(help: ReconstructionHelp): Promise<boolean> {
    const { host, reconstructedPath } = this;
    const { appliedIndex } = this.copy.meta;
    if (appliedIndex < help.first || appliedIndex > help.last) return false;
    await host.disk.removeTree(reconstructedPath);
    const target = await host.openBackend({ path: reconstructedPath, isDraft: true });
    let isReconstructed = false;
    try {
      isReconstructed = await this.rebuild(target, help);
    } finally {
      await target.close();
      await host.disk.removeTree(`${reconstructedPath}-lock`);
      if (!isReconstructed) await host.disk.removeTree(reconstructedPath);
    }
    if (!isReconstructed) return false;
    const file = await host.disk.open(reconstructedPath, "write");
    try {
      await file.datasync();
    } finally {
      await file.close();
    }
    return true;
  }

  async close(): Promise<void> {
    if (this.isClosed) return;
    this.isClosed = true;
    await this.backend.close();
  }

  private async rebuild(target: OpenBackend, help: ReconstructionHelp): Promise<boolean> {
    const steps = this.rebuilder.rebuild(target, help.peers.length);
    for (let reply: Uint8Array | null = null; !help.signal.aborted && !this.isClosed;) {
      const step = steps.next(reply);
      if (step.done === true) return step.value.ok;
      const peer = step.value && help.peers[step.value.peer];
      reply = null;
      if (step.value === undefined || peer === undefined) await nextIteration(this.host.clock);
      else reply = await help.ask(peer, step.value.message).catch(() => null);
    }
    return false;
  }
}
