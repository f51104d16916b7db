/**
 * Checks, in true time, that a lock or a role has one holder at a time and that its fencing tokens rise.
 *
 * A paused process cannot see that it has lost a lock, so a holder is judged only at moments for which it has evidence:
 *
 * - `isHeld()` reads the clock, so a true result holds for that moment.
 * - A signal is aborted by a timer, which after a pause may fire later than the holder's own. A signal that is not aborted when a
 *   timer fires therefore holds only for the moment at which that timer was set.
 */

import type { Round } from "../../run/round.ts";

/** The clocks of a holder and of the leader may each be off by 2 %, so a holder may be late by this share of its lease's TTL. */
export const driftShare = 0.05;

/** The IDs under which violations are reported. */
export type HolderInvariants = { readonly exclusion: string; readonly fencing: string };

/** One holder's time with a lock or a role. */
export type HoldPeriod = {
  /** The holder has evidence that it still held the lock at this true time; default: now. */
  confirm(atMs?: number): void;
};

type Grant = { readonly holder: string; readonly token: number; readonly atMs: number };

type HolderRound = Pick<Round, "nowMs" | "reissuesRevisions" | "remember" | "fail" | "failUnlessRolledBack">;

/** The holders of one round. Names must be the same in every round, because their highest tokens are remembered. */
export class Holders {
  private readonly round: HolderRound;
  private readonly invariants: HolderInvariants;
  private readonly highest: Map<string, Grant>;
  private readonly grants = new Map<string, Grant[]>();
  private readonly sightings = new Map<string, Grant[]>();

  constructor(round: HolderRound, invariants: HolderInvariants) {
    this.round = round;
    this.invariants = invariants;
    this.highest = round.remember(`highest tokens of ${invariants.fencing}`, () => new Map<string, Grant>());
  }

  /** Call this before `holder` requests the lock, and the returned function when it is granted. */
  request(name: string, holder: string): (token: number, ttlSeconds: number) => HoldPeriod {
    const { round, invariants, highest } = this;
    const earlier = highest.get(name);
    const grants = this.grants.getOrInsertComputed(name, () => []);
    return (token, ttlSeconds) => {
      const twin = grants.find((other) => other.token === token);
      if (twin !== undefined)
        round.failUnlessRolledBack(
          invariants.exclusion,
          `${name} was granted to both ${twin.holder} and ${holder} with the token ${token}`,
        );
      if (earlier !== undefined && token <= earlier.token && !round.reissuesRevisions)
        round.fail(
          invariants.fencing,
          `${holder} got ${name} with the token ${token}, after ${earlier.holder} had it with ${earlier.token}`,
        );
      const grant = { holder, token, atMs: round.nowMs };
      grants.push(grant);
      if (token > (highest.get(name)?.token ?? 0)) highest.set(name, grant);
      const confirm = (atMs = round.nowMs): void => {
        const next = [grants, this.sightings.get(name) ?? []]
          .flatMap((all) => all.find((other) => other.token > token) ?? [])
          .sort((left, right) => left.atMs - right.atMs)[0];
        if (next === undefined || atMs - next.atMs <= ttlSeconds * 1000 * driftShare) return;
        const late = `${Math.round(atMs - next.atMs)} ms after ${next.holder} got it with ${next.token}`;
        round.failUnlessRolledBack(
          invariants.exclusion,
          `${holder} still held ${name} with the token ${token}, ${late}`,
        );
      };
      return { confirm };
    };
  }

  /** An observer has seen that the key with this token is first in the queue, so all earlier holders have lost the lock. */
  observed(name: string, token: number): void {
    const sightings = this.sightings.getOrInsertComputed(name, () => []);
    sightings.push({ holder: "an observed leader", token, atMs: this.round.nowMs });
  }

  /** Call this when the round's last request has ended. */
  finish(): void {
    if (this.round.reissuesRevisions) this.highest.clear();
  }
}
