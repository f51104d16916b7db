/**
 * Waits until a self-forming cluster has done everything that its autopilot promises.
 */

import type { Member } from "@quorate/etcd-api";
import { readAutopilot } from "@quorate/operations/operator-requests";
import type { ServerMachine } from "@quorate/testkit/testbed";
import { untilHealed } from "../../run/until-healed.ts";
import { type OperatorSession, onlyAt } from "../operator-session.ts";
import { peerUrlOf } from "./addresses.ts";

/**
 * Returns the members once every server lists exactly the enabled machines, at their current addresses, with the wanted number of
 * voters. Every server has then applied the removal of each lost disk, so the cluster tolerates the loss of another.
 */
export async function settle(session: OperatorSession): Promise<readonly Member[]> {
  const { round, client } = session;
  let members: readonly Member[] = [];
  const obstacleAt = async (machine: ServerMachine): Promise<string | null> => {
    const listed = await round.attempt(client.cluster.members(onlyAt(machine)));
    if (listed.kind !== "ok") return `${machine.name} does not serve: ${listed.error.message}`;
    members = listed.value;
    const actual = members
      .map(({ name, peerURLs }) => `${name || "a former ID"} at ${peerURLs.join()}`)
      .toSorted();
    const expected = round.enabledMachines.map(
      (one) => `${one.name} at ${one.flags.get("initial-advertise-peer-urls") ?? peerUrlOf(one)}`,
    );
    if (actual.join() === expected.join()) return null;
    return `${machine.name} lists ${actual.join(", ")} instead of ${expected.join(", ")}`;
  };
  await untilHealed(round, "XS4", async () => {
    const obstacles = await Promise.all(round.enabledMachines.map(obstacleAt));
    return obstacles.find((text) => text !== null) ?? voterObstacle(session, members);
  });
  return members;
}

async function voterObstacle(session: OperatorSession, listed: readonly Member[]): Promise<string | null> {
  const { round } = session;
  const access = session.access(round.random.pick(round.enabledMachines));
  const status = await session.attempt("autopilot status", readAutopilot(access));
  if (status.kind !== "ok") return status.error.message;
  const { voters, wantedVoters, members } = status.value;
  // The list was read earlier, perhaps during an exchange of voters, when both the old and the new one vote.
  const listedVoters = listed.filter(({ isLearner }) => !isLearner).length;
  if (listedVoters !== voters) return `${voters} members vote, but ${listedVoters} are listed as voters`;
  if (voters === Math.min(wantedVoters, members.length)) return null;
  return `${voters} of ${members.length} members vote, and ${wantedVoters} voters are wanted`;
}
