/**
 * A member's wall clock, set by libfaketime through a file. Monotonic time is not affected.
 */

import { existsSync, renameSync, writeFileSync } from "node:fs";
import { machine } from "node:os";

/** Null if it is not installed. */
export function findFaketime(): string | null {
  const folders = [`/usr/lib/${machine()}-linux-gnu`, "/usr/lib", "/usr/lib64", "/usr/local/lib"];
  return (
    folders.map((folder) => `${folder}/faketime/libfaketimeMT.so.1`).find((path) => existsSync(path)) ?? null
  );
}

export class WallClock {
  /** The environment variables for the member's process. */
  readonly environment: Readonly<Record<string, string>>;
  private readonly path: string;
  private offsetMs = 0;

  constructor(path: string) {
    this.path = path;
    this.environment = {
      LD_PRELOAD: findFaketime() ?? "",
      FAKETIME_TIMESTAMP_FILE: path,
      FAKETIME_CACHE_DURATION: "0",
      FAKETIME_DONT_FAKE_MONOTONIC: "1",
    };
    this.move(0);
  }

  /** The process sees it within a second. */
  move(byMs: number): void {
    this.offsetMs += byMs;
    writeFileSync(`${this.path}-new`, `${this.offsetMs < 0 ? "" : "+"}${this.offsetMs / 1000}\n`);
    renameSync(`${this.path}-new`, this.path);
  }
}
