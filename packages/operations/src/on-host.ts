/**
 * Runs operations on a given host, for the simulator. Everything is imported statically here, because a dynamic import settles on
 * the real event loop.
 */

import { ArchiveReader, type Bucket } from "@quorate/archive";
import { type ClientOptions, createClient } from "@quorate/client";
import { pause } from "@quorate/foundation";
import type { Disk } from "@quorate/storage";
import * as store from "@quorate/store-member/node";
import { accessWith, type ClusterAccess } from "./cluster-access.ts";
import { type WriteOutput, writeOutput } from "./files/output-file.ts";
import { requestMember } from "./member-http.ts";
import { OperationError } from "./operation-error.ts";
import type { OperationHost } from "./operation-host.ts";

/** Access to a cluster whose HTTP requests use the host's sockets, without TLS. Its clients are created from `cluster`. */
export function accessOn(
  { sockets }: Pick<store.StoreHost, "sockets">,
  cluster: ClientOptions,
): ClusterAccess {
  return accessWith(cluster, {
    createClient: async (options) => createClient(options),
    requestMember: (options, url, request) => requestMember(options, url, request, sockets),
  });
}

/**
 * The `host` option of the rescue, replacement, snapshot, archive, export and import operations. Input files must be regular and
 * uncompressed. `bucket` stands for the one that an archive's URL names.
 */
export function operationHostOn(host: store.StoreHost, bucket?: Bucket): OperationHost {
  const randomHex = (bytes: number): string =>
    Buffer.from(Array.from({ length: bytes }, () => host.random.below(256))).toString("hex");
  return {
    loadStore: async () => ({ store, host }),
    openArchive: (access, signal) => ArchiveReader.open(host, access, signal, bucket),
    temporaryDir: () => "/tmp",
    sleep: (delayMs, signal) => sleep(host, delayMs, signal),
    randomHex,
    async withRegularFile(input, _signal, use) {
      if (typeof input === "string") return use(input);
      throw new OperationError("invalid-argument", `${input.name} is a stream; on this host, name a file`);
    },
    openInput: (path) => host.disk.open(path, "read"),
    writeOutput: (target, options, fill) =>
      typeof target === "string"
        ? replaceOn(host.disk, target, `${target}.${randomHex(4)}.part`, fill)
        : writeOutput(target, options, fill),
  };
}

async function sleep(
  { clock }: store.StoreHost,
  delayMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  await pause(clock, delayMs, signal);
  signal?.throwIfAborted();
}

/** The steps of storage's `replaceFile`, on a Disk. The path must include its directory. */
async function replaceOn<Value>(
  disk: Disk,
  path: string,
  temporaryPath: string,
  fill: (write: WriteOutput) => Promise<Value>,
): Promise<Value> {
  const file = await disk.open(temporaryPath, "create");
  let size = 0;
  try {
    const result = await fill((data) => {
      const bytes = Buffer.from(data);
      size += bytes.length;
      return file.write(bytes, size - bytes.length);
    });
    await file.datasync();
    await file.close();
    await disk.rename(temporaryPath, path);
    await disk.syncDirectory(path.slice(0, path.lastIndexOf("/")));
    return result;
  } catch (error) {
    await file.close().catch(() => undefined);
    await disk.remove(temporaryPath).catch(() => undefined);
    throw error;
  }
}
