/**
 * The replicas of an application. They are paused, disconnected, closed and killed, and their clocks drift and jump. A replica that has
 * ended is replaced.
 */

import type { Round } from "../../run/round.ts";
import { noteCompaction } from "../keys/retention.ts";
import { type PrimitiveUsers, Replica, type WallTime } from "./replica.ts";

/** Runs the users on two or three replicas, and then their final checks. */
export async function runReplicas(
  round: Round,
  wall: WallTime,
  primitives: readonly PrimitiveUsers[],
): Promise<void> {
  const live = new Set<Replica>();
  const checked = Promise.withResolvers<void>();
  let started = 0;
  const supervise = async (): Promise<void> => {
    for (let survives = false; !survives;) {
      const replica = new Replica(round, `r${++started}`, wall);
      const endReplica = async (): Promise<void> => {
        survives = await replica.sufferFaults();
        if (survives) await checked.promise;
        live.delete(replica);
        await replica.end();
      };
      live.add(replica);
      await Promise.all([endReplica(), ...primitives.map((users) => users.use(replica))]);
      await replica.checkEnded();
    }
  };
  const check = async (): Promise<void> => {
    await round.healed;
    // After a rollback, watches may wait for revisions that never come. The next round checks the new cluster.
    if (!round.isRolledBack || primitives.every(({ survivesRollback }) => survivesRollback)) {
      while (live.size < replicas || ![...live].every(({ hasSurvived }) => hasSurvived))
        await round.sleep(100);
      await Promise.all(primitives.map((users) => users.checkHealed([...live])));
    }
    checked.resolve();
  };
  const replicas = round.random.pick([2, 3, 3]);
  await Promise.all([...Array.from({ length: replicas }, supervise), compact(round), check()]);
}

/** Compacts all history now and then, so that watches that lag cannot resume. */
async function compact(round: Round): Promise<void> {
  if (round.random.chance(500_000)) return;
  const client = round.client(round.startApplication("compactor"), "root");
  for (await round.think(round.random.below(4000)); round.isActive; await round.think(2500)) {
    const current = await round.attempt(client.range({ key: round.prefix }));
    if (current.kind !== "ok") continue;
    noteCompaction(round, current.value.revision);
    await round.attempt(client.compact(current.value.revision));
  }
}
