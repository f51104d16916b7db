/**
 * An operator who maintains the cluster without changing its members.
 */

import type { Application } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { OperatorSession } from "../operator-session.ts";
import { exceedQuota, expectNoCorruption, raiseAndDisarm } from "./alarms.ts";
import { compact, compareHashes, readStatuses, sendInvalidRequests, verify } from "./inspection.ts";
import { isolateAndReinstate } from "./isolation.ts";
import { type LateEffects, lateEffectsOf } from "./late-effects.ts";
import { transferLeadership } from "./leadership.ts";
import { rollingRestart, stopLeader } from "./restarts.ts";

type Task = (session: OperatorSession, late: LateEffects) => Promise<void>;

/** Tasks that take members or writes out of service. They wait for other operators' changes to the members. */
const disruptiveTasks: readonly Task[] = [
  isolateAndReinstate,
  raiseAndDisarm,
  exceedQuota,
  isolateAndReinstate,
  raiseAndDisarm,
  rollingRestart,
];

const routineTasks: readonly Task[] = [
  transferLeadership,
  transferLeadership,
  compareHashes,
  verify,
  compact,
  readStatuses,
  sendInvalidRequests,
];

/** How long a delayed request may take to arrive once the faults have ended. */
const arrivalMs = 3000;

export const maintenanceOperator: Workload = {
  name: "maintenance",
  percent: 40,
  invariants: {
    XM7: "an isolated member serves nothing",
    XM8: "leadership moves as reported",
    XM9: "alarms are as reported, and enforced",
    XM10: "members report equal hashes",
    XM11: "status and maintenance results are true",
    XM12: "a minority confirms nothing",
    XM13: "no membership change costs the quorum",
  },
  async run(round) {
    const application = round.startApplication("operator");
    const late = lateEffectsOf(round);
    const run = (task: Task): Promise<void> =>
      OperatorSession.run(round, application, (session) => task(session, late));
    const repeat = async (countMin: number, step: () => Promise<void>): Promise<void> => {
      for (let count = 0; round.isActive || count < countMin; count++) {
        await round.think(round.random.below(round.activeMs / countMin));
        await step();
      }
    };
    await round.operate(async () => {
      const tasks = Promise.all([
        repeat(2, () =>
          round.exclusively("membership", () => run(round.nextOf("disruption", disruptiveTasks))),
        ),
        repeat(5, () => run(round.nextOf("routine", routineTasks))),
      ]);
      await Promise.all([tasks, undoLateEffects(round, application, late, tasks)]);
      if (!round.isCombined || round.random.chance(200_000))
        await round.exclusively("membership", () => run(stopLeader));
    });
    await round.healed;
    await run(expectNoCorruption);
  },
};

/** It takes no lock, because the operator who holds it may be waiting for the effect to be undone. */
async function undoLateEffects(
  round: Round,
  application: Application,
  late: LateEffects,
  tasks: Promise<unknown>,
): Promise<void> {
  let isOver = false;
  const finish = (): void => void (isOver = true);
  tasks.then(finish, finish);
  for (let isLast = false; !isLast;) {
    await round.sleep(200);
    isLast = isOver;
    if (round.isActive || late.size === 0) continue;
    await round.sleep(arrivalMs);
    for (const undo of late.values()) {
      await OperatorSession.run(round, application, async (session) => {
        if (!(await undo(session))) isLast = false;
      });
    }
  }
}
