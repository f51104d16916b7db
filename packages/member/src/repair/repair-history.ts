/**
 * The contents of the repair record: damage that a running member has found and the next start repairs, and the earlier repairs.
 */

import { encodeText } from "@quorate/foundation/bytes";
import { decodeText } from "@quorate/foundation/record-reader";
import type { NodeId } from "@quorate/raft";
import { type RecordFile, StorageError } from "@quorate/storage";
import type { Damage } from "../damage.ts";

/** Damage, with what the member knew of its cluster, which the damage may have destroyed. */
export type PendingRepair = Damage & {
  readonly incarnation?: number | null;
  readonly peers?: readonly { readonly id: NodeId; readonly addresses: readonly string[] }[];
};

type Contents = {
  readonly count: number;
  /** When the latest repairs ended, in milliseconds since 1970. */
  readonly endedAtMs: readonly number[];
  readonly pending: PendingRepair | null;
};

/** A disk that needs more repairs than this within a day is failing. */
export const repairsPerDayMax = 4;
const dayMs = 24 * 3_600_000;
const messageCharactersMax = 2000;

export class RepairHistory {
  private readonly file: RecordFile;
  private readonly wallNow: () => number;
  private contents: Contents;

  private constructor(file: RecordFile, wallNow: () => number, contents: Contents) {
    this.file = file;
    this.wallNow = wallNow;
    this.contents = contents;
  }

  /** A damaged record counts as none, because the damage that it names is found again. @throws DiskError, StorageError `version` */
  static async read(file: RecordFile, wallNow: () => number): Promise<RepairHistory> {
    const bytes = await file.read().catch((error: unknown) => {
      if (error instanceof StorageError && error.code === "corrupt") return null;
      throw error;
    });
    const empty = { count: 0, endedAtMs: [], pending: null };
    return new RepairHistory(
      file,
      wallNow,
      bytes === null ? empty : (JSON.parse(decodeText(bytes)) as Contents),
    );
  }

  /** The completed repairs of this member. */
  get count(): number {
    return this.contents.count;
  }

  get pending(): PendingRepair | null {
    return this.contents.pending;
  }

  get isExhausted(): boolean {
    const nowMs = this.wallNow();
    return (
      this.contents.endedAtMs.filter((atMs) => Math.abs(nowMs - atMs) < dayMs).length >= repairsPerDayMax
    );
  }

  /** Resolves when it is durable. */
  setPending(repair: PendingRepair | null): Promise<void> {
    const pending = repair && { ...repair, message: repair.message.slice(0, messageCharactersMax) };
    return this.write({ ...this.contents, pending });
  }

  finish(): Promise<void> {
    const { count, endedAtMs } = this.contents;
    return this.write({
      count: count + 1,
      endedAtMs: [...endedAtMs, this.wallNow()].slice(-repairsPerDayMax),
      pending: null,
    });
  }

  private async write(contents: Contents): Promise<void> {
    await this.file.write(encodeText(JSON.stringify(contents)));
    this.contents = contents;
  }
}
