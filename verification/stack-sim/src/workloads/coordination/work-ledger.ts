/**
 * Checks, in true time, that the work which runs under one name never weighs more than its limit. Work stops counting only when it has
 * ended, is {@link Work.isOverdue}, or somebody has forced its hold.
 */

import type { Round } from "../../run/round.ts";
import type { Work } from "./work.ts";

type Entry = { readonly work: Work; readonly weight: number; readonly isForced: () => boolean };

export class WorkLedger {
  private readonly round: Round;
  private readonly subject: string;
  private readonly limit: number;
  private readonly keyPart: string;
  private entries: Entry[] = [];

  /** `keyPart` tells this name's key from the others of a list. */
  constructor(round: Round, subject: string, limit = 1, keyPart = "") {
    this.keyPart = keyPart;
    this.round = round;
    this.subject = subject;
    this.limit = limit;
  }

  /** Records work that has just begun. */
  begin(work: Work, weight = 1, isForced = (): boolean => false): void {
    this.entries.push({ work, weight, isForced });
    this.check(0, `${this.subject}, whose limit is ${this.limit}, has`);
  }

  /** Checks a grant to a holder whose work is not known, such as an owner. */
  grant(holder: string): void {
    this.check(1, `${this.subject} was granted to ${holder} beside`);
  }

  private check(otherWeight: number, text: string): void {
    this.entries = this.entries.filter(({ work }) => !work.hasEnded);
    const counted = this.entries.filter(({ work, isForced }) => !work.isOverdue(this.keyPart) && !isForced());
    if (counted.reduce((sum, { weight }) => sum + weight, otherWeight) > this.limit)
      this.round.failUnlessRolledBack(
        "XP60",
        `${text} ${counted.map(({ work }) => work.toString()).join(" and ")}`,
      );
  }
}
