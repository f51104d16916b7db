/**
 * Votes for a member under repair (Raft §5.2, §5.4.1), so that the others can still elect a leader. It never campaigns and acknowledges no
 * entries. If damage hides the member's last entry, it cannot compare a candidate's log with its own, and abstains.
 */

import { type Message, MessageType, makeMessage, none } from "@quorate/raft";
import type { DamagedLog } from "@quorate/storage";
import type { Transport } from "@quorate/transport";
import type { MemberClock } from "../clock.ts";
import { IncarnationGuard } from "../loop/incarnation-guard.ts";

export type WitnessDeps = {
  readonly log: DamagedLog;
  readonly incarnation: number;
  readonly transport: Transport;
  readonly clock: MemberClock;
  /** For so long after the start, or after a leader's message, a leader's lease may rest on this member's promise not to vote. */
  readonly promiseMs: number;
  /** Whether the peers' logs permit a vote for the sender of this request. */
  readonly supports: (request: Message) => boolean;
  /** A vote could not be written. */
  readonly onFailure: (error: unknown) => void;
};

export class Witness {
  private readonly deps: WitnessDeps;
  private readonly guard: IncarnationGuard;
  private heardAtMs: number;

  constructor(deps: WitnessDeps) {
    this.deps = deps;
    this.guard = new IncarnationGuard(deps.incarnation, () => undefined);
    this.heardAtMs = deps.clock.now();
  }

  receive(message: Message): void {
    const { log, clock, promiseMs, supports, onFailure } = this.deps;
    const { last, hardState } = log;
    const { type, from, term, logTerm, index } = message;
    if (last === null || !this.guard.admits(message) || term < hardState.term) return;
    if (type === MessageType.MsgHeartbeat || type === MessageType.MsgApp) this.heardAtMs = clock.now();
    if ((type !== MessageType.MsgPreVote && type !== MessageType.MsgVote) || !supports(message)) return;
    if (clock.now() - this.heardAtMs < promiseMs) return;
    const mayVote = term > hardState.term || hardState.vote === none || hardState.vote === from;
    const isUpToDate = logTerm > last.term || (logTerm === last.term && index >= last.index);
    if (!mayVote || !isUpToDate) return;
    if (type === MessageType.MsgPreVote) this.grant(MessageType.MsgPreVoteResp, message);
    else log.promise(term, from).then(() => this.grant(MessageType.MsgVoteResp, message), onFailure);
  }

  private grant(type: MessageType, { from, to, term }: Message): void {
    const { transport } = this.deps;
    const response = makeMessage(type, { to: from, from: to, term });
    transport.send(this.guard.mark([response], transport.deliversClusterIncarnation === true));
  }
}
