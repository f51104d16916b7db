/**
 * The start of a removed member whose names to join lead to no cluster. If they stand only for its own address, the other members poll
 * that address, and nothing else shows where they are.
 */

import { pause, settingName } from "@quorate/foundation";
import { TransportError } from "@quorate/transport";
import { closeLinks, Gate, type MemberSeams } from "./assemble.ts";
import type { MemberEvent } from "./event.ts";
import { chooseCluster } from "./forming/affiliation.ts";
import { membersAmong } from "./forming/discovery.ts";
import { seedSearchMs } from "./forming/identity-guard.ts";
import { decodeQuestion } from "./forming/messages.ts";
import { throwIfAborted } from "./start-signal.ts";

const checkEveryMs = 500;

/**
 * Listens for a few seconds, and resolves to the addresses of the members that poll this node, if they have a leader and it would join
 * them without its data. Closes the seams.
 * @throws MemberError `aborted`, `timeout`
 */
export async function awaitPollers(
  seams: MemberSeams,
  signal: AbortSignal,
  emit: (event: MemberEvent) => void,
): Promise<readonly string[]> {
  const reason = `this member was removed, and keeps its data until it finds a cluster with a leader. Start the other members, and name them in ${settingName("--join")}; if their data are lost, restore a backup, or move this member's data directory away to start it as a new node`;
  const { transport, clock, forming } = seams;
  try {
    if (forming === undefined) return [];
    const { discovery, self } = forming;
    transport.start({
      ...new Gate().handlers(),
      async onInquiry(bytes) {
        const question = decodeQuestion(bytes);
        if (question?.ask === "status") discovery.mention(question.at.slice(0, 1));
        throw new TransportError("refused", reason, false);
      },
    });
    emit({ kind: "join-waiting", reason, cause: "removed" });
    for (const endMs = clock.now() + 3 * seedSearchMs; clock.now() < endMs; ) {
      await pause(clock, checkEveryMs, signal);
      throwIfAborted(signal, reason);
      const { responses, scope } = await discovery.poll({ signal });
      // With its next ID, this node is no founder.
      const found = membersAmong(responses).map((one) => ({ ...one, founding: null }));
      const members = chooseCluster({ ...self, scope, mayBootstrap: true }, found);
      if (typeof members !== "string" && members.some(({ hasLeader }) => hasLeader))
        return members.map(({ address }) => address);
    }
    return [];
  } finally {
    await closeLinks(seams);
  }
}
