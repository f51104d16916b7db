/**
 * Describes the machine and source that a benchmark ran on, without which its results cannot be compared.
 */

import { spawnSync } from "node:child_process";
import { closeSync, fdatasyncSync, openSync, statfsSync, unlinkSync, writeSync } from "node:fs";
import { availableParallelism, cpus, loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { type Percentiles, percentilesOf } from "./percentiles.ts";

/** One line with the CPU, the load average, the Node version and the commit. */
export function describeMachine(): string {
  const cpu = `${cpus()[0]?.model.trim() ?? "unknown CPU"}, ${availableParallelism()} cores`;
  const git = spawnSync("git", ["describe", "--always", "--dirty"], { cwd: import.meta.dirname });
  const commit = git.status === 0 ? git.stdout.toString().trim() : "unknown";
  return `${cpu}, load ${loadavg()[0]?.toFixed(2)}; Node ${process.version}; commit ${commit}`;
}

/** One line with the file system of `directory`, and the measured time of a synced write to a preallocated file. */
export function describeDisk(directory: string): string {
  const { p50, p99 } = measureRawSync(join(directory, "raw-sync"));
  return `${fileSystemOf(directory)}: write of 4 KiB + fdatasync p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(2)} ms`;
}

/** The first common temporary directory that is on a disk, because fsync is free on a memory file system. */
export function diskDirectory(): string {
  const places = [tmpdir(), "/var/tmp", process.cwd()];
  const isOnDisk = (place: string): boolean => {
    try {
      return !fileSystemOf(place).includes("memory");
    } catch {
      return false;
    }
  };
  return places.find(isOnDisk) ?? tmpdir();
}

/** Magic numbers of statfs(2). */
const fileSystems: ReadonlyMap<number, string> = new Map([
  [0xef53, "ext4"],
  [0x58465342, "xfs"],
  [0x9123683e, "btrfs"],
  [0x2fc12fc1, "zfs"],
  [0x794c7630, "overlay"],
  [0x01021994, "tmpfs (in memory: fsync is free here)"],
  [0x6969, "nfs"],
]);

function fileSystemOf(directory: string): string {
  const { type } = statfsSync(directory);
  return fileSystems.get(type) ?? `file system 0x${type.toString(16)}`;
}

const rawWrites = 200;
const rawBytes = 4096;

function measureRawSync(path: string): Percentiles {
  const handle = openSync(path, "wx");
  const block = Buffer.alloc(rawBytes);
  const millis: number[] = [];
  try {
    writeSync(handle, Buffer.alloc(rawWrites * rawBytes));
    fdatasyncSync(handle);
    for (let count = 0; count < rawWrites; count++) {
      block.fill(count + 1);
      const startedAtMs = performance.now();
      writeSync(handle, block, 0, rawBytes, count * rawBytes);
      fdatasyncSync(handle);
      millis.push(performance.now() - startedAtMs);
    }
  } finally {
    closeSync(handle);
    unlinkSync(path);
  }
  return percentilesOf(millis);
}
