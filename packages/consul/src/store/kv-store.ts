/**
 * Consul's keys in the replicated store: writes under the caller's identity, and blocking reads.
 */

import type { CallAccount } from "@quorate/budget";
import { definiteError, type MemberClock } from "@quorate/member";
import type { Caller } from "@quorate/server";
import { type Result, rangeRequest, systemPrincipal } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import type { Consistency } from "../http/request.ts";
import { ConsulError } from "../http/response.ts";
import { untilLocksArchived } from "./archived-locks.ts";
import type { Changes } from "./changes.ts";
import { type Entry, EntryReader, makeEntry, seenEntry } from "./entry.ts";
import { type KvFailure, type KvOperation, type KvResult, KvTrial } from "./kv-trial.ts";
import { metasBelow, nameIn, type Place, sessionAt, valueAt, valuesBelow } from "./layout.ts";
import type { LockRelease } from "./lock-release.ts";

/** The dependencies of a {@link KvStore}. */
export type KvStoreDeps = {
  readonly storeMember: StoreMember;
  readonly clock: MemberClock;
  readonly changes: Changes;
  readonly locks: LockRelease;
};

/** The outcome of operations: their results, or why none took effect. */
export type KvOutcome = { readonly results: readonly KvResult[]; readonly failures: readonly KvFailure[] };

/** Entries as of one revision. */
export type KvEntries = {
  readonly index: number;
  readonly newest: number;
  readonly entries: readonly Entry[];
};

/** Attempts of a write that loses races with other writes. */
const triesMax = 50;

const reads: ReadonlySet<string> = new Set([
  "get",
  "get-or-empty",
  "get-tree",
  "check-index",
  "check-session",
  "check-not-exists",
]);

/** Whether an operation changes nothing. */
export function isRead({ verb }: Pick<KvOperation, "verb">): boolean {
  return reads.has(verb);
}

/**
 * Fails immediately if there has been no leader for a while, instead of after a wait with the same result.
 * @throws MemberError
 */
export function demandLeader({ member }: StoreMember): void {
  if (member.lead === 0 && member.health().hasLostQuorum)
    throw definiteError("no-quorum", "no leader could be elected for a while");
}

/** The keys. */
export class KvStore {
  readonly clock: MemberClock;
  private readonly deps: KvStoreDeps;
  private readonly reader: EntryReader;

  constructor(deps: KvStoreDeps) {
    this.deps = deps;
    this.clock = deps.clock;
    this.reader = new EntryReader(deps.storeMember.store);
  }

  /**
   * Executes all operations atomically, or none. Read-only operations use the local state if stale reads are requested.
   * @throws RpcError; MemberError; ConsulError
   */
  async transact(
    caller: Caller,
    operations: readonly KvOperation[],
    consistency: Consistency = "default",
    account?: CallAccount,
  ): Promise<KvOutcome> {
    const { storeMember, locks } = this.deps;
    await this.demand(caller, operations);
    if (consistency !== "stale") demandLeader(storeMember);
    // A failure or a no-op is reported only from a confirmed state.
    let isConfirmed = consistency === "stale" && operations.every(isRead);
    for (let tries = 0; tries < triesMax; tries++) {
      account?.releaseBuilt();
      const trial = new KvTrial(storeMember.store, operations, account);
      if (trial.ended.size > 0 && !operations.every(isRead)) {
        for (const [session, key] of trial.ended) await locks.release(session, key);
        continue;
      }
      const request = trial.request();
      if (request === null) {
        if (isConfirmed) return this.onceArchived({ results: trial.resultsAt(0), failures: trial.failures });
        await storeMember.confirm();
        isConfirmed = true;
        continue;
      }
      const response = await caller.ask((options) => storeMember.execute(request, options));
      if (response.kind !== "txn") throw new Error(`unexpected response to a transaction: ${response.kind}`);
      if (response.succeeded)
        return this.onceArchived({ results: trial.resultsAt(response.revision), failures: [] });
      // It was applied here, and so was everything before it.
      isConfirmed = true;
    }
    throw new ConsulError(500, `other clients changed these keys during all ${triesMax} attempts; try again`);
  }

  private async onceArchived(outcome: KvOutcome): Promise<KvOutcome> {
    await untilLocksArchived(
      this.deps.storeMember,
      outcome.results.map(({ entry }) => entry),
    );
    return outcome;
  }

  /** Another one whenever something may be seen differently. */
  get version(): string {
    const { store, auth } = this.deps.storeMember;
    return `${store.revision} ${auth.view.revision}`;
  }

  /** Calls back when a key, or a key with a prefix, has changed. Returns a function that unsubscribes. */
  watch(key: string, isPrefix: boolean, wake: () => void): () => void {
    return this.deps.changes.wakeFor(isPrefix ? valuesBelow(key) : valueAt(key), wake);
  }

  /** Makes sure that what this member has is new enough. @throws MemberError */
  async settle(consistency: Consistency): Promise<void> {
    if (consistency === "stale") return;
    demandLeader(this.deps.storeMember);
    await this.deps.storeMember.confirm();
  }

  /** One entry, or none, as this member has it. @throws RpcError */
  async entry(caller: Caller, key: string): Promise<KvEntries> {
    const { storeMember, changes } = this.deps;
    const { store, auth } = storeMember;
    const place = valueAt(key);
    const look = (): Result<KvEntries> => {
      const { revision } = store;
      const { entry } = this.reader.read(key);
      const seen = entry === null ? null : seenEntry(entry, (session) => this.reader.hasSession(session));
      const index = entry === null ? changes.deletedAt(place, revision) : entry.modifyIndex;
      return { ok: true, response: { index, newest: revision, entries: seen === null ? [] : [seen] } };
    };
    const found = await caller.ask(async (options) => auth.guard(rangeRequest(place), options, look));
    await untilLocksArchived(storeMember, found.entries);
    return found;
  }

  /** All entries below a beginning, in order; their values only if they are wanted. @throws RpcError; MemberError */
  async entries(
    caller: Caller,
    prefix: string,
    withValues: boolean,
    account?: CallAccount,
  ): Promise<KvEntries> {
    for (;;) {
      const found = await this.entriesAtOnce(caller, prefix, withValues, account);
      if (found === null) continue;
      await untilLocksArchived(this.deps.storeMember, found.entries);
      return found;
    }
  }

  /** Returns null if the starting revision was compacted during the read. */
  private async entriesAtOnce(
    caller: Caller,
    prefix: string,
    withValues: boolean,
    account: CallAccount | undefined,
  ): Promise<KvEntries | null> {
    const { storeMember, changes } = this.deps;
    account?.releaseBuilt();
    const place = valuesBelow(prefix);
    const request = rangeRequest({ ...place, keysOnly: !withValues });
    const { kvs, revision } = await caller.ask((options) =>
      storeMember.range(request, "serializable", { ...options, account }),
    );
    const metas = await storeMember.range(rangeRequest({ ...metasBelow(prefix), revision }), "serializable", {
      principal: systemPrincipal,
    });
    if (!metas.ok) return null;
    const metaOf = new Map(metas.response.kvs.map((row) => [nameIn("metas", row.key), row]));
    const isAlive = this.sessionsAt(revision);
    const entries: Entry[] = [];
    let index = changes.deletedAt(place, revision);
    for (const row of kvs) {
      index = Math.max(index, row.modRevision);
      const key = nameIn("values", row.key);
      const entry = key === null ? null : seenEntry(makeEntry(key, row, metaOf.get(key) ?? null), isAlive);
      if (entry !== null) entries.push(entry);
    }
    return { index, newest: revision, entries };
  }

  /** Whether a session existed at a revision. If that can no longer be read, the current state is used. */
  private sessionsAt(revision: number): (session: string) => boolean {
    const { store } = this.deps.storeMember;
    const known = new Map<string, boolean>();
    return (session) => {
      const before = known.get(session);
      if (before !== undefined) return before;
      const { key } = sessionAt(session);
      const then = store.range(rangeRequest({ key, revision }));
      const isAlive = then.ok ? then.response.kvs.length > 0 : this.reader.hasSession(session);
      known.set(session, isAlive);
      return isAlive;
    };
  }

  /** Checks permissions before the trial, because the trial may produce a response without a write. */
  private async demand(caller: Caller, operations: readonly KvOperation[]): Promise<void> {
    const { view } = this.deps.storeMember.auth;
    if (!view.enabled) return;
    await caller.ask(async ({ principal = null }) => {
      for (const operation of operations) {
        const { key, rangeEnd } = placeOf(operation);
        const code = view.authorizeRange(principal, key, rangeEnd, isRead(operation) ? "read" : "write");
        if (code !== null) return { ok: false, code };
      }
      return { ok: true, response: null };
    });
  }
}

function placeOf({ verb, key }: KvOperation): Place {
  return verb === "get-tree" || verb === "delete-tree" ? valuesBelow(key) : valueAt(key);
}
