/**
 * Users of watches. Each runs a few watches at a time on one client, with options from the simulator's grammar.
 */

import { type Client, KeyValue, statusError, type WatchBatch, type WatchEvent } from "@quorate/client";
import { EventType, FilterType, WatchCreateRequest, type WatchResponse } from "@quorate/etcd-api";
import { bytesOf, Grammar, textOf } from "@quorate/sim";
import { putRequest, type WatchRequest } from "@quorate/store";
import type { Application } from "@quorate/testkit/testbed";
import { isEnvironmental } from "./errors.ts";
import type { Ledger } from "./ledger.ts";
import { breakingDial } from "./lossy-dial.ts";
import { scopeRange, selectionOf, send } from "./requests.ts";
import { positionOf, type WatchRecord } from "./watch-check.ts";

export class Watcher {
  private readonly ledger: Ledger;
  private readonly name: string;
  private readonly application: Application;
  private readonly client: Client;
  private readonly grammar: Grammar;
  private watches = 0;

  constructor(ledger: Ledger, name: string, { breaksStreams = false } = {}) {
    const { round, known } = ledger;
    const { random } = round;
    this.ledger = ledger;
    this.name = name;
    this.application = round.startApplication(name);
    this.grammar = new Grammar(random, known, name, 6);
    const { application } = this;
    const keepalive = { keepaliveTimeMs: 5000, keepaliveTimeoutMs: random.pick([1000, 5000]) };
    this.client = round.client(application, "app", {
      watchRequiresLeader: random.chance(700_000),
      watchBufferEventsMax: random.pick([1, 4, 10_000]),
      watchBufferBytesMax: random.pick([2000, 1 << 24]),
      ...keepalive,
      ...(breaksStreams
        ? { dial: breakingDial(round, application.clientSeams(keepalive).dial, application.clock) }
        : {}),
      onEvent: ({ type }) => void (type.startsWith("watch") && round.mark(type)),
    });
  }

  /** Runs one watch after another. The last one stays open until the ledger closes. */
  async keepWatching(): Promise<void> {
    const { round } = this.ledger;
    while (round.isActive) {
      const drawn = this.grammar.watch();
      const request = scopeRange(round.prefix, { ...drawn, startRevision: Math.max(0, drawn.startRevision) });
      await this.watch(request, round.random.pick([500, 3000, Number.POSITIVE_INFINITY]));
      await round.pace(300);
    }
  }

  /** Requests progress notifications at random times. */
  async keepRequestingProgress(): Promise<void> {
    const { round } = this.ledger;
    while (round.isActive) {
      await round.pace(1500, this.application);
      this.client.requestWatchProgress();
    }
  }

  /** Runs one watch until it fails, `durationMs` has passed or the ledger closes. */
  async watch(request: WatchRequest, durationMs: number): Promise<void> {
    const { ledger } = this;
    const { round } = ledger;
    const { random } = round;
    const name = `watch ${this.name}.${++this.watches}`;
    const [key, rangeEnd] = [textOf(request.key), textOf(request.rangeEnd)];
    const isEmpty = rangeEnd !== "" && key >= rangeEnd;
    const closing = new AbortController();
    const signal = AbortSignal.any([closing.signal, ledger.signal]);
    const cancel = Number.isFinite(durationMs)
      ? round.testbed.clock.setTimer(() => closing.abort(), durationMs)
      : null;
    const omitted = [
      ...(request.noPut ? ["put" as const] : []),
      ...(request.noDelete ? ["delete" as const] : []),
    ];
    const readMs = random.pick([0, 0, 600]);
    let record = null as WatchRecord | null;
    const begin = (startRevision: number): WatchRecord => {
      record = { name, key, rangeEnd, omitted, startRevision, withPrevious: request.prevKv, batches: [] };
      round.note(`${name} of ${JSON.stringify([key, rangeEnd])} starts at revision ${startRevision}`);
      ledger.watches.push(record);
      ledger.openWatches.add(record);
      return record;
    };
    const follow = async (): Promise<void> => {
      // Only etcd's request can omit both kinds of events, and its responses do not show where a watch from now begins.
      const isRaw = omitted.length === 2 || (request.startRevision > 0 && random.chance(300_000));
      if (isRaw && request.startRevision === 0) return;
      const { startRevision, batches } = isRaw
        ? { startRevision: request.startRevision, batches: this.rawBatches(request, signal) }
        : await this.start(request, signal);
      const own = begin(startRevision);
      for await (const batch of batches) {
        round.note(`${name}: ${batch.kind} up to revision ${batch.revision}`);
        round.mark(`${batch.kind} batch`);
        own.batches.push(batch);
        if (readMs > 0) await round.pace(readMs, this.application);
      }
      if (!signal.aborted) ledger.fail("XW5", `${name} ended without an error`);
    };
    const outcome = await round.attempt(follow());
    cancel?.();
    if (record !== null) ledger.openWatches.delete(record);
    if (outcome.kind === "ok") return;
    const { error } = outcome;
    round.note(`${name} failed: ${error.message}`);
    const position = record === null ? 0 : positionOf(record);
    if (error.code === "compacted" && error.compactRevision > position)
      ledger.noteUnavailable(error.compactRevision - 1);
    // The revisions that a restore has skipped count as compacted, although earlier ones are kept.
    else if (error.code === "compacted" && position > 1 && position <= ledger.skippedBelow)
      ledger.noteUnavailable(position - 1);
    else if (!isEnvironmental(error) && !(isEmpty && error.serverText === emptyRangeText))
      ledger.fail("XW5", `${name} failed: ${error.message}`);
  }

  private async start(request: WatchRequest, signal: AbortSignal) {
    const { ledger, client } = this;
    const { random, prefix } = ledger.round;
    const watch = client.watch({
      ...selectionOf(request),
      ...(request.noPut || request.noDelete ? { without: request.noPut ? "puts" : "deletes" } : {}),
      startRevision: request.startRevision,
      withPrevious: request.prevKv,
      withProgress: random.chance(500_000),
      onCompacted: random.pick(["fail", "restart"] as const),
      signal,
    });
    // The notification must not overtake the events that the watch has yet to catch up on.
    if (random.chance(500_000)) client.requestWatchProgress();
    if (request.startRevision > 0) return { startRevision: request.startRevision, batches: watch };
    // A watch from now must see what its client writes next, although the client does not wait for it.
    const put = putRequest({ key: bytesOf(`${prefix}k:b`), value: bytesOf(`${this.name}.${this.watches}`) });
    const result = await ledger.record(put, true, () => send(client, put, {}));
    const startRevision = await watch.started;
    if (result.kind === "ok" && result.response.revision < startRevision)
      ledger.fail("XW5", `a watch starts at revision ${startRevision}, after its client's next write`);
    return { startRevision, batches: watch };
  }

  /** `watchResponses` in the form of batches. A cancellation by compaction becomes a gap, after which the watch starts again. */
  private async *rawBatches(request: WatchRequest, signal: AbortSignal): AsyncGenerator<WatchBatch> {
    const { key, rangeEnd, prevKv, noPut, noDelete } = request;
    const filters = [...(noPut ? [FilterType.NOPUT] : []), ...(noDelete ? [FilterType.NODELETE] : [])];
    const fields = { key, rangeEnd, prevKv, filters, progressNotify: true, watchId: 7n };
    for (let next = request.startRevision; !signal.aborted;) {
      const wire = WatchCreateRequest.create({ ...fields, startRevision: next });
      for await (const response of this.client.watchResponses(wire, { signal })) {
        const { canceled, compactRevision, cancelReason, watchId, fragment } = response;
        if ((watchId !== wire.watchId && watchId !== -1n) || fragment)
          this.ledger.fail("XW5", `watchResponses yields a fragment, or the watch ID ${watchId}`);
        if (canceled && compactRevision === 0) throw statusError(2, cancelReason, null);
        const batch = canceled
          ? ({ kind: "gap", events: [], revision: compactRevision, fromRevision: next } as const)
          : toBatch(response);
        // A member that lags may report progress that the watch has passed.
        if (batch.kind === "progress" && batch.revision < next) continue;
        next = batch.revision + 1;
        yield batch;
      }
    }
  }
}

const emptyRangeText = "mvcc: watcher range is empty";

function toBatch({ header, events }: WatchResponse): WatchBatch {
  const converted = events.flatMap(({ type, kv, prevKv }): WatchEvent[] => {
    if (kv === null) return [];
    const isPut = type === EventType.PUT;
    const previous = prevKv === null ? null : new KeyValue(prevKv);
    const isCreation = isPut && kv.version === 1;
    return [{ type: isPut ? "put" : "delete", keyValue: new KeyValue(kv), previous, isCreation }];
  });
  const revision = converted.at(-1)?.keyValue.modRevision ?? header?.revision ?? 0;
  return { kind: events.length > 0 ? "events" : "progress", events: converted, revision, fromRevision: 0 };
}
