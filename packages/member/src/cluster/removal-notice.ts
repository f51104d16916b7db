/**
 * A removed voter's last message. Voters that do not know that its removal is committed still need its vote, and only the leader would
 * tell them. If the leader is lost just then, they would wait for ever, so the removed member passes its commit index on before it stops.
 *
 * ```
 * cluster incarnation · the sender's term · index · term of that entry (varints)
 * ```
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { type Message, MessageType, makeMessage, type NodeId } from "@quorate/raft";
import type { Engine } from "../loop/engine.ts";
import { requestKind } from "../peer-requests.ts";

const timeoutMs = 500;

/** Resolves when the voters have responded, or after half a second. */
export async function sendRemovalNotice({ id, node, replica, transport }: Engine): Promise<void> {
  const { roster } = replica;
  const [before, removal] = roster.history().slice(-2);
  if (before === undefined || removal === undefined || !roster.isRemoved(id)) return;
  if (![...before.config.voters, ...before.config.votersOutgoing].includes(id)) return;
  const notice = new ByteWriter()
    .varint(roster.incarnation)
    .varint(node.term)
    .varint(removal.index)
    .varint(removal.term)
    .copy();
  await Promise.allSettled(
    node.config.voters.map(async (peer) =>
      transport.request(peer, requestKind.removal, notice, { timeoutMs }),
    ),
  );
}

/**
 * The notice in the form in which candidates pass their commit index to the core. It is not sent as such, because it would count in a
 * survey of the logs.
 * @throws FormatError
 * @internal
 */
export function decodeRemovalNotice(
  from: NodeId,
  to: NodeId,
  bytes: Uint8Array,
): { incarnation: number; message: Message } {
  const reader = new ByteReader(bytes);
  const [incarnation, term, commit, rejectHint] = [
    reader.varint(),
    reader.varint(),
    reader.varint(),
    reader.varint(),
  ];
  return {
    incarnation,
    message: makeMessage(MessageType.MsgPreVote, { from, to, term: term + 1, commit, rejectHint }),
  };
}

/** Commits up to the notice's entry, if the log has it. @throws FormatError */
export function takeRemovalNotice(engine: Engine, from: NodeId, bytes: Uint8Array): void {
  const { incarnation, message } = decodeRemovalNotice(from, engine.id, bytes);
  if (!engine.isRunning || incarnation !== engine.incarnationGuard.incarnation) return;
  engine.catchUp();
  engine.check(engine.node.step(message));
  engine.wake();
}
