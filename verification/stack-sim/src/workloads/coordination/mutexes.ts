/**
 * Mutexes of one name and of several, which processes and owners hold. An owner's calls come from any replica, also at the same time.
 *
 * A *claim* is a time in which a holder may be sure of a name: a permit until it is lost or released, and an owner's lock for `holdMs`
 * from the start of the call. Claims of different holders must not overlap, in true time and without tolerance. Nor may the work
 * under them.
 */

import type { Client, ClientErrorCode, MultiPermit, Permit } from "@quorate/client";
import type { Outcome, Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import type { PrimitiveUsers, Replica } from "./replica.ts";
import { speedMax } from "./work.ts";
import { WorkLedger } from "./work-ledger.ts";

const allNames = ["north", "east", "south"];

type Claim = {
  readonly name: string;
  readonly holder: string;
  /** Null after an extension, which reports none. */
  readonly token: number | null;
  /** No key of this holder existed before this time. */
  readonly sinceMs: number;
  readonly lasts: () => boolean;
};

/** None of its calls may shorten its lock, except for the release. */
type Owner = {
  readonly owner: string;
  readonly names: readonly string[];
  readonly holdMs: number;
  readonly sinceMs: number;
  isReleased: boolean;
};

export class MutexUsers implements PrimitiveUsers {
  private readonly round: Round;
  private claims: Claim[] = [];
  private readonly owners: Owner[] = [];
  private readonly latest = new Map<string, Claim>();
  private readonly works: ReadonlyMap<string, WorkLedger>;
  private ownerCount = 0;
  /** The forced releases. Each voids the claims whose keys it may have seen before its end. */
  private readonly forces: { readonly name: string; endMs: number }[] = [];

  constructor(round: Round) {
    this.round = round;
    this.works = new Map(
      allNames.map((name) => [name, new WorkLedger(round, `the mutex ${name}`, 1, `/${name}/`)]),
    );
  }

  async use(replica: Replica): Promise<void> {
    const { random } = this.round;
    await Promise.all([
      replica.contend(3000, () => (random.chance(60_000) ? this.force(replica) : this.hold(replica))),
      replica.repeat(1200, () => this.actForOwner(replica)),
    ]);
  }

  /**
   * Every name must become free, although owners leave their locks behind, and waiting requests die with their replicas. Lists in
   * opposite orders must not deadlock, with each other or with a nested lock.
   */
  checkHealed(replicas: readonly Replica[]): Promise<void> {
    const replica = this.round.random.pick(replicas);
    const run = (names: readonly string[], work?: () => Promise<void>): Promise<Outcome<void>> =>
      this.call(replica, "run", ["busy", "lost"], (client) =>
        client.mutex(names).run(() => work?.(), { waitMs: 10_000 }),
      );
    return untilHealed(this.round, "XP3", async () => {
      const calls: Promise<Outcome<void>>[] = [];
      const outer = await run(["south"], async () => {
        calls.push(run(allNames), run(allNames.toReversed()));
        await replica.sleep(100);
        const nested = run(["east"]);
        calls.push(nested);
        await nested;
      });
      const outcomes = [outer, ...(await Promise.all(calls))];
      return outcomes.find((outcome) => outcome.kind !== "ok")?.error.message ?? null;
    });
  }

  private async hold(replica: Replica): Promise<void> {
    const { round } = this;
    const { random } = round;
    const names = this.drawNames();
    const target = names.length === 1 ? (names[0] as string) : names;
    const sinceMs = round.nowMs;
    const how = random.pick(["run", "run", "acquire", "tryAcquire"] as const);
    const use = (permit: Permit | MultiPermit): Promise<void> =>
      replica.perform(permit, { kind: "mutex", isAcquired: how !== "run" }, async (work) => {
        const lasts = (): boolean => !replica.isPaused && isHeld(permit);
        const holder = `${replica.name} at ${sinceMs} ms`;
        round.mark(names.length === 1 ? "mutex granted" : "list of mutexes granted");
        for (const name of new Set(names)) {
          const token = "fencingTokens" in permit ? permit.fencingTokens[name] : permit.fencingToken;
          this.record({ name, holder, token: token ?? 0, sinceMs, lasts });
          this.works
            .get(name)
            ?.begin(work, 1, () =>
              this.forces.some((force) => force.name === name && force.endMs >= sinceMs),
            );
        }
        await replica.think(random.below(600), permit.signal);
        await work.overstay();
      });
    const options = this.drawWait(replica);
    await this.call(replica, how, ["busy", "canceled", "lost"], async (client) => {
      const mutex = client.mutex(target);
      if (how === "run") return mutex.run(use, options);
      await using permit = await (how === "acquire" ? mutex.acquire(options) : mutex.tryAcquire());
      if (permit !== null) await use(permit);
    });
  }

  private async actForOwner(replica: Replica): Promise<void> {
    const { round, owners } = this;
    const { random } = round;
    if (owners.length < 2)
      owners.push({
        ...{ owner: `owner ${++this.ownerCount}`, names: this.drawNames() },
        ...{ holdMs: random.pick([300, 1500, 1500, 4000]), sinceMs: round.nowMs, isReleased: false },
      });
    const owner = owners.find((each) => this.isSure(each) && random.chance(700_000)) ?? random.pick(owners);
    if (random.chance(this.isSure(owner) ? 200_000 : 700_000)) return this.acquire(replica, owner);
    const action = random.pick(["extend", "extend", "release", "release", "read", "step"] as const);
    return this[action](replica, owner);
  }

  private async acquire(replica: Replica, owner: Owner): Promise<void> {
    const { round } = this;
    const { random } = round;
    const startMs = round.nowMs;
    const options = { owner: owner.owner, holdMs: owner.holdMs, reentrant: random.chance(850_000) };
    const wait = this.drawWait(replica);
    const how = random.pick(["acquire", "acquire", "tryAcquire"] as const);
    const outcome = await this.call(replica, `${how} for an owner`, ["busy", "canceled"], (client) => {
      const mutex = client.mutex(owner.names);
      return how === "acquire" ? mutex.acquire({ ...options, ...wait }) : mutex.tryAcquire(options);
    });
    if (outcome.kind !== "ok" || outcome.value === null) return;
    round.mark(this.isSure(owner) ? "owner's lock taken again" : "owner's lock granted");
    this.recordOwner(owner, startMs, outcome.value.fencingTokens);
  }

  /** A step of the owner's work takes the lock again for a moment, sometimes with further names. The owner's claims must last. */
  private async step(replica: Replica, owner: Owner): Promise<void> {
    const { random } = this.round;
    const names = [...owner.names, ...(random.chance(500_000) ? this.drawNames() : [])];
    const options = { owner: owner.owner, holdMs: 20, ...this.drawWait(replica), waitMs: 1500 };
    await this.call(replica, "acquire for an owner's step", ["busy", "canceled"], (client) =>
      client.mutex(names).acquire(options),
    );
  }

  private async extend(replica: Replica, owner: Owner): Promise<void> {
    const [startMs, wasSure] = [this.round.nowMs, this.sureness(owner)];
    const outcome = await this.call(replica, "extend", ["busy"], (client) =>
      client.mutex(owner.names).extend({ owner: owner.owner, holdMs: owner.holdMs }),
    );
    if (outcome.kind !== "ok") return;
    if (outcome.value) this.recordOwner(owner, startMs, {});
    else if (wasSure()) this.round.failUnlessRolledBack("XP32", `${owner.owner} cannot extend its lock`);
  }

  /** An owner that has lost its lock releases too, which must not end another's claim. */
  private async release(replica: Replica, owner: Owner): Promise<void> {
    const wasSure = this.isSure(owner);
    owner.isReleased = true;
    this.owners.splice(this.owners.indexOf(owner), 1);
    const tokens = owner.names
      .map((name) => this.latest.get(name))
      .filter((claim) => claim?.holder === owner.owner);
    const outcome = await this.call(replica, "release", [], async (client) => {
      await client.mutex(owner.names).release({ owner: owner.owner });
      return client.mutexOwners();
    });
    if (outcome.kind !== "ok") return;
    if (wasSure) this.round.mark("owner's lock released");
    if (
      wasSure &&
      outcome.value.some(({ name, fencingToken }) =>
        tokens.some((claim) => claim?.name === name && claim.token === fencingToken),
      )
    )
      this.round.failUnlessRolledBack("XP32", `${owner.owner} still has its lock after the release`);
  }

  private async read(replica: Replica, owner: Owner): Promise<void> {
    const wasSure = this.sureness(owner);
    const outcome = await this.call(replica, "isLocked", [], (client) =>
      Promise.all([client.mutex(owner.names).isLocked(), client.mutexOwners()]),
    );
    if (outcome.kind !== "ok" || !wasSure()) return;
    const [isLocked, listed] = outcome.value;
    if (
      !isLocked ||
      !owner.names.every((name) => listed.some((each) => each.name === name && each.owner === owner.owner))
    )
      this.round.failUnlessRolledBack("XP32", `the lock of ${owner.owner} is not reported`);
  }

  private async force(replica: Replica): Promise<void> {
    const name = this.round.random.pick(allNames);
    const token = this.latest.get(name)?.token;
    const force = { name, endMs: Number.POSITIVE_INFINITY };
    this.forces.push(force);
    const outcome = await this.call(replica, "forceRelease", [], async (client) => {
      await client.mutex(name).forceRelease();
      return client.semaphore(name, { limit: 1 }).requests();
    });
    force.endMs = this.round.nowMs;
    if (outcome.kind === "ok" && outcome.value.some(({ fencingToken }) => fencingToken === token))
      this.round.failUnlessRolledBack("XP32", `${name} is still held after a forced release`);
  }

  private recordOwner(owner: Owner, startMs: number, tokens: Readonly<Record<string, number>>): void {
    const lasts = (): boolean => !owner.isReleased && this.round.nowMs < startMs + owner.holdMs / speedMax;
    for (const name of new Set(owner.names)) {
      const claim = { name, holder: owner.owner, token: tokens[name] ?? null, sinceMs: owner.sinceMs, lasts };
      this.record(claim);
      if (this.isValid(claim)) this.works.get(name)?.grant(owner.owner);
    }
  }

  private record(claim: Claim): void {
    const { round } = this;
    const { name, holder, token } = claim;
    if (!this.isValid(claim)) return;
    round.note(`${holder} holds the mutex ${name} with the token ${token}`);
    this.claims = this.claims.filter((other) => this.isValid(other));
    for (const other of this.claims) {
      if (other.name !== name) continue;
      if (other.holder !== holder)
        round.failUnlessRolledBack(
          "XP30",
          `the mutex ${name} was granted to ${holder} despite ${other.holder}`,
        );
      else if (token !== null && other.token !== null && token !== other.token)
        round.failUnlessRolledBack(
          "XP31",
          `the token of ${holder} for ${name} has changed while it held the lock`,
        );
    }
    this.claims.push(claim);
    if (token === null) return;
    const former = this.latest.get(name);
    if (token < (former?.token ?? 0) + (former?.holder === holder ? 0 : 1))
      round.failUnlessRolledBack("XP31", `the mutex ${name} has the token ${token} after ${former?.token}`);
    this.latest.set(name, claim);
  }

  private isValid({ sinceMs, lasts }: Claim): boolean {
    return this.forces.every(({ endMs }) => endMs < sinceMs) && lasts();
  }

  private isSure(owner: Owner): boolean {
    return this.sureness(owner)();
  }

  /** Returns whether a claim that the owner has now still lasts. */
  private sureness({ owner }: Owner): () => boolean {
    const claims = this.claims.filter(({ holder }) => holder === owner);
    return () => claims.some((claim) => this.isValid(claim));
  }

  /** In any order, and sometimes with a duplicate. */
  private drawNames(): string[] {
    const { random } = this.round;
    return Array.from({ length: random.pick([1, 1, 2, 3]) }, () => random.pick(allNames));
  }

  private drawWait(replica: Replica): { readonly waitMs: number; readonly signal: AbortSignal } {
    const { random } = this.round;
    const canceling = new AbortController();
    if (random.chance(150_000)) void replica.sleep(random.pick([2, 20, 500])).then(() => canceling.abort());
    return { waitMs: random.pick([0, 500, 500, Number.POSITIVE_INFINITY]), signal: canceling.signal };
  }

  private call<Value>(
    replica: Replica,
    method: string,
    codes: readonly ClientErrorCode[],
    action: (client: Client) => Promise<Value>,
  ): Promise<Outcome<Value>> {
    this.round.mark(`mutex ${method}`);
    // A closed client throws at once.
    return replica.attempt(`mutex ${method}`, (async () => action(replica.client))(), codes);
  }
}

function isHeld(permit: Permit | MultiPermit): boolean {
  try {
    permit.throwIfLost();
    return true;
  } catch {
    return false;
  }
}
