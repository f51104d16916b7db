/**
 * The start of a removed member whose names to join lead to no cluster. If they stand only for its own address, the other members poll
 * that address, and nothing else shows where they are.
 */

import { pause } from "@quorate/foundation";
import { TransportError } from "@quorate/transport";
import { closeLinks, Gate, type MemberSeams } from "./assemble.ts";
import { membersAmong } from "./forming/discovery.ts";
import { seedSearchMs } from "./forming/identity-guard.ts";
import { addressesPolledMax, decodeQuestion } from "./forming/messages.ts";
import { throwIfAborted } from "./start-signal.ts";

const checkEveryMs = 250;
const waitingText =
  "this member was removed, and keeps its data until it finds a cluster with a leader. Start the other members; if their data are lost, force a new cluster from this member's data directory, or move that away to start empty";

/**
 * Listens for a few seconds, and resolves to the addresses of members that poll this node, have a leader, and have the same names to
 * join. With other names, the node might found a second cluster once it has no data. Closes the seams.
 * @throws MemberError `aborted`, `timeout`
 */
export async function awaitPollers(seams: MemberSeams, signal: AbortSignal): Promise<readonly string[]> {
  const { transport, clock, forming } = seams;
  const pollers = new Set<string>();
  try {
    if (forming === undefined) return [];
    transport.start({
      ...new Gate().handlers(),
      async onInquiry(bytes) {
        const question = decodeQuestion(bytes);
        const [address] = question?.ask === "status" ? question.at : [];
        if (address !== undefined && pollers.size < addressesPolledMax) pollers.add(address);
        throw new TransportError("refused", waitingText, false);
      },
    });
    const { names } = forming.discovery.refreshedScope();
    for (const endMs = clock.now() + 3 * seedSearchMs; clock.now() < endMs; ) {
      await pause(clock, checkEveryMs, signal);
      throwIfAborted(signal, waitingText);
      const members = membersAmong(await forming.discovery.probe([...pollers], null));
      const found = members.filter(({ hasLeader, scope }) => hasLeader === true && scope?.names === names);
      if (found.length > 0) return found.map(({ address }) => address);
    }
    return [];
  } finally {
    await closeLinks(seams);
  }
}
