import assert from "node:assert/strict";
import { test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { Liveness } from "../src/peers/liveness.ts";

test("liveness: a member that has just joined is lost only after the suspicion time, and nobody is asked before", async () => {
  const clock = new TestClock();
  const [peers, asked, lost] = [[2], [] as number[], [] as number[]];
  const liveness = new Liveness({
    clock,
    timing: { suspicionMs: 4000, requestTimeoutMs: 1000 },
    links: {
      self: 1,
      peers: () => peers,
      nameOf: String,
      heardAgoMs: (peer) => (peer === 2 ? 0 : null),
      request: async (witness) => {
        asked.push(witness);
        return new TextEncoder().encode("{}");
      },
    },
    onLost: (peer) => void lost.push(peer),
    onBack: () => undefined,
  });
  await clock.advance(60_000);
  peers.push(3);
  liveness.tick();
  await clock.advance(4000);
  assert.deepEqual({ asked, lost }, { asked: [], lost: [] });
  liveness.tick();
  await clock.advance(10);
  assert.deepEqual({ asked, lost }, { asked: [2], lost: [3] });
});
