/** Requests that wait for their responses. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { RequestTable } from "../src/requests.ts";

test("pending requests to an unresponsive peer do not use up the limit for other peers", async () => {
  const table = new RequestTable(new TestClock(1000), 2);
  const ask = (peer: number): Promise<string> =>
    table
      .open(
        peer,
        1000,
        () => true,
        () => undefined,
      )
      .then(
        () => "answered",
        (error: unknown) => (error instanceof Error ? error.message : ""),
      );
  const silent = [ask(2), ask(2)];
  assert.match(await ask(2), /2 requests to member 2 are already pending/);
  const answered = ask(3);
  assert.deepEqual([table.count(2), table.count(3)], [2, 1]);
  table.settle(3, { id: 3, status: 0, bytes: new Uint8Array(0) });
  assert.equal(await answered, "answered");
  assert.equal(table.count(3), 0);
  table.failAll("closed");
  assert.deepEqual(await Promise.all(silent), ["closed", "closed"]);
});
