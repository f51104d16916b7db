/** Brings real shared machines into each state that the command line, the dashboard, the metrics and the doctor report. */

import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { type Client, connect, defineMachine, type Lease } from "@quorate/client";
import type { ReplicaRecord } from "@quorate/coordination/machine-layout";
import { until } from "@quorate/testkit";

/** A name that a terminal, a page or a metric must show as text. */
export const oddName = '<b>a/"1"</b>\u001b[31m\n';

export const tally = defineMachine({
  initial: { count: 0 },
  commands: { add: (state, step?: number) => (state.count += step ?? 1) },
});

/** Version 2, whose migration multiplies the count by ten. */
export const tenfold = tally.upgrade({
  migrate: ({ count }) => ({ count: 10 * count }),
  commands: tally.commands,
});

export const unmigratable = tally.upgrade({
  migrate: (): { count: number } => assert.fail("no such seat"),
  commands: tally.commands,
});

/** A client that ends with the test. */
export async function replicaOf(
  context: TestContext,
  url: string,
  replica: string,
  prefix = "/quorate/",
): Promise<Client> {
  const client = await connect({ endpoints: [url], coordination: { replica, prefix }, onEvent() {} });
  context.after(() => client.destroy());
  return client;
}

/** Writes the record of a replica `old` with release 0.7.0. A machine that is created while it exists gets format 1. */
export async function formerReplica(
  client: Client,
  machinePrefix: string,
  changes: Partial<ReplicaRecord> = {},
): Promise<Lease> {
  const lease = await client.lease({ ttlSeconds: 60 });
  const record = { replica: "old", version: 1, commands: { 1: ["add"] }, wallMs: Date.now(), ...changes };
  await client.put(`${machinePrefix}running/replica/old`, JSON.stringify(record), { lease });
  return lease;
}

/** Opens the machines on the clients `web-1` and `web-2`. Resolves to a function that ends the deploy of the machine `waiting`. */
export async function troubledMachines(context: TestContext, url: string, prefix = "/quorate/") {
  const one = await replicaOf(context, url, "web-1", prefix);
  const two = await replicaOf(context, url, "web-2", prefix);

  const healthy = await one.machine(oddName, tally);
  for (let count = 0; count < 3; count++) await healthy.propose("add");

  const stopped = "its state differs from that of the majority";
  await formerReplica(one, `${prefix}machine/former/`, { stopped, stopCause: "diverged" });
  await one.machine("former", tally);

  const old = await two.machine("waiting", tally);
  await one.machine("waiting", tenfold);

  for (const name of ["migrating", "stopped"]) await (await one.machine(name, tally)).close();
  await assert.rejects((await one.machine("migrating", unmigratable)).activate(), /no such seat/);
  await (await one.machine("stopped", tenfold)).activate();
  await two.machine("stopped", tally);

  await one.put(`${prefix}machine/later/head`, '{"format":3}');
  await one.put(`${prefix}machine/note`, "not a machine");
  await one.put(`${prefix}machine/waiting/running/peer/foreign`, "{");

  const reports = async (name: string, pattern: RegExp): Promise<boolean> =>
    (await one.getAll(`${prefix}machine/${name}/running/`)).some((key) => pattern.test(key.text()));
  await until(() => reports("migrating", /no such seat/));
  await until(() => reports("stopped", /"stopCause":"wrong-version"/));
  return { finishDeploy: () => old.close() };
}
