/**
 * A user of keys: one client with its own settings, whose calls go into the ledger.
 */

import type { Client } from "@quorate/client";
import { bytesOf, Grammar, type RandomStream } from "@quorate/sim";
import { putRequest, type RangeRequest, rangeRequest, txnRequest } from "@quorate/store";
import type { Application } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import type { Call, Request } from "./call-check.ts";
import { isEnvironmental, rejectionOf } from "./errors.ts";
import type { Ledger } from "./ledger.ts";
import { lossyDial } from "./lossy-dial.ts";
import { readSimply, readStream, type SendOptions, scopeRequest, send } from "./requests.ts";
import { noteCompaction } from "./retention.ts";

/** The lowest and highest value that a numeric flag has on any machine. */
export function flagRange(round: Round, flag: string, fallback: number): readonly [number, number] {
  const values = round.testbed.machines.map(({ flags }) => Number(flags.get(flag) ?? fallback));
  return [Math.min(...values), Math.max(...values)];
}

export const requestBytesDefault = 1_572_864;
const txnOperationsDefault = 128;

export class KeyUser {
  readonly application: Application;
  readonly grammar: Grammar;
  readonly ledger: Ledger;
  private readonly name: string;
  private readonly random: RandomStream;
  private readonly client: Client;
  private values = 0;

  constructor(ledger: Ledger, name: string, { losesResponses = false } = {}) {
    const { round, known } = ledger;
    const { random } = round;
    this.ledger = ledger;
    this.name = name;
    this.random = random;
    this.application = round.startApplication(name);
    this.grammar = new Grammar(random, known, name, 6);
    const keepalive = { keepaliveTimeMs: random.pick([5000, 10_000]) };
    this.client = round.client(this.application, random.pick(["app", "root"]), {
      requestTimeoutMs: random.pick([700, 3000, 10_000]),
      dialTimeoutMs: random.pick([300, 1000]),
      ...keepalive,
      ...(losesResponses ? { dial: lossyDial(round, this.application.clientSeams(keepalive).dial) } : {}),
    });
  }

  /** Makes one random call. */
  async act(): Promise<void> {
    const { random, grammar } = this;
    const kind = random.below(100);
    if (kind < 50) await this.call(grammar.write());
    else if (kind < 54) await this.put(random.pick(["k:a", "k:c"]), random.between(10, 60) * 1024);
    else if (kind < 72) await this.read(grammar.read());
    else if (kind < 79) await this.call(grammar.readTxn(), random.chance(200_000));
    else if (kind < 89) await this.readSimply(grammar.read(), random.between(1, 4));
    else if (kind < 96) await this.readStream(grammar.read());
    else if (kind < 98) await this.putMany("k:w", random.pick([12, 40, 128, 129, 301]));
    else await this.compact();
  }

  /** Sends a request whose keys are relative to the prefix. A few calls are never retried, or are cancelled. */
  async call(relative: Request, serializable = false, mayFailWith = ""): Promise<Call["result"]> {
    const { ledger, random, client } = this;
    const request = scopeRequest(ledger.round.prefix, relative);
    // As in etcd, a transaction without operations is serializable.
    const isEmpty = request.kind === "txn" && request.success.length + request.failure.length === 0;
    const canceling = new AbortController();
    const cancel = random.chance(30_000)
      ? this.application.clock.setTimer(() => canceling.abort(), random.below(10))
      : null;
    const options: SendOptions = { serializable, once: random.chance(50_000), signal: canceling.signal };
    const isLinearizable = !serializable && !isEmpty;
    const result = await ledger.record(
      request,
      isLinearizable,
      () => send(client, request, options),
      mayFailWith,
    );
    cancel?.();
    return result;
  }

  /** Puts a unique value of a given size. Sizes near a server's limit must not be used. */
  async put(key: string, bytes: number): Promise<Call["result"]> {
    const { ledger } = this;
    const [low, high] = flagRange(ledger.round, "max-request-bytes", requestBytesDefault);
    const value = bytesOf(`${this.name}:${++this.values}`.padEnd(bytes, "0123456789"));
    const result = await this.call(
      putRequest({ key: bytesOf(key), value }),
      false,
      bytes > low ? "too-large" : "",
    );
    if (result.kind === "ok" && bytes > high) ledger.fail("XK5", `a put of ${bytes} bytes exceeds the limit`);
    return result;
  }

  /** Puts many keys in one transaction. */
  async putMany(start: string, count: number, lease = 0n): Promise<Call["result"]> {
    const { ledger } = this;
    const [low, high] = flagRange(ledger.round, "max-txn-ops", txnOperationsDefault);
    const success = Array.from({ length: count }, (_, at) => {
      const key = bytesOf(start + String(at).padStart(3, "0"));
      return putRequest({ key, value: bytesOf(`${(at * 7) % 10}:${++this.values}`), lease, prevKv: at < 2 });
    });
    const result = await this.call(txnRequest({ success }), false, count > low ? "too-many-ops" : "");
    if (result.kind !== "ok") return result;
    if (count > high) ledger.fail("XK5", `a transaction of ${count} operations exceeds the limit`);
    if (count > txnOperationsDefault) ledger.round.mark("wide transaction");
    return result;
  }

  async read(request: RangeRequest): Promise<void> {
    await this.call(request, this.random.chance(250_000));
  }

  /** Reads the keys of a request with `get`, `count` or `iterate`. */
  async readSimply({ key, rangeEnd, revision, keysOnly, countOnly }: RangeRequest, pageSize: number) {
    const { ledger, client } = this;
    const simple = rangeRequest({ key, rangeEnd, revision, keysOnly, countOnly });
    const request = scopeRequest(ledger.round.prefix, simple) as RangeRequest;
    // The revision of the first page can be compacted before the last one is read.
    const allowed = revision > 0 ? "" : "compacted";
    await ledger.record(request, true, () => readSimply(client, request, pageSize), allowed);
  }

  /** Reads the keys of a request with RangeStream, which supports neither sorting nor filters. */
  async readStream({ key, rangeEnd, revision, keysOnly, countOnly, limit }: RangeRequest): Promise<void> {
    const { ledger, client, random } = this;
    const fields = { key, rangeEnd, revision, keysOnly, countOnly, limit: limit * random.pick([1, 11]) };
    const request = scopeRequest(ledger.round.prefix, rangeRequest(fields)) as RangeRequest;
    const options = { serializable: random.chance(250_000) };
    const allowed = revision > 0 ? "" : "compacted";
    await ledger.record(request, !options.serializable, () => readStream(client, request, options), allowed);
  }

  /** Compacts to a revision that the history has passed. */
  private async compact(): Promise<void> {
    const { ledger, random } = this;
    const { round, known, history } = ledger;
    const revision = Math.max(1, history.revision - random.below(20));
    const before = known.compactRevision;
    noteCompaction(round, revision);
    const outcome = await round.attempt(this.client.compact(revision, { physical: random.chance(500_000) }));
    round.note(`compaction to revision ${revision}: ${outcome.kind}`);
    if (outcome.kind === "ok") {
      if (revision <= before) ledger.fail("XK6", `a compaction to ${revision} follows one to ${before}`);
      known.compactRevision = Math.max(known.compactRevision, revision);
    } else if (rejectionOf(outcome.error) === "compacted") ledger.noteUnavailable(revision - 1);
    else if (outcome.error.code === "permission-denied" && round.features.auth !== "off")
      round.mark("only root may compact");
    else if (!isEnvironmental(outcome.error))
      ledger.fail("XK5", `a compaction to revision ${revision} failed: ${outcome.error.message}`);
  }
}
