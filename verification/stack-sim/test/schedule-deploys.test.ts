/** The slots of a schedule whose replicas declare different times, as during a rolling deploy. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { JobContext, ScheduleOptions } from "@quorate/client";
import { type Scene, withClients } from "./scripted-clients.ts";

const minute = 60_000;

/** Replicas whose run of minute 2 lasts until minute 6.5. */
function deploy({ start, sleepUntil }: Scene, options: ScheduleOptions = {}) {
  const runs: number[] = [];
  const reports: string[] = [];
  const job = async ({ slot }: JobContext): Promise<void> => {
    runs.push(slot.getUTCMinutes());
    if (slot.getUTCMinutes() === 2) await sleepUntil(6.5 * minute);
  };
  const onError = ({ message }: Error): unknown => reports.push(message);
  return {
    declare: (name: string, minutes: string) => {
      const { client } = start(name);
      client.schedule("job", `${minutes} * * * *`, job, { ...options, onError });
      return client;
    },
    /** Asserts that each of these minutes has either run once, or is recorded and reported as skipped. */
    assertSettled: async (...minutes: number[]): Promise<readonly number[]> => {
      await sleepUntil(12 * minute);
      const status = await start("reader").client.schedules.get("job").status();
      const skipped = status.runs.filter((run) => run.status === "skipped").map(({ slot }) => slot);
      for (const slot of skipped) assert.ok(reports.some((text) => text.includes(slot.toISOString())));
      const settled = [...runs, ...skipped.map((slot) => slot.getUTCMinutes())];
      assert.deepEqual(
        settled.toSorted((one, other) => one - other),
        minutes,
      );
      return runs;
    },
  };
}

for (const delivery of ["at-most-once", "at-least-once"] as const) {
  test(`${delivery}: a slot that a run of another version delays is run or recorded`, () =>
    withClients(async (scene) => {
      const { declare, assertSettled } = deploy(scene, { delivery });
      declare("old", "3");
      declare("new", "2,5");
      const runs = await assertSettled(2, 3, 5);
      if (delivery === "at-least-once") assert.equal(runs.length, 3);
    }));

  for (const minutes of [
    [2, 5],
    [2, 8],
  ])
    for (const ending of ["closes", "crashes"])
      test(`${delivery}: a delayed slot beside minutes ${minutes.join()} outlasts its replica, which ${ending}`, () =>
        withClients(async (scene) => {
          const { declare, assertSettled } = deploy(scene, { delivery });
          const old = declare("old", "3,7");
          declare("new", minutes.join());
          await scene.sleepUntil(4 * minute);
          if (ending === "closes") await old.close();
          else old.destroy(new Error("killed"));
          await assertSettled(2, 3, ...minutes.slice(1));
        }));

  test(`${delivery}: a replica that starts later drops no delayed slot of its own version`, () =>
    withClients(async (scene) => {
      const { declare, assertSettled } = deploy(scene, { delivery });
      declare("old", "2");
      declare("new-1", "3");
      await scene.sleepUntil(4 * minute);
      declare("new-2", "3");
      await assertSettled(2, 3);
    }));

  test(`${delivery}: reschedule drops no delayed slot of any version`, () =>
    withClients(async (scene) => {
      const { declare, assertSettled } = deploy(scene, { delivery });
      declare("old", "3,7");
      const { schedules } = declare("new", "2,5");
      await scene.sleepUntil(4 * minute);
      await schedules.get("job").reschedule("9 * * * *");
      await assertSettled(2, 3, 9);
    }));

  test(`${delivery}: the delayed slots of three versions are run or recorded`, () =>
    withClients(async (scene) => {
      const { declare, assertSettled } = deploy(scene, { delivery });
      for (const minutes of ["3", "4", "2,5"]) declare(`at-${minutes}`, minutes);
      await assertSettled(2, 3, 4, 5);
    }));
}
