/**
 * What operations take from their machine. The default is Node's; `on-host.ts` derives one from a simulated host.
 */

import { randomBytes } from "node:crypto";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import type { ArchiveAccess, ArchiveReader } from "@quorate/archive";
import { systemClock } from "@quorate/foundation/system-clock";
import type * as StoreNode from "@quorate/store-member/node";
import { openInput, withRegularFile } from "./files/input-file.ts";
import { writeOutput } from "./files/output-file.ts";

/** Files, time and randomness for an operation. @internal */
export type OperationHost = {
  /** The functions that work on data directories, and the host to call them with. */
  readonly loadStore: () => Promise<{ readonly store: typeof StoreNode; readonly host: StoreNode.StoreHost }>;
  readonly openArchive: (access: string | ArchiveAccess, signal: AbortSignal) => Promise<ArchiveReader>;
  readonly temporaryDir: () => string;
  /** Resolves after `delayMs`, or rejects when the signal is aborted. */
  readonly sleep: (delayMs: number, signal: AbortSignal | undefined) => Promise<void>;
  readonly randomHex: (bytes: number) => string;
  readonly withRegularFile: typeof withRegularFile;
  readonly openInput: typeof openInput;
  readonly writeOutput: typeof writeOutput;
};

const nodeHost: OperationHost = {
  async loadStore() {
    // Loaded lazily, to keep start-up fast.
    const store = await import("@quorate/store-member/node");
    return { store, host: store.makeNodeStoreHost() };
  },
  async openArchive(access, signal) {
    const { ArchiveReader } = await import("@quorate/archive");
    const { host } = await nodeHost.loadStore();
    // The host's timers would let the process exit while it waits for a lease or a retry.
    return ArchiveReader.open({ ...host, clock: systemClock }, access, signal);
  },
  temporaryDir: tmpdir,
  sleep: (delayMs, signal) => sleep(delayMs, undefined, { signal }),
  randomHex: (bytes) => randomBytes(bytes).toString("hex"),
  withRegularFile,
  openInput,
  writeOutput,
};

/** The option that replaces Node's host. @internal */
export type HostOption = {
  /** For the simulator. @internal */
  readonly host?: OperationHost;
};

/** The host that the options name, or Node's. */
export function hostOf({ host = nodeHost }: HostOption): OperationHost {
  return host;
}
