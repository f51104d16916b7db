/** `cluster.machine`: replicas that propose at once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineMachine } from "@quorate/client";
import { type Scene, type ScriptedClient, withClients } from "./scripted-clients.ts";
import { prefix } from "./tally-machine.ts";

/** Lets each replica propose without a pause. Resolves to their numbers of commands, and to how often a command has run on average. */
async function compete({ now }: Scene, replicas: readonly ScriptedClient[], forMs: number) {
  let runs = 0;
  const counter = defineMachine({
    initial: { count: 0 },
    commands: { add: (state) => (runs++, ++state.count) },
  });
  const machines = await Promise.all(replicas.map(({ client }) => client.machine("tally", counter)));
  const endMs = now() + forMs;
  const results = await Promise.all(
    machines.map(async (machine) => {
      const own: number[] = [];
      while (now() < endMs) own.push(await machine.propose("add", undefined, { timeoutMs: 30_000 }));
      return own;
    }),
  );
  const all = results.flat().sort((one, other) => one - other);
  assert.deepEqual(
    all,
    all.map((_, at) => at + 1),
  );
  return { counts: results.map(({ length }) => length), runsEach: runs / all.length };
}

test("shared machine: replicas that propose at once get equal shares, run a command about once, and leave no turn", () =>
  withClients(async (scene) => {
    const replicas = ["a", "b", "c", "d"].map(scene.start);
    const { counts, runsEach } = await compete(scene, replicas, 1000);
    assert.ok(Math.min(...counts) > Math.max(10, Math.max(...counts) - 3), counts.join());
    assert.ok(runsEach < 1.3, `${runsEach}`);
    await scene.sleep(100);
    assert.equal(await replicas[0]?.client.count({ prefix: `${prefix}turn/` }), 0);
  }));

test("shared machine: a replica whose requests take longer than a turn's patience still gets its commands through", () =>
  withClients(async (scene) => {
    const [slow, quick] = [scene.start("slow"), scene.start("quick")];
    const delay = (): void => slow.onNextTxn((send) => (delay(), scene.sleep(700).then(send)));
    delay();
    const { counts } = await compete(scene, [slow, quick], 10_000);
    assert.ok(Math.min(...counts) >= 3, counts.join());
  }));

test("shared machine: the turn of a replica that has died delays the others once", () =>
  withClients(async (scene) => {
    const one = scene.start("a");
    await one.client.put(`${prefix}turn/dead`, JSON.stringify({ holder: "dead", patienceMs: 600_000 }));
    const { counts } = await compete(scene, [one], 600);
    assert.ok((counts[0] ?? 0) > 10, counts.join());
    assert.equal(await one.client.count({ prefix: `${prefix}turn/` }), 0);
  }));
