/** `machine free-ids` on a machine that replicas of 0.8.0 and of this checkout have open. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as current from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { releasedLibrary } from "../support/previous-release.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveOne } from "./mixed-clusters.ts";

const defineTill = ({ defineMachine }: typeof current) =>
  defineMachine({
    initial: { count: 0 },
    commands: { pay: (state, _note: string) => ++state.count },
  });

test("replicas of 0.8.0 and of this checkout forget the same IDs, while both propose", async (context) => {
  const released = await releasedLibrary();
  const endpoints = await serveOne(context);
  await using oldClient = await released.connect({ endpoints });
  await using client = await current.connect({ endpoints });
  const errors: unknown[] = [];
  const onError = (error: unknown): void => void errors.push(error);
  const old = await oldClient.machine("till", defineTill(released), { onError });
  const till = await client.machine("till", defineTill(current), { onError });
  for (let number = 1; number <= 40; number++) await old.propose("pay", "", { id: `${100 + number}` });

  let [count, isOver] = [40, false];
  const loads = [old, till].map(async (machine) => {
    for (; !isOver; count++) await machine.propose("pay", "x".repeat(4096));
  });
  const { stdout } = await runCommand(
    `machine free-ids till --percent 25 --yes -w=json --endpoints=${endpoints.join()}`.split(" "),
  );
  const { count: freed } = JSON.parse(stdout) as { count: number };
  const head = async () => (await client.get("/quorate/machine/till/head"))?.text();
  const freedHead = await head();
  // The replica of 0.8.0 has run longest, so it stores the next checkpoint.
  await until(async () => (await head()) !== freedHead);
  isOver = true;
  await Promise.all(loads);

  assert.ok(freed >= 10 && freed < 40, `${freed} IDs were freed`);
  for (const [at, machine] of [old, till].entries()) {
    assert.equal(await machine.propose("pay", "", { id: `${100 + freed - at}` }), ++count);
    assert.equal(await machine.propose("pay", "", { id: `${100 + freed + 1}` }), freed + 1);
  }
  assert.equal(await old.propose("pay", "", { id: `${100 + freed - 1}` }), count);
  assert.deepEqual(errors, []);
});
