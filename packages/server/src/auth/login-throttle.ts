/**
 * Slows down password guessing by counting failed logins per user and per client address.
 *
 * A login takes from both buckets before the password is compared, and is refunded unless it was wrong, so parallel guesses gain
 * nothing. A login that finds a bucket empty waits for the refunds that may still come, and is otherwise rejected before any hashing.
 * A user's bucket is shared by all addresses, so an attacker can block that user's logins, though not its existing tokens. An address
 * has a larger bucket, because many users may share it.
 */

import { createHmac, randomBytes } from "node:crypto";
import { hostOf, type Now, type Rate, RateLimit } from "@quorate/rpc";
import { etcdError } from "../protocol/error-table.ts";

/** Failed logins per user: a burst of ten, then one a second. */
const userRate: Rate = { perSecond: 1, burst: 10 };
/** Failed logins per client address. */
const addressRate: Rate = { perSecond: 5, burst: 50 };

/** Longer names share one bucket, which bounds the memory for names that do not exist. */
const nameLengthMax = 256;
/** Further logins are rejected. */
const waitingMax = 512;
const guessesMax = 4096;
const guessesKeptMs = 600_000;

/** The login sets `guess` to what it has compared, if the password was wrong. */
export type LoginAttempt = {
  readonly name: string;
  readonly address: string;
  readonly ended: Promise<void>;
  guess: string | null;
};

/** The logins of one member. */
export class LoginThrottle {
  private readonly now: Now;
  private readonly users: RateLimit;
  private readonly addresses: RateLimit;
  private readonly attempts = new Set<LoginAttempt>();
  private waiting = 0;
  private recent: {
    readonly key: Uint8Array;
    readonly digests: Set<number>;
    readonly untilMs: number;
  } | null = null;

  constructor(now: Now) {
    this.now = now;
    this.users = new RateLimit(userRate, now);
    this.addresses = new RateLimit(addressRate, now);
  }

  /**
   * Runs a login when both buckets allow it. `peer` is `address:port`.
   * @throws RpcError
   */
  async run<Result>(
    user: string,
    peer: string,
    waitMs: number,
    login: (attempt: LoginAttempt) => Promise<Result>,
  ): Promise<Result> {
    const { users, addresses, attempts } = this;
    const [name, address] = [user.length > nameLengthMax ? "\0" : user, hostOf(peer)];
    const endMs = this.now() + waitMs;
    while (!users.has(name) || !addresses.has(address)) {
      const isUserBlocked = !users.has(name);
      const ahead = [...attempts].find((one) =>
        isUserBlocked ? one.name === name : one.address === address,
      );
      if (ahead === undefined || this.waiting >= waitingMax) throw etcdError("tooManyRequests");
      this.waiting++;
      await ahead.ended;
      this.waiting--;
      if (this.now() > endMs) throw etcdError("tooManyRequests");
    }
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const attempt: LoginAttempt = { name, address, ended, guess: null };
    attempts.add(attempt);
    users.take(name);
    addresses.take(address);
    try {
      return await login(attempt);
    } finally {
      if (attempt.guess === null) addresses.giveBack(address);
      if (attempt.guess === null || this.isRepeated(address + attempt.guess)) users.giveBack(name);
      attempts.delete(attempt);
      resolve();
    }
  }

  /** A repetition is no further guess, so clients with a former password do not lock their user out. */
  private isRepeated(guess: string): boolean {
    if (this.recent === null || this.now() >= this.recent.untilMs || this.recent.digests.size >= guessesMax)
      this.recent = { key: randomBytes(32), digests: new Set(), untilMs: this.now() + guessesKeptMs };
    const { key, digests } = this.recent;
    const digest = createHmac("sha256", key).update(guess).digest().readUInt32LE();
    const isKnown = digests.has(digest);
    digests.add(digest);
    return isKnown;
  }
}
