/** Brings real shared machines into each state that the command line, the dashboard, the metrics and the doctor report. */

import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { type Client, connect, defineMachine } from "@quorate/client";
import { until } from "@quorate/testkit";
import { FormerMachine } from "@quorate/testkit/fixtures/former-machine";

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

/** Opens the machines on the clients `web-1` and `web-2`. Resolves to a function that ends the deploy of the machine `waiting`. */
export async function troubledMachines(context: TestContext, url: string, prefix = "/quorate/") {
  const one = await replicaOf(context, url, "web-1", prefix);
  const two = await replicaOf(context, url, "web-2", prefix);

  const healthy = await one.machine(oddName, tally);
  for (let count = 0; count < 3; count++) await healthy.propose("add");

  await (await FormerMachine.create(one, `${prefix}machine/former/`, tally)).append("add");
  await one.machine("former", tally);
  await two.machine("former", defineMachine({ initial: { count: 0 }, commands: {} }));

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
  await until(() => reports("former", /"stopCause":"missing-command"/));
  await until(() => reports("migrating", /no such seat/));
  await until(() => reports("stopped", /"stopCause":"wrong-version"/));
  return { finishDeploy: () => old.close() };
}
