import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";

test("peers report a member's clock skew once, and again when it is corrected", async () => {
  const cluster = await VirtualCluster.started();
  const { events, clock } = cluster;
  const off = cluster.host("b");
  off.clock.wallOffsetMs = 200;
  const told = (): readonly string[] => events.of("clock-offset").map(({ member }) => member);
  // By both others, and by itself of them: who is right a majority knows.
  assert.ok(await clock.until(() => told().length === 4, 10_000), told().join(" "));
  const seen = events.of("clock-offset", "a");
  assert.deepEqual(
    seen.map(({ event: { peer, offsetMs } }) => [peer, Math.round(offsetMs)]),
    [[off.id, 200]],
  );
  const peerOf = (name: string) =>
    cluster
      .member(name)
      .status()
      .peers.find(({ id }) => id === off.id);
  assert.equal(peerOf("a")?.isClockOff, true);
  off.clock.wallOffsetMs = 10;
  assert.ok(await clock.until(() => events.of("clock-agrees").length === 4, 10_000));
  assert.equal(peerOf("a")?.isClockOff, false);
  assert.equal(told().length, 4);
});
