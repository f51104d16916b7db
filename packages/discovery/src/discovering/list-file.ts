/**
 * The disk cache of one service's list, for a process that starts while no member responds.
 *
 * The file's modification time records when the list was last known to be current, so the file is touched while nothing
 * changes. This is the package's only use of the wall clock, because no other clock outlives a process.
 */

import { createHash, randomUUID } from "node:crypto";
import { mkdir, open, readFile, rename, rm, stat, utimes } from "node:fs/promises";
import { join } from "node:path";
import type { ServiceInstance } from "../instance.ts";

/** A list that was kept. */
export type KeptList = {
  readonly instances: readonly ServiceInstance[];
  /** How long ago it was known to be true, in milliseconds. */
  readonly ageMs: number;
};

const version = 1;

/** Writes and reads back such a list. Several processes may share one file. */
export class ListFile {
  readonly path: string;
  private readonly directory: string;
  /** Writes follow each other. */
  private last: Promise<void> = Promise.resolve();
  private next: readonly ServiceInstance[] | null = null;

  /** `cluster` distinguishes registries that have services of the same name. */
  constructor(directory: string, cluster: string, namespace: string, service: string) {
    const digest = createHash("sha256").update([cluster, namespace, service].join("\n")).digest("hex");
    this.directory = directory;
    this.path = join(
      directory,
      `${service.replaceAll(/[^\w.-]/g, "_").slice(0, 64)}-${digest.slice(0, 16)}.json`,
    );
  }

  /** Returns null if there is no usable list. Never throws. */
  async read(): Promise<KeptList | null> {
    try {
      const [text, { mtimeMs }] = await Promise.all([readFile(this.path, "utf8"), stat(this.path)]);
      const kept = JSON.parse(text) as { readonly version?: unknown; readonly instances?: unknown };
      if (kept.version !== version || !Array.isArray(kept.instances)) return null;
      const instances = kept.instances as readonly ServiceInstance[];
      return { instances, ageMs: Math.max(0, Date.now() - mtimeMs) };
    } catch {
      return null;
    }
  }

  /** Stores a list, unless a newer one arrives before it is written. Throws the file system's errors. */
  write(instances: readonly ServiceInstance[]): Promise<void> {
    const isWaiting = this.next !== null;
    this.next = instances;
    if (isWaiting) return this.last;
    this.last = this.last
      .catch(() => undefined)
      .then(() => {
        const newest = this.next ?? instances;
        this.next = null;
        return this.replace(JSON.stringify({ version, instances: newest }));
      });
    return this.last;
  }

  /** The list is still true. Throws nothing. */
  async touch(): Promise<void> {
    const now = new Date();
    await this.last.then(() => utimes(this.path, now, now)).catch(() => undefined);
  }

  /** Readers see either the old file or the new one, and only this user can read them. */
  private async replace(text: string): Promise<void> {
    await mkdir(this.directory, { recursive: true, mode: 0o700 });
    const draft = `${this.path}.${randomUUID()}.new`;
    try {
      await using file = await open(draft, "wx", 0o600);
      await file.writeFile(text);
      await rename(draft, this.path);
    } catch (error) {
      await rm(draft, { force: true });
      throw error;
    }
  }
}
