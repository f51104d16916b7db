/**
 * Drops the heartbeats, and their responses, that later ones have made redundant. Thousands pile up while a process or a link is stalled,
 * and the leader answers each response of a lagging follower with an append of up to `messageBytesMax`, which would exhaust its memory.
 * Any message may be lost (Raft §5.1).
 */

import { type Message, MessageType } from "@quorate/raft";

/** A shorter inbox is left as it is. */
const messagesMin = 8;

/** Returns the other messages, in order. */
export function dropSupersededHeartbeats(inbox: readonly Message[]): readonly Message[] {
  if (inbox.length < messagesMin) return inbox;
  const latest = new Map<number, Message>();
  const isNeeded = (message: Message): boolean => {
    const { type, from, term, context, commit } = message;
    if (type !== MessageType.MsgHeartbeat && type !== MessageType.MsgHeartbeatResp) return true;
    const later = latest.get(from);
    if (later?.type === type && later.term === term && later.context >= context && later.commit >= commit)
      return false;
    latest.set(from, message);
    return true;
  };
  return inbox.toReversed().filter(isNeeded).toReversed();
}
