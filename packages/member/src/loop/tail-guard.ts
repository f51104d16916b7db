/**
 * Keeps a restarted member from acting on a log that has silently lost its end, to zeroed sectors or to an older copy of the disk.
 * See "The end of the log" in the README.
 */

import { type Message, MessageType, none, Role } from "@quorate/raft";
import type { LogStart } from "@quorate/storage";
import { describeMember } from "../replica/roster.ts";
import { isBehind, noTail, type Tail, TailSurvey } from "../tail-survey.ts";
import { tickMs } from "../timing.ts";
import type { LoopContext } from "./context.ts";

/** A shorter wait is part of an ordinary restart. */
const reportAfterMs = 1000;

/** Filters the messages that one member's core receives. */
export class TailGuard {
  private readonly loop: LoopContext;
  private readonly incarnation: number | null;
  private readonly isRestarted: boolean;
  /** Null once this member is sure of its tail. */
  private survey: TailSurvey | null;
  /** The highest commit index in a heartbeat, which this member has therefore acknowledged to the leader of `term`. */
  private acknowledged = { index: 0, term: 0 };
  private ledTerm = 0;
  private reportAtMs: number | null = null;

  constructor(loop: LoopContext, incarnation: number | null, isRestarted: boolean) {
    this.loop = loop;
    this.incarnation = incarnation;
    this.isRestarted = isRestarted;
    this.survey = isRestarted ? this.newSurvey(loop.node.term) : null;
  }

  /** What this member reports to its peers. */
  get tail(): Tail {
    const { last, voters } = this;
    if (!voters.includes(this.loop.id)) return noTail;
    const { node } = this.loop;
    const { commit } = node;
    const hasLed = last.term === this.ledTerm;
    const isCommitFinal = hasLed && node.role !== Role.leader && node.termAt(commit) === last.term;
    return { ...last, hasLed, voters: voters.length, commit, isCommitFinal };
  }

  noteElected(): void {
    this.ledTerm = this.loop.node.term;
    this.survey = null;
  }

  poll(): void {
    this.survey?.poll(() => this.loop.node.lead === none);
  }

  /** The message as the core may see it, or null. */
  filter(message: Message): Message | null {
    const { survey } = this;
    if (message.type === MessageType.MsgHeartbeat && this.isRestarted) return this.filterHeartbeat(message);
    if (survey === null) return message;
    const { node } = this.loop;
    switch (message.type) {
      case MessageType.MsgApp: {
        const { term, index, logTerm } = message;
        const wasAcknowledged = term === this.acknowledged.term && index <= this.acknowledged.index;
        if (term === node.term && wasAcknowledged && index > node.commit && node.termAt(index) !== logTerm)
          this.noteLoss(term);
        return message;
      }
      case MessageType.MsgPreVote:
      case MessageType.MsgVote: {
        const candidate = survey.noteCandidate(message);
        if (!isBehind(candidate, this.last)) return this.supports(survey, candidate) ? message : null;
        // The core refuses this candidate, and the others may be waiting for this member's log.
        if (message.type === MessageType.MsgPreVote && node.role !== Role.candidate && node.lead === none)
          this.loop.check(node.campaign());
        return message;
      }
      case MessageType.MsgPreVoteResp:
      case MessageType.MsgTimeoutNow:
        return message.reject || this.supports(survey, this.last) ? message : null;
      default:
        return message;
    }
  }

  /** The core takes a heartbeat's commit index unchecked, because the leader limits it to what this member has acknowledged. */
  private filterHeartbeat(message: Message): Message {
    const { node } = this.loop;
    const { term, commit } = message;
    if (term < node.term || (this.survey === null && commit <= node.lastIndex)) return message;
    if (commit >= this.acknowledged.index) this.acknowledged = { index: commit, term };
    if (commit > node.lastIndex) this.noteLoss(term);
    else if (node.termAt(commit) === term) this.survey = null;
    return this.survey === null ? message : { ...message, commit: 0 };
  }

  /** Within its term, a leader never sends acknowledged entries again. The next term's leader starts by probing. */
  private noteLoss(term: number): void {
    this.loop.emit({ kind: "tail-lost", index: this.acknowledged.index });
    this.survey ??= this.newSurvey(term);
    this.loop.node.leaveTerm(term);
  }

  private supports(survey: TailSurvey, candidate: LogStart): boolean {
    const { clock, replica } = this.loop;
    // Committed entries are known to be missing there, so this wait has no bound.
    if (candidate.index < this.acknowledged.index) return false;
    const awaited = survey.awaited(candidate, this.voters);
    if (awaited.length === 0) return true;
    this.reportAtMs ??= clock.now() + reportAfterMs;
    if (clock.now() >= this.reportAtMs) {
      this.reportAtMs = Number.POSITIVE_INFINITY;
      const peers = awaited.map((id) => describeMember(replica.roster.get(id) ?? { id, name: "" }));
      this.loop.emit({ kind: "tail-waiting", peers });
    }
    return false;
  }

  private newSurvey(term: number): TailSurvey {
    const { transport, clock, timing } = this.loop;
    const electionMs = (timing.electionTicks + timing.electionSpreadTicks) * tickMs;
    return new TailSurvey({ transport, clock, incarnation: this.incarnation, term, electionMs });
  }

  private get last(): LogStart {
    const { node } = this.loop;
    return { index: node.lastIndex, term: node.termAt(node.lastIndex) };
  }

  private get voters(): readonly number[] {
    const { voters, votersOutgoing } = this.loop.node.config;
    return [...voters, ...votersOutgoing];
  }
}
