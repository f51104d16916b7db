import assert from "node:assert/strict";
import { test } from "node:test";
import { RpcCode } from "@quorate/etcd-api";
import { statusError } from "@quorate/etcd-client/status";
import { TestClock } from "@quorate/testkit/clock";
import { type Connection, createClient } from "../src/index.ts";

test("a write that is rejected until its timeout reports the rejection, not the timeout of a last, short attempt", async () => {
  const clock = new TestClock();
  /** A member without a leader, 20 ms away. */
  const unary: Connection["unary"] = (_method, _message, _metadata, { timeoutMs }) =>
    new Promise((_resolve, reject) => {
      const [code, text] =
        timeoutMs < 20
          ? [RpcCode.deadlineExceeded, "deadline exceeded"]
          : [RpcCode.unavailable, "etcdserver: no leader"];
      clock.setTimer(() => reject(statusError(code, text, null)), Math.min(20, timeoutMs));
    });
  const dial = () =>
    ({ ready: () => Promise.resolve(), unary, close: () => undefined }) as unknown as Connection;
  const client = createClient({ endpoints: ["http://a:2379"], clock, random: () => 0.5, dial });
  for (let timeoutMs = 100; timeoutMs < 600; timeoutMs += 7)
    await assert.rejects(clock.run(client.put("k", "v", { timeoutMs })), {
      code: "no-leader",
      outcome: "refused",
    });
  client.destroy();
});
