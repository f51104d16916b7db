/** An operator retries and drops the tasks of a shared machine, on whole servers in virtual time. */

import assert from "node:assert/strict";
import { defineMachine } from "@quorate/client";
import { MachineTools } from "@quorate/client/machine-tools";
import { aborted, pause } from "@quorate/foundation";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";

const prefix = "/quorate/machine/shop/";

async function setUp(rig: Rig) {
  const provider = { mode: "fails" as "fails" | "hangs" | "works", calls: [] as string[] };
  const code = defineMachine({
    initial: { renewals: 0, ballast: "" },
    commands: {
      charge: (_, __: undefined, { emit }) => emit("charge"),
      plan(_, { count, afterMs }: { count: number; afterMs: number }, { setTimer, index }) {
        for (let at = 0; at < count; at++) setTimer(`${index}-${at}`, { afterMs, command: "renew" });
      },
      renew(state) {
        assert.equal(provider.mode, "works");
        state.renewals++;
      },
      fill: (state, length: number) => void (state.ballast = "x".repeat(length)),
    },
  });
  const charge = async (_: unknown, { id, signal }: { id: string; signal: AbortSignal }): Promise<void> => {
    provider.calls.push(id);
    if (provider.mode === "hangs") await aborted(signal);
    assert.equal(provider.mode, "works");
  };
  const { endpoints } = await rig.start();
  const client = await rig.connect({ endpoints });
  const machine = await client.machine("shop", code, { effects: { charge }, onError() {} });
  const tools = new MachineTools(await rig.connect({ endpoints }), "/quorate/", "shop");
  const checkpoint = async (): Promise<void> => {
    const head = async () => (await client.get(`${prefix}head`))?.modRevision;
    const before = await head();
    await machine.propose("fill", 300_000);
    await rig.until(async () => (await head()) !== before);
  };
  return { provider, client, machine, tools, checkpoint, wait: (ms: number) => pause(rig.clock, ms) };
}

simulatedTest(
  "a retry runs failed timers and effects now, and no timer that has never failed",
  async (rig) => {
    const { provider, machine, tools, wait } = await setUp(rig);
    await machine.propose("charge");
    await machine.propose("plan", { count: 2, afterMs: 0 });
    await machine.propose("plan", { count: 1, afterMs: 3_600_000 });
    // The seventh attempts have just failed, and the next ones are a minute away.
    await wait(66_000);
    provider.mode = "works";
    const key = `effect/${provider.calls[0]}`;
    assert.deepEqual(await tools.retryTasks([key, "timer/absent"]), { retried: [key], claimed: [] });
    assert.equal((await tools.retryTasks({ name: "renew" })).retried.length, 2);
    await wait(1_000);
    assert.deepEqual(provider.calls, Array(8).fill(provider.calls[0]));
    assert.equal(await machine.read(({ renewals }) => renewals), 2);
    assert.equal((await tools.readTasks()).length, 1);
  },
);

for (const place of ["log", "checkpoint"])
  simulatedTest(
    `retries leave an effect to its running handler, whose claim is in the ${place}`,
    async (rig) => {
      const { provider, machine, tools, checkpoint, wait } = await setUp(rig);
      await machine.propose("charge");
      await wait(50_000);
      provider.mode = "hangs";
      // The seventh attempt begins after 63 s.
      await wait(16_000);
      const claimed = [`effect/${provider.calls[0]}`];
      for (let round = 0; round < 3; round++) {
        if (place === "checkpoint" && round !== 1) await checkpoint().then(() => machine.propose("fill", 0));
        assert.deepEqual(await tools.retryTasks({ name: "charge" }), { retried: [], claimed });
        await wait(5_000);
        assert.equal(provider.calls.length, 7);
      }
    },
  );

simulatedTest("thousands of tasks of a name are dropped in small entries, and no others", async (rig) => {
  const { client, machine, tools } = await setUp(rig);
  await machine.propose("plan", { count: 2_500, afterMs: 3_600_000 });
  await machine.propose("charge");
  await machine.close();
  const entries = async () => (await client.getAll(`${prefix}log/`)).length;
  const before = await entries();
  assert.equal(new Set(await tools.dropTasks({ name: "renew" })).size, 2_500);
  assert.equal(await entries(), before + 3);
  assert.deepEqual(
    (await tools.readTasks()).map(({ name }) => name),
    ["charge"],
  );
});
