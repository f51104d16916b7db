/**
 * Spans for leader elections. `ElectionTimeout` starts a trace at the candidate, with the votes as events. Each voter
 * adds a `vote` span that lasts until its response is sent, and so includes its disk write.
 */

import type { Context } from "@opentelemetry/api";
import type { SendTraceNote } from "@quorate/member";
import { type Message, MessageType, type NodeId, type RaftEvent, Role } from "@quorate/raft";
import { encodeNote } from "./peer-note.ts";
import { endSpan, memberName, nowMs, type SpanMaker, type Traced } from "./span-maker.ts";

/** Why a vote was refused, by its number in messages. */
const refusals = [
  "granted",
  "stale term",
  "already voted",
  "leader known",
  "last term behind",
  "log shorter",
];

/** The spans of elections, as one member sees them. */
export class ElectionSpans {
  private readonly spans: SpanMaker;
  private campaign: Traced | null = null;
  /** Other members' elections, for which a vote request is about to arrive. */
  private readonly asked = new Map<NodeId, Context>();
  private readonly votes = new Map<NodeId, Traced>();

  constructor(spans: SpanMaker) {
    this.spans = spans;
  }

  note(event: RaftEvent): void {
    switch (event.kind) {
      case "campaign-started": {
        this.end("no majority");
        const attributes = {
          "node.id": memberName(event.id),
          term: event.term + 1,
          transfer: event.transfer,
        };
        this.campaign = this.spans.start("ElectionTimeout", null, { attributes });
        break;
      }
      case "vote-received":
        this.campaign?.span.addEvent(
          "vote",
          {
            peer: memberName(event.from),
            granted: event.granted,
            reason: refusals[event.refusal] ?? "unknown",
            "pre-vote": event.type === MessageType.MsgPreVoteResp,
          },
          nowMs(),
        );
        break;
      case "role-changed":
        if (event.role === Role.leader) this.end("elected", event.term);
        else if (event.role === Role.follower)
          this.end("another member is the leader, or the term is over", event.term);
        break;
      case "vote-granted":
      case "vote-refused":
      case "vote-ignored":
        this.judge(event);
        break;
      default:
        break;
    }
  }

  /** Records the election that a candidate's next vote request belongs to. */
  announce(candidate: NodeId, context: Context): void {
    this.asked.set(candidate, context);
  }

  send({ type, to, term }: Message, tell: SendTraceNote): void {
    if (type === MessageType.MsgVote || type === MessageType.MsgPreVote) {
      if (this.campaign !== null) tell(to, type, encodeNote(type, term, this.campaign.span.spanContext()));
    } else if (type === MessageType.MsgVoteResp || type === MessageType.MsgPreVoteResp) {
      this.answer(to);
    }
  }

  private judge(event: Extract<RaftEvent, { kind: "vote-granted" | "vote-refused" | "vote-ignored" }>): void {
    const context = this.asked.get(event.candidate);
    if (context === undefined) return;
    this.asked.delete(event.candidate);
    const isIgnored = event.kind === "vote-ignored";
    const attributes = {
      "node.id": memberName(event.id),
      candidate: memberName(event.candidate),
      term: event.candidateTerm,
      granted: event.kind === "vote-granted",
      reason: isIgnored ? "a leader is heard" : (refusals[event.refusal] ?? "unknown"),
      "pre-vote": event.type === MessageType.MsgPreVote,
    };
    const vote = this.spans.start("vote", context, { attributes });
    if (vote === null) return;
    this.answer(event.candidate);
    // An ignored request gets no response.
    if (isIgnored) endSpan(vote);
    else this.votes.set(event.candidate, vote);
  }

  private answer(candidate: NodeId): void {
    const vote = this.votes.get(candidate);
    if (vote === undefined) return;
    this.votes.delete(candidate);
    endSpan(vote);
  }

  private end(outcome: string, term?: number): void {
    if (this.campaign === null) return;
    this.campaign.span.setAttribute("outcome", outcome);
    if (term !== undefined) this.campaign.span.setAttribute("term", term);
    endSpan(this.campaign);
    this.campaign = null;
  }
}
