/**
 * One process of an application with shards. It holds keys, and calls and streams those of all processes.
 */

import { ClientError, type Shards, type SharedMap } from "@quorate/client";
import { linkProcesses } from "@quorate/client/embedded";
import { SocketLinks } from "@quorate/testkit/socket-links";
import type { Round } from "../../../run/round.ts";
import { type Replica, TaskFailure } from "../replica.ts";
import { drawStopTimeout } from "../work.ts";
import { allKeys, type Counter, innerKey, openCounter, outerKey } from "./counter-object.ts";
import type { ShardLedger } from "./shard-ledger.ts";

/** The options of one version of the application. */
export type Release = { readonly keys: "hash" | "map" | readonly string[]; readonly settleMs: number };

export const shardsName = "counters";

const callCodes = [
  "call-failed",
  "unavailable",
  "lost",
  "timeout",
  "canceled",
  "not-found",
  "closed",
] as const;
const [noPadding, padding] = [new Uint8Array(0), new Uint8Array(600_000)];

export class ShardProcess {
  readonly replica: Replica;
  readonly release: Release;
  readonly links: SocketLinks;
  /** Resolves when it has declared its shards, or has ended before. */
  readonly declared: Promise<void>;
  private readonly round: Round;
  private readonly ledger: ShardLedger;
  private map: SharedMap<number> | null = null;
  private shards: Shards<Counter> | null = null;

  constructor(round: Round, replica: Replica, release: Release, ledger: ShardLedger) {
    const { application, client } = replica;
    this.round = round;
    this.replica = replica;
    this.release = release;
    this.ledger = ledger;
    this.links = new SocketLinks(application.host.sockets, application.ip, application.reservePort());
    linkProcesses(client, this.links);
    this.declared = this.declare();
  }

  /** The keys that its release gives a holder. */
  get keys(): readonly string[] {
    const { keys } = this.release;
    if (keys === "map") return [...(this.map?.keys() ?? [])];
    return keys === "hash" ? allKeys : keys;
  }

  /** Uses the shards while the round is active. */
  async use(): Promise<void> {
    const { round, replica } = this;
    const { random } = round;
    await this.declared;
    const call = (): Promise<unknown> => this.callSome(random.pick(allKeys));
    await Promise.all([
      replica.repeat(400, call),
      replica.repeat(800, call),
      replica.repeat(1000, () => this.read(random.pick(allKeys), random.chance(700_000))),
      replica.repeat(2000, () => (random.chance(100_000) ? this.declareAgain() : this.changeKeys())),
    ]);
  }

  /** Calls and reads its keys during a deploy without faults. */
  async useCalmly(): Promise<void> {
    const { round, replica, ledger } = this;
    const calls: Promise<unknown>[] = [];
    await this.declared;
    for (; ledger.isCalm && !replica.hasEnded && this.keys.length > 0; await replica.think(150))
      calls.push(this.callSome(round.random.pick(this.keys)));
    await Promise.all(calls);
  }

  /** Makes one call, and resolves to whether it has succeeded. */
  async add(
    key: string,
    options: { readonly timeoutMs?: number; readonly signal?: AbortSignal } = {},
    { isNested = false, delayMs = 0, isLarge = false } = {},
  ): Promise<boolean> {
    const { replica, ledger, shards } = this;
    if (shards === null) return false;
    const call = ledger.start(replica.name, key);
    const addition = { id: call.id, delayMs, isNested, padding: isLarge ? padding : noPadding };
    if (shards.holder(key)?.isLocal === false) this.round.mark("remote call");
    // A close waits for it, as for a call of the store.
    replica.connections.pending++;
    const result = shards.call(key, "add", addition, options);
    const outcome = await replica.attempt(`call ${call.id} to ${key}`, result, callCodes);
    replica.connections.pending--;
    ledger.end(call, outcome);
    return outcome.kind === "ok";
  }

  /** Starts a few calls to a key, each without waiting for the one before. */
  private async callSome(key: string): Promise<void> {
    const { round, replica, ledger } = this;
    const { random } = round;
    const isLarge = !ledger.isCalm && random.chance(20_000);
    const calls: Promise<boolean>[] = [];
    for (let left = isLarge ? 4 : random.pick([1, 1, 2, 4]); left > 0 && !replica.hasEnded; left--) {
      const isNested = key === outerKey && this.keys.includes(innerKey) && random.chance(500_000);
      const delayMs = random.pick(ledger.isCalm ? [0, 0, 5] : [0, 0, 0, 0, 5, 5, 50, 400]);
      const timeoutMs = ledger.isCalm ? 15_000 : random.pick([3, 100, 1000, 4000, 4000, 4000]);
      const { signal } = round;
      const options = !ledger.isCalm && random.chance(200_000) ? { signal } : { timeoutMs };
      calls.push(this.add(key, options, { isNested, delayMs, isLarge }));
      if (random.chance(500_000)) await replica.think(random.pick([1, 10, 100]));
    }
    await Promise.all(calls);
  }

  /** Reads the next few counts of a key, until the faults end at the latest. */
  private async read(key: string, resumes: boolean): Promise<void> {
    const { round, replica, shards } = this;
    const { random, signal } = round;
    let from = random.below(this.ledger.countOf(key) + 1);
    const to = this.ledger.countOf(key) + random.between(1, 8);
    let starts = 0;
    const position = () => {
      if (starts++ > 0) round.mark("stream resumed");
      return { from, to };
    };
    const read = async (): Promise<void> => {
      for await (const count of shards?.stream(key, "counts", resumes ? position : position(), { signal }) ??
        []) {
        if (count !== ++from)
          round.fail("XP94", `${replica.name} reads ${count} of ${key} in place of ${from}`);
        if (random.chance(200_000)) await replica.think(100);
      }
      if (from < to)
        round.fail("XP94", `the stream of ${key} ends at ${from} on ${replica.name}, before ${to}`);
      round.mark("stream complete");
    };
    const outcome = await replica.attempt(`the stream of ${key}`, read(), callCodes);
    if (outcome.kind === "ok" || !["lost", "unavailable"].includes(outcome.error.code)) return;
    round.mark("stream cut off");
    if (resumes) round.fail("XP94", `the stream of ${key} does not resume: ${outcome.error.message}`);
  }

  private async changeKeys(): Promise<void> {
    const { round, replica, map } = this;
    if (map === null) return;
    const key = round.random.pick(allKeys);
    round.mark(map.has(key) ? "key removed" : "key added");
    await replica.attempt<unknown>("the map of keys", map.has(key) ? map.delete(key) : map.set(key, 1));
  }

  private async declareAgain(): Promise<void> {
    this.round.mark("shards stopped");
    this.replica.note("stops its shards");
    await this.shards?.stop();
    await this.declare();
  }

  private async declare(): Promise<void> {
    const { round, replica, ledger, release } = this;
    const fill = async (): Promise<void> => {
      const map = await replica.client.map<number>("keys");
      if (map.size === 0) await Promise.all(allKeys.slice(0, 5).map((key) => map.set(key, 1)));
      this.map = map;
    };
    while (release.keys === "map" && this.map === null && !replica.hasEnded)
      if ((await replica.attempt("the map of keys", fill())).kind !== "ok") await replica.think(200);
    if (replica.hasEnded) return;
    const limits = round.isActive ? drawStopTimeout(round) : {};
    const terms = { kind: "singleton", ...limits } as const;
    const callInner = (signal: AbortSignal) => this.add(innerKey, { signal });
    const keys = typeof release.keys === "string" ? this.map : release.keys;
    this.shards = replica.client.shards(
      shardsName,
      (hold) => openCounter({ round, replica, ledger, terms, callInner }, hold),
      {
        ...limits,
        ...(keys !== null && { keys }),
        settleMs: release.settleMs,
        idleMs: round.random.pick([200, 300_000]),
        onError(error) {
          if (!(error instanceof ClientError) && error.cause instanceof TaskFailure) return;
          replica.checkError("shards", error, ["lost", "busy", "timeout"]);
        },
      },
    );
  }
}
