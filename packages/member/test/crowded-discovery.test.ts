/** The connections that a node opens while many others start with it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "@quorate/foundation/system-clock";
import { Discovery } from "../src/forming/discovery.ts";

const range = (from: number, length: number): string[] =>
  Array.from({ length }, (_, at) => `10.0.0.${from + at}:2380`);

/** Returns a function that polls while some addresses stall, and counts the connections that follow the poll. */
function pollerOf(addresses: readonly string[]) {
  let stalled: readonly string[] = [];
  let connections = 0;
  const discovery = new Discovery({
    ...{ names: ["app"], port: 2380, self: { id: 1, addresses: ["10.0.1.1:2380"] } },
    ...{ clock: systemClock, process: 0 },
    resolve: () => Promise.resolve(addresses),
    inquire(address) {
      connections++;
      const failure = { ok: false, cause: null, text: "no response" } as const;
      return Promise.resolve(stalled.includes(address) ? { ...failure, contact: "stalled" } : failure);
    },
    openTunnel: () => Promise.resolve(null),
    close: () => undefined,
  });
  return async (now: readonly string[]): Promise<number> => {
    stalled = now;
    const poll = await discovery.poll();
    connections = 0;
    await discovery.examineUnlessCongested(poll);
    return connections;
  };
}

test("among many addresses, stalled ones are examined only if the same few stall again", async () => {
  const poll = pollerOf(range(1, 40));
  const counts: number[] = [];
  for (const stalled of [range(1, 10), range(5, 10), range(5, 10), range(1, 30), range(1, 30)])
    counts.push(await poll(stalled));
  assert.deepEqual(counts, [0, 0, 10, 0, 0]);
});

test("among few addresses, stalled ones are examined at once", async () => {
  assert.equal(await pollerOf(range(1, 5))(range(1, 2)), 2);
});
