/**
 * Records the release of locks whose session has ended, and starts their lock-delay. Such a lock is already free; this
 * updates the entry's index, deletes it if the session asked for that, and applies the delay. See "Sessions and locks"
 * in the README.
 */

import { definiteError, type MemberClock, MemberError } from "@quorate/member";
import {
  CompareResult,
  CompareTarget,
  compare,
  deleteRangeRequest,
  EventType,
  type KeyValue,
  type Operation,
  putRequest,
  type RangeResponse,
  type Result,
  rangeRequest,
  systemPrincipal,
  txnRequest,
  type WatchEvent,
} from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import type { ReportFailure } from "../failures.ts";
import type { Changes } from "./changes.ts";
import { EntryReader } from "./entry.ts";
import { decodeMeta, delayAt, encodeMeta, metaAt, metasBelow, nameIn, sessionAt, valueAt } from "./layout.ts";

/** The dependencies of {@link LockRelease}. */
export type LockReleaseDeps = {
  readonly storeMember: StoreMember;
  readonly changes: Changes;
  readonly clock: MemberClock;
  readonly report: ReportFailure;
};

/** Locks released per transaction. Each reads or writes four keys. */
const locksPerTxn = 30;
/** The leader releases locks immediately; the other members check after this delay that it did. */
const othersAfterMs = 300;
/** Without a quorum: when to try again. */
const retryAfterMs = 1000;
/** Bytes of records per read at startup. */
const pageBytes = 1024 * 1024;

const releaseFailed = "the locks of ended sessions could not be released; trying again";

/** These requests run with the cluster's own permissions. */
const options = { principal: systemPrincipal };

/** The locks that sessions hold, and what becomes of them. */
export class LockRelease {
  private readonly deps: LockReleaseDeps;
  private readonly reader: EntryReader;
  /** Keys that a session may hold; whether it does is read when it matters. None that it does hold is missing. */
  private readonly held = new Map<string, Set<string>>();
  /** Who held a key last, as of a revision. */
  private readonly holders = new Map<string, { readonly session: string; readonly revision: number }>();
  private readonly running = new Map<string, Promise<void>>();
  private readonly unsubscribe: () => void;
  private isStopped = false;

  /** Tracks locks from now on; see {@link survey} for existing ones. */
  constructor(deps: LockReleaseDeps) {
    this.deps = deps;
    this.reader = new EntryReader(deps.storeMember.store);
    this.unsubscribe = deps.changes.subscribe({
      changed: (event) => this.note(event),
      missed: () => void this.survey(),
    });
  }

  stop(): void {
    this.isStopped = true;
    this.unsubscribe();
  }

  /** Scans all locks, because sessions may have ended while no member was watching. Never rejects. */
  async survey(): Promise<void> {
    try {
      await this.readRecords();
      for (const session of this.held.keys()) if (!this.reader.hasSession(session)) this.releaseSoon(session);
    } catch (error) {
      if (!(error instanceof MemberError)) this.deps.report(releaseFailed, error);
      this.later(retryAfterMs, () => void this.survey());
    }
  }

  /** Releases the locks of an ended session; `key` is one of them. @throws MemberError */
  async release(session: string, key: string): Promise<void> {
    this.hold(session, key);
    await this.releaseAll(session);
  }

  /** Releases the locks of a session that has ended here. @throws MemberError */
  releaseEnded(session: string): Promise<void> {
    this.deps.changes.catchUp();
    return this.releaseAll(session);
  }

  private releaseAll(session: string): Promise<void> {
    const known = this.running.get(session);
    if (known !== undefined) return known;
    const work = async (): Promise<void> => {
      const keys = this.held.get(session);
      while (keys !== undefined && keys.size > 0 && !this.reader.hasSession(session))
        await this.releaseSome(session, keys);
    };
    const running = work().finally(() => this.running.delete(session));
    this.running.set(session, running);
    return running;
  }

  private async releaseSome(session: string, keys: Set<string>): Promise<void> {
    const { storeMember } = this.deps;
    const some = [...keys].slice(0, locksPerTxn);
    const locks = some.flatMap((key) => {
      const { entry } = this.reader.read(key);
      return entry?.meta.holder?.session === session ? [{ entry, holder: entry.meta.holder }] : [];
    });
    const delayMs = Math.max(0, ...locks.map(({ holder }) => holder.lockDelayMs));
    const lease = delayMs === 0 ? 0n : await this.leaseFor(delayMs);
    const { equal } = CompareResult;
    const { mod, version } = CompareTarget;
    const writes = locks.flatMap(({ entry, holder: { behavior } }): readonly Operation[] => {
      const [value, meta] = [valueAt(entry.key), metaAt(entry.key)];
      const delay = lease === 0n ? [] : [putRequest({ key: delayAt(entry.key).key, lease })];
      if (behavior === "delete") return [deleteRangeRequest(value), deleteRangeRequest(meta), ...delay];
      const freed = encodeMeta({ ...entry.meta, holder: null });
      // The value is put as it is, for its revision is the entry's.
      return [
        putRequest({ key: value.key, ignoreValue: true }),
        putRequest({ key: meta.key, value: freed }),
        ...delay,
      ];
    });
    const conditions = locks.map(({ entry }) =>
      compare({ key: valueAt(entry.key).key, target: mod, result: equal, number: entry.modifyIndex }),
    );
    const hasEnded = compare({ key: sessionAt(session).key, target: version, result: equal, number: 0 });
    if (locks.length > 0) {
      const request = txnRequest({ compare: [hasEnded, ...conditions], success: writes });
      const outcome = await storeMember.execute(request, options);
      // Another writer was first, so the current state is read again.
      if (outcome.ok && outcome.response.kind === "txn" && !outcome.response.succeeded) return;
      if (!outcome.ok) throw definiteError("failed", `locks cannot be released: ${outcome.code}`);
    }
    for (const key of some) keys.delete(key);
  }

  private async leaseFor(delayMs: number): Promise<bigint> {
    const outcome = await this.deps.storeMember.grantLease(0n, Math.ceil(delayMs / 1000), options);
    if (outcome.ok && outcome.response.kind === "lease-grant") return outcome.response.id;
    throw definiteError("failed", "no lease could be granted for a lock-delay");
  }

  /** Ensures that some member releases the locks of an ended session. */
  private releaseSoon(session: string): void {
    if (!this.held.has(session)) return;
    const isLeader = this.deps.storeMember.member.isLeader;
    this.later(isLeader ? 0 : othersAfterMs, () => this.tryRelease(session));
  }

  private tryRelease(session: string): void {
    this.releaseAll(session).catch((error: unknown) => {
      if (!(error instanceof MemberError)) this.deps.report(releaseFailed, error);
      this.later(retryAfterMs, () => this.tryRelease(session));
    });
  }

  private later(delayMs: number, work: () => void): void {
    this.deps.clock.setTimer(() => {
      if (!this.isStopped) work();
    }, delayMs);
  }

  // --- lock holders

  private async readRecords(): Promise<void> {
    const { storeMember } = this.deps;
    let after: Uint8Array | null = null;
    let revision = 0;
    for (;;) {
      const request = rangeRequest({ ...metasBelow(""), revision });
      const page = { after, bytesMax: pageBytes };
      const result: Result<RangeResponse> = await storeMember.rangePage(
        request,
        page,
        "serializable",
        options,
      );
      if (!result.ok) throw definiteError("refused", `locks cannot be read: ${result.code}`);
      const { kvs, more } = result.response;
      for (const kv of kvs) this.noteRecord(kv);
      revision ||= result.response.revision;
      after = kvs.at(-1)?.key ?? null;
      if (!more || after === null || this.isStopped) return;
    }
  }

  private note({ type, kv }: WatchEvent): void {
    const session = nameIn("sessions", kv.key);
    if (session !== null && type === EventType.delete) this.releaseSoon(session);
    else if (session === null) this.noteRecord(kv);
  }

  private noteRecord({ key: at, value, modRevision: revision }: KeyValue): void {
    const key = nameIn("metas", at);
    if (key === null) return;
    const known = this.holders.get(key);
    if (known !== undefined && known.revision > revision) return;
    const session = decodeMeta(value)?.holder?.session ?? null;
    if (known !== undefined && known.session !== session) {
      this.letGo(known.session, key);
      this.holders.delete(key);
    }
    if (session === null) return;
    this.holders.set(key, { session, revision });
    this.hold(session, key);
  }

  private hold(session: string, key: string): void {
    const keys = this.held.get(session) ?? new Set();
    this.held.set(session, keys.add(key));
  }

  private letGo(session: string, key: string): void {
    const keys = this.held.get(session);
    if (keys?.delete(key) === true && keys.size === 0) this.held.delete(session);
  }
}
