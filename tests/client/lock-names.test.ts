/** A `mutex` and a `lock` of one name, which do not exclude each other. */

import assert from "node:assert/strict";
import { mock } from "node:test";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";

simulatedTest("a client warns once of each name that it uses for a mutex and for a lock", async (rig) => {
  const warn = mock.method(process, "emitWarning", () => undefined);
  rig.after(() => warn.mock.restore());
  const client = await rig.connect({ endpoints: (await rig.start()).endpoints });
  const ignore = (): void => undefined;
  for (let round = 0; round < 2; round++) {
    await client.mutex(["first", "only mutex"]).run(ignore);
    await client.withLock("first", ignore);
    await client.withLock("only lock", ignore);
    await (await client.lock(new TextEncoder().encode("second"))).release();
    client.mutex("second");
  }
  const pattern = /^a mutex and a lock named "(.+)" are separate locks/;
  const names = warn.mock.calls.map((call) => pattern.exec(String(call.arguments[0]))?.[1]);
  assert.deepEqual(names, ["first", "second"]);
});
