/**
 * Moves an application to a new cluster with an export and an import. The old cluster keeps granting locks, giving IDs and running
 * slots after the export.
 */

import type { Client } from "@quorate/client";
import { exportKeys, importKeys, OperationError } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import { founderFlags, infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { repeat } from "./key-transfer.ts";

export const importOperator: Workload = {
  name: "import",
  // Other operators would use its spare machine.
  percent: 0,
  needsInfrastructure: true,
  invariants: {
    XB9: "fencing tokens keep rising through an import",
    XB10: "no at-most-once slot and no ID of a counter repeats after an import",
  },
  async run(round) {
    const { random } = round;
    const spare = round.testbed.machines.find(({ isEnabled }) => !isEnabled);
    if (spare === undefined) return;
    const operator = round.startApplication("operator");
    await operator.host.disk.createDirectory(operator.directory);
    const host = operationHostOn(operator.host);
    const file = `${operator.directory}/keys.jsonl`;
    const coordination = { prefix: `${round.prefix}app/` };
    const history: History = { token: 0, ids: new Set(), slots: new Set() };
    const source = round.client(operator, "root");
    const application = round.startApplication("old");

    await work(round, round.client(application, "app", { coordination }), history);
    const prefix = random.pick(["", round.prefix]);
    const exported = await repeat(round, () => exportKeys(source, file, { host, prefix, plaintext: true }));
    if (exported instanceof OperationError)
      return round.fail("XB5", `the export failed: ${exported.message}`);
    await round.healed;
    await work(round, round.client(application, "app", { coordination }), history);

    const { endpoints, start } = newCluster(round, spare);
    start();
    const target = round.client(operator, "root", { endpoints });
    const isLive = random.below(4) === 0;
    const from = isLive ? { client: source } : { file };
    const importing = repeat(round, () =>
      importKeys(target, from, { host, prefix: isLive ? round.prefix : "" }),
    );
    if (random.below(2) === 0) {
      await round.insist(() => target.get(file));
      await round.sleep(random.below(30));
      await spare.stop(random.pick(["kill", "power-loss"] as const));
      start();
    }
    const imported = await importing;
    if (imported instanceof OperationError)
      return round.fail("XB5", `the import failed: ${imported.message}`);
    round.mark(isLive ? "imported from a cluster" : "imported from a file");

    const moved = round.client(round.startApplication("new"), "app", { endpoints, coordination });
    const unraised = await round.attempt(moved.counter("ids").next({ batchSize: 1 }));
    if (unraised.kind === "ok") noteId(round, history, unraised.value);
    await round.insist(() => moved.counter("ids").raise(Math.max(...history.ids)));
    await work(round, moved, history);
    await target.close();
    await spare.stop("kill");
  },
};

/** What the application has got from both clusters. */
type History = { token: number; readonly ids: Set<number>; readonly slots: Set<number> };

/** One server, at a port that the old cluster's clients do not know. */
function newCluster(round: Round, machine: ServerMachine): { endpoints: string[]; start: () => void } {
  const { name, peerUrl, consulUrl, directory } = machine;
  const clientUrl = machine.clientUrl.replace(/:\d+$/, ":3379");
  const flags = founderFlags({ name, peerUrl, clientUrl, consulUrl, directory }, [machine]);
  flags.set("initial-cluster-token", "successor");
  return {
    endpoints: [clientUrl],
    start: () => infrastructureOf(round.testbed).startOutsider(machine, flags),
  };
}

/** Takes a lock and an ID, runs at least one slot, and closes the client. */
async function work(round: Round, client: Client, history: History): Promise<void> {
  const token = await round.insist(() => client.mutex("report").run(({ fencingToken }) => fencingToken));
  if (token <= history.token) round.fail("XB9", `the token ${token} follows ${history.token}`);
  history.token = token;
  noteId(round, history, await round.insist(() => client.counter("ids").next({ batchSize: 1 })));
  const hasRun = Promise.withResolvers<void>();
  const job = ({ slot }: { readonly slot: Date }): void => {
    if (history.slots.has(slot.getTime())) round.fail("XB10", `the slot ${slot.toISOString()} has run twice`);
    history.slots.add(slot.getTime());
    hasRun.resolve();
  };
  client.schedule("billing", "* * * * * *", job, { missed: "all", onError() {} });
  await hasRun.promise;
  await client.close();
}

function noteId(round: Round, { ids }: History, id: number): void {
  if (ids.has(id)) round.fail("XB10", `the ID ${id} was given twice`);
  ids.add(id);
}
