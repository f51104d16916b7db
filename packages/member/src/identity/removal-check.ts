/**
 * Checks before a start whether the member was removed, and whether it has a cluster to join without its data.
 */

import { pause } from "@quorate/foundation";
import { type Identity, StorageError } from "@quorate/storage";
import { TransportError } from "@quorate/transport";
import { closeLinks, Gate, type MemberSeams } from "../assemble.ts";
import type { MemberEvent } from "../event.ts";
import type { Host } from "../host.ts";
import { isRemovalProven } from "../life-cycle/identity-verdicts.ts";
import type { LifeCycle } from "../life-cycle/life-cycle.ts";
import { chooseCluster } from "../peer-discovery/affiliation.ts";
import { membersAmong, type Poll, statusTimeoutMs } from "../peer-discovery/discovery.ts";
import { decodeQuestion } from "../peer-discovery/messages.ts";
import { openDiscovery, type PeerAccess } from "../peer-discovery/node-discovery.ts";
import { namesToJoin } from "../peer-discovery/settings.ts";
import { storedRoster } from "../replica/stored-roster.ts";
import { throwIfAborted } from "../start-signal.ts";
import { settingName } from "../terms.ts";
import { searchAfterMs } from "./identity-deps.ts";
import { seedSearchMs } from "./identity-guard.ts";

/**
 * Polls the peers of a stopped member, reports whether they have a leader, and resolves to whether they prove its removal.
 * An ordinary start waits only for a moment.
 * If the member gets the proof later, it leaves a mark, and its next start waits here for all responses.
 * @throws DiskError
 */
export async function askBeforeStart(
  host: Host,
  settings: PeerAccess & { readonly join?: boolean | string | readonly string[] },
  identity: Identity,
  life: LifeCycle,
): Promise<boolean> {
  const isMarked = life.contents.verdict === "removed";
  const needsAll = isMarked || life.contents.isRecovering;
  const discovery = openDiscovery(host, settings, namesToJoin(settings.join) ?? [], identity);
  const { promise, resolve } = Promise.withResolvers<Poll | null>();
  const cancel = host.clock.setTimer(() => resolve(null), statusTimeoutMs);
  if (needsAll) cancel();
  void discovery
    .poll({
      onStatus(status) {
        if (status.stage !== "member" || needsAll) return;
        if (status.isRemoved) cancel();
        else resolve(null);
      },
    })
    .then(resolve);
  const members = membersAmong((await promise)?.statuses ?? []);
  cancel();
  discovery.close();
  for (const { hasLeader, incarnation } of members)
    if (hasLeader === true && incarnation !== undefined) life.noteLeader(incarnation);
  life.notePeers(members.length > 0 ? "cluster-found" : "no-cluster");
  try {
    // A marked member with a disk keeps its data until there is a cluster to join. A successor may not know its ID.
    return isMarked
      ? life.settings.isTemporary || members.some(({ isRemoved, hasLeader }) => isRemoved || hasLeader)
      : members.some(({ isRemoved }) => isRemoved) &&
          isRemovalProven(
            (await storedRoster(host, life.directory.paths.logDir, identity))?.incarnation ?? null,
            members,
          );
  } catch (error) {
    // The start repairs or reports it.
    if (!(error instanceof StorageError)) throw error;
    return false;
  }
}

/**
 * For a removed member whose names to join lead to no cluster. If they stand only for its own address, only the polls of the other
 * members show where those are. Listens for a few seconds, and resolves to the addresses of the members that poll this node, if they have a leader and it would join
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
    for (const endMs = clock.now() + 3 * seedSearchMs; clock.now() < endMs;) {
      await pause(clock, searchAfterMs, signal);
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
