/**
 * Slows down password guessing by counting failed logins per user and per client address.
 *
 * A login takes from both buckets before the password is compared, and is refunded unless it was wrong, so parallel guesses gain
 * nothing. A login that finds a bucket empty waits for the refunds that may still come, and is otherwise rejected before any hashing.
 * A user's bucket is shared by all addresses, so an attacker can block that user's logins, though not its existing tokens. An address
 * has a larger bucket, because many users may share it.
 */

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

type Attempt = { readonly name: string; readonly address: string; readonly ended: Promise<void> };

/** The logins of one member. */
export class LoginThrottle {
  private readonly now: Now;
  private readonly users: RateLimit;
  private readonly addresses: RateLimit;
  private readonly attempts = new Set<Attempt>();
  private waiting = 0;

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
    login: () => Promise<Result>,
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
    const attempt = { name, address, ended };
    attempts.add(attempt);
    users.take(name);
    addresses.take(address);
    let isGuess = false;
    try {
      return await login();
    } catch (error) {
      isGuess = error === etcdError("authenticationFailed");
      throw error;
    } finally {
      if (!isGuess) {
        users.giveBack(name);
        addresses.giveBack(address);
      }
      attempts.delete(attempt);
      resolve();
    }
  }
}
