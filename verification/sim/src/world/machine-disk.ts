/**
 * The disk of one machine: the memory disk with latency and faults. It outlives processes.
 *
 * Damage that a member cannot detect at once (a lost or misdirected write, a sync that falsely succeeds) is an overlay on
 * the intended data. When the process exits, the damage is applied if the cluster can tolerate the loss, and discarded
 * otherwise.
 */

import {
  type CrashOptions,
  DiskError,
  type DiskFault,
  type DiskFile,
  type DiskOperation,
  type HostDisk,
  type InjectedFault,
  joinPath,
  type Kept,
  MemoryDisk,
} from "@quorate/storage";
import type { ProcessGate } from "@quorate/testkit/process-gate";
import type { RandomStream } from "@quorate/testkit/random";
import { Priority, type VirtualTime } from "@quorate/testkit/virtual-time";
import { Platter } from "./platter.ts";

/** What goes wrong with operations while it lasts, in so many of a million cases. */
export type DiskTrouble = {
  readonly what:
    | { readonly kind: "slow"; readonly byUs: number }
    | { readonly kind: "error"; readonly code: DiskFault; readonly methods: readonly string[] }
    | { readonly kind: "stall" | "torn" | "lost" | "misdirected" | "lie" };
  readonly perMillion: number;
};

/** A loss that did not show yet. */
export type HiddenLoss = {
  readonly path: string;
  readonly kind: "lost" | "misdirected" | "lie";
  /** Highest index that was being written; 0 if none was. */
  readonly lastIndex: number;
};

type Write = { readonly position: number; readonly bytes: Uint8Array };

/** What a file would have without its losses: what stray writes overwrote, what was meant, and all that came later. */
type Overlay = { readonly losses: HiddenLoss[]; readonly writes: Write[] };

/** Says whether the cluster can bear a loss. */
type LossJudge = (loss: HiddenLoss) => boolean;

/** A sync that begins. What it is to save is lost if power fails before its end, or parts of it are. */
export type BegunSync = {
  readonly lastsUs: number;
  /** Whether it is about the end of a segment and the next one: its preparation, names, its first batch. */
  readonly isBorder: boolean;
  /** Syncs that are under way now, with this one. */
  readonly together: number;
};

/** What a scripted test decides about a disk, in place of the seed. */
export type DiskScript = {
  /** How long a sync takes. No other operation takes time. */
  syncUs(): number;
  fault(operation: DiskOperation): InjectedFault | null;
  /** What a power failure leaves of unsynced data. */
  crashOptions(): CrashOptions;
};

const errorMethods = new Set<DiskOperation["kind"]>(["write", "datasync", "sync-directory"]);
/** What has done nothing for sure before it resolves: syncs that begin earlier do not count on it. */
const changing = new Set<DiskOperation["kind"]>([
  "write",
  "preallocate",
  "truncate",
  "open",
  "rename",
  "remove",
]);
/** So many of a million changes have to wait until the page cache has room for them, as long as a sync takes. */
const throttledPerMillion = 60_000;

export class MachineDisk {
  memory: MemoryDisk;
  /** Null in a seeded run. @internal */
  script: DiskScript | null = null;
  /** Errors that were injected: a member may end for them. */
  errors = 0;
  /** Highest index that the process is writing now; 0: none. */
  writingIndex = 0;
  private readonly time: VirtualTime;
  private readonly random: RandomStream;
  private latency: { readonly minUs: number; readonly meanUs: number };
  private readonly troubles: DiskTrouble[] = [];
  private readonly overlays = new Map<string, Overlay>();
  private lies: HiddenLoss[] = [];
  private gate: ProcessGate | null = null;
  private writing: Uint8Array | null = null;
  /** How many bytes of it get into the file; set when it is known what goes wrong with the write. */
  private storedBytes = 0;
  private readonly platter = new Platter();
  private readonly syncWatchers = new Set<(sync: BegunSync) => void>();
  /** The syncs of this incarnation that are in progress. */
  private syncs = { underWay: 0 };
  /** The segment that was synced last. */
  private segment = "";

  constructor(
    time: VirtualTime,
    random: RandomStream,
    latency: { readonly minUs: number; readonly meanUs: number },
    hasDurableWrites = false,
  ) {
    this.time = time;
    this.random = random;
    this.latency = latency;
    this.memory = new MemoryDisk({
      hasDurableWrites,
      schedule: (operation, complete) => this.schedule(operation, complete),
      onOperation: (operation) => this.spoil(operation),
    });
  }

  // --- processes

  /** The disk as a process sees it. */
  attach(gate: ProcessGate): HostDisk {
    this.gate = gate;
    const disk = this.memory.attach();
    const { platter, time } = this;
    return {
      ...disk,
      open: async (path, mode) => {
        const file = await disk.open(path, mode);
        if (mode === "create") platter.created(path, time.nowUs);
        return this.noteWrites(file);
      },
      async rename(from, to) {
        await disk.rename(from, to);
        platter.directoryGone(from);
        platter.renamed(from, to, time.nowUs);
      },
      remove: async (path) => {
        if (gate.isAlive) this.undoLosses(path);
        await disk.remove(path);
        platter.removed(path);
      },
      async removeTree(path) {
        await disk.removeTree(path);
        platter.directoryGone(path);
        platter.removed(path);
      },
      async syncDirectory(directory) {
        const began = platter.sync();
        await disk.syncDirectory(directory);
        platter.namesSynced(began);
      },
    };
  }

  /** The log is open: from here on it is judged by what it says to be durable. */
  logOpened(): void {
    this.platter.isWatched = true;
  }

  /** Whether a power failure now would leave all of the log that was written before this moment, if nothing lied. */
  get isLogWhole(): boolean {
    return this.platter.isWhole(this.time.nowUs, isSegment);
  }

  /** The same of a snapshot's file. */
  isSnapshotWhole({ index, term }: { readonly index: number; readonly term: number }): boolean {
    const name = snapshotName(index, term);
    return this.platter.isWhole(this.time.nowUs, (path) => nameOf(path) === name);
  }

  /** The process ends; what it wrote stays, but for hidden losses that can be borne. */
  kill(judge: LossJudge): void {
    this.settleOverlays(judge);
    this.memory.kill();
    this.platter.processDied();
    this.forgetProcess();
  }

  /**
   * Power fails: of what was not synced, so many percent of the changes stay, any of them: of whichever files, of names, wholly or
   * in sectors.
   */
  losePower(keepsPercent: number, judge: LossJudge): void {
    this.settleOverlays(judge);
    for (const lie of this.lies) {
      if (judge(lie)) continue;
      this.makeDurable(lie.path);
      this.makeDurable(finalPath(lie.path));
    }
    this.lies = [];
    this.memory.crash(this.script?.crashOptions() ?? this.crashOptions(keepsPercent));
    this.platter.powerFailed();
    this.forgetProcess();
  }

  private forgetProcess(): void {
    this.gate = null;
    this.writingIndex = 0;
    this.syncs = { underWay: 0 };
    this.segment = "";
  }

  private crashOptions(keepsPercent: number): CrashOptions {
    if (keepsPercent === 0) return {};
    const { random } = this;
    const keepsSome = (): boolean => random.chance(keepsPercent * 10_000);
    const keepUnsynced = (): Kept => {
      if (!keepsSome()) return "none";
      return random.chance(500_000) ? "all" : () => random.chance(500_000);
    };
    return { keepUnsynced, keepNames: () => keepsSome };
  }

  private settleOverlays(judge: LossJudge): void {
    for (const [path, { losses, writes }] of this.overlays) {
      if (losses.every((loss) => judge(loss))) continue;
      for (const { bytes, position } of writes) this.tamper(path, { write: bytes, position });
    }
    this.overlays.clear();
  }

  /** Of a file that is removed: a power failure may bring it back, and until then it has no name to be put right by. */
  private undoLosses(path: string): void {
    for (const { bytes, position } of this.overlays.get(path)?.writes ?? [])
      this.tamper(path, { write: bytes, position });
    if (this.lies.some((lie) => finalPath(lie.path) === path)) this.makeDurable(path);
  }

  /** Everything that a reader sees now; a sync that failed since may have made the disk forget that it has to be written. */
  private makeDurable(path: string): void {
    try {
      this.memory.tamper(path, { write: this.memory.contents(path) });
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== "not-found") throw error;
    }
  }

  /** Changes a file behind everybody's back, unless it is gone. */
  private tamper(path: string, change: { readonly write: Uint8Array; readonly position: number }): void {
    try {
      this.memory.tamper(path, change);
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== "not-found") throw error;
    }
  }

  /** Remembers what is being written, for overlays. */
  private noteWrites(file: DiskFile): DiskFile {
    const { writeDurably } = file;
    return {
      path: file.path,
      size: () => file.size(),
      read: async (buffer, position) => {
        const bytes = await file.read(buffer, position);
        return this.overlay(file.path, buffer.subarray(0, bytes), position);
      },
      readSync: (buffer, position) => {
        const bytes = file.readSync(buffer, position);
        return this.overlay(file.path, buffer.subarray(0, bytes), position);
      },
      write: (bytes, position) => {
        this.beginWrite(file.path, bytes, position);
        const done = file.write(bytes, position);
        // What a failed write did not bring into the file is not missing anywhere.
        if (this.storedBytes === 0) return done;
        const extent = this.platter.write(file.path, position, this.storedBytes, this.time.nowUs);
        return done.finally(() => this.platter.written(extent));
      },
      writeDurably:
        writeDurably === undefined
          ? undefined
          : (bytes, position) => this.writeDurably(file.path, writeDurably, { bytes, position }),
      preallocate: (bytes) => file.preallocate(bytes),
      truncate: async (bytes) => {
        await file.truncate(bytes);
        this.platter.truncated(file.path, bytes);
      },
      datasync: () => this.datasync(file),
      close: () => file.close(),
    };
  }

  /** Lets the process read what it meant to write, as from the page cache, whatever became of it. Returns how much was read. */
  private overlay(path: string, read: Uint8Array, from: number): number {
    for (const { position, bytes } of this.overlays.get(path)?.writes ?? []) {
      const begin = Math.max(position, from);
      const end = Math.min(position + bytes.length, from + read.length);
      if (begin < end) read.set(bytes.subarray(begin - position, end - position), begin - from);
    }
    return read.length;
  }

  private beginWrite(path: string, bytes: Uint8Array, position: number): void {
    this.writing = bytes;
    this.storedBytes = bytes.length;
    this.overlays.get(path)?.writes.push({ position, bytes: bytes.slice() });
  }

  private async writeDurably(
    path: string,
    write: DiskFile["write"],
    { bytes, position }: Write,
  ): Promise<void> {
    const { platter } = this;
    this.beginWrite(path, bytes, position);
    const done = write(bytes, position);
    const { storedBytes } = this;
    if (storedBytes === 0) return done;
    const extent = platter.write(path, position, storedBytes, this.time.nowUs);
    try {
      await done;
    } catch (error) {
      platter.written(extent);
      // All bytes reached the page cache, so it was the sync that failed.
      if (storedBytes === bytes.length) platter.failed(path);
      throw error;
    }
    return platter.writtenDurably(path, extent);
  }

  private async datasync(file: DiskFile): Promise<void> {
    const began = this.platter.sync();
    try {
      await file.datasync();
    } catch (error) {
      this.platter.failed(file.path);
      throw error;
    }
    this.platter.synced(file.path, began);
  }

  /** From now on. */
  setLatency(minUs: number, meanUs: number): void {
    this.latency = { minUs, meanUs };
  }

  // --- trouble

  /** Begins; give the same object to {@link end}. */
  begin(trouble: DiskTrouble): void {
    this.troubles.push(trouble);
  }

  end(trouble: DiskTrouble): void {
    const at = this.troubles.indexOf(trouble);
    if (at >= 0) this.troubles.splice(at, 1);
    if (trouble.what.kind === "stall" && !this.isStalling) this.memory.resume();
  }

  /** Ends everything that goes wrong from now on; what went wrong stays. */
  heal(): void {
    this.troubles.length = 0;
    this.memory.resume();
  }

  private get isStalling(): boolean {
    return this.troubles.some(({ what }) => what.kind === "stall");
  }

  /** Names of files that may rot: the log's and snapshots. Hard states are redundant and spared. */
  rotting(directory: string): readonly string[] {
    return this.memory
      .names(directory)
      .filter(isSpoilable)
      .map((name) => joinPath(directory, name));
  }

  private spoil(operation: DiskOperation): InjectedFault | null {
    for (const trouble of this.troubles) {
      const fault = this.spoilBy(trouble, operation);
      if (fault !== null) return fault;
    }
    const fault = this.script?.fault(operation) ?? null;
    if (fault?.kind === "error") this.storedBytes = 0;
    if (fault?.kind === "short") this.storedBytes = fault.bytes;
    return fault;
  }

  private spoilBy({ what, perMillion }: DiskTrouble, operation: DiskOperation): InjectedFault | null {
    const { kind, path, position, bytes } = operation;
    const hits = (): boolean => this.random.chance(perMillion);
    switch (what.kind) {
      case "slow":
        return null;
      case "error":
        if (!isHit(what.methods, kind) || !hits()) return null;
        this.errors++;
        this.storedBytes = 0;
        return { kind: "error", code: what.code };
      case "stall":
        return errorMethods.has(kind) && hits() ? { kind: "stall" } : null;
      case "torn":
        if (kind !== "write" || !hits()) return null;
        this.errors++;
        // A system call that stops in the middle has done whole blocks.
        this.storedBytes = Math.min(bytes, 512 * this.random.below(Math.ceil(bytes / 512) + 1));
        return { kind: "short", bytes: this.storedBytes };
      case "lie":
        if (kind !== "datasync" || !isSpoilable(path) || !hits()) return null;
        this.lies.push({ kind: "lie", path, lastIndex: this.writingIndex });
        return { kind: "lie" };
      default:
        // Only writes of the log itself: what else is lost shows at once, or cannot be told from a crash.
        if (kind !== "write" || this.writingIndex === 0 || !isSegment(path) || !hits()) return null;
        return this.lose(what.kind, path, position);
    }
  }

  /** The write that begins now goes nowhere, or elsewhere in the file. */
  private lose(kind: "lost" | "misdirected", path: string, position: number): InjectedFault | null {
    const bytes = this.writing?.slice();
    if (bytes === undefined) return null;
    const overlay = this.overlays.get(path) ?? { losses: [], writes: [{ position, bytes }] };
    this.overlays.set(path, overlay);
    overlay.losses.push({ path, kind, lastIndex: this.writingIndex });
    if (kind === "lost") return { kind: "lie" };
    const contents = this.memory.contents(path);
    const strays = position + 512 * (1 + this.random.below(8));
    const to = Math.max(0, Math.min(strays, contents.length - bytes.length));
    overlay.writes.unshift({ position: to, bytes: contents.slice(to, to + bytes.length) });
    return { kind: "misdirect", position: to };
  }

  /** Calls back whenever a sync begins, until the returned function is called. */
  watchSyncs(watcher: (sync: BegunSync) => void): () => void {
    this.syncWatchers.add(watcher);
    return () => this.syncWatchers.delete(watcher);
  }

  private schedule({ kind, path }: DiskOperation, complete: () => void): void {
    const { random } = this;
    const isSync = kind === "datasync" || kind === "sync-directory";
    let delayUs = 0;
    if (this.script !== null) delayUs = isSync ? this.script.syncUs() : 0;
    else if (isSync || (kind === "write" && random.chance(throttledPerMillion)))
      delayUs = random.delayUs(this.latency.minUs, this.latency.meanUs);
    for (const { what, perMillion } of this.troubles)
      if (what.kind === "slow" && random.chance(perMillion)) delayUs += what.byUs;
    if (isSync) this.wait(delayUs, this.beginSync(path, delayUs, complete));
    else if (delayUs > 0) this.wait(delayUs, complete);
    else if (changing.has(kind)) queueMicrotask(complete);
    else complete();
  }

  private wait(delayUs: number, complete: () => void): void {
    const { gate } = this;
    this.time.after(delayUs, Priority.disk, () => {
      if (gate === null) complete();
      else gate.enter("arrivals", complete);
    });
  }

  /** Returns what is to be done at its end. */
  private beginSync(path: string, lastsUs: number, complete: () => void): () => void {
    const { syncs } = this;
    syncs.underWay++;
    const isBorder = path !== this.segment && !isBesideLog(path);
    if (isSegment(path)) this.segment = path;
    for (const watcher of this.syncWatchers) watcher({ lastsUs, isBorder, together: syncs.underWay });
    return () => {
      syncs.underWay--;
      complete();
    };
  }
}

function isHit(methods: readonly string[], kind: DiskOperation["kind"]): boolean {
  return methods.length === 0 ? errorMethods.has(kind) : methods.includes(kind);
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** What a draft of a snapshot is called when it is complete. */
function finalPath(path: string): string {
  return path.replace(/draft-(\d+)-(\d+)$/, (_, index: string, term: string) =>
    snapshotName(Number(index), Number(term)),
  );
}

function snapshotName(index: number, term: number): string {
  const pad = (number: number): string => String(number).padStart(16, "0");
  return `snapshot-${pad(index)}-${pad(term)}`;
}

/** Whether the name is `log-` and a digit. Asked so often that it must not make a string. */
function isSegment(path: string): boolean {
  const from = path.lastIndexOf("/") + 1;
  const digit = path.charCodeAt(from + 4) - 48;
  return digit >= 0 && digit <= 9 && path.startsWith("log-", from);
}

/** Whether a file is neither a segment, nor one in the making, nor the directory. */
function isBesideLog(path: string): boolean {
  const name = nameOf(path);
  return name !== path && name !== "log" && !name.startsWith("log-");
}

function isSpoilable(path: string): boolean {
  const name = nameOf(path);
  return isSegment(name) || name.startsWith("snapshot-") || name.startsWith("draft-");
}
