/**
 * A member's data directory: its paths, its marks, its permissions and its lock.
 */

import type { NodeId } from "@quorate/raft";
import { DiskError, type HostDisk, joinPath } from "../disk/disk.ts";
import {
  identityDraftName,
  identityName,
  isolatedName,
  machineName,
  namesOfLog,
  setAsidePrefix,
} from "../layout.ts";
import { readSmallFile } from "../log/state-files.ts";
import { StorageError } from "../storage-error.ts";
import { type IsolationMark, mark, unless } from "./mark.ts";
import { joinRecord, type RecordFile, repairRecord, replaceSmallFile } from "./record-file.ts";

/** Where a member's data are. `walDir` is the log's directory; default: `log` in `dataDir`. @internal */
export type DataPlace = { readonly dataDir: string; readonly walDir?: string | null | undefined };

/** What a member has learned about its data. Each is a mark of that name beside the log. The first takes precedence. */
const verdicts = ["removed", "outdated", "copy", "replaced", "survivor"] as const;
/** @internal */
export type Verdict = (typeof verdicts)[number];

/** The file `archive-recovery`, in JSON: a step of a recovery that the next start must finish. `writeId` identifies an expired head. @internal */
export type RecoveryNote =
  /** This member has everything in the archive, and `revision` at least: begin a new cluster from its data. */
  | { readonly action: "continue"; readonly writeId: string; readonly revision: number }
  /** The archive has more: set the data aside. Without a `writeId`, a successor is running. */
  | { readonly action: "replace"; readonly writeId: string; readonly memberId: number }
  /** The state and the log are those of an unfinished restore, or of a bootstrap that was repeated: delete them. */
  | { readonly action: "discard" };

/** The file `waits` beside the log, in JSON: for how many milliseconds a replica has waited for lost members, by their addresses. @internal */
export type Waits = Readonly<Record<"census" | "tenure", readonly (readonly [string, number])[]>> & {
  /** When the name has last renewed its tenure, in milliseconds since 1970. */
  readonly renewedAtMs?: number;
};

/** @internal */
export type DirectoryContents = {
  /** Whether a member has created its log, even if that is damaged now. */
  readonly hasLog: boolean;
  /** Whether it holds a restored snapshot whose member has not started yet. */
  readonly isRestored: boolean;
  /** Whether a restore or a rescue has left its working folder. */
  readonly hasDraft: boolean;
  readonly isIsolated: boolean;
  readonly verdict: Verdict | null;
  readonly note: RecoveryNote | null;
  readonly waits: Waits | null;
};

const names = {
  ...{ state: "state", registry: "registry", draft: "draft", restored: "restored.json" },
  ...{ note: "archive-recovery", waits: "waits", forced: "new-cluster-was-forced" },
};
const logNames = /^(?:log-spare$|(?:log|snapshot)-\d{16}|(?:removed|damaged)-[0-9a-f]+\.)/;
/** The names beside the log that a member writes, without its verdicts and what it has set aside. */
const ownNames =
  /^(?:(?:identity|state-[ab]|joining|isolated|repairs|waits)(?:-draft)?$|(?:log|snapshot|draft|incoming)-)/;
const ownerName = /^member-([0-9a-f]{1,14})$/;
const noteFormat = 1;
const noteBytesMax = 4096;
const waitsFormat = 1;
const waitsBytesMax = 64 * 1024;

/** The paths of a data directory, for code that has no disk. @internal */
export class DataPaths {
  readonly dataDir: string;
  readonly logDir: string;
  readonly identityFile: string;
  readonly stateDir: string;
  readonly stateFile: string;
  readonly restoredFile: string;
  readonly registryDir: string;
  readonly registryJournalFile: string;
  /** The registry of a restored snapshot, until its member has imported it. */
  readonly registryBackupFile: string;
  readonly draftDir: string;
  /** Through this folder, the processes of an application share one member. */
  readonly shareDir: string;

  constructor({ dataDir, walDir }: DataPlace) {
    this.dataDir = dataDir;
    this.logDir = walDir ?? joinPath(dataDir, "log");
    this.identityFile = joinPath(this.logDir, identityName);
    this.stateDir = joinPath(dataDir, names.state);
    this.stateFile = joinPath(this.stateDir, "data.mdb");
    this.restoredFile = joinPath(this.stateDir, names.restored);
    this.registryDir = joinPath(dataDir, names.registry);
    this.registryJournalFile = joinPath(this.registryDir, "journal");
    this.registryBackupFile = joinPath(this.stateDir, "registry-backup");
    this.draftDir = joinPath(dataDir, names.draft);
    this.shareDir = joinPath(dataDir, "share");
  }
}

/** Every method may throw DiskError. Changes are durable when they resolve, and may be repeated after a crash. @internal */
export class DataDirectory {
  readonly paths: DataPaths;
  readonly isolationMark: IsolationMark;
  /** Set from a forced start until the next ordinary one. */
  readonly forcedMark: IsolationMark;
  readonly joinRecord: RecordFile;
  readonly repairRecord: RecordFile;
  private readonly disk: HostDisk;

  /** A member without a store has only a log, so its `walDir` is its `dataDir`. */
  constructor(disk: HostDisk, place: DataPlace) {
    this.paths = new DataPaths(place);
    this.disk = disk;
    this.isolationMark = mark(disk, this.paths.logDir, isolatedName);
    this.forcedMark = mark(disk, this.paths.dataDir, names.forced);
    this.joinRecord = joinRecord(disk, this.paths.logDir);
    this.repairRecord = repairRecord(disk, this.paths.logDir);
  }

  /** Changes nothing. @throws StorageError `corrupt` */
  async read(): Promise<DirectoryContents> {
    const log = namesOfLog(await this.list(this.paths.logDir));
    const top = this.paths.dataDir === this.paths.logDir ? [] : await this.list(this.paths.dataDir);
    return {
      hasLog: log.includes(identityName) || (log.length > 0 && !log.includes(identityDraftName)),
      isRestored:
        top.includes(names.state) && (await this.list(this.paths.stateDir)).includes(names.restored),
      hasDraft: top.includes(names.draft),
      isIsolated: log.includes(isolatedName),
      verdict: verdicts.find((verdict) => log.includes(verdict)) ?? null,
      note: top.includes(names.note) ? await this.readNote() : null,
      waits: log.includes(names.waits) ? await this.readWaits() : null,
    };
  }

  /**
   * Closes the existing data to other users. The directories that the operator has named keep their modes, and so does anything
   * else in them: they may be mount points, or hold an application's files.
   */
  async makePrivate(): Promise<void> {
    const { disk } = this;
    const { dataDir, logDir } = this.paths;
    if (logDir === new DataPaths({ dataDir }).logDir) await disk.makePrivate(logDir);
    const folders = dataDir === logDir ? [] : [names.state, names.registry, names.draft];
    for (const directory of new Set([dataDir, logDir]))
      await disk.makePrivate(directory, (name) => logNames.test(name) || folders.includes(name));
  }

  verdictFile(verdict: Verdict): string {
    return joinPath(this.paths.logDir, verdict);
  }

  /** `text` is for people. */
  setVerdict(verdict: Verdict, text: string): Promise<void> {
    return mark(this.disk, this.paths.logDir, verdict).set(text);
  }

  /** Default: all, for data that have become a new cluster. */
  async clearVerdicts(which: readonly Verdict[] = verdicts): Promise<void> {
    const present = await this.list(this.paths.logDir);
    for (const verdict of which)
      if (present.includes(verdict)) await mark(this.disk, this.paths.logDir, verdict).clear();
  }

  /** Null removes the note. */
  writeNote(note: RecoveryNote | null): Promise<void> {
    if (note === null) return mark(this.disk, this.paths.dataDir, names.note).clear();
    const text = `${JSON.stringify({ format: noteFormat, ...note })}\n`;
    return replaceSmallFile(this.disk, this.paths.dataDir, names.note, new TextEncoder().encode(text));
  }

  /** Null removes the file. So does a lack of space or of file descriptors, which must not stop an idle member: its waits begin again. */
  async writeWaits(waits: Waits | null): Promise<void> {
    const { disk } = this;
    const { logDir } = this.paths;
    const text = JSON.stringify({ format: waitsFormat, ...waits });
    try {
      if (waits === null) await mark(disk, logDir, names.waits).clear();
      else await replaceSmallFile(disk, logDir, names.waits, new TextEncoder().encode(text));
    } catch (error) {
      if (!(error instanceof DiskError) || (error.code === "io" && !/^E[MN]FILE/.test(error.what)))
        throw error;
      await unless("not-found", disk.remove(joinPath(logDir, names.waits)));
    }
  }

  /** The identity of the application's state machine whose log this is; null if there is no log, or that was not recorded. */
  async readMachine(): Promise<string | null> {
    const { logDir } = this.paths;
    const present = await this.list(logDir);
    if (!present.includes(identityName) || !present.includes(machineName)) return null;
    const bytes = await readSmallFile(this.disk, joinPath(logDir, machineName), noteBytesMax);
    return new TextDecoder().decode(bytes).trim();
  }

  /** Does nothing on a full disk, on which a member must be able to start. */
  async writeMachine(identity: string): Promise<void> {
    if ((await this.readMachine()) === identity.trim()) return;
    const bytes = new TextEncoder().encode(`${identity}\n`);
    await unless("full", replaceSmallFile(this.disk, this.paths.logDir, machineName, bytes));
  }

  /** The member whose database this is, if that was recorded. */
  async readStateOwner(): Promise<NodeId | undefined> {
    const ids = (await this.list(this.paths.stateDir)).flatMap((name) => ownerName.exec(name)?.[1] ?? []);
    return ids.length === 1 ? Number(`0x${ids[0]}`) : undefined;
  }

  /** Records a member's ID beside its database, where it survives the loss of the log. */
  async writeStateOwner(id: NodeId): Promise<void> {
    const { stateDir } = this.paths;
    const [own, present] = [`member-${id.toString(16)}`, await this.list(stateDir)];
    for (const name of present)
      if (name !== own && ownerName.test(name)) await mark(this.disk, stateDir, name).clear();
    // A member must be able to start on a full disk.
    if (!present.includes(own))
      await unless("full", mark(this.disk, stateDir, own).set("This member owns the database."));
  }

  /** Whether the data of any former member are kept here, or of one that had this verdict. */
  async hasSetAside(verdict: Verdict | "" = ""): Promise<boolean> {
    const kept = (await this.list(this.paths.logDir)).filter((name) => /^removed-[0-9a-f]+\./.test(name));
    return kept.some((name) => name.endsWith(verdict));
  }

  /** Whether {@link setAside} has begun for this member. It must then be repeated, because the rest of the data is useless. */
  async isSetAside(id: NodeId): Promise<boolean> {
    return (await this.list(this.paths.logDir)).some((name) => name.startsWith(setAsidePrefix(id)));
  }

  /**
   * Renames a member's data to `removed-ID.NAME`, the identity last, and returns patterns of the new paths. Its machine can then join as
   * a new member, and no data are deleted. The files stay in their directories, which may be mount points.
   */
  setAside(id: NodeId): Promise<readonly string[]> {
    const { disk } = this;
    const { dataDir, logDir } = this.paths;
    const prefix = setAsidePrefix(id);
    const rename = async (directory: string, chosen: readonly string[]): Promise<void> => {
      for (const name of await disk.list(directory))
        if (chosen.includes(name))
          await disk.rename(joinPath(directory, name), joinPath(directory, prefix + name));
      await disk.syncDirectory(directory);
    };
    return this.whileLocked(async () => {
      const present = await disk.list(logDir);
      // The removal of an earlier member says nothing about the cluster of this one.
      for (const name of present)
        if (/^removed-[0-9a-f]+\.removed$/.test(name) && !name.startsWith(prefix))
          await disk.remove(joinPath(logDir, name));
      await rename(
        logDir,
        namesOfLog(present).filter((name) => name !== identityName),
      );
      await rename(dataDir, [names.state, names.registry]);
      await rename(logDir, [identityName]);
      return [...new Set([dataDir, logDir])].map((directory) => joinPath(directory, `${prefix}*`));
    });
  }

  /** Deletes the state, the log and the join record. Only for data that no member has used. */
  discard(): Promise<void> {
    const { disk } = this;
    const { dataDir, logDir } = this.paths;
    return this.whileLocked(async () => {
      // The process that wrote the note may have been killed before it was durable.
      await disk.syncDirectory(dataDir);
      for (const name of await disk.list(logDir))
        if (ownNames.test(name) || verdicts.some((verdict) => verdict === name))
          await disk.removeTree(joinPath(logDir, name));
      await disk.removeTree(this.paths.stateDir);
      for (const directory of [logDir, dataDir]) await disk.syncDirectory(directory);
    });
  }

  /** Runs `work` under the lock that a running member holds. @throws DiskError `locked` */
  async whileLocked<Value>(work: () => Promise<Value>): Promise<Value> {
    await this.disk.createDirectory(this.paths.logDir);
    const lock = await this.disk.lock(this.paths.logDir);
    try {
      return await work();
    } finally {
      await lock.release();
    }
  }

  private async list(directory: string): Promise<readonly string[]> {
    return (await unless("not-found", this.disk.list(directory))) ?? [];
  }

  /** If the file cannot be read, the waits begin again, which is safe. */
  private async readWaits(): Promise<Waits | null> {
    try {
      const bytes = await readSmallFile(this.disk, joinPath(this.paths.logDir, names.waits), waitsBytesMax);
      const { format, census, tenure, renewedAtMs } = JSON.parse(new TextDecoder().decode(bytes)) as Waits & {
        format: number;
      };
      const isValid = [...census, ...tenure].every(
        ([key, ms]) => typeof key === "string" && Number.isFinite(ms),
      );
      return format === waitsFormat && isValid
        ? { census, tenure, ...(typeof renewedAtMs === "number" && { renewedAtMs }) }
        : null;
    } catch {
      return null;
    }
  }

  private async readNote(): Promise<RecoveryNote> {
    const file = joinPath(this.paths.dataDir, names.note);
    const text = new TextDecoder().decode(await readSmallFile(this.disk, file, noteBytesMax));
    try {
      const note = JSON.parse(text) as RecoveryNote & { readonly format: number };
      if (note.format === noteFormat) return note;
    } catch {
      // Reported below.
    }
    const what = "the file is damaged, or of a later release";
    throw new StorageError("corrupt", { file, what, remedy: "Start with an empty data directory" });
  }
}
