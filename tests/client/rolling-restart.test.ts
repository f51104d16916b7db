/** Quorate's client during a graceful rolling restart. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { onlyInDrills } from "../support/drill.ts";
import { keepWriting } from "../support/keep-writing.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

test("a rolling restart fails no write of a client that knows all members", {
  skip: onlyInDrills("the server's tests cover this"),
}, async () => {
  const cluster = await ProcessCluster.start("quorate");
  try {
    await using client = await connect({ endpoints: cluster.members.map(({ clientUrl }) => clientUrl) });
    const stopWriting = keepWriting(client, 8);
    for (const member of cluster.members) {
      await cluster.signal(member, "SIGTERM");
      await cluster.startMember(member);
    }
    assert.deepEqual(await stopWriting(), []);
  } finally {
    await cluster.stop();
  }
});
