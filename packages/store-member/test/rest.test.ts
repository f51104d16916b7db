/** Leases in a resting cluster. All times are virtual. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";

for (const [promptLeaseExpiry, lateMsMax] of [
  [true, 60],
  [false, 520],
] as const)
  test(`renewals keep the rest, and a lease expires on time ${promptLeaseExpiry ? "with" : "without"} prompt expiry`, async () => {
    const all = await StoreCluster.started({ store: { promptLeaseExpiry, restWhenIdle: true } });
    const { events } = all.cluster;
    for (let round = 0; round < 8; round++) {
      const id = await all.grant(all.follower(), 3);
      const ended = events.of("rest-ended").length;
      for (let renewals = 0; renewals < 3; renewals++) {
        await all.cluster.advance(1000 + 70 * round);
        await all.run(all.follower().keepLeaseAlive(id));
      }
      // Reads move the heartbeats against the deadline.
      await all.cluster.advance(65 * round);
      await all.get(all.follower(), "key");
      await all.cluster.advance(2950 - 65 * round);
      assert.deepEqual([all.removedAtMs(id), events.of("rest-ended").length], [null, ended]);
      assert.equal(events.of("rest-started").length, ended + 3);
      await all.cluster.advance(50 + lateMsMax);
      assert.notEqual(all.removedAtMs(id), null, `round ${round}`);
    }
  });
