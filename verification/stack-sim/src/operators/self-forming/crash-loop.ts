/**
 * A voter that stays reachable most of the time but does no lasting work. The autopilot must give its vote to a standby.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import { untilHealed } from "../../run/until-healed.ts";
import type { OperatorSession } from "../operator-session.ts";
import { memberOn } from "../provisioning.ts";

export type CrashCause = "killed" | "full" | "stalled";

/** Kills a server after every start, or breaks its disk, until it has lost its vote. */
export async function crashUntilDemoted(
  session: OperatorSession,
  machine: ServerMachine,
  cause: CrashCause,
): Promise<void> {
  const { round, client } = session;
  round.note(`crash loop of ${machine.name}: ${cause}`);
  let isOver = false;
  const crash = async (): Promise<void> => {
    let repair = (): void => undefined;
    // More often than the shortest dead-voter time. The disk is broken anew, because the end of the other faults repairs it.
    for (; !isOver; await round.sleep(round.random.between(200, 600))) {
      if (cause === "killed") {
        await machine.stop("kill");
        machine.start();
      } else {
        const former = repair;
        repair = infrastructureOf(round.testbed).breakDisk(machine, cause);
        former();
      }
    }
    repair();
  };
  const demoted = untilHealed(round, "XS5", async () => {
    // A broken disk shows only when it is written to.
    await round.attempt(client.delete(`${round.prefix}absent`));
    const listed = await round.attempt(client.cluster.members());
    if (listed.kind !== "ok") return listed.error.message;
    const hasStandby = listed.value.some(({ isLearner }) => isLearner);
    const isVoter = memberOn(machine, listed.value)?.isLearner === false;
    return hasStandby && isVoter ? `${machine.name} (${cause}) still votes beside a standby` : null;
  });
  await Promise.all([crash(), demoted.finally(() => (isOver = true))]);
}
