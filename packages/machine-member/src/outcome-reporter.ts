/**
 * Proposes one member's marks and reports for the comparison of outcomes; see `outcome-comparison.ts`.
 */

import { type CancelTimer, errorMessage, pause } from "@quorate/foundation";
import { definiteError, MemberError } from "@quorate/foundation/member-error";
import type { ComparisonEntry, OutcomeComparison, Topic } from "@quorate/machine";
import type { Member, MemberClock } from "@quorate/member";

/** A typed machine's runner, or a disk machine's. */
export type ComparedMachine = {
  readonly comparison: OutcomeComparison;
  encode(entry: ComparisonEntry, hasBegun: true): Uint8Array;
  /** When a digest may be computed again, on the monotonic clock. Absent if the machine has none. */
  readonly digestDueMs?: number | undefined;
  /** Whether its commands wait for a later entry, so that it would not get to a mark. */
  readonly isWaiting?: boolean;
};

/** The leader logs a mark so long after a command. Whatever is missing from the log is proposed again at this interval. */
const tickMs = 500;
/** The limit of a proposal, and of the wait for peers in `stop()`. */
const waitMsMax = 1000;
const pollMs = 1;
/** The third voter usually ends a dispute within a round trip. */
const disputeMsMin = 250;

export class OutcomeReporter {
  private readonly member: Member<unknown>;
  private readonly machine: ComparedMachine;
  private readonly clock: MemberClock;
  private tick: CancelTimer | null = null;
  private isStepDue = false;
  /** The proposal of the first mark, unless it has failed. */
  private beginning: Promise<MemberError | null> | null = null;
  /** The latest round that was reported since the last tick. Null while a report is in flight. */
  private readonly reported: Record<Topic, number | null> = { outcomes: 0, digests: 0 };
  private dispute: { readonly subject: string; readonly sinceMs: number } | null = null;

  constructor(member: Member<unknown>, machine: ComparedMachine, clock: MemberClock) {
    this.member = member;
    this.machine = machine;
    this.clock = clock;
    member.beforeStop = () => this.finish();
    machine.comparison.onChange = (isEntry) => this.schedule(isEntry);
    this.schedule(true);
  }

  /**
   * Call it before a command. It proposes the first mark, which precedes that command unless it is lost, because proposals keep their
   * order. Returns null if the comparison has begun. Otherwise it resolves to null once the mark is committed, or to a definite error.
   */
  begin(): Promise<MemberError | null> | null {
    const { machine, member } = this;
    if (machine.comparison.state !== null) return null;
    this.beginning ??= member
      .proposeOwn(machine.encode({ kind: "mark", topic: "outcomes" }, true), waitMsMax)
      .then(
        () => null,
        (cause: unknown) => {
          this.beginning = null;
          return definiteError(cause instanceof MemberError ? cause.code : "failed", errorMessage(cause), {
            cause,
          });
        },
      );
    return this.beginning;
  }

  /** @throws MemberError `refused` while this member does not know whether it or another voter is wrong */
  checkAgreement(): void {
    const { dispute } = this;
    if (dispute !== null && this.clock.now() - dispute.sinceMs >= disputeMsMin)
      throw definiteError(
        "refused",
        `${dispute.subject} differ between the voters, and no majority has agreed; start the missing voters, and give all members the same deterministic code`,
      );
  }

  /** The first mark of a caller may be lost, and its commands would then stay unchecked. */
  private beginAsLeader(): void {
    if (this.member.isLeader) void this.begin();
    this.schedule(false);
  }

  private get topics(): readonly Topic[] {
    return this.machine.digestDueMs === undefined ? ["outcomes"] : ["outcomes", "digests"];
  }

  /** The machine calls this while it applies, so the work follows later. */
  private schedule(isUrgent: boolean): void {
    if (isUrgent && !this.isStepDue) {
      this.isStepDue = true;
      this.clock.setTimer(() => this.report(), 0);
    } else this.tick ??= this.clock.setTimer(() => this.onTick(), tickMs);
  }

  private onTick(): void {
    const { clock, machine, member } = this;
    const { comparison } = machine;
    this.tick = null;
    if (!member.isRunning) return;
    if (comparison.state === null) return this.beginAsLeader();
    for (const topic of this.topics) {
      const isDue = topic === "outcomes" || clock.now() >= (machine.digestDueMs ?? 0);
      if (member.isLeader && isDue && machine.isWaiting !== true && comparison.needsMark(topic))
        void this.propose({ kind: "mark", topic });
      this.reported[topic] &&= 0;
    }
    this.report();
  }

  private report(): void {
    const { clock, member, reported, topics } = this;
    const { comparison } = this.machine;
    this.isStepDue = false;
    if (!member.isRunning) return;
    if (comparison.state === null) return this.beginAsLeader();
    const voters = member.history().at(-1)?.config.voters ?? [];
    const [subject] = topics.flatMap((topic) => comparison.describeDispute(topic, voters) ?? []);
    this.dispute = subject === undefined ? null : { subject, sinceMs: this.dispute?.sinceMs ?? clock.now() };
    for (const topic of topics) {
      const report = comparison.dueReport(topic, member.id, voters);
      const isOpen = topic === "outcomes" && comparison.state?.outcomes.open.length;
      if (report !== null || isOpen || subject !== undefined || comparison.needsMark(topic))
        this.schedule(false);
      if (report === null || report.index <= (reported[topic] ?? Number.POSITIVE_INFINITY)) continue;
      reported[topic] = null;
      void this.propose(report).then(() => {
        reported[topic] = report.index;
        this.schedule(true);
      });
    }
  }

  /** Never rejects: the next tick finds what the log lacks. */
  private propose(entry: ComparisonEntry): Promise<unknown> {
    return this.member.proposeOwn(this.machine.encode(entry, true), waitMsMax).catch(() => undefined);
  }

  /** Waits until the commands so far are confirmed. A slow write to its own log, or a pause of its process, does not use up the wait for peers. */
  private async finish(): Promise<void> {
    const { clock, member } = this;
    const { comparison } = this.machine;
    const lastIndex = comparison.state?.commandIndex ?? 0;
    const deadlineMs = clock.now() + Math.max(waitMsMax, member.limits.requestTimeoutMs);
    let waitedMs = 0;
    let isMarking = false;
    while ((comparison.state?.outcomes.confirmedIndex ?? 0) < lastIndex && clock.now() < deadlineMs) {
      if (waitedMs >= waitMsMax) break;
      if (!member.isRunning || member.isIsolated || member.health().hasLostQuorum) break;
      if (member.isRemovedMember(member.id) || this.machine.isWaiting === true) break;
      if (!isMarking && (comparison.state?.outcomes.open.at(-1)?.index ?? 0) < lastIndex) {
        isMarking = true;
        void this.propose({ kind: "mark", topic: "outcomes" }).then(() => (isMarking = false));
      }
      await pause(clock, pollMs);
      if (!member.isWritingLog) waitedMs += pollMs;
    }
  }
}
