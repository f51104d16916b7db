import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import { LiveApplication } from "../src/processes/live-application.ts";

test("data that arrives after a pause does not overtake data from during the pause", async () => {
  const application = new LiveApplication("app", "", { host: makeNodeStoreHost(), ports: [], tls: {} });
  const arrived: string[] = [];
  const arrive = (name: string) => application.gate.enter("arrivals", () => arrived.push(name));
  const resume = application.pause();
  arrive("during");
  resume();
  arrive("after");
  await setImmediate();
  assert.deepEqual(arrived, ["during", "after"]);
});
