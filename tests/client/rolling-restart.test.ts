/** Quorate's client during a graceful rolling restart. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";
import { keepWriting } from "../support/keep-writing.ts";

test("a rolling restart fails no write of a client that knows all members", {
  skip: onlyInDrills("the server's tests cover this"),
}, async () => {
  await using cluster = await startTestbed("quorate");
  await using client = await connect({ endpoints: cluster.endpoints });
  const stopWriting = keepWriting(client, 8);
  for (const member of cluster.machines) {
    await member.stop("gracefully");
    await member.serve();
  }
  assert.deepEqual(await stopWriting(), []);
});
