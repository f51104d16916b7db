/**
 * What the archive holds at one instant. Checks read such a copy, because retention deletes objects while they run.
 */

import type { ArchiveAccess, ArchiveStatus, Bucket } from "@quorate/archive";
import { exportArchive, inspectArchive, OperationError, verifyArchive } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import { type Application, infrastructureOf } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { orOperationError, readBytes } from "../recovery/snapshot-contents.ts";
import type { StoredKey } from "../recovery/write-ledger.ts";
import { archiveOf } from "./archive-flags.ts";

export const archiveInvariants = {
  XV1: "a moment of the archive has the keys of its revision",
  XV2: "the archive is whole, and reaches back as far as its retention",
  XV3: "a write that was reported as archived is never lost",
  XV4: "the archive catches up",
  XV5: "a restore never repeats a revision or a term",
  XV6: "two incarnations of a cluster never serve at once",
  XV7: "a recovery loses no more than documented",
  XV8: "a cluster recovers by itself",
  XV9: "an isolated or copied member never claims the archive or serves",
  XV10: "a member with wrong archive settings is not ready, and the others serve",
  XV11: "the writes that an automatic recovery loses span at most the lag",
  XV12: "an automatic recovery repeats no long hold and no ID",
};

export class ArchiveCopy {
  private readonly round: Round;
  private readonly application: Application;
  private readonly access: ArchiveAccess;
  private readonly bucket: Bucket;
  private readonly host: ReturnType<typeof operationHostOn>;

  constructor(round: Round, application: Application) {
    this.round = round;
    this.application = application;
    this.access = archiveOf(round);
    this.bucket = infrastructureOf(round.testbed).copyBucket(this.access.url);
    this.host = operationHostOn(application.host, this.bucket);
  }

  /** Null if nothing has been archived yet. */
  async status(): Promise<ArchiveStatus | null> {
    if ((await this.bucket.get("head")) === null) return null;
    return this.expect("archive status", inspectArchive(this.access, { host: this.host }));
  }

  /** Returns the latest revision. */
  async verify(): Promise<number> {
    const verified = verifyArchive(this.access, { host: this.host, scratchDir: this.application.directory });
    return (await this.expect("archive verify", verified)).revision;
  }

  async export(
    to: number | Date,
  ): Promise<{ readonly revision: number; readonly keys: readonly StoredKey[] }> {
    const { directory, host } = this.application;
    const path = `${directory}/archive.jsonl`;
    await host.disk.createDirectory(directory);
    const exported = exportArchive(this.access, path, { host: this.host, to, scratchDir: directory });
    const { revision } = await this.expect(`the export of ${JSON.stringify(to)}`, exported);
    const text = (base64: string): string => Buffer.from(base64, "base64").toString();
    const keys = Buffer.from(await readBytes(host.disk, path))
      .toString()
      .trim()
      .split("\n")
      .flatMap((line) => {
        const { key, value, modRevision } = JSON.parse(line) as {
          key?: string;
          value?: string;
          modRevision: number;
        };
        return key === undefined
          ? []
          : [{ key: text(key), value: value === undefined ? null : text(value), modRevision }];
      });
    return { revision, keys };
  }

  private async expect<Value>(what: string, operation: Promise<Value>): Promise<Value> {
    const result = await orOperationError(operation);
    if (!(result instanceof OperationError)) return result;
    this.round.fail("XV2", `${what} failed: ${result.message}`);
    throw result;
  }
}
