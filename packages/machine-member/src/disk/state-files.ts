/**
 * The files of a disk machine, and how they survive a crash.
 *
 * ```
 * state/GENERATION/data/              the machine's own files
 * state/GENERATION/commits/POSITION   a commit record
 * state/incoming/                     a generation that is being restored
 * ```
 *
 * 1. A commit first makes its record durable, and then lets the machine store the record's position with its state. That one atomic
 *    write decides: the record of the stored position is in force, and a later one is ignored and overwritten.
 * 2. A record is deleted once no record in force needs it.
 * 3. A restore builds the next generation aside, and one rename puts it in force. The highest generation counts.
 */

import { join } from "node:path";
import { Readable } from "node:stream";
import { errorMessage, toError } from "@quorate/foundation";
import { definiteError } from "@quorate/foundation/member-error";
import { outcomeLifetimeMs } from "@quorate/machine";
import type { DiskMachineSpec } from "@quorate/machine/define-disk";
import { DiskError, type HostDisk, keepDamaged } from "@quorate/storage";
import { type CommitRecord, decodeRecord, encodeRecord, stateDamage } from "./commit-record.ts";

export type AnySpec = DiskMachineSpec<unknown, unknown, unknown>;

/** The location of a machine's files, and its code. */
export type StateHome = { readonly disk: HostDisk; readonly stateDir: string; readonly spec: AnySpec };

const generationName = /^\d+$/;
const ownName = /^(?:\d+|incoming|damaged-\d+\.\d+)$/;

/** One open generation. Its methods must not overlap, except for reading a {@link snapshot}. */
export class StateFiles {
  /** The machine's own object. {@link reopen} replaces it. */
  state: unknown;
  private readonly home: StateHome;
  private readonly directory: string;
  private position: number;
  private isOpen = true;
  /** The records in force, oldest first: by position, the clock of each that has rows, else null. */
  private readonly kept = new Map<number, number | null>();

  private constructor(home: StateHome, directory: string, state: unknown, position: number) {
    this.home = home;
    this.directory = directory;
    this.state = state;
    this.position = position;
  }

  /**
   * Opens the latest generation, and passes its records to `load`, oldest first.
   * @throws DamageError; MemberError `refused`; what the machine throws
   */
  static async open(home: StateHome, load: (record: CommitRecord) => void): Promise<StateFiles> {
    const { disk, stateDir } = home;
    const [latest = 1, ...older] = await generations(home);
    // The process that renamed it may have been killed before its sync.
    await disk.syncDirectory(stateDir);
    for (const name of [...older, "incoming"]) await disk.removeTree(join(stateDir, String(name)));
    return StateFiles.openIn(home, join(stateDir, String(latest)), load);
  }

  private static async openIn(
    home: StateHome,
    directory: string,
    load: (record: CommitRecord) => void,
  ): Promise<StateFiles> {
    const { disk, spec } = home;
    const dataDir = join(directory, "data");
    for (const path of [home.stateDir, dataDir, join(directory, "commits")]) await disk.createDirectory(path);
    const { state, position } = await openMachine(spec, dataDir);
    const files = new StateFiles(home, directory, state, position);
    try {
      if (!Number.isSafeInteger(position) || position < 0)
        throw definiteError(
          "invalid",
          `the machine's open must return { state, position }, with the position of the last commit or 0, not ${position}`,
        );
      await files.loadRecords(load);
      await disk.syncDirectory(dataDir);
      return files;
    } catch (error) {
      await files.close().catch(() => undefined);
      throw error;
    }
  }

  private async loadRecords(load: (record: CommitRecord) => void): Promise<void> {
    const { position } = this;
    const { disk } = this.home;
    const present = (await disk.list(join(this.directory, "commits"))).map(Number).filter(Number.isInteger);
    const newest = present.reduce((one, other) => Math.max(one, other), 0);
    if (position !== newest && position !== newest - 1)
      throw stateDamage(
        `the state in ${this.directory} has position ${position}, but its last commit had ${newest}: unless its files were lost or replaced, check that commit stores the position, and that open returns it`,
      );
    if (position === 0) return;
    const read = async (at: number): Promise<CommitRecord> => {
      if (!present.includes(at)) throw stateDamage(`${this.recordPath(at)} is missing`);
      return decodeRecord(await readFile(disk, this.recordPath(at)), this.recordPath(at));
    };
    const last = await read(position);
    for (const at of [...last.earlier, position]) {
      const record = at === position ? last : await read(at);
      this.keep(record);
      load(record);
    }
  }

  private keep({ position, rows, nowMs }: CommitRecord): void {
    this.kept.set(position, rows.length > 0 ? nowMs : null);
  }

  private recordPath(position: number | string): string {
    return join(this.directory, "commits", String(position));
  }

  /** Commits the machine's changes with these fields. */
  async commit(fields: Omit<CommitRecord, "position" | "earlier">): Promise<void> {
    const { disk, spec } = this.home;
    const commits = join(this.directory, "commits");
    for (const [at, nowMs] of this.kept)
      if (nowMs === null || fields.nowMs - nowMs > outcomeLifetimeMs) this.kept.delete(at);
    const record = { ...fields, position: this.position + 1, earlier: [...this.kept.keys()] };
    await writeDurably(disk, this.recordPath(record.position), encodeRecord(record));
    await disk.syncDirectory(commits);
    await callMachine(spec, "commit", () => spec.commit(this.state, record.position));
    this.position = record.position;
    this.keep(record);
    for (const name of await disk.list(commits))
      if (!this.kept.has(Number(name))) await disk.removeTree(this.recordPath(name));
  }

  /** Opens a stream of the last commit, for {@link receive}. No commit may begin before `close`. */
  async snapshot(): Promise<{ readonly chunks: AsyncIterable<Uint8Array>; close(): void }> {
    const { disk, spec } = this.home;
    const paths = [...this.kept.keys()].map((position) => this.recordPath(position));
    const own = await callMachine(spec, "snapshot", () => spec.snapshot(this.state));
    // Until the records are out, nobody listens. The error stays in the stream.
    if (own instanceof Readable) own.on("error", () => undefined);
    async function* chunks(): AsyncGenerator<Uint8Array> {
      for (const path of paths) {
        const bytes = await readFile(disk, path);
        decodeRecord(bytes, path);
        yield Buffer.concat([lengthOf(bytes.length), bytes]);
      }
      yield lengthOf(0);
      try {
        for await (const chunk of own as AsyncIterable<unknown>) {
          if (!(chunk instanceof Uint8Array)) throw new TypeError("its stream must have Uint8Arrays");
          yield chunk;
        }
      } catch (error) {
        throw machineError(spec, "snapshot", error);
      }
    }
    return { chunks: chunks(), close: () => void (own instanceof Readable && own.destroy()) };
  }

  /** Stores and checks a snapshot as the next generation. The next {@link open} uses it, so close the present one then. */
  static async receive(home: StateHome, stream: Readable): Promise<void> {
    const { disk, spec, stateDir } = home;
    const incoming = join(stateDir, "incoming");
    const [dataDir, commits] = [join(incoming, "data"), join(incoming, "commits")];
    await disk.removeTree(incoming);
    for (const path of [dataDir, commits]) await disk.createDirectory(path);
    let position = 0;
    for (let length: number; (length = (await readExactly(stream, 4)).readUInt32BE()) > 0;) {
      const bytes = await readExactly(stream, length);
      ({ position } = decodeRecord(bytes, "a commit record of the snapshot"));
      await writeDurably(disk, join(commits, String(position)), bytes);
    }
    await callMachine(spec, "restore", () => spec.restore(dataDir, stream));
    if (!stream.readableEnded)
      throw new Error("the machine's restore has resolved before it had read all chunks; await its writes");
    // A snapshot of any other moment would repeat or lose commands.
    const files = await StateFiles.openIn(home, incoming, () => undefined).catch((cause: unknown) => {
      throw new Error(
        `the machine's snapshot and restore do not give the last commit: ${errorMessage(cause)}`,
      );
    });
    await files.close();
    if (files.position !== position)
      throw new Error(
        `the machine's snapshot has position ${files.position}, not ${position} of its last commit; check that commit stores the position, and that open returns it`,
      );
    await disk.syncTree(incoming);
    const [latest = 0] = await generations(home);
    await disk.rename(incoming, join(stateDir, String(latest + 1)));
    await disk.syncDirectory(stateDir);
  }

  /**
   * Closes and opens the machine, which drops its changes since the last commit. No snapshot may be open.
   * @throws DamageError if the machine does not return to the last commit; what the machine throws
   */
  async reopen(): Promise<void> {
    await this.close();
    const { state, position } = await openMachine(this.home.spec, join(this.directory, "data"));
    this.state = state;
    this.isOpen = true;
    if (position !== this.position)
      throw stateDamage(
        `the state in ${this.directory} has position ${position} after close and open, but its last commit had ${this.position}: check that commit stores the position, and that open returns it`,
      );
  }

  /** Safe to call twice. */
  async close(): Promise<void> {
    if (!this.isOpen) return;
    this.isOpen = false;
    const { spec } = this.home;
    await callMachine(spec, "close", () => spec.close(this.state));
  }
}

function openMachine(spec: AnySpec, dataDir: string): Promise<{ state: unknown; position: number }> {
  return callMachine(spec, "open", async () => ({ ...(await spec.open(dataDir)) }));
}

/** Renames the closed state for repair `number`, and returns its new paths. An earlier repair's copy goes, because states are large. */
export async function setStateAside(home: StateHome, number: number): Promise<readonly string[]> {
  const { disk, stateDir } = home;
  const names = (await generations(home)).map(String);
  for (const name of await disk.list(stateDir))
    if (name.startsWith("damaged-") && names.length > 0) await disk.removeTree(join(stateDir, name));
  return names.length > 0 ? keepDamaged(disk, stateDir, names, number) : [];
}

/** Latest first. @throws MemberError `refused` for the files of something else */
async function generations({ disk, stateDir }: StateHome): Promise<readonly number[]> {
  await disk.createDirectory(stateDir);
  const names = await disk.list(stateDir);
  const foreign = names.find((name) => !ownName.test(name) && !name.startsWith("."));
  if (foreign !== undefined)
    throw definiteError(
      "refused",
      `${join(stateDir, foreign)} does not belong to a machine from defineDiskMachine; give this member a dataDir of its own`,
    );
  return names
    .filter((name) => generationName.test(name))
    .map(Number)
    .toSorted((one, other) => other - one);
}

/** Awaits a method of the machine. @throws an error that names the method; DamageError if the machine takes it for damage */
export async function callMachine<Value>(
  spec: AnySpec,
  method: string,
  call: () => Value | PromiseLike<Value>,
): Promise<Value> {
  try {
    return await call();
  } catch (error) {
    throw machineError(spec, method, error);
  }
}

export function machineError(spec: AnySpec, method: string, cause: unknown): Error {
  const message = `the machine's ${method} threw: ${errorMessage(cause)}`;
  return spec.isDamage?.(toError(cause)) === true ? stateDamage(message) : new Error(message, { cause });
}

async function readFile(disk: HostDisk, path: string): Promise<Uint8Array> {
  const file = await disk.open(path, "read");
  try {
    const bytes = new Uint8Array(await file.size());
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}

/** Replaces the contents, not atomically. */
async function writeDurably(disk: HostDisk, path: string, bytes: Uint8Array): Promise<void> {
  const file = await disk.open(path, "create").catch(async (error: unknown) => {
    if (!(error instanceof DiskError) || error.code !== "exists") throw error;
    await disk.remove(path);
    return disk.open(path, "create");
  });
  try {
    await file.write(bytes, 0);
    await file.datasync();
  } finally {
    await file.close();
  }
}

function lengthOf(length: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(length);
  return bytes;
}

async function readExactly(stream: Readable, length: number): Promise<Buffer> {
  const parts: Buffer[] = [];
  let left = length;
  for await (const chunk of stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    parts.push(chunk.subarray(0, left));
    if (chunk.length > left) stream.unshift(chunk.subarray(left));
    left -= chunk.length;
    if (left <= 0) return Buffer.concat(parts);
  }
  throw new Error("the snapshot is truncated");
}
