/**
 * Searches data directories and backups for protected values.
 */

import { type Client, ClientError } from "@quorate/client";
import { type Disk, DiskError } from "@quorate/storage";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { protectedMark } from "./secrets.ts";

/** How much of a file or a backup is searched. */
const searchedBytesMax = 16 * 1024 * 1024;

/** Searches the data directory of a stopped server. */
export async function searchDisk(round: Round, machine: ServerMachine): Promise<void> {
  await machine.runTool(async ({ disk }) => {
    const paths = [machine.flags.get("data-dir") as string];
    for (const path of paths) {
      const names = await unlessUnreadable(disk.list(path));
      paths.push(...(names ?? []).map((name) => `${path}/${name}`));
      const bytes = names === null ? await unlessUnreadable(readStart(disk, path)) : null;
      if (bytes !== null) search(round, bytes, `the file ${path} on ${machine.name}`);
    }
  });
}

/** Downloads a backup and searches it. */
export async function searchBackup(round: Round, client: Client): Promise<void> {
  const pieces: Uint8Array[] = [];
  let size = 0;
  try {
    for await (const { blob } of client.maintenance.snapshot({ timeoutMs: 10_000 })) {
      pieces.push(blob);
      size += blob.length;
      if (size > searchedBytesMax) break;
    }
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
  }
  search(round, Buffer.concat(pieces), "a backup");
}

function search(round: Round, bytes: Buffer, place: string): void {
  if (bytes.includes(protectedMark)) round.fail("XE5", `${place} holds a protected value in plaintext`);
  // The names of keys are not encrypted, so they show that the search sees the data.
  if (bytes.includes(round.prefix)) round.mark(place === "a backup" ? "backup searched" : "file searched");
}

async function readStart(disk: Pick<Disk, "open">, path: string): Promise<Buffer> {
  const file = await disk.open(path, "read");
  try {
    const bytes = Buffer.alloc(Math.min(await file.size(), searchedBytesMax));
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}

function unlessUnreadable<Value>(read: Promise<Value>): Promise<Value | null> {
  return read.catch((error: unknown) => {
    if (error instanceof DiskError) return null;
    throw error;
  });
}
