/**
 * What grows with the number of keys: the cost of a put, memory, a restart and a new member's join.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { findLeader } from "../../tests/support/leader.ts";
import { bulk, puts } from "./calls.ts";
import { runLoad } from "./load.ts";
import { amount, duration, inRounds, memoryMiB, type Side } from "./measure.ts";
import { addMember } from "./other-loads.ts";

/** More than the index delta holds, so that every round pays for its merges. */
const putsPerRound = 400_000;

export async function atScale(sides: readonly Side[], keys: number): Promise<void> {
  const seconds = Number.POSITIVE_INFINITY;
  await duration(sides, `${keys} keys: written`, ({ endpoint }) =>
    runLoad(endpoint, { ...bulk(keys), inFlight: 10, seconds }),
  );
  await inRounds(sides, `${keys} keys: put, 1,000 clients`, async ({ cluster }) => {
    const { path, next } = puts(256, keys);
    let left = putsPerRound;
    const load = { path, next: () => (left-- > 0 ? next() : null), inFlight: 1000, seconds };
    return { ...(await runLoad((await findLeader(cluster)).leader, load)), calls: putsPerRound };
  });
  await amount(sides, `${keys} keys: anonymous memory of a member, MiB`, memoryMiB);
  await duration(sides, `${keys} keys: a follower killed and ready again`, async (_client, cluster) => {
    const { follower } = await findLeader(cluster);
    for (const member of cluster.machines.filter(({ clientUrl }) => clientUrl === follower)) {
      await member.stop("kill");
      await member.serve(undefined, 600_000);
    }
  });
  // Both systems reject a new member while another has just come back.
  await sleep(10_000);
  await duration(sides, `${keys} keys: a fourth member added, started and read from`, addMember);
}
