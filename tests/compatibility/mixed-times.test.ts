/** The times of schedules on clients of 0.6.0 and of this checkout: those that one of them rejects, and those that are new. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import * as current from "@quorate/client";
import { until } from "@quorate/testkit";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { previousRelease } from "../support/previous-release.ts";

const ignore = (): void => undefined;

test("replicas of 0.6.0 and new ones agree on the times of a record", {
  timeout: 120_000,
}, async (context) => {
  const previous = (await import(
    join(previousRelease(context), "packages/client/src/index.ts")
  )) as typeof current;
  await using cluster = await startTestbed("quorate", { members: 1 });
  const open = ({ connect }: typeof current, replica: string) =>
    connect({ endpoints: cluster.endpoints, coordination: { replica } });
  await using old = await open(previous, "old");
  await using client = await open(current, "new");
  const { schedules } = client;
  const untilListed = (name: string) =>
    until(async () => (await schedules.get(name).status().catch(ignore))?.replicas === 1);
  const untilRun = (name: string) =>
    until(async () => (await schedules.get(name).status()).runs.some(({ status }) => status === "succeeded"));
  const errors: string[] = [];
  const options = { onError: ({ message }: Error) => errors.push(message) };

  await context.test("times with two readings keep their slots, and are reported", async () => {
    const daily = "0 9 */1 * 5";
    await old.schedules.set("stored", daily, { handler: "kept" });
    const earlier = old.schedule("changed", "@yearly", ignore);
    await old.schedules.get("changed").reschedule(daily);
    await earlier.stop();
    schedules.handle("kept", ignore, options);
    client.schedule("changed", "@yearly", ignore, options);
    for (const name of ["stored", "changed"]) {
      const before = await old.schedules.get(name).status();
      await schedules.get(name).runNow();
      await untilRun(name);
      const { cron, next, warning = "" } = await schedules.get(name).status();
      assert.deepEqual([cron, next], [daily, before.next]);
      assert.match(warning, /two readings/);
      assert.equal(errors.filter((text) => text.startsWith(`schedule "${name}": ${warning}`)).length, 1);
    }
  });

  await context.test("0.6.0 serves the requests of a schedule without slots", async () => {
    old.schedules.handle("manual", ignore);
    old.schedule("declared", "@yearly", ignore);
    await untilListed("declared");
    await schedules.get("declared").reschedule("@manual");
    await schedules.set("manual/1", "@manual", { handler: "manual" });
    for (const name of ["declared", "manual/1"]) {
      await schedules.get(name).runNow();
      await untilRun(name);
      const { next, runs } = await old.schedules.get(name).status();
      assert.deepEqual([next, runs.map(({ replica }) => replica)], [null, ["old"]]);
    }
  });

  await context.test(
    "a start is rejected beside 0.6.0, which after a rollback reports it and runs nothing",
    async () => {
      const when = { everyMs: 1_000, startAt: new Date("2020-01-01T00:00Z") };
      await untilListed("manual/1");
      for (const change of [
        () => schedules.set("manual/2", when, { handler: "manual" }),
        () => schedules.get("manual/1").reschedule(when),
        () => schedules.get("declared").reschedule(when),
      ])
        await assert.rejects(change, { code: "failed-precondition", message: /upgrade all replicas/ });
      await schedules.set("started", when, { handler: "late" });
      old.schedules.handle("late", ignore, options);
      await until(() => errors.some((text) => text.includes("is not an interval")));
      schedules.handle("late", ignore);
      await untilRun("started");
      assert.ok((await schedules.get("started").status()).runs.every(({ replica }) => replica === "new"));
    },
  );
});
