/**
 * An open file of the memory disk.
 */

import { DiskError, type DiskFile } from "./disk.ts";
import type { DiskOperation, DiskRequest, InjectedFault, OperationTarget } from "./memory-faults.ts";
import type { Flight, MemoryInode } from "./memory-inode.ts";

/** A handle: what it does is an operation of its disk, which may make it fail. Dies with the process that opened it. */
export class MemoryFile implements DiskFile {
  readonly path: string;
  readonly writeDurably: DiskFile["writeDurably"];
  private readonly disk: OperationTarget;
  private readonly life: number;
  private readonly inode: MemoryInode;
  private readonly writable: boolean;
  private isOpen = true;

  constructor(disk: OperationTarget, life: number, inode: MemoryInode, path: string, writable: boolean) {
    this.disk = disk;
    this.life = life;
    this.inode = inode;
    this.path = path;
    this.writable = writable;
    this.writeDurably = disk.hasDurableWrites
      ? (bytes, position) => this.writeThrough(bytes, position)
      : undefined;
  }

  size(): Promise<number> {
    return this.run("size", 0, 0, () => {
      this.assertOpen();
      return this.inode.size;
    });
  }

  read(buffer: Uint8Array, position: number): Promise<number> {
    return this.run("read", position, buffer.length, () => this.readSync(buffer, position));
  }

  readSync(buffer: Uint8Array, position: number): number {
    this.assertOpen();
    return this.inode.read(buffer, position);
  }

  write(bytes: Uint8Array, position: number): Promise<void> {
    return this.change("write", position, bytes.length, (fault) => this.store(bytes, position, fault));
  }

  private async writeThrough(bytes: Uint8Array, position: number): Promise<void> {
    const { inode, path } = this;
    const made: Flight[] = [];
    const effect = (fault: InjectedFault | null): void => {
      // NodeDisk opens the file a second time, by its name.
      if (inode.path !== path) throw new DiskError("not-found", path, "the file was renamed");
      this.store(bytes, position, fault);
    };
    await this.change("write", position, bytes.length, effect, made);
    const complete = (): void => {
      for (const change of made) inode.syncOne(change);
    };
    await this.run("datasync", position, bytes.length, () => undefined, {
      complete,
      failed: () => inode.failSync(),
    });
    if (made.some(({ fate }) => fate === "lost"))
      throw new DiskError("io", path, "a failed sync dropped the write");
  }

  private store(bytes: Uint8Array, position: number, fault: InjectedFault | null): void {
    this.assertWritable();
    if (fault?.kind === "lie") return;
    const { allocatedBytes, size } = this.inode;
    const room = allocatedBytes === null ? this.disk.freeBytes + Math.max(0, size - position) : bytes.length;
    const short = fault?.kind === "short" ? fault.bytes : bytes.length;
    const stored = Math.max(0, Math.min(bytes.length, short, room));
    if (stored > 0)
      this.inode.write(
        stored === bytes.length ? bytes : bytes.subarray(0, stored),
        fault?.kind === "misdirect" ? fault.position : position,
      );
    if (stored < bytes.length) {
      throw new DiskError(
        fault?.kind === "short" ? "io" : "full",
        this.path,
        `only ${stored} bytes were written`,
      );
    }
  }

  preallocate(bytes: number): Promise<void> {
    return this.change("preallocate", 0, bytes, () => {
      this.assertWritable();
      const more = bytes - this.inode.size;
      if (more <= 0) return;
      if (more > this.disk.freeBytes) throw new DiskError("full", this.path, "no space left");
      this.inode.resize(bytes);
    });
  }

  truncate(bytes: number): Promise<void> {
    return this.change("truncate", 0, bytes, () => {
      this.assertWritable();
      this.inode.resize(bytes);
    });
  }

  datasync(): Promise<void> {
    const { inode } = this;
    let changes = 0;
    let missed: readonly Flight[] = [];
    const effect = (): void => {
      this.assertOpen();
      changes = inode.changes;
      missed = inode.flights(this.life);
    };
    const after = { complete: () => inode.sync(changes, missed), failed: () => inode.failSync() };
    return this.run("datasync", 0, 0, effect, after);
  }

  close(): Promise<void> {
    return this.run("close", 0, 0, () => {
      this.assertOpen();
      this.isOpen = false;
    });
  }

  /** Runs what changes the file: readers see it at once, and a sync counts on it only when it has resolved. */
  private change(
    kind: DiskOperation["kind"],
    position: number,
    bytes: number,
    effect: (fault: InjectedFault | null) => void,
    made: Flight[] | null = null,
  ): Promise<void> {
    const { inode, life } = this;
    let flight: Flight | null = null;
    const launch = (fault: InjectedFault | null): void => {
      const before = inode.changes;
      effect(fault);
      if (inode.changes > before) flight = inode.launch(life);
      if (flight !== null) made?.push(flight);
    };
    const land = (): void => {
      if (flight !== null) flight.inLife = null;
    };
    return this.run(kind, position, bytes, launch, { complete: land, failed: land });
  }

  private run<T>(
    kind: DiskOperation["kind"],
    position: number,
    bytes: number,
    effect: (fault: InjectedFault | null) => T,
    after: DiskRequest<T>["after"] = null,
  ): Promise<T> {
    return this.disk.perform({ kind, path: this.path, position, bytes, life: this.life, effect, after });
  }

  private assertOpen(): void {
    if (!this.isOpen) throw new DiskError("closed", this.path, "the file was closed");
  }

  private assertWritable(): void {
    this.assertOpen();
    if (!this.writable) throw new DiskError("io", this.path, "opened for reading only");
  }
}
