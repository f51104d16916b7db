/**
 * What users have been promised about their leases, and when they saw them end, in true time.
 */

import { type Client, op } from "@quorate/client";
import type { Outcome, Round } from "../../run/round.ts";
import { isEnvironmental, rejectionOf } from "../keys/errors.ts";
import { flagRange } from "../keys/key-user.ts";

export const leaseInvariants = {
  XT1: "a lease never ends while it seems valid",
  XT2: "a lease's keys end with it, and no others",
  XT3: "a lease that is not renewed expires",
  XT4: "lease calls report the truth",
  XT5: "a healed cluster keeps leases alive",
};

/** One lease. Its keys `a` and `b` stay attached, and its key `c` is detached again. */
export type Grant = {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** The start of its keys. */
  readonly prefix: string;
  /** The lease must exist until then, unless it is revoked. */
  validUntilMs: number;
  /** When a user first began to revoke it. */
  revokedAtMs: number;
  /** When a user first saw that it had ended. */
  goneAtMs: number;
  isDetached: boolean;
};

/** The clocks of a client and a server may each be off by 2 % in rate. */
const driftShare = 0.05;
const timerSlackMs = 20;

export class LeaseLedger {
  readonly round: Round;
  readonly grants = new Map<string, Grant>();
  /** Whether a lease has been kept alive for longer than its time to live. */
  hasRenewed = false;
  /** What a new leader adds to each lease at most, in seconds. The shortest time to live is no longer. */
  readonly electionSeconds: number;

  constructor(round: Round) {
    this.round = round;
    this.electionSeconds = Math.ceil((2 * flagRange(round, "election-timeout", 1000)[1]) / 1000);
  }

  fail(invariant: string, text: string): void {
    this.round.failUnlessRolledBack(invariant, text);
  }

  /** Awaits a call, which may fail only because of faults or with one of the given errors. */
  async attempt<Value>(call: Promise<Value>, ...allowed: readonly string[]): Promise<Outcome<Value>> {
    const outcome = await this.round.attempt(call);
    if (outcome.kind === "ok" || isEnvironmental(outcome.error) || outcome.error.code === "closed")
      return outcome;
    const name = rejectionOf(outcome.error);
    if (!allowed.includes(name)) this.fail("XT4", `a lease call failed with ${name}`);
    return outcome;
  }

  add(id: bigint, ttlSeconds: number, wantedSeconds: number): Grant {
    if (
      id <= 0n ||
      ttlSeconds < Math.max(1, wantedSeconds) ||
      ttlSeconds > Math.max(wantedSeconds, this.electionSeconds)
    )
      this.fail("XT4", `lease ${id} was granted for ${ttlSeconds} s instead of ${wantedSeconds} s`);
    const prefix = `${this.round.prefix}${id}/`;
    const never = Number.POSITIVE_INFINITY;
    const grant = {
      id,
      ttlSeconds,
      prefix,
      validUntilMs: 0,
      revokedAtMs: never,
      goneAtMs: never,
      isDetached: false,
    };
    this.grants.set(prefix, grant);
    this.round.note(`lease ${id} is granted for ${ttlSeconds} s`);
    return grant;
  }

  /** Records that a user may rely on a lease until a true time, if clocks were exact. */
  promise(grant: Grant, untilMs: number): void {
    const slackMs = grant.ttlSeconds * 1000 * driftShare + timerSlackMs;
    grant.validUntilMs = Math.max(grant.validUntilMs, untilMs - slackMs);
    this.check(grant);
  }

  noteRevoking(grant: Grant): void {
    grant.revokedAtMs = Math.min(grant.revokedAtMs, this.round.nowMs);
  }

  noteGone(grant: Grant): void {
    if (grant.goneAtMs <= this.round.nowMs) return;
    grant.goneAtMs = this.round.nowMs;
    this.round.note(`lease ${grant.id} has ended`);
    this.round.mark(grant.revokedAtMs <= grant.goneAtMs ? "revoked" : "expired");
    this.check(grant);
  }

  /** Puts the keys of a lease, and returns whether that succeeded. */
  async attach(client: Client, grant: Grant): Promise<boolean> {
    const { id, prefix } = grant;
    const puts = ["a", "b", "c"].map((name) => op.put(prefix + name, name, { lease: id }));
    const wasGone = grant.goneAtMs <= this.round.nowMs;
    const put = await this.attempt(
      client
        .txn()
        .do(...puts)
        .commit(),
      "lease-not-found",
    );
    if (put.kind !== "ok") {
      if (put.error.code === "lease-not-found") this.noteGone(grant);
      return false;
    }
    if (wasGone) this.fail("XT2", `keys were attached to lease ${id} after its end`);
    grant.isDetached = (await this.attempt(client.put(`${prefix}c`, "detached"))).kind === "ok";
    return true;
  }

  /** Checks the server's report on a lease, and returns the remaining seconds; null if the call failed. */
  async inspect(client: Client, grant: Grant): Promise<number | null> {
    const { round } = this;
    const { id, prefix, ttlSeconds, validUntilMs, isDetached } = grant;
    const wasGone = grant.goneAtMs <= round.nowMs;
    const withKeys = round.random.chance(600_000);
    const info = await this.attempt(client.leaseInfo(id, { withKeys }));
    if (info.kind !== "ok") return null;
    const { ttl, grantedTTL } = info.value;
    const keys = info.value.keys
      .map((key) => Buffer.from(key).toString().slice(prefix.length))
      .toSorted()
      .join();
    const text = `lease ${id} of ${ttlSeconds} s has ${ttl} s of ${grantedTTL} s left, and the keys [${keys}]`;
    round.note(text);
    if (ttl < 0) {
      await this.expectGone(client, grant);
      return ttl;
    }
    const isValid = round.nowMs < Math.min(validUntilMs, grant.revokedAtMs);
    if (wasGone) this.fail("XT4", `after its end, ${text}`);
    if (ttl > ttlSeconds + this.electionSeconds || (isValid && grantedTTL !== ttlSeconds))
      this.fail("XT4", text);
    if (isValid && ttl < Math.floor((validUntilMs - round.nowMs) / 1000))
      this.fail("XT1", `${text}, but it must last ${Math.round(validUntilMs - round.nowMs)} ms more`);
    if (withKeys ? isValid && isDetached && keys !== "a,b" : keys !== "") this.fail("XT2", text);
    return ttl;
  }

  /** The cluster has reported that a lease no longer exists, so its keys must not exist either. */
  async expectGone(client: Client, grant: Grant): Promise<void> {
    this.noteGone(grant);
    const left = await this.attempt(client.count({ from: `${grant.prefix}a`, to: `${grant.prefix}c` }));
    if (left.kind === "ok" && left.value > 0) this.fail("XT2", `the keys of lease ${grant.id} outlive it`);
  }

  /** Watches for the deletion of the leases' keys, until the signal is aborted. */
  async observe(client: Client, signal: AbortSignal): Promise<void> {
    const { round } = this;
    const follow = async (): Promise<void> => {
      const watch = client.watch({ prefix: round.prefix, without: "puts", onCompacted: "restart", signal });
      for await (const { events } of watch) {
        const deleted = new Map(events.map(({ keyValue }) => [keyValue.keyText(), keyValue.modRevision]));
        for (const [key, revision] of deleted) {
          const grant = this.grants.get(key.slice(0, -1));
          if (grant === undefined) continue;
          this.noteGone(grant);
          if (["a", "b"].some((name) => deleted.get(grant.prefix + name) !== revision))
            this.fail("XT2", `the keys of lease ${grant.id} are not deleted at one revision`);
        }
      }
    };
    while ((await this.attempt(follow())).kind !== "ok" && !round.isRolledBack) await round.sleep(500);
  }

  private check({ id, ttlSeconds, validUntilMs, revokedAtMs, goneAtMs }: Grant): void {
    // A holder learns of a revocation by another user only when it renews the lease.
    const noticeMs = revokedAtMs <= goneAtMs ? ttlSeconds * 1000 : 0;
    if (validUntilMs > goneAtMs + noticeMs)
      this.fail(
        "XT1",
        `lease ${id} seemed valid until ${Math.round(validUntilMs - goneAtMs)} ms after its end`,
      );
  }
}
