/**
 * What a member of a disk machine must still know after a crash about commands that its last commit lacks; see `throw-poll.ts`.
 *
 * ```
 * state/.passed     the index up to which it has run or rejected commands (8 bytes)
 * state/.withheld   format · the indexes that it must not run without a verdict (varints)
 * ```
 *
 * The first file is written before any outcome is used. A sync would double the cost of a command, so it outlasts only the end of a process.
 */

import { isCausedBy } from "@quorate/foundation";
import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import { type DiskFile, type HostDisk, joinPath, replaceSmallFile } from "@quorate/storage";

const format = 1;
const names = { passed: ".passed", withheld: ".withheld" } as const;

export class RunNotes {
  /** As of the last {@link notePassed}. */
  passedIndex = 0;
  private readonly disk: HostDisk;
  private readonly directory: string;
  private readonly file: DiskFile;
  private readonly slot = new Uint8Array(8);
  private readonly view = new DataView(this.slot.buffer);
  private readonly withheld = new Set<number>();
  private writing: Promise<void> = Promise.resolve();

  private constructor(disk: HostDisk, directory: string, file: DiskFile) {
    this.disk = disk;
    this.directory = directory;
    this.file = file;
  }

  /** @throws DiskError, FormatError */
  static async open(disk: HostDisk, directory: string): Promise<RunNotes> {
    const openIfThere = (name: string): Promise<DiskFile | null> =>
      disk.open(joinPath(directory, name), "write").catch((error: unknown) => {
        if (isCausedBy(error, "not-found")) return null;
        throw error;
      });
    const withheld = await openIfThere(names.withheld);
    const bytes = new Uint8Array((await withheld?.size()) ?? 0);
    try {
      await withheld?.read(bytes, 0);
    } finally {
      await withheld?.close();
    }
    const reader = new ByteReader(bytes);
    if (withheld !== null && reader.varint() !== format)
      throw new FormatError(`${withheld.path} is of a later release; upgrade this member`);
    const file =
      (await openIfThere(names.passed)) ?? (await disk.open(joinPath(directory, names.passed), "create"));
    const notes = new RunNotes(disk, directory, file);
    while (reader.remaining > 0) notes.withheld.add(reader.varint());
    await file.read(notes.slot, 0);
    notes.passedIndex = notes.view.getFloat64(0);
    return notes;
  }

  /** For a state that begins a new cluster, whose indexes will have other commands. */
  static async remove(disk: HostDisk, directory: string): Promise<void> {
    for (const name of Object.values(names)) await disk.removeTree(joinPath(directory, name));
    await disk.syncDirectory(directory);
  }

  notePassed(index: number): Promise<void> | void {
    if (index <= this.passedIndex) return;
    this.passedIndex = index;
    this.view.setFloat64(0, index);
    return this.file.writeSync === undefined
      ? this.file.write(this.slot, 0)
      : this.file.writeSync(this.slot, 0);
  }

  isWithheld(index: number): boolean {
    return this.withheld.has(index);
  }

  /** Takes effect at once, and resolves when it is durable. Indexes up to `durableIndex` are forgotten. */
  withhold(index: number, durableIndex: number): Promise<void> {
    if (this.withheld.has(index)) return this.writing;
    this.withheld.add(index);
    const writer = new ByteWriter().varint(format);
    for (const one of this.withheld)
      if (one <= durableIndex) this.withheld.delete(one);
      else writer.varint(one);
    this.writing = this.writing.then(() =>
      replaceSmallFile(this.disk, this.directory, names.withheld, writer.view()),
    );
    return this.writing;
  }

  async close(): Promise<void> {
    await this.writing.catch(() => undefined);
    await this.file.close();
  }
}
