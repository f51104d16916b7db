/** Brings real shared machines into each state that the command line, the dashboard, the metrics and the doctor report. */

import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { type Client, connect, defineMachine, op } from "@quorate/client";
import { until } from "@quorate/testkit";

/** A name that a terminal, a page or a metric must show as text. */
export const oddName = '<b>a/"1"</b>\u001b[31m\n';

/** Replicas with different steps diverge. */
function tally(step = 1) {
  return defineMachine({
    initial: { count: 0 },
    commands: { add: (state, _padding?: string) => (state.count += step) },
  });
}

/** Opens the machines on the clients `web-1` to `web-3`. Resolves to functions that apply the doctor's remedies. */
export async function troubledMachines(context: TestContext, url: string, prefix = "/quorate/") {
  const clientOf = async (replica: string): Promise<Client> => {
    const client = await connect({ endpoints: [url], coordination: { replica, prefix }, onEvent() {} });
    context.after(() => client.destroy());
    return client;
  };
  const [one, two, three] = [await clientOf("web-1"), await clientOf("web-2"), await clientOf("web-3")];
  const endsEpoch = "x".repeat(300_000);
  const extended = defineMachine({
    initial: { count: 0 },
    commands: { ...tally().commands, reset: (state) => (state.count = 0) },
  });

  const healthy = await one.machine(oddName, tally());
  for (let count = 0; count < 3; count++) await healthy.propose("add");

  const diverged = await one.machine("diverged", tally());
  await two.machine("diverged", tally());
  const outvoted = await three.machine("diverged", tally(2));
  await diverged.propose("add", endsEpoch);

  const disputed = await one.machine("disputed", tally());
  const rival = await two.machine("disputed", tally(2));
  await disputed.propose("add", endsEpoch);

  const old = await two.machine("waiting", tally());
  await one.machine("waiting", tally().upgrade({ commands: tally().commands }));

  await one.machine("lacking", extended);
  await two.machine("lacking", tally());

  await (await one.machine("migrating", tally())).close();
  const migrate = (): { count: number } => assert.fail("no such seat");
  await one.machine("migrating", tally().upgrade({ migrate, commands: tally().commands }));

  // A proposer that has not yet seen a replica's record writes such a batch.
  await (await one.machine("source", extended)).propose("reset");
  await three.machine("stopped", tally());
  const [batch] = await one.getAll(`${prefix}machine/source/log/`);
  assert.ok(batch);
  await one
    .txn()
    .do(
      op.put(batch.keyText().replace("/source/", "/stopped/"), batch.value),
      op.put(`${prefix}machine/stopped/tip`, ""),
    )
    .commit();

  await one.put(`${prefix}machine/later/head`, '{"format":2}');
  await one.put(`${prefix}machine/note`, "not a machine");
  await one.put(`${prefix}machine/source/running/replica/foreign`, "{");

  const reports = async (name: string, pattern: RegExp, count = 1): Promise<boolean> =>
    (await one.getAll(`${prefix}machine/${name}/running/`)).filter((key) => pattern.test(key.text()))
      .length === count;
  await until(() => reports("diverged", /"stopCause":"diverged"/));
  await until(() => reports("disputed", /"digest"/, 2));
  await until(() => reports("migrating", /no such seat/));
  await until(() => reports("stopped", /"stopCause":"missing-command"/));
  /** Opens the diverged replicas again with the others' code, and resolves to their counts. */
  const redeploy = async (): Promise<number[]> => {
    await Promise.all([outvoted.close(), rival.close()]);
    const again = [await three.machine("diverged", tally()), await two.machine("disputed", tally())];
    return Promise.all(again.map((machine) => machine.read(({ count }) => count)));
  };
  return { finishDeploy: () => old.close(), redeploy };
}
