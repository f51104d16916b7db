/**
 * A process whose tasks contend for locks and leaderships among faults. It pauses or dies now and then while it holds one.
 */

import { type Client, type ClientError, type Lease, op } from "@quorate/client";
import type { Application } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { type Contention, names } from "./contention.ts";
import { driftShare, type HoldPeriod } from "./holders.ts";
import { type Held, type HoldRequest, hold, isDeposed, isElection, isService, recipes } from "./recipes.ts";

const never = (): Promise<never> => new Promise(() => undefined);

const ttlSecondsMax = 3;

type Holder = {
  readonly name: string;
  readonly who: string;
  readonly held: Held;
  /** `held.lease`, if this holder reads it. */
  readonly own: Lease | null;
  /** Whether the key was put under that lease. */
  readonly isFixed: boolean;
  readonly ttlSeconds: number;
};

export class Contender {
  /** What each unfinished request is doing. */
  readonly pending = new Map<string, string>();
  private readonly contention: Contention;
  private readonly round: Round;
  private readonly name: string;
  private readonly application: Application;
  private readonly client: Client;
  private readonly death = Promise.withResolvers<void>();
  private readonly sharesLease: boolean;
  private shared: Promise<Lease | null> = Promise.resolve(null);
  private isDead = false;
  private requests = 0;

  constructor(contention: Contention, name: string) {
    const { round } = contention;
    this.contention = contention;
    this.round = round;
    this.name = name;
    this.application = round.startApplication(name);
    this.client = round.holder(this.application);
    this.sharesLease = round.random.chance(500_000);
  }

  /** Resolves when all tasks have finished, or the process is dead. A shared lease stays alive until the round ends. */
  async run(): Promise<void> {
    const { round } = this;
    const task = async (): Promise<void> => {
      for (let thinkMs = 500; ; thinkMs = 2500) {
        await round.pace(thinkMs, this.application);
        if (!round.isActive) return;
        const tasks = round.random.chance(100_000) ? round.random.between(3, 12) : 1;
        await Promise.all(Array.from({ length: tasks }, () => this.contend()));
      }
    };
    await Promise.race([Promise.all([task(), task()]), this.death.promise]);
  }

  kill(): void {
    this.isDead = true;
    this.pending.clear();
    this.application.kill();
    this.death.resolve();
  }

  private async contend(): Promise<void> {
    const { round, contention, application } = this;
    const { random } = round;
    const who = `${this.name}.${++this.requests}`;
    const recipe = random.pick(this.sharesLease ? recipes.filter((one) => !isService(one)) : recipes);
    const name = names[random.chance(800_000) ? 0 : 1];
    const lease = this.sharesLease && random.chance(900_000) ? await this.sharedLease() : null;
    const limit = random.pick(["none", "none", "none", "timeout", "abort"] as const);
    const limitMs = random.pick([0, 1 + random.below(20), 1 + random.below(1500)]);
    const abort = new AbortController();
    const cancel = limit === "abort" ? application.clock.setTimer(() => abort.abort(), limitMs) : null;
    const request: HoldRequest = {
      ...{ recipe, name: round.prefix + name, value: who, signal: abort.signal },
      ...(lease === null ? { ttlSeconds: random.between(1, ttlSecondsMax) } : { lease }),
      ...(limit === "timeout" ? { waitMs: limitMs } : {}),
    };
    const granted = contention.holders.request(name, who);
    const sinceMs = application.clock.now();
    const got: { held?: Held; isLost?: boolean } = {};
    // Reading `lease` keeps it from being reused.
    const readsLease = lease !== null || isService(recipe) || random.chance(300_000);
    this.report(who, `waits for ${name} by ${recipe}${lease === null ? "" : " on a shared lease"}`);
    const outcome = await round.attempt(
      hold(this.client, request, async (held) => {
        const token = held.fencingToken;
        got.held = held;
        this.report(who, `holds ${name} with the token ${token}`);
        round.mark(`granted by ${recipe}`);
        contention.noteValue(token, isElection(recipe) ? who : "");
        const entry = `${Buffer.from(held.key).toString()}=${isElection(recipe) ? who : ""}`;
        // The tasks of a client have the same key in turn, so only a value tells them apart.
        const isKnown = isService(recipe) || isElection(recipe);
        const position = (isKnown ? contention.positions.get(entry) : undefined) ?? token;
        // A service rejects a waiting call that is no longer authenticated. The client logs in, and queues again.
        const isRepeated = isService(recipe) && round.features.auth !== "off" && token > position;
        if (lease === null && position !== token && !isRepeated)
          round.failUnlessRolledBack("XL4", `${who} was queued at ${position}, and granted at ${token}`);
        const own = readsLease ? held.lease : null;
        const isFixed = lease !== null || isService(recipe);
        const holder = { name, who, held, own, isFixed, ttlSeconds: own?.ttlSeconds ?? ttlSecondsMax };
        await this.work(holder, granted(token, holder.ttlSeconds));
        got.isLost = held.signal.aborted;
        if (got.isLost) await this.checkLost(holder);
        got.isLost = held.signal.aborted;
      }),
    );
    cancel?.();
    // The end of the round closes the client, which wakes the calls of a dead process.
    if (this.isDead) return never();
    this.report(who, outcome.kind === "ok" ? "has released" : `failed: ${outcome.error.message}`);
    if (got.held === undefined) {
      if (outcome.kind !== "ok" && !isService(recipe))
        this.checkWaitError(who, request, outcome.error, application.clock.now() - sinceMs);
    } else if (outcome.kind === "ok") {
      if (recipe === "withLock" && got.isLost === true)
        round.fail("XL8", `withLock succeeded although ${who} had lost the lock`);
      if (!isService(recipe) && got.held.isHeld())
        round.fail("XL1", `${who} holds ${name} after releasing it`);
      // `withLock` does not report a failed release, and a lease that is lost is not revoked.
      if (recipe !== "withLock" && got.isLost === false && random.chance(250_000))
        await this.writeAfterRelease(name, who, got.held);
    }
    this.pending.delete(who);
  }

  private report(who: string, text: string): void {
    this.pending.set(who, text);
    this.round.note(`${who} ${text}`);
  }

  private sharedLease(): Promise<Lease | null> {
    this.shared = this.shared.then(async (lease) => {
      if (lease?.signal.aborted === false) return lease;
      const ttlSeconds = this.round.random.pick([2, 2, 5]);
      const outcome = await this.round.attempt(this.client.lease({ ttlSeconds }));
      return outcome.kind === "ok" ? outcome.value : null;
    });
    return this.shared;
  }

  private checkWaitError(who: string, request: HoldRequest, error: ClientError, waitedMs: number): void {
    const { round } = this;
    round.mark(`wait ended by ${error.code}`);
    if (error.code === "lease-lost" && request.lease !== undefined) this.checkExpired(who, request.lease);
    const isEarly = error.code === "lock-timeout" && waitedMs + 2 < (request.waitMs ?? Infinity);
    const isUnasked =
      error.code === "canceled" && error.serverText === "" && request.signal?.aborted !== true;
    if (isEarly || isUnasked)
      round.fail(
        "XL8",
        `${who} got ${error.code} after ${Math.round(waitedMs)} ms, with waitMs ${request.waitMs} and no abort`,
      );
  }

  private async work(holder: Holder, tenure: HoldPeriod): Promise<void> {
    const { who, held } = holder;
    const { round, application } = this;
    const { random } = round;
    // `isHeld` aborts an overdue signal, so a holder that tests the signal must not call it.
    const readsClock = random.chance(600_000);
    const stay = async (delayMs: number): Promise<void> => {
      const sinceMs = round.nowMs;
      await new Promise<void>((resolve) => void application.clock.setTimer(resolve, delayMs));
      if (readsClock ? held.isHeld() : !held.signal.aborted)
        tenure.confirm(readsClock ? round.nowMs : sinceMs);
    };
    if (!round.isActive) return stay(1);
    await stay(random.between(1, 300));
    const mishap = random.below(100);
    if (mishap < 5) {
      round.note(`${who} is killed`);
      round.mark("holder killed");
      this.kill();
      return never();
    }
    if (mishap < 20 && round.isActive) {
      const pauseMs = random.pick([random.below(2000), holder.ttlSeconds * 1000 + 900]);
      round.note(`${who} pauses for ${pauseMs} ms`);
      round.mark("holder paused");
      const woken = stay(1);
      const resume = application.pause();
      await round.sleep(pauseMs);
      resume();
      await woken;
      await stay(1);
    }
    if (held.proclaim !== undefined && random.chance(500_000)) await this.proclaim(holder);
    else await this.write(holder);
    await stay(random.between(1, 150));
  }

  /** Writes its token to a guarded resource, and reads the queue in the same transaction. */
  private async write(holder: Holder): Promise<void> {
    const { name, who, held } = holder;
    const { round, contention } = this;
    const token = held.fencingToken;
    const resource = `${round.prefix}resource/${name}`;
    const queue = op.range({ prefix: `${round.prefix}${name}/` }, { sortBy: "createRevision" });
    const txn = held.guard(this.client.txn()).do(queue, op.get(resource), op.put(resource, `${token}`));
    const outcome = await round.attempt(txn.else(queue).commit());
    if (outcome.kind !== "ok") return;
    const result = outcome.value;
    const { keyValues } = result.results[0];
    for (const one of keyValues) {
      const entry = `${one.keyText()}=${one.text()}`;
      if (!contention.positions.has(entry)) contention.positions.set(entry, one.createRevision);
    }
    if (!result.succeeded) {
      if (keyValues.some(({ createRevision }) => createRevision === token))
        round.failUnlessRolledBack("XL3", `a guarded write of ${who} was rejected although its key exists`);
      return this.checkLost(holder);
    }
    const first = keyValues[0]?.createRevision;
    const previous = Number(result.results[1]?.text() ?? 0);
    if (first !== token || previous > token)
      round.failUnlessRolledBack(
        "XL3",
        `${who} wrote with the token ${token}, while ${first} was first in the queue and ${previous} had written`,
      );
  }

  private async proclaim(holder: Holder): Promise<void> {
    const { name, who, held } = holder;
    const { round } = this;
    const value = `${who}#2`;
    const proclaimed = await round.attempt(held.proclaim?.(value) ?? never());
    if (proclaimed.kind !== "ok" && isDeposed(proclaimed.error)) return this.checkLost(holder);
    const read = await round.attempt(this.client.leader(round.prefix + name));
    if (read.kind !== "ok") return;
    const leader = read.value;
    if (leader !== null) this.contention.noteLeader(name, leader);
    if (leader?.createRevision !== held.fencingToken) return this.checkLost(holder);
    const possible = { ok: [value], refused: [who], unknown: [who, value] }[proclaimed.kind];
    if (!possible.includes(leader.text()) || ![leaseOf(held.key), holder.own?.id].includes(leader.lease))
      round.failUnlessRolledBack(
        "XL7",
        `after a proclamation (${proclaimed.kind}), ${who} has the value ${leader.text()} under the lease ${leader.lease}`,
      );
  }

  /** The contender has lost its position. Nobody deletes others' keys here, so one of its leases must be over. */
  private async checkLost({ who, held, own, isFixed }: Holder): Promise<void> {
    const { round } = this;
    round.mark("position lost");
    if (isFixed && own !== null) return this.checkExpired(who, own);
    if (!held.isHeld() && /^lease \w+ is lost/.test((held.signal.reason as Error).message)) return;
    for (const id of [leaseOf(held.key), ...(own === null ? [] : [own.id])]) {
      const info = await round.attempt(this.client.leaseInfo(id));
      if (info.kind !== "ok" || info.value.ttl <= 0) return;
    }
    round.failUnlessRolledBack("XL1", `${who} has lost its position, although its leases exist`);
  }

  private checkExpired(who: string, lease: Lease): void {
    if (lease.remainingMs() > lease.ttlSeconds * 1000 * driftShare)
      this.round.failUnlessRolledBack(
        "XL1",
        `${who} has lost its position, although its lease is still held`,
      );
  }

  private async writeAfterRelease(name: string, who: string, held: Held): Promise<void> {
    const { round } = this;
    const write = async (): Promise<boolean> => {
      if (held.proclaim !== undefined) return held.proclaim(`${who}#3`).then(() => true);
      const txn = held.guard(this.client.txn()).do(op.put(`${round.prefix}resource/${name}`, "0"));
      return (await txn.commit()).succeeded;
    };
    const outcome = await round.attempt(write());
    if (outcome.kind === "ok" && outcome.value)
      round.failUnlessRolledBack("XL3", `${who} wrote under ${name} after releasing it`);
  }
}

/** The ID of the lease under which a queue key was put. */
function leaseOf(key: Uint8Array): bigint {
  return BigInt(`0x${Buffer.from(key).toString().split("/").at(-1)}`);
}
