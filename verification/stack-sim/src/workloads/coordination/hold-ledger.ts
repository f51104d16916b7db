/**
 * Checks, in true time and without tolerance, that the holds of one name never weigh more than its limit. A singleton, and a schedule
 * without overlap, have a limit of 1.
 *
 * A hold counts from its grant to the last moment at which it appeared valid: its signal was not aborted although its process was
 * running, or `throwIfLost` returned. So a paused process is judged by what it finds when it resumes. The work under the holds is
 * checked too, by a {@link WorkLedger}.
 */

import type { Hold } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import type { Replica } from "./replica.ts";
import type { Work } from "./work.ts";
import { WorkLedger } from "./work-ledger.ts";

/** The IDs under which violations are reported: too many holders, and a grant that has overtaken an older request. */
export type HoldInvariants = {
  readonly exclusion: string;
  readonly order: string;
  /** Whether a replica may get its token again, as when a shard opens a key's next object. */
  readonly reopens?: boolean;
};

type Grant = {
  readonly replica: Replica;
  readonly hold: Hold;
  readonly weight: number;
  /** The holds that were valid at the moment of this grant, and the requests that waited ahead of it. */
  readonly rivals: Set<Grant>;
};

export class HoldLedger {
  /** The highest token so far. */
  highestToken = 0;
  private readonly round: Round;
  private readonly subject: string;
  private readonly limit: number;
  private readonly invariants: HoldInvariants;
  private readonly grants: Grant[] = [];
  private readonly works: WorkLedger;

  constructor(round: Round, subject: string, limit: number, invariants: HoldInvariants) {
    this.round = round;
    this.subject = subject;
    this.limit = limit;
    this.invariants = invariants;
    this.works = new WorkLedger(round, subject, limit);
  }

  /** Records a hold that was just granted, and works under it until the time is over or the hold has ended. */
  async work(work: Work<Replica>, hold: Hold, durationMs: number, weight = 1): Promise<void> {
    const { replica } = work;
    this.works.begin(work, weight);
    const grant = this.record(replica, hold, weight);
    for (let leftMs = durationMs; ;) {
      try {
        hold.throwIfLost();
      } catch {
        return replica.note(`stops under ${this.subject} with the token ${hold.fencingToken}`);
      }
      this.confirm(grant);
      if (leftMs <= 0) return;
      const stepMs = Math.min(leftMs, 250);
      leftMs -= stepMs;
      await replica.think(stepMs, hold.signal);
    }
  }

  private record(replica: Replica, hold: Hold, weight: number): Grant {
    const { round, grants } = this;
    const token = hold.fencingToken;
    const grant = { replica, hold, weight, rivals: new Set<Grant>() };
    replica.note(`holds ${this.subject} with the token ${token} and the weight ${weight}`);
    for (const other of grants) {
      if (
        other.hold.fencingToken === token &&
        !(this.invariants.reopens === true && other.replica === replica)
      )
        round.failUnlessRolledBack("XP2", `${this.subject} was granted twice with the token ${token}`);
      // A token is the request's position in the queue, so this request was waiting when the other was granted.
      if (other.hold.fencingToken > token) this.addRival(other, grant, this.invariants.order);
    }
    grants.push(grant);
    this.highestToken = Math.max(this.highestToken, token);
    // A process that resumes at this very moment runs its timers first.
    round.testbed.clock.setTimer(() => {
      for (const other of grants)
        if (!other.hold.signal.aborted && !other.replica.isPaused) this.confirm(other);
    }, 0);
    return grant;
  }

  /** The hold is valid now, so it was valid at every grant since its own. */
  private confirm(grant: Grant): void {
    for (const later of this.grants.slice(this.grants.lastIndexOf(grant) + 1))
      this.addRival(later, grant, this.invariants.exclusion);
  }

  private addRival(grant: Grant, rival: Grant, invariant: string): void {
    const all = [grant, ...grant.rivals.add(rival)];
    if (all.reduce((sum, { weight }) => sum + weight, 0) <= this.limit) return;
    const [granted, ...others] = all.map(
      ({ replica, hold, weight }) => `${replica.name} (token ${hold.fencingToken}, weight ${weight})`,
    );
    this.round.failUnlessRolledBack(
      invariant,
      `${this.subject}, whose limit is ${this.limit}, was granted to ${granted} despite ${others.join(" and ")}`,
    );
  }
}
