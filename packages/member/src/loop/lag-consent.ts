/**
 * A follower on which nobody waits for other members' writes consents to receiving them with the next heartbeat; see
 * `append-batcher.ts`. The consent travels in the `index` of each heartbeat response, which the core leaves at 0 and ignores. A member
 * of release 0.7.0 thus never gives it, and never acts on it.
 */

import type { Clock } from "@quorate/foundation";
import { type Message, MessageType, makeMessage, type NodeId } from "@quorate/raft";

/** After a read or the start of a watch, another one is expected for this long. */
const expectedMs = 250;

/** Whether a heartbeat response consents to a lag. */
export function consentsToLag({ index }: Message): boolean {
  return index === 1;
}

/** Decides on one member's consent. */
export class LagConsent {
  /** Whether anything follows the applied state. Only the layer above can rule that out. */
  hasWatchers: () => boolean = () => true;
  private readonly clock: Clock;
  private readonly core: { readonly lead: NodeId; readonly term: number };
  private withheldUntilMs = Number.NEGATIVE_INFINITY;
  /** The latest response to the leader, if it was sent with consent. */
  private given: Message | null = null;

  constructor(clock: Clock, core: { readonly lead: NodeId; readonly term: number }) {
    this.clock = clock;
    this.core = core;
  }

  /** Adds the consent to the heartbeat responses among outgoing messages, if it is given. */
  mark(messages: readonly Message[]): readonly Message[] {
    const at = messages.findLastIndex(this.isResponse);
    const response = messages[at];
    if (response === undefined) return messages;
    this.given = this.clock.now() < this.withheldUntilMs || this.hasWatchers() ? null : response;
    if (this.given === null) return messages;
    return messages.with(at, makeMessage(response.type, { ...response, index: 1 }));
  }

  /** Withholds the consent from the next heartbeat responses. */
  withhold(): void {
    this.withheldUntilMs = this.clock.now() + expectedMs;
  }

  /** Withholds the consent, and returns what withdraws it at once: the latest response again, which Raft tolerates as a duplicate. */
  withdraw(): readonly Message[] {
    this.withhold();
    return this.given?.term === this.core.term ? [this.given] : [];
  }

  private readonly isResponse = ({ type, to }: Message): boolean =>
    type === MessageType.MsgHeartbeatResp && to === this.core.lead;
}
