/** A server admits clients only when it has caught up. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putRequest } from "@quorate/store";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";

test("a server that missed writes has them by the time it accepts the first request", async () => {
  const settings = await clusterSettings(["a", "b", "c"]);
  const [a, , c] = await Promise.all(settings.map((each) => startTestServer(each)));
  assert.ok(a && c && settings[2]);
  await c.stop();
  const value = new Uint8Array(500_000);
  for (let at = 0; at < 20; at++)
    await a.storeMember.execute(putRequest({ key: Buffer.from(`${at}`), value }));
  const again = await startTestServer(settings[2]);
  assert.equal(again.storeMember.store.revision, 21);
});
