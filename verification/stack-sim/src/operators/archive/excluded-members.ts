/**
 * Leaves a member that must not serve as the only one running, until the archive's lease has expired. The other faults must be over.
 */

import { setMemberStatus } from "@quorate/operations/operator-requests";
import { DataPaths } from "@quorate/storage";
import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import { untilHealed } from "../../run/until-healed.ts";
import { reinstate } from "../maintenance/isolation.ts";
import { lateEffectsOf } from "../maintenance/late-effects.ts";
import { clientUrlOf, clone, otherDataDir, startOutsider } from "../neighbours/neighbours.ts";
import { operatorKey } from "../operator-session.ts";
import { removeTree } from "../recovery/offline-tools.ts";
import { joinName } from "../self-forming/addresses.ts";
import { settle } from "../self-forming/settling.ts";
import type { RecoveringCluster } from "./recovering-cluster.ts";

export async function leaveIsolatedAlone(cluster: RecoveringCluster): Promise<void> {
  const { round, session } = cluster;
  // The maintenance operator may reinstate any member at any time.
  if (lateEffectsOf(round).has("isolation")) return;
  const machine = round.random.pick(round.enabledMachines);
  // The archive must not get ahead of the member by chance.
  const unblock = infrastructureOf(round.testbed).blockBuckets();
  await untilHealed(round, "XV8", async () => {
    const request = setMemberStatus(session.access(machine), machine.name, {
      status: "isolated",
      force: true,
    });
    const outcome = await session.attempt(`isolate ${machine.name}`, request).finally(unblock);
    return outcome.kind === "ok" ? null : outcome.error.message;
  });
  round.noteEffect("isolation");
  await leaveAlone(cluster, "isolated", machine, machine.clientUrl, () => machine.start());
  while (!(await reinstate(session, machine, machine))) await round.sleep(200);
  await settle(session);
}

export async function leaveCopyAlone(cluster: RecoveringCluster): Promise<void> {
  const { round, session } = cluster;
  const spare = round.testbed.machines.find(({ isEnabled }) => !isEnabled);
  if (spare === undefined) return;
  await clone(round, round.random.pick(round.enabledMachines), spare);
  const archiveFlags = Object.fromEntries([...spare.flags].filter(([flag]) => flag.startsWith("archive")));
  const start = (): void => startOutsider(round, spare, { ...archiveFlags, join: joinName });
  start();
  const { logDir } = new DataPaths({ dataDir: otherDataDir });
  await untilHealed(round, "XV9", async () =>
    (await spare.readFiles(logDir)).has("copy") ? null : `${spare.name} has not recorded that it is a copy`,
  );
  await leaveAlone(cluster, "copied", spare, clientUrlOf(spare), start);
  await spare.stop("kill");
  await removeTree(round, spare, otherDataDir);
  await settle(session);
}

async function leaveAlone(
  cluster: RecoveringCluster,
  kind: "isolated" | "copied",
  machine: ServerMachine,
  clientUrl: string,
  start: () => void,
): Promise<void> {
  const { round, session, limitMs } = cluster;
  const infrastructure = infrastructureOf(round.testbed);
  const others = round.enabledMachines.filter((one) => one !== machine);
  // A member that is behind the archive would restore it, and one that is not would continue from its own data.
  if (round.random.chance(500_000)) {
    await round.sleep(200);
    const client = round.client(session.application, "root", {
      endpoints: others.map((one) => one.clientUrl),
    });
    await round.insist(async () =>
      client.maintenance.waitForArchive((await client.put(operatorKey, "value")).revision),
    );
  }
  round.note(`the ${kind} member ${machine.name} is left alone`);
  await cluster.crash(others);
  if (round.random.chance(500_000)) {
    await machine.stop("kill");
    start();
  }
  // A former leader's last upload ends within its lease.
  await round.sleep(limitMs);
  const writes = infrastructure.headWrites(machine);
  await round.sleep(4 * limitMs);
  if (infrastructure.headWrites(machine) > writes)
    round.fail("XV9", `the ${kind} member ${machine.name} has claimed the archive`);
  const client = round.client(session.application, "root", { endpoints: [clientUrl], requestTimeoutMs: 300 });
  if ((await round.attempt(client.get(operatorKey))).kind === "ok")
    round.fail("XV9", `the ${kind} member ${machine.name} serves`);
  for (const one of others) one.start();
  await cluster.record.untilServing(others);
  round.mark(`${kind} member left alone`);
}
