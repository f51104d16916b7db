/**
 * An in-memory disk with the worst behaviour that the contract allows. Unsynced data is lost in a power failure unless
 * the caller chooses to keep it, and so are names whose directory was not synced. Every operation can be made to fail,
 * stall, falsely report success or be misdirected. The disk has no clock or randomness: its caller decides everything.
 *
 * Only the names of files can be lost: creating, renaming or removing a directory is durable at once.
 */

import { toError } from "@quorate/foundation";
import {
  type Disk,
  DiskError,
  type DiskFile,
  type DiskLock,
  type HostDisk,
  joinPath,
  type OpenMode,
} from "./disk.ts";
import type {
  CrashOptions,
  DiskOperation,
  DiskRequest,
  InjectedFault,
  MemoryDiskOptions,
  OperationTarget,
} from "./memory-faults.ts";
import { MemoryFile } from "./memory-file.ts";
import { MemoryInode } from "./memory-inode.ts";

/** A change of names that its directory was not synced for: one goes, one comes, or both at once. */
type NameChange = {
  readonly gone: string | null;
  readonly come: string | null;
  readonly inode: MemoryInode;
  /** The incarnation of the process that waits for it; null once its call has resolved. */
  inLife: number | null;
};

type Directory = {
  current: Map<string, MemoryInode>;
  durable: Map<string, MemoryInode>;
  pending: NameChange[];
};

/** An in-memory disk that persists across any number of process incarnations. */
export class MemoryDisk implements Disk, OperationTarget {
  onOperation: MemoryDiskOptions["onOperation"];
  quotaBytes: number;
  /** What other programs take of the quota. @internal */
  foreignBytes = 0;
  readonly hasDurableWrites: boolean;
  private readonly schedule: NonNullable<MemoryDiskOptions["schedule"]>;
  private directories = new Map<string, Directory>();
  private locks = new Set<Directory>();
  private stalled: (() => void)[] = [];
  private operations = 0;
  /** The error for the most recently requested missing file. */
  private missing: DiskError | null = null;
  /** Incremented when the process exits; handles and promises of earlier incarnations are dead. */
  private life = 0;

  constructor(options: MemoryDiskOptions = {}) {
    this.onOperation = options.onOperation;
    this.quotaBytes = options.quotaBytes ?? Number.POSITIVE_INFINITY;
    this.hasDurableWrites = options.hasDurableWrites ?? false;
    this.schedule = options.schedule ?? ((_, complete) => queueMicrotask(complete));
  }

  /**
   * One process's view of the disk. After the next {@link kill} or {@link crash}, its calls have no effect and never
   * settle. (The disk itself can also be used directly, by a caller that survives both.)
   */
  attach(): HostDisk {
    const { life } = this;
    return {
      lock: (directory) => this.lock(directory, life),
      lockToRead: (directory) => this.lock(directory, life),
      createDirectory: (directory) => this.createDirectory(directory, life),
      list: (directory) => this.list(directory, life),
      listAfter: (directory, after) => this.listAfter(directory, after, life),
      open: (path, mode) => this.open(path, mode, life),
      publish: () => this.publish(),
      makePrivate: async () => undefined,
      rename: (from, to) => this.rename(from, to, life),
      remove: (path) => this.remove(path, life),
      syncDirectory: (directory) => this.syncDirectory(directory, life),
      copyFile: (from, to) => this.copyFile(from, to, life),
      removeTree: (path) => this.removeTree(path, life),
      syncTree: (directory) => this.syncTree(directory, life),
      freeBytes: () => this.freeBytes,
      measure: () => ({ device: "", totalBytes: this.quotaBytes, freeBytes: this.freeBytes }),
    };
  }

  lock(directory: string, life: number = this.life): Promise<DiskLock> {
    return this.manage("lock", directory, life, () => {
      const locked = this.directory(directory);
      if (this.locks.has(locked)) throw new DiskError("locked", directory, "in use by another process");
      this.locks.add(locked);
      let held = true;
      return {
        release: () => {
          if (held && life === this.life) this.locks.delete(locked);
          held = false;
          return Promise.resolve();
        },
      };
    });
  }

  createDirectory(directory: string, life: number = this.life): Promise<void> {
    return this.manage("create-directory", directory, life, () => {
      for (let path = directory; path !== "" && !this.directories.has(path); path = parentOf(path))
        this.directories.set(path, { current: new Map(), durable: new Map(), pending: [] });
    });
  }

  list(directory: string, life: number = this.life): Promise<readonly string[]> {
    return this.manage("list", directory, life, () => {
      const children = [...this.directories.keys()].filter((path) => parentOf(path) === directory);
      const names = children.map((path) => path.slice(directory.length + 1));
      return [...this.directory(directory).current.keys(), ...names].toSorted();
    });
  }

  /** @internal */
  async listAfter(directory: string, after: string, life: number = this.life): Promise<readonly string[]> {
    return (await this.list(directory, life)).filter((name) => name > after);
  }

  /** Leaves the steps to the caller, so that a fault can strike each of them. @internal */
  async publish(): Promise<null> {
    return null;
  }

  open(path: string, mode: OpenMode, life: number = this.life): Promise<DiskFile> {
    if (mode === "create") return this.create(path, life);
    return this.manage("open", path, life, () => {
      const { directory, name } = this.split(path);
      const inode = directory.current.get(name);
      if (inode === undefined) throw this.notFound(path);
      return new MemoryFile(this, life, inode, path, mode === "write");
    });
  }

  private create(
    path: string,
    life: number,
    makeInode = (): MemoryInode => new MemoryInode(path),
  ): Promise<DiskFile> {
    return this.changeNames("open", path, life, (change) => {
      const { directory, name } = this.split(path);
      if (directory.current.has(name)) throw new DiskError("exists", path, "the file exists");
      const inode = makeInode();
      change(directory, { gone: null, come: name, inode });
      return new MemoryFile(this, life, inode, path, true);
    });
  }

  rename(from: string, to: string, life: number = this.life): Promise<void> {
    return this.changeNames("rename", from, life, (change) => {
      if (this.directories.has(from)) {
        this.moveDirectory(from, to);
        return;
      }
      const source = this.split(from);
      const target = this.split(to);
      if (source.directory !== target.directory)
        throw new DiskError("io", from, "renames stay within a directory");
      const inode = source.directory.current.get(source.name);
      if (inode === undefined) throw this.notFound(from);
      inode.path = to;
      change(source.directory, { gone: source.name, come: target.name, inode });
    });
  }

  private moveDirectory(from: string, to: string): void {
    if (parentOf(to) !== "") this.directory(parentOf(to));
    if (this.tree(to).length > 1 || this.names(to).length > 0)
      throw new DiskError("io", from, `${to} is not empty`);
    for (const [path, directory] of this.tree(from)) {
      const moved = to + path.slice(from.length);
      this.directories.delete(path);
      this.directories.set(moved, directory);
      for (const [name, inode] of directory.current) inode.path = joinPath(moved, name);
    }
  }

  /** A directory and all directories below it. */
  private tree(root: string): readonly (readonly [string, Directory])[] {
    return [...this.directories].filter(([path]) => path === root || path.startsWith(`${root}/`));
  }

  private async copyFile(from: string, to: string, life: number): Promise<void> {
    const copy = await this.create(to, life, () => {
      const source = this.inode(from);
      if (source.usedBytes > this.freeBytes) throw new DiskError("full", to, "no space left");
      return source.copyAs(to);
    });
    try {
      await copy.datasync();
    } finally {
      await copy.close();
    }
  }

  private async syncTree(root: string, life: number): Promise<void> {
    this.directory(root);
    for (const [directory] of this.tree(root)) {
      for (const name of this.names(directory))
        await (await this.open(joinPath(directory, name), "write", life)).datasync();
      await this.syncDirectory(directory, life);
    }
  }

  private removeTree(path: string, life: number): Promise<void> {
    return this.changeNames("remove", path, life, (change) => {
      for (const [below] of this.tree(path)) this.directories.delete(below);
      const directory = this.directories.get(parentOf(path));
      const name = path.slice(path.lastIndexOf("/") + 1);
      const inode = directory?.current.get(name);
      if (directory !== undefined && inode !== undefined)
        change(directory, { gone: name, come: null, inode });
    });
  }

  remove(path: string, life: number = this.life): Promise<void> {
    return this.changeNames("remove", path, life, (change) => {
      const { directory, name } = this.split(path);
      const inode = directory.current.get(name);
      if (inode === undefined) throw this.notFound(path);
      change(directory, { gone: name, come: null, inode });
    });
  }

  syncDirectory(directory: string, life: number = this.life): Promise<void> {
    let unsynced: readonly NameChange[] = [];
    // The directory may be moved or removed before the sync completes.
    let found: Directory | null = null;
    const effect = (): void => {
      found = this.directory(directory);
      unsynced = found.pending.filter(({ inLife }) => inLife !== life);
    };
    const complete = (): void => {
      if (found === null) return;
      const synced = new Set(unsynced);
      found.pending = keepNames(found, (change) => synced.has(change));
    };
    return this.manage("sync-directory", directory, life, effect, { complete, failed: () => undefined });
  }

  /** Lets every stalled operation take effect. */
  resume(): void {
    for (const complete of this.stalled.splice(0)) complete();
  }

  /** How many operations are stalled. */
  get stalledCount(): number {
    return this.stalled.length;
  }

  /**
   * Simulates a process exit on a machine that keeps running: written data stays, handles and locks are released, and
   * pending promises never settle.
   */
  kill(): void {
    this.life++;
    this.locks.clear();
    this.stalled = [];
  }

  /** The machine loses power. */
  crash({ keepUnsynced = () => "none", keepNames: keeps = () => 0 }: CrashOptions = {}): void {
    this.kill();
    for (const [path, directory] of this.directories) {
      const kept = keeps(path, directory.pending.length);
      keepNames(directory, (_, number) => (typeof kept === "number" ? number < kept : kept(number)));
      directory.pending = [];
      directory.current = new Map(directory.durable);
      for (const [name, inode] of directory.current) {
        inode.crash(keepUnsynced);
        inode.path = joinPath(path, name);
      }
    }
  }

  /** A copy that shares nothing, as if the machine had been imaged; without locks, faults and handles. */
  fork(): MemoryDisk {
    const copy = new MemoryDisk({ quotaBytes: this.quotaBytes, hasDurableWrites: this.hasDurableWrites });
    for (const [path, { current, durable, pending }] of this.directories) {
      const clones = new Map<MemoryInode, MemoryInode>();
      const cloned = (inode: MemoryInode): MemoryInode => {
        const clone = clones.get(inode) ?? inode.clone();
        clones.set(inode, clone);
        return clone;
      };
      const names = (map: Map<string, MemoryInode>): Map<string, MemoryInode> =>
        new Map([...map].map(([name, inode]) => [name, cloned(inode)]));
      copy.directories.set(path, {
        current: names(current),
        durable: names(durable),
        pending: pending.map((change) => ({ ...change, inode: cloned(change.inode), inLife: null })),
      });
    }
    return copy;
  }

  /**
   * The sorted names in a directory, as a reader sees them; empty if the directory does not exist. Does not count as a
   * disk operation.
   */
  names(directory: string): readonly string[] {
    return [...(this.directories.get(directory)?.current.keys() ?? [])].toSorted();
  }

  /** A file as a reader sees it. */
  contents(path: string): Uint8Array {
    const inode = this.inode(path);
    const bytes = new Uint8Array(inode.size);
    inode.read(bytes, 0);
    return bytes;
  }

  /** Injects corruption: flips the bits of `mask` in one byte, until it is overwritten or {@link heal}ed. */
  flip(path: string, offset: number, mask: number): void {
    this.inode(path).flip(offset, mask);
  }

  /** Removes the injected corruption from a file. */
  heal(path: string): void {
    this.inode(path).heal();
  }

  /** Changes a file durably, bypassing the disk's operations. */
  tamper(
    path: string,
    change: { readonly write?: Uint8Array; readonly position?: number; readonly size?: number },
  ): void {
    const inode = this.inode(path);
    if (change.size !== undefined) inode.resize(change.size);
    if (change.write !== undefined) inode.write(change.write, change.position ?? 0);
    inode.sync(inode.changes);
  }

  /**
   * For a file that stands in for one of another layout: it takes at least `bytes` from now on, whatever is written to it.
   * Returns what it takes. @throws DiskError `full` @internal
   */
  allocate(path: string, bytes: number): number {
    const inode = this.inode(path);
    const allocatedBytes = Math.max(bytes, inode.allocatedBytes ?? 0);
    if (allocatedBytes - inode.usedBytes > this.freeBytes) throw new DiskError("full", path, "no space left");
    inode.allocatedBytes = allocatedBytes;
    return allocatedBytes;
  }

  /** Bytes that files may still grow by together. */
  get freeBytes(): number {
    // Without a limit nothing needs to be added up.
    if (this.quotaBytes === Number.POSITIVE_INFINITY) return this.quotaBytes;
    // A power failure may bring back a removed file whose room has been taken.
    return Math.max(0, this.quotaBytes - this.foreignBytes - this.usedBytes);
  }

  /** Bytes of all files together. */
  get usedBytes(): number {
    let used = 0;
    for (const { current } of this.directories.values())
      for (const inode of current.values()) used += inode.usedBytes;
    return used;
  }

  /**
   * Runs one operation: the fault first, the effect when it is issued, `complete` when it completes.
   * For the files of this disk only.
   */
  perform<T>(request: DiskRequest<T>): Promise<T> {
    const { kind, path, position, bytes, life } = request;
    if (life !== this.life) return new Promise<T>(() => undefined);
    const operation = { number: ++this.operations, kind, path, position, bytes };
    const fault = this.onOperation?.(operation) ?? null;
    return fault === null ? this.pass(operation, request) : this.spoil(operation, request, fault);
  }

  /** Runs an operation without an injected fault. */
  private pass<T>(operation: DiskOperation, { life, effect, after }: DiskRequest<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      let value: T;
      try {
        value = effect(null);
      } catch (error) {
        this.schedule(operation, () => {
          if (life === this.life) reject(toError(error));
        });
        return;
      }
      this.schedule(operation, () => {
        if (life !== this.life) return;
        after?.complete();
        resolve(value);
      });
    });
  }

  private spoil<T>(operation: DiskOperation, request: DiskRequest<T>, fault: InjectedFault): Promise<T> {
    const { kind, path, life, effect, after } = request;
    return new Promise<T>((resolve, reject) => {
      const finish = (): void => {
        if (life !== this.life) return;
        try {
          if (fault.kind === "error") {
            after?.failed();
            throw new DiskError(fault.code, path, `injected ${fault.code} in ${kind}`);
          }
          const value = fault.kind === "stall" ? effect(null) : (outcome as () => T)();
          if (fault.kind !== "lie") after?.complete();
          resolve(value);
        } catch (error) {
          reject(toError(error));
        }
      };
      const outcome = fault.kind === "error" || fault.kind === "stall" ? null : attempt(() => effect(fault));
      if (fault.kind === "stall") this.stalled.push(finish);
      else this.schedule(operation, finish);
    });
  }

  /** Runs an operation of the directories. */
  private manage<T>(
    kind: DiskOperation["kind"],
    path: string,
    life: number,
    effect: () => T,
    after: DiskRequest<T>["after"] = null,
  ): Promise<T> {
    return this.perform({ kind, path, position: 0, bytes: 0, life, effect, after });
  }

  private directory(path: string): Directory {
    const directory = this.directories.get(path);
    if (directory === undefined) throw new DiskError("not-found", path, "no such directory");
    return directory;
  }

  private inode(path: string): MemoryInode {
    const { directory, name } = this.split(path);
    const inode = directory.current.get(name);
    if (inode === undefined) throw this.notFound(path);
    return inode;
  }

  /** The same missing file is requested repeatedly, and an error's stack trace costs more than many operations. */
  private notFound(path: string): DiskError {
    if (this.missing?.path !== path) this.missing = new DiskError("not-found", path, "no such file");
    return this.missing;
  }

  private split(path: string): { readonly directory: Directory; readonly name: string } {
    const slash = path.lastIndexOf("/");
    return { directory: this.directory(path.slice(0, slash)), name: path.slice(slash + 1) };
  }

  /** Runs what changes names: readers see it at once, and a sync counts on it only when it has resolved. */
  private changeNames<T>(
    kind: DiskOperation["kind"],
    path: string,
    life: number,
    effect: (change: (directory: Directory, made: Omit<NameChange, "inLife">) => void) => T,
  ): Promise<T> {
    let flight: NameChange | null = null;
    const change = (directory: Directory, made: Omit<NameChange, "inLife">): void => {
      flight = { ...made, inLife: life };
      rename(directory.current, flight);
      directory.pending.push(flight);
    };
    const land = (): void => {
      if (flight !== null) flight.inLife = null;
    };
    return this.manage(kind, path, life, () => effect(change), { complete: land, failed: land });
  }
}

/** Empty for a path that has no parent. */
function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

function rename(names: Map<string, MemoryInode>, { gone, come, inode }: NameChange): void {
  if (gone !== null) names.delete(gone);
  if (come !== null) names.set(come, inode);
}

/**
 * Makes durable the unsynced changes of a directory that `keeps` selects, and returns the others. Any subset is
 * possible, except that dependent changes stay consistent: a file cannot have its second name without its first.
 */
function keepNames(
  { durable, pending }: Directory,
  keeps: (change: NameChange, number: number) => boolean,
): NameChange[] {
  const lost: NameChange[] = [];
  for (const [number, change] of pending.entries()) {
    if (keeps(change, number) && !lost.some((other) => isAbout(other, change))) rename(durable, change);
    else lost.push(change);
  }
  return lost;
}

/** Whether two changes are about the same file, or the same name. */
function isAbout(one: NameChange, other: NameChange): boolean {
  const names = [one.gone, one.come].filter((name) => name !== null);
  return one.inode === other.inode || names.some((name) => name === other.gone || name === other.come);
}

/** Runs an effect now, and returns a function that later returns its result or throws its error. */
function attempt<T>(effect: () => T): () => T {
  try {
    const value = effect();
    return () => value;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}
