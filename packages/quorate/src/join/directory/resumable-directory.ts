/**
 * A temporary replica's directory that outlives its process, so that a restart in the same place continues as the same member.
 *
 * Its name is `quorate-replica-KEY-N`. KEY is a slow hash of the deployment and the place. N passes over what other users have created,
 * and over the directories of running replicas that differ only in their network namespace. KEY covers the secret, so a replica with several
 * secrets looks under each, and renames its directory for the first.
 */

import { pbkdf2Sync } from "node:crypto";
import * as fs from "node:fs";
import { basename, join } from "node:path";
import { DataDirectory, DataPaths, NodeDisk } from "@quorate/storage";
import type { JoinErrorCode } from "../protocol/join-error.ts";
import type { Place } from "../protocol/messages.ts";
import { decideFate, failuresMax, type Stop } from "./data-fate.ts";
import { deleteData, leftName } from "./deletion.ts";
import { namesIn, resumablePrefix } from "./replica-directories.ts";
import { unusableFolder, uselessDataCodes } from "./temporary-directory.ts";

/** The start of the name of a directory that is about to be deleted. */
export const closedPrefix = "quorate-closed-";
/** A neighbor creates this file when it finds no owner, and the next owner removes it. */
export const vacantName = "vacant";

/** The file `replica.json`, format 1. Only the owner writes it. */
type OwnerRecord = {
  readonly name: string;
  /** The program that has created the data. */
  readonly program: string;
  /** The network namespace of the latest owner. */
  readonly network: string;
  /** The weighted number of failures that the data may have caused, since the replica was last ready. */
  readonly failures: number;
};

const recordName = "replica.json";
/** The weight of a failure that the member has reported, towards `failuresMax`. */
const reportedFailure = 4;
const hashRounds = 10_000;

export class ResumableDirectory {
  /** The result of the latest {@link choose}. */
  path = "";
  /** Whether the directory had a member's data when this process became its owner. */
  isResumed = false;
  /** Whether those data are another process's, which may want them back. */
  isBorrowed = false;
  /** Whether an earlier process has given its data to the others, and has then failed. */
  hasLeftCopy = false;
  private readonly place: Place;
  private readonly prefix: string;
  private readonly otherPrefixes: readonly string[];
  private readonly network = networkNamespace();
  private readonly foreign = new Set<string>();
  private record: OwnerRecord | null = null;
  private failures = 0;
  private isOpened = false;

  constructor(place: Place) {
    this.place = place;
    this.prefix = prefixOf(place.key);
    this.otherPrefixes = (place.otherKeys ?? []).map(prefixOf);
  }

  /** Finds or creates the directory to own or to share. @throws JoinError */
  choose(): string {
    const { folder } = this.place;
    const isUsable = (path: string): boolean => !this.foreign.has(path) && isPrivate(path);
    const hasLog = (dataDir: string): number =>
      Number(fs.existsSync(new DataPaths({ dataDir }).identityFile));
    const names = namesIn(folder);
    // A start with the wrong secret leaves a directory without data.
    const existing = [this.prefix, ...this.otherPrefixes]
      .flatMap((prefix) => names.filter((name) => name.startsWith(prefix)))
      .map((name) => join(folder, name))
      .filter(isUsable)
      .sort((one, other) => hasLog(other) - hasLog(one));
    let chosen = existing.find((path) => readRecord(path)?.network === this.network) ?? existing[0];
    for (let number = 0; chosen === undefined; number++) {
      const path = join(folder, this.prefix + number);
      try {
        fs.mkdirSync(path, { mode: 0o700 });
        chosen = path;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw unusableFolder(folder, error);
        if (isUsable(path)) chosen = path;
      }
    }
    this.path = chosen;
    return chosen;
  }

  /** Where the chosen directory must move to be found with the first secret alone; null if it is there. */
  pathForFirstSecret(): string | null {
    if (basename(this.path).startsWith(this.prefix)) return null;
    const { folder } = this.place;
    const names = namesIn(folder);
    let number = 0;
    while (names.includes(this.prefix + number)) number++;
    return join(folder, this.prefix + number);
  }

  /** Call while another process owns the directory. If that is a separate replica, the directory is not chosen again. */
  mayShare(): boolean {
    const isSamePlace = (readRecord(this.path)?.network ?? this.network) === this.network;
    if (isSamePlace) this.isBorrowed = true;
    else this.foreign.add(this.path);
    return isSamePlace;
  }

  /** Call as the new owner. Deletes data that cannot be resumed, and returns the member's name. */
  async adopt(newName: string, warn: (message: string) => void): Promise<string> {
    const { path, network, place } = this;
    const found = readRecord(path);
    const contents = await this.read();
    const fate = decideFate({
      kind: "adoption",
      contents: contents === null ? "damaged" : contents.hasLog ? "data" : "none",
      failures: found?.failures ?? 0,
    });
    this.isResumed = fate.action === "keep";
    if (fate.reason === "useless")
      warn(`the data in ${path} cannot be resumed, so this replica starts without them`);
    const { shareDir } = new DataPaths({ dataDir: path });
    // The start sets such data aside, together with the verdict.
    const isRemoved = contents?.verdict === "removed";
    if (isRemoved)
      await fs.promises.writeFile(join(path, leftName), "", { mode: 0o600 }).catch(() => undefined);
    this.hasLeftCopy = isRemoved || fs.existsSync(join(path, leftName));
    fs.rmSync(join(path, vacantName), { force: true });
    for (const name of namesIn(path))
      if (join(path, name) !== shareDir && name !== recordName && name !== leftName)
        await deleteData(fate, new NodeDisk(), join(path, name));
    const { name = newName, program = place.program, failures = 0 } = (this.isResumed && found) || {};
    this.isBorrowed ||= program !== place.program;
    this.record = { name, program, network, failures };
    this.failures = failures;
    this.save(failures);
    return name;
  }

  /** Damage can kill the process while it opens the data, so the start counts as failed until {@link noteOpened}. */
  noteOpening(): void {
    if (!this.isOpened && this.isResumed) this.save(this.failures + 1);
  }

  noteOpened(): void {
    this.isOpened = true;
    this.save(this.failures);
  }

  noteReady(): void {
    this.failures = 0;
    this.save(0);
    if (this.hasLeftCopy) fs.rmSync(join(this.path, leftName), { force: true });
    this.hasLeftCopy = false;
  }

  /** `failure` is null after a stop. Wrong options, a busy port, and a failing or full disk say nothing about the data. */
  noteEnd(failure: JoinErrorCode | null): void {
    const isSuspect = failure === "other" && this.isOpened;
    this.save(
      failure !== null && uselessDataCodes.includes(failure)
        ? failuresMax
        : this.failures + (isSuspect ? reportedFailure : 0),
    );
  }

  /** Damaged data count as data. */
  contents(): Promise<Stop["contents"]> {
    return this.read().then(
      (found) => (found?.hasLog === false ? "none" : "data"),
      () => "unreadable",
    );
  }

  /** Null if the directory is damaged. @throws DiskError */
  private read(): Promise<Awaited<ReturnType<DataDirectory["read"]>> | null> {
    return new DataDirectory(new NodeDisk(), { dataDir: this.path }).read().catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === "corrupt") return null;
      throw error;
    });
  }

  /** Writes in place and with padding, so that the record can also be written on a full disk. */
  private save(failures: number): void {
    const text = JSON.stringify({ format: 1, ...this.record, failures }).padEnd(1024);
    try {
      const file = fs.openSync(
        join(this.path, recordName),
        fs.constants.O_WRONLY | fs.constants.O_CREAT,
        0o600,
      );
      try {
        fs.ftruncateSync(file, fs.writeSync(file, text));
      } finally {
        fs.closeSync(file);
      }
    } catch {
      // The member reports a failing disk. Without the record, it resumes under a new name.
    }
  }
}

/**
 * Whether this is a directory of this user that no other can enter, and not a link to one. Kubernetes' `fsGroup` may open it to the
 * group between two starts, so the mode is corrected.
 */
export function isPrivate(path: string): boolean {
  try {
    const stats = fs.lstatSync(path);
    if (!stats.isDirectory() || process.geteuid === undefined) return stats.isDirectory();
    if (stats.uid !== process.geteuid() || (stats.mode & 0o002) !== 0) return false;
    if ((stats.mode & 0o077) !== 0) fs.chmodSync(path, 0o700);
    return true;
  } catch {
    return false;
  }
}

function prefixOf(key: string): string {
  return `${resumablePrefix}${pbkdf2Sync(key, resumablePrefix, hashRounds, 16, "sha256").toString("hex", 0, 8)}-`;
}

function readRecord(path: string): OwnerRecord | null {
  try {
    const record = JSON.parse(fs.readFileSync(join(path, recordName), "utf8")) as OwnerRecord;
    return typeof record.name === "string" && Number.isInteger(record.failures) ? record : null;
  } catch {
    return null;
  }
}

function networkNamespace(): string {
  try {
    return fs.readlinkSync("/proc/self/ns/net");
  } catch {
    return "";
  }
}
