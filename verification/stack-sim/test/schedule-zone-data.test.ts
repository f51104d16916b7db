/** A stored schedule whose record was written with other time zone data than its handler has. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { withClients } from "./scripted-clients.ts";

const minute = 60_000;
const key = "/quorate/stored-schedule/job/state";

for (const [direction, writerZone, handlerZone, expected] of [
  ["earlier", "+01:00", "+01:05", 3],
  ["later", "+01:05", "+01:00", 8],
] as const)
  test(`a stored local time that the handler's data move ${direction} runs once, at the handler's moment`, () =>
    withClients(async ({ start, sleepUntil, now }) => {
      const { client } = start("replica");
      await client.schedules.set("job", "8 1 * * *", { handler: "work", timezone: writerZone });
      const written = (await client.get(key))?.text() ?? assert.fail();
      await client.put(key, written.replaceAll(writerZone, handlerZone));
      const runs: number[][] = [];
      client.schedules.handle("work", ({ slot }) =>
        runs.push([slot.getUTCMinutes(), Math.floor(now() / minute)]),
      );
      await sleepUntil(10 * minute);
      assert.deepEqual(runs, [[expected, expected]]);
    }));
