/**
 * Records the calls and watches on one prefix during a round, beside the history of that prefix, and checks them when it ends.
 */

import type { Client } from "@quorate/client";
import { bytesOf, SharedKnowledge } from "@quorate/sim";
import { clockRevisionMin, type OperationResponse, putRequest, rangeRequest } from "@quorate/store";
import type { Round } from "../../run/round.ts";
import { type Call, CallCheck, describeRequest, type Request, revisionsRead } from "./call-check.ts";
import { isEnvironmental, isRejection, rejectionOf } from "./errors.ts";
import { History } from "./history.ts";
import { scopeRange, send } from "./requests.ts";
import { changesFor, checkWatch, positionOf, type WatchRecord } from "./watch-check.ts";

export const ledgerInvariants = {
  XK1: "an acknowledged write is never lost",
  XK2: "a refused write never takes effect",
  XK3: "a write takes effect at most once",
  XK4: "linearizable calls follow real time",
  XK5: "responses and errors match the model",
  XK6: "only compacted revisions are unavailable",
  XW1: "a watch delivers exactly its changes",
  XW2: "a watch never repeats a revision",
  XW3: "events have the right previous values",
  XW4: "watches catch up on a healed cluster",
  XW5: "a watch starts and ends as documented",
  XW6: "a healed cluster reports progress on request",
};

/** The ledger's leases must outlast any round. */
const leaseTtlSeconds = 900;
/** Long enough for a client to notice a dead connection, and for its longest backoff. */
const catchUpMsMax = 45_000;
const pollMs = 50;

export class Ledger {
  readonly round: Round;
  readonly history = new History();
  /** Its `revision` is the highest that any user has seen. */
  readonly known = new SharedKnowledge();
  /** The round's first revision, if the cluster has skipped revisions before it. Otherwise 0. */
  skippedBelow = 0;
  readonly watches: WatchRecord[] = [];
  /** The watches that must catch up before the round ends. */
  readonly openWatches = new Set<WatchRecord>();
  /** The range of all keys of the prefix. */
  readonly everything: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };
  private readonly calls: Call[] = [];
  /** How many calls, from the first, have a ceiling. */
  private bounded = 0;
  private inFlight = 0;
  /** The highest revision that was reported as compacted. */
  private unavailable = 0;
  private readonly closing = new AbortController();
  private readonly client: Client;
  private observing = Promise.resolve();

  constructor(round: Round) {
    this.round = round;
    this.everything = scopeRange(round.prefix, { key: bytesOf("\0"), rangeEnd: bytesOf("\0") });
    this.client = round.client(round.startApplication("observer"), "app", { keepaliveTimeMs: 5000 });
  }

  /** Aborted when the watches must close. */
  get signal(): AbortSignal {
    return this.closing.signal;
  }

  /** Starts the history, and grants the leases that calls may name. */
  async open(): Promise<void> {
    const { round, client, known } = this;
    const { revision } = await round.insist(() => client.range({ prefix: round.prefix }));
    // The prefix is new, so it was empty at all earlier revisions.
    this.history.restart([], 1, revision);
    known.revision = revision;
    if (revision >= clockRevisionMin) this.skippedBelow = revision;
    this.observing = this.observe();
    const grants = [1, 2].map(() => round.attempt(client.lease({ ttlSeconds: leaseTtlSeconds })));
    for (const grant of await Promise.all(grants)) if (grant.kind === "ok") known.noteLease(grant.value.id);
  }

  /** Makes a call and records it. `mayFailWith` names an error that the caller has checked to be allowed. */
  async record(
    request: Request,
    isLinearizable: boolean,
    make: () => Promise<OperationResponse>,
    mayFailWith = "",
  ): Promise<Call["result"]> {
    const { round, known, calls } = this;
    const { revision: floor, compactRevision } = known;
    const earlier = calls.length;
    this.inFlight++;
    const outcome = await round.attempt(make());
    this.inFlight--;
    let result: Call["result"];
    if (outcome.kind === "ok") {
      const { revision } = outcome.value;
      result = { kind: "ok", response: outcome.value };
      known.revision = Math.max(known.revision, revision);
      for (; isLinearizable && revision > 0 && this.bounded < earlier; this.bounded++)
        (calls[this.bounded] as Call).ceiling = revision;
      const [wanted = compactRevision] = request.kind === "range" ? revisionsRead(request) : [];
      if (isLinearizable && wanted < compactRevision)
        this.fail("XK6", `revision ${wanted} was read after the compaction to ${compactRevision}`);
    } else {
      const code = rejectionOf(outcome.error);
      const revisions = revisionsRead(request);
      if (isEnvironmental(outcome.error) || code === mayFailWith) result = { kind: outcome.kind };
      else if (code === "compacted" && revisions.length > 0) {
        this.noteUnavailable(Math.min(...revisions));
        result = { kind: "refused" };
      } else result = { kind: "rejected", code };
      if (result.kind === "rejected" && !isRejection(code))
        this.fail("XK5", `${describeRequest(request)} failed with ${code}`);
    }
    const text = outcome.kind === "ok" ? `revision ${outcome.value.revision}` : outcome.error.message;
    round.note(`${request.kind} begun at revision ${floor}: ${result.kind}, ${text}`);
    calls.push({ request, isLinearizable, floor, ceiling: Number.POSITIVE_INFINITY, result });
    return result;
  }

  /** Records that the cluster treats a revision as compacted. */
  noteUnavailable(revision: number): void {
    this.unavailable = Math.max(this.unavailable, revision);
  }

  /** A rollback may break every invariant of keys and watches. */
  fail(invariant: string, text: string): void {
    this.round.failUnlessRolledBack(invariant, text);
  }

  /** Waits for the watches, checks everything and deletes the keys. Call it on a healed cluster, when no more calls begin. */
  async close(): Promise<void> {
    const { round } = this;
    const client = round.client(round.startApplication("check"));
    while (this.inFlight > 0) await round.sleep(pollMs);
    await this.insist(client, rangeRequest(this.everything));
    await this.insist(client, putRequest({ key: bytesOf(`${round.prefix}end`) }));
    await this.catchUp(this.known.revision);
    await this.checkProgress(client, this.known.revision);
    this.closing.abort();
    await this.observing;
    if (!round.isRolledBack) await this.check(client);
    await round.insist(() => client.delete({ prefix: round.prefix }));
    for (const id of this.known.leases) await round.insist(() => client.revokeLease(id));
  }

  private async insist(client: Client, request: Request): Promise<void> {
    while ((await this.record(request, true, () => send(client, request, {}))).kind !== "ok")
      await this.round.sleep(200);
  }

  private async catchUp(revision: number): Promise<void> {
    const { round, history } = this;
    const isBehind = (watch: WatchRecord): boolean =>
      changesFor(watch, history, positionOf(watch), revision).length > 0;
    for (const endMs = round.nowMs + catchUpMsMax; !round.isRolledBack; await round.sleep(pollMs)) {
      const late = history.revision < revision ? "the observer" : [...this.openWatches].find(isBehind)?.name;
      if (late === undefined) return;
      if (round.nowMs > endMs) return this.fail("XW4", `${late} does not reach revision ${revision}`);
    }
  }

  /** Only a progress notification can show that a watch without events has reached a revision. */
  private async checkProgress(client: Client, revision: number): Promise<void> {
    const { round, signal } = this;
    const startRevision = round.random.pick([0, revision]);
    const watch = client.watch({ key: `${round.prefix}quiet`, startRevision, withProgress: true, signal });
    let isOver = false;
    const follow = async (): Promise<void> => {
      for await (const batch of watch) if (batch.revision >= revision) break;
    };
    const request = async (): Promise<void> => {
      // A request is lost with its stream, so it is repeated.
      for (const endMs = round.nowMs + catchUpMsMax; !isOver && !round.isRolledBack;) {
        if (round.nowMs > endMs) return this.fail("XW6", `no progress is reported for revision ${revision}`);
        client.requestWatchProgress();
        await round.sleep(pollMs);
      }
    };
    await Promise.race([round.attempt(follow()), request()]);
    isOver = true;
  }

  private async check(client: Client): Promise<void> {
    const { round, history } = this;
    const violations = [
      ...this.watches.map((watch) =>
        checkWatch(watch, history, (revision) => this.noteUnavailable(revision)),
      ),
      new CallCheck(history, this.known.leases, round.testbed.isSimulated ? undefined : Infinity).check(
        this.calls,
      ),
    ];
    for (const violation of violations) {
      if (violation === "unknown") round.giveUpCheck();
      else if (violation !== null) this.fail(...violation);
    }
    const { unavailable: revision } = this;
    while (revision > 0) {
      const outcome = await round.attempt(client.get(round.prefix, { revision }));
      if (outcome.kind === "ok")
        return this.fail("XK6", `revision ${revision} was reported as compacted, but can be read`);
      if (outcome.error.code === "compacted") return;
      round.note(`retrying after: ${outcome.error.message}`);
      await round.sleep(200);
    }
  }

  /** Follows the prefix with a watch, and lists it again whenever the watch cannot resume. */
  private async observe(): Promise<void> {
    const { round, client, history, signal } = this;
    const { prefix } = round;
    const follow = async (): Promise<void> => {
      const watch = client.watch({ prefix, startRevision: history.revision + 1, signal });
      for await (const { events } of watch) {
        if ((events[0]?.keyValue.modRevision ?? 0) <= history.revision)
          return this.fail("XW2", `the observer's watch goes back from revision ${history.revision}`);
        history.append(events);
      }
    };
    for (;;) {
      const outcome = await round.attempt(follow());
      if (outcome.kind === "ok" || round.isRolledBack) return;
      if (outcome.error.code !== "compacted" && !isEnvironmental(outcome.error))
        this.fail("XW5", `the observer's watch failed: ${outcome.error.message}`);
      round.mark("gap in the history");
      const listing = await round.insist(() => client.range({ prefix }));
      history.restart(listing.keyValues, listing.revision, listing.revision);
    }
  }
}
