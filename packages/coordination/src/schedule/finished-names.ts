/**
 * What the store remembers of schedules whose records are gone, so that a later schedule with the same name repeats no slot.
 */

import type { Compare } from "@quorate/etcd-api";
import { ClientError, toClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { range } from "@quorate/etcd-client/kv";
import { type Operation, op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import type { Coordinator } from "../coordinator.ts";
import { escapeName } from "../key-layout.ts";
import { finishedFolder, formatFinished, parseFinished, scheduleKeys } from "./schedule-state.ts";

/** What a new schedule must know of its name. Times are 0 if nothing is remembered. */
export type NameHistory = {
  /** An earlier schedule with this name has done its slots up to this time. */
  readonly finishedMs: number;
  /** A schedule with any name may have done its slots up to this time. */
  readonly forgottenMs: number;
  /** Whether a stored schedule has the name; null if the user may not read that. */
  readonly isStored: boolean | null;
  /** The conditions under which all this is still true. */
  readonly unchanged: readonly Compare[];
  readonly revision: number;
};

const rememberedMax = 10_000;
/** A count scans all keys, so a client counts only once for this many writes. */
const writesPerCount = 200;
/** A store allows 128 operations in a transaction by default. */
const deletionsMax = 100;

/**
 * Reads and writes the time up to which a deleted schedule's slots are done. All methods throw ClientError.
 *
 * Each name has one key with the time up to which its slots are done. Beyond {@link rememberedMax} names, the keys with the oldest
 * times are deleted, and the newest of those times moves to the key with the empty name, which then counts for all names.
 */
export class FinishedNames {
  private readonly coordinator: Coordinator;
  private readonly folder: string;
  private room: Promise<void> | null = null;
  private writes = 0;

  private constructor(coordinator: Coordinator) {
    this.coordinator = coordinator;
    this.folder = coordinator.settings.prefix + finishedFolder;
  }

  static of(coordinator: Coordinator): FinishedNames {
    return coordinator.share("finished names", () => new FinishedNames(coordinator));
  }

  /** Resolves to null for a user who lacks the permission. */
  async read(name: string, signal?: AbortSignal): Promise<NameHistory | null> {
    const keys = this.keysOf(name);
    // A role for declared schedules need not cover the stored ones.
    return (await this.readKeys(keys, signal)) ?? this.readKeys(keys.slice(0, -1), signal);
  }

  /** Like {@link read}, but resolves to null also if the key exists, or if the user may not read the stored schedules. */
  readUnless(key: string, name: string, signal?: AbortSignal): Promise<NameHistory | null> {
    return this.readKeys(this.keysOf(name), signal, [key]);
  }

  /** The error for a user who lacks the permission. */
  denial(): ClientError {
    const text = `the user cannot run a single date or remove a schedule, because only ${this.folder} keeps its slots from running again`;
    return new ClientError("permission-denied", text, { remedy: "let the user read and write those keys" });
  }

  /** Throws the {@link denial} if the user may not read the names. Only the first success takes a request. */
  async checkAccess(): Promise<void> {
    this.room ??= this.trim().catch((error: unknown) => {
      this.room = null;
      unlessDenied(error);
      throw this.denial();
    });
    await this.room;
  }

  /** Makes room for a name, and resolves to the operations that remember it. Throws as {@link checkAccess} does. */
  async remember(name: string, untilMs: number): Promise<readonly Operation<unknown>[]> {
    if (untilMs <= 0) return [];
    if (++this.writes % writesPerCount === 0) this.room = null;
    await this.checkAccess();
    return [this.raise(this.folder + escapeName(name), untilMs)];
  }

  private keysOf(name: string): readonly string[] {
    const { coordinator, folder } = this;
    const stored = `${coordinator.keyOf("stored-schedule", name)}/${scheduleKeys.state}`;
    return [folder + escapeName(name), folder, stored];
  }

  private async readKeys(
    keys: readonly string[],
    signal: AbortSignal | undefined,
    missing: readonly string[] = [],
  ): Promise<NameHistory | null> {
    const read = await beginTxn(this.coordinator.caller)
      .do(...[...keys, ...missing].map((key) => op.get(key)))
      .commit({ repeatable: true, signal })
      .catch(unlessDenied);
    if (read === null) return null;
    const found: readonly (KeyValue | null)[] = read.results;
    if (found.slice(keys.length).some((each) => each !== null)) return null;
    return {
      finishedMs: timeOf(found[0]),
      forgottenMs: timeOf(found[1]),
      isStored: found[2] === undefined ? null : found[2] !== null,
      unchanged: keys.map((key, index) => compare.modRevision(key).equals(found[index]?.modRevision ?? 0)),
      revision: read.revision,
    };
  }

  private raise(key: string, untilMs: number): Operation<unknown> {
    const text = formatFinished(untilMs);
    return beginTxn(this.coordinator.caller)
      .if(compare.value(key).greaterThan(text))
      .else(op.put(key, text))
      .nested();
  }

  private async trim(): Promise<void> {
    const { folder } = this;
    const { caller } = this.coordinator;
    if ((await range(caller, { prefix: folder }, { countOnly: true })).count <= rememberedMax) return;
    const { keyValues } = await range(caller, { prefix: folder }, {});
    const decoder = new TextDecoder();
    const oldest = keyValues
      .flatMap((each) => {
        const untilMs = decoder.decode(each.key) === folder ? null : parseFinished(each.text());
        return untilMs === null ? [] : { key: each.key, modRevision: each.modRevision, untilMs };
      })
      .sort((one, other) => one.untilMs - other.untilMs)
      // A tenth at once, so that this read is rare.
      .slice(0, -0.9 * rememberedMax);
    while (oldest.length > 0) {
      const batch = oldest.splice(0, deletionsMax);
      const { succeeded } = await beginTxn(caller)
        .if(...batch.map(({ key, modRevision }) => compare.modRevision(key).equals(modRevision)))
        .do(this.raise(folder, batch.at(-1)?.untilMs ?? 0), ...batch.map(({ key }) => op.delete(key)))
        .commit({ repeatable: true });
      // Another client is doing the same.
      if (!succeeded) break;
    }
  }
}

/** The error for a date that a name's history does not allow; null if it is later than all that may have run. */
export function pastDateError(
  subject: string,
  dateMs: number,
  { finishedMs, forgottenMs }: NameHistory,
): ClientError | null {
  const untilMs = Math.max(finishedMs, forgottenMs);
  if (dateMs > untilMs) return null;
  const cause =
    untilMs === finishedMs
      ? "an earlier schedule with this name has done its slots"
      : "the cluster no longer remembers which dates have run";
  const text = `${subject} cannot get that date, because ${cause} up to ${new Date(untilMs).toISOString()}`;
  return new ClientError("failed-precondition", text, { remedy: "give a later date" });
}

function timeOf(stored: KeyValue | null | undefined): number {
  if (!stored) return 0;
  const untilMs = parseFinished(stored.text());
  if (untilMs !== null) return untilMs;
  const text = `the key ${new TextDecoder().decode(stored.key)} is damaged or has a later format`;
  throw new ClientError("invalid", text, { remedy: "upgrade this replica, or delete the key" });
}

function unlessDenied(error: unknown): null {
  if (toClientError(error).code === "permission-denied") return null;
  throw error;
}
