/**
 * Begins a rolling change with a secret that does not open the archive, and rolls it back. The other faults must be over.
 */

import { untilHealed } from "../../run/until-healed.ts";
import { settle } from "../self-forming/settling.ts";
import type { RecoveringCluster } from "./recovering-cluster.ts";

const flag = "archive-secret-file";
const plainExit = /is not encrypted/;

export async function changeSecretWrongly(cluster: RecoveringCluster): Promise<void> {
  const { round, session, limitMs } = cluster;
  const machine = round.random.pick(round.enabledMachines);
  const { flags, directory } = machine;
  const right = flags.get(flag);
  await machine.writeFile(`${directory}/wrong-archive-secret`, "not the secret of the archive\n");
  round.note(`${machine.name} restarts with a wrong secret for the archive`);
  await machine.stop("gracefully");
  flags.set(flag, `${directory}/wrong-archive-secret`);
  const isPlain = flags.delete("archive-encrypt");
  if (isPlain) machine.expectedExits.add(plainExit);
  machine.start();
  for (const endMs = round.nowMs + 2 * limitMs; round.nowMs < endMs; await round.sleep(limitMs / 4))
    if (await session.passes(machine, "/readyz"))
      round.fail("XV10", `${machine.name} is ready with a wrong secret for the archive`);
  await untilHealed(round, "XV10", async () =>
    (await session.write()).kind === "ok" ? null : `the cluster does not serve beside ${machine.name}`,
  );
  await machine.stop("gracefully");
  if (right === undefined) flags.delete(flag);
  else flags.set(flag, right);
  if (isPlain) flags.set("archive-encrypt", "false");
  machine.expectedExits.delete(plainExit);
  machine.start();
  await cluster.record.untilServing([machine]);
  await settle(session);
  round.mark("wrong archive settings rolled back");
}
