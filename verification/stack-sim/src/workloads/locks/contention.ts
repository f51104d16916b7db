/**
 * What the contenders and observers of one round have seen.
 */

import type { KeyValue } from "@quorate/client";
import { backoffMs } from "@quorate/foundation";
import type { Round } from "../../run/round.ts";
import { Holders } from "./holders.ts";

/** The contended names. The keys of the second directly follow the first's range. */
export const names = ["job", "job0"] as const;

/** How long a healed cluster may take to do what it should do at once, or when a short lease has expired. */
const patienceMs = 30_000;

export class Contention {
  readonly round: Round;
  readonly holders: Holders;
  /** The create revision at which each `key=value` was first seen in a queue. */
  readonly positions = new Map<string, number>();
  /** Whose value each token's key has; empty for a lock. */
  private readonly owners = new Map<number, string>();

  constructor(round: Round) {
    this.round = round;
    this.holders = new Holders(round, { exclusion: "XL1", fencing: "XL2" });
  }

  /** Values are `owner` or `owner#number`. All values of one key must have the same owner. */
  noteValue(token: number, value: string): void {
    const [owner = ""] = value.split("#");
    const known = this.owners.getOrInsertComputed(token, () => owner);
    if (known !== owner)
      this.round.failUnlessRolledBack(
        "XL7",
        `the leader with the token ${token} is both "${known}" and "${owner}"`,
      );
  }

  noteLeader(name: string, leader: Pick<KeyValue, "createRevision" | "value">): void {
    this.holders.observed(name, leader.createRevision);
    this.noteValue(leader.createRevision, Buffer.from(leader.value).toString());
  }

  /** Polls on a healed cluster until `findProblem` returns null, and reports the problem if that takes too long. */
  async eventually(
    invariant: string,
    findProblem: () => string | null | Promise<string | null>,
  ): Promise<void> {
    const { round } = this;
    const endMs = round.nowMs + patienceMs;
    for (let polls = 1; ; polls++) {
      await round.sleep(backoffMs(polls, { firstMs: 20, maxMs: 1000 }));
      const problem = await findProblem();
      if (problem === null) return;
      if (round.nowMs > endMs) return round.fail(invariant, `after ${patienceMs / 1000} s, ${problem}`);
    }
  }
}
