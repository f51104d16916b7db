/** The metrics of `cluster.shards`. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { join } from "@quorate/quorate";
import { scratch, until } from "@quorate/testkit";

test("/metrics has the held and unheld shards of all processes, and the moves, objects and calls of its own", {
  timeout: 60_000,
}, async (context) => {
  const options = { log: { write() {} }, name: "one", dataDir: scratch(context), clientPort: 0 };
  await using owner = await join(options);
  await using guest = await join(options);
  await using remote = await connect({ endpoints: owner.urls });
  let lines: string[] = [];
  const shows = (...wanted: string[]): Promise<unknown> =>
    until(
      async () => {
        const text = await (await fetch(`${owner.urls[0]}/metrics`)).text();
        lines = text.split("\n").filter((line) => line.startsWith("quorate_shards_"));
        return wanted.every((line) => lines.includes(`quorate_shards_${line}`));
      },
      () => `${wanted.join()} in ${lines.join("\n")}`,
    );

  const pollers = remote.shards("pollers", () => ({}), { keys: ["a", "b", "c"] });
  const methods = { ping: () => "pong", fail: () => Promise.reject(new Error("no")) };
  const rooms = guest.shards("rooms", () => methods);
  await Promise.all(["a", "b"].map((key) => rooms.call(key, "ping")));
  await assert.rejects(rooms.call("a", "fail"), { outcome: "unknown" });
  await assert.rejects(rooms.call("", "ping"), { code: "invalid" });
  const flood = await Promise.allSettled(Array.from({ length: 1_002 }, () => rooms.call("a", "ping")));
  assert.equal(flood.filter(({ status }) => status === "rejected").length, 2);
  await shows(
    ...['held{name="pollers"} 3', 'unheld{name="pollers"} 0', 'held{name="rooms"} 1024'],
    ...['moves_total{name="rooms"} 1024', 'objects{name="rooms"} 2'],
    'calls_total{name="rooms",outcome="succeeded"} 1002',
    'calls_total{name="rooms",outcome="refused"} 3',
    'calls_total{name="rooms",outcome="unknown"} 1',
  );

  await pollers.stop();
  await rooms.call("a", "ping");
  await guest.close();
  await shows(
    ...['held{name="pollers"} 0', 'unheld{name="pollers"} 3', 'objects{name="rooms"} 0'],
    'calls_total{name="rooms",outcome="succeeded"} 1003',
  );
  // The number of keys stays the same.
  const key = "/quorate/shards/pollers/plan";
  await owner.put(key, JSON.stringify({ format: 1, mode: "key", seats: [{ id: "p", stack: ["a"] }] }));
  await shows('unheld{name="pollers"} 1');
  await owner.delete(key);
  await shows();
  assert.doesNotMatch(lines.join(), /pollers/);
});
